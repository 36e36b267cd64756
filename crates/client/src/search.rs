//! Runs a search.

use crate::{Client, Error, QueryStream, Search};

impl Client {
    /// Runs a search.
    ///
    /// # Errors
    /// [`Error::Status`]; a mistake in the text is named with its position.
    pub async fn search(&self, search: &Search) -> Result<QueryStream, Error> {
        let invalid = |message| Error::local(tonic::Status::invalid_argument(message));
        self.query_stream(&search.to_sql().map_err(invalid)?).await
    }
}
