//! Flight SQL, call by call, with the client of the Arrow project.

use arrow::array::RecordBatch;
use arrow_flight::decode::FlightRecordBatchStream;
use arrow_flight::flight_service_client::FlightServiceClient;
use arrow_flight::sql::{CommandStatementQuery, ProstMessageExt as _};
use arrow_flight::{FlightData, FlightDescriptor, Ticket};
use futures::{TryStreamExt as _, stream};
use prost::Message as _;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

/// A connection with a key.
#[derive(Clone, Debug)]
pub struct Flight {
    /// For calls that have no method here.
    pub client: FlightServiceClient<Channel>,
    key: String,
}

impl Flight {
    /// Connects with the first call.
    ///
    /// # Panics
    /// When the address is no URL.
    #[must_use]
    pub fn new(address: &str, key: &str) -> Self {
        let endpoint = Endpoint::from_shared(address.to_owned()).expect("a URL");
        Self {
            client: FlightServiceClient::new(endpoint.connect_lazy()),
            key: key.to_owned(),
        }
    }

    /// A request with the key.
    ///
    /// # Panics
    /// When the key is not ASCII.
    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let value = format!("Bearer {}", self.key).parse().expect("ASCII");
        request.metadata_mut().insert("authorization", value);
        request
    }

    /// The ticket for a statement.
    ///
    /// # Errors
    /// The node's.
    ///
    /// # Panics
    /// When the response has no ticket.
    pub async fn ticket(&self, sql: &str) -> Result<Ticket, Status> {
        let command = CommandStatementQuery {
            query: sql.to_owned(),
            transaction_id: None,
        };
        let request = self.request(FlightDescriptor::new_cmd(command.as_any().encode_to_vec()));
        let mut info = self.client.clone().get_flight_info(request).await?;
        Ok(info.get_mut().endpoint.remove(0).ticket.expect("a ticket"))
    }

    /// The messages of a result.
    ///
    /// # Errors
    /// The node's.
    pub async fn get(&self, ticket: Ticket) -> Result<Vec<FlightData>, Status> {
        let messages = self.client.clone().do_get(self.request(ticket)).await?;
        messages.into_inner().try_collect().await
    }
}

/// Decodes the messages of a result.
///
/// # Panics
/// When they are malformed.
pub async fn batches(messages: Vec<FlightData>) -> Vec<RecordBatch> {
    let messages = stream::iter(messages.into_iter().map(Ok));
    let batches = FlightRecordBatchStream::new_from_flight_data(messages);
    batches.try_collect().await.expect("Arrow")
}
