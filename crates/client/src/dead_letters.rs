//! Dead letters: rows that the lake refused permanently.

use watershed_schema::proto;

use crate::{Client, Error};

/// Ten thousand rows of a few kilobytes.
const ANSWER_BYTES_MAX: usize = 64 << 20;

impl Client {
    /// Lists the dead letters with their reasons.
    ///
    /// # Errors
    /// [`Error::Status`].
    pub async fn dead_letters(&self) -> Result<Vec<proto::DeadLetter>, Error> {
        Ok(self
            .lake_service()
            .list_dead_letters(proto::ListDeadLettersRequest {})
            .await?
            .into_inner()
            .letters)
    }

    /// Returns a dead letter with at most `limit` rows (0: 100).
    ///
    /// # Errors
    /// [`Error::Status`], with `NOT_FOUND` for an unknown name.
    pub async fn dead_letter(
        &self,
        name: &str,
        limit: u32,
    ) -> Result<proto::GetDeadLetterResponse, Error> {
        let request = proto::GetDeadLetterRequest {
            name: name.to_owned(),
            limit,
        };
        let mut service = self
            .lake_service()
            .max_decoding_message_size(ANSWER_BYTES_MAX);
        Ok(service.get_dead_letter(request).await?.into_inner())
    }

    /// Writes dead letters to the lake, each exactly once. No names means all.
    ///
    /// # Errors
    /// [`Error::Status`]; a dead letter that is refused again has the reason in its result.
    pub async fn replay_dead_letters(
        &self,
        names: Vec<String>,
    ) -> Result<Vec<proto::Replayed>, Error> {
        let request = proto::ReplayDeadLettersRequest { names };
        Ok(self
            .lake_service()
            .replay_dead_letters(request)
            .await?
            .into_inner()
            .replayed)
    }

    /// Deletes dead letters permanently. `*` means all.
    ///
    /// # Errors
    /// [`Error::Status`], also without a name; a dead letter that stays has the reason in its result.
    pub async fn purge_dead_letters(
        &self,
        names: Vec<String>,
    ) -> Result<Vec<proto::Purged>, Error> {
        let request = proto::PurgeDeadLettersRequest { names };
        Ok(self
            .lake_service()
            .purge_dead_letters(request)
            .await?
            .into_inner()
            .purged)
    }
}
