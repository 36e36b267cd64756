//! Arrow Flight SQL: <https://arrow.apache.org/docs/format/FlightSql.html>.
//!
//! Nothing is kept between calls. A ticket or the handle of a prepared statement is the statement
//! with its parameters, so any node answers it, with the rights of the caller that presents it.

mod data;
mod metadata;
mod parameters;
mod statement;

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use arrow_flight::sql::{
    ActionCreatePreparedStatementRequest, Any, Command, DoPutPreparedStatementResult,
    ProstMessageExt as _, TicketStatementQuery,
};
use arrow_flight::{
    Action, ActionType, FlightData, FlightDescriptor, FlightEndpoint, FlightInfo, PutResult,
    SchemaResult, Ticket,
};
use axum::Router;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use prost::Message;
use tonic::{Request, Status};
use watershed_memory::Purpose;
use watershed_service::{Caller, Encoder as _, Refusal, Service};

use super::call::split;
use super::raw::{self, Incoming};
use crate::codes::status;
use statement::Handle;

const PREPARE: &str = "CreatePreparedStatement";
const CLOSE: &str = "ClosePreparedStatement";

type Responses = BoxStream<'static, Result<Bytes, Status>>;

pub(super) fn routes(service: &Service) -> Router {
    let path = |method: &str| format!("/arrow.flight.protocol.FlightService/{method}");
    let service = service.clone();
    let call = move |caller| Call {
        service: service.clone(),
        caller,
    };
    macro_rules! method {
        ($kind:ident, $name:literal, $handler:ident) => {{
            let call = call.clone();
            raw::$kind(&path($name), move |request| {
                let (caller, message) = split(request);
                call(caller).$handler(message)
            })
        }};
    }
    raw::streaming(&path("Handshake"), handshake)
        .merge(method!(unary, "GetFlightInfo", flight_info))
        .merge(method!(unary, "GetSchema", schema))
        .merge(method!(server_streaming, "DoGet", get))
        .merge(method!(streaming, "DoPut", put))
        .merge(method!(server_streaming, "DoAction", action))
        .merge(raw::server_streaming(&path("ListActions"), list_actions))
}

/// The guard has checked the key, and returns it as the token for further calls.
async fn handshake(request: Request<Incoming>) -> Result<Responses, Status> {
    // Clients fail if the call ends before they have finished sending.
    let mut messages = request.into_inner();
    while messages.try_next().await?.is_some() {}
    Ok(stream::empty().boxed())
}

async fn list_actions(_: Request<Bytes>) -> Result<Responses, Status> {
    let actions = [
        (PREPARE, "Checks a statement, and returns its types."),
        (CLOSE, "Does nothing: a statement holds no resources."),
    ];
    let actions = actions.map(|(name, description)| {
        let action = ActionType {
            r#type: name.to_owned(),
            description: description.to_owned(),
        };
        Ok(action.encode_to_vec().into())
    });
    Ok(stream::iter(actions).boxed())
}

fn decode<M: Message + Default>(message: Bytes) -> Result<M, Status> {
    M::decode(message)
        .map_err(|error| Status::invalid_argument(format!("cannot decode the request: {error}")))
}

fn command(encoded: Bytes) -> Result<Command, Status> {
    Command::try_from(decode::<Any>(encoded)?)
        .map_err(|error| Status::invalid_argument(format!("cannot decode the command: {error}")))
}

/// The subject of a descriptor or a ticket.
enum Target {
    Statement(Handle),
    Metadata(Box<metadata::Listing>),
}

impl Target {
    fn of(encoded: Bytes) -> Result<Self, Status> {
        let bytes = encoded.len();
        let handle = match command(encoded)? {
            Command::CommandStatementQuery(query) => Handle::of(query.query),
            Command::CommandPreparedStatementQuery(query) => {
                Handle::read(query.prepared_statement_handle)
            }
            Command::TicketStatementQuery(ticket) => Handle::read(ticket.statement_handle),
            other => {
                let listing = metadata::Listing::of(other, bytes)?;
                return Ok(Self::Metadata(Box::new(listing)));
            }
        };
        handle.map(Self::Statement).map_err(status)
    }
}

struct Call {
    service: Service,
    caller: Arc<Caller>,
}

impl Call {
    fn reply(&self, message: &impl Message) -> Bytes {
        (self.service.memory()).charge(Purpose::Query, message.encode_to_vec())
    }

    /// The columns of the result, and whether it is certain that it has these types.
    async fn describe(&self, target: &Target) -> Result<(SchemaRef, bool), Refusal> {
        match target {
            Target::Statement(handle) => {
                let description = handle.describe(&self.service, &self.caller).await?;
                let is_certain = statement::is_certain(&description);
                Ok((statement::nullable(&description.columns), is_certain))
            }
            Target::Metadata(listing) => Ok((listing.schema(), true)),
        }
    }

    async fn flight_info(self, message: Bytes) -> Result<Bytes, Status> {
        let descriptor: FlightDescriptor = decode(message)?;
        let target = Target::of(descriptor.cmd.clone())?;
        let (schema, is_certain) = self.describe(&target).await.map_err(status)?;
        let ticket = match target {
            Target::Statement(handle) => {
                let statement_handle = handle.encoded();
                let ticket = TicketStatementQuery { statement_handle };
                ticket.as_any().encode_to_vec().into()
            }
            Target::Metadata(_) => descriptor.cmd.clone(),
        };
        // An endpoint without a location means the address that the client already uses.
        let endpoint = FlightEndpoint::new().with_ticket(Ticket::new(ticket));
        let mut info = FlightInfo::new()
            .with_descriptor(descriptor)
            .with_endpoint(endpoint)
            .with_ordered(true);
        // Clients refuse a result that differs from this schema. Without it, they take the result's.
        if is_certain {
            info.schema = data::schema(&schema).map_err(status)?;
        }
        Ok(self.reply(&info))
    }

    async fn schema(self, message: Bytes) -> Result<Bytes, Status> {
        let target = Target::of(decode::<FlightDescriptor>(message)?.cmd)?;
        let (schema, _) = self.describe(&target).await.map_err(status)?;
        let schema = data::schema(&schema).map_err(status)?;
        Ok(self.reply(&SchemaResult { schema }))
    }

    async fn get(self, message: Bytes) -> Result<Responses, Status> {
        let (service, caller) = (&self.service, &self.caller);
        let pieces = match Target::of(decode::<Ticket>(message)?.ticket)? {
            Target::Statement(handle) => {
                let statement = handle.statement().map_err(status)?;
                let encoder = Box::new(data::Messages::new(statement::nullable));
                let pieces = service.execute_encoded(caller, statement, encoder).await;
                pieces.map_err(status)?
            }
            Target::Metadata(listing) => {
                let rows = listing.rows(service, caller).await.map_err(status)?;
                let mut encoder = data::Messages::new(|schema| Arc::new(schema.clone()));
                let pieces = [encoder.begin(&rows.schema()), encoder.rows(&rows)].map(|piece| {
                    let piece = piece.map_err(data::internal)?;
                    Ok(service.memory().charge(Purpose::Query, piece))
                });
                stream::iter(pieces).boxed()
            }
        };
        let messages = pieces.map_ok(|piece| stream::iter(data::split(piece).map(Ok)));
        Ok(messages.map_err(status).try_flatten().boxed())
    }

    /// Binds parameters, and returns a handle that has them.
    async fn put(self, mut messages: Incoming) -> Result<Responses, Status> {
        let first: FlightData = decode(messages.try_next().await?.unwrap_or_default())?;
        let Some(descriptor) = &first.flight_descriptor else {
            return Err(Status::invalid_argument("flight_descriptor is missing"));
        };
        let Command::CommandPreparedStatementQuery(query) = command(descriptor.cmd.clone())? else {
            let message = "Flight SQL only reads: run the statement as a query, not as an update";
            return Err(Status::invalid_argument(message));
        };
        let handle = Handle::read(query.prepared_statement_handle).map_err(status)?;
        let mut reader = parameters::Reader::default();
        reader.take(&first).map_err(status)?;
        while let Some(message) = messages.try_next().await? {
            reader.take(&decode(message)?).map_err(status)?;
        }
        let handle = handle.bind(&reader.finish()).map_err(status)?;
        let result = DoPutPreparedStatementResult {
            prepared_statement_handle: Some(handle.encoded()),
        };
        let app_metadata = result.encode_to_vec().into();
        Ok(stream::iter([Ok(self.reply(&PutResult { app_metadata }))]).boxed())
    }

    async fn action(self, message: Bytes) -> Result<Responses, Status> {
        let action: Action = decode(message)?;
        match action.r#type.as_str() {
            PREPARE => {}
            CLOSE => return Ok(stream::empty().boxed()),
            "" => return Err(Status::invalid_argument("the action has no type")),
            other => {
                return Err(Status::unimplemented(format!(
                    "the action {other:.100} is not supported; the actions are {PREPARE} and {CLOSE}"
                )));
            }
        }
        let request: ActionCreatePreparedStatementRequest =
            decode(decode::<Any>(action.body)?.value)?;
        let handle = Handle::of(request.query).map_err(status)?;
        let prepared = handle.prepare(&self.service, &self.caller).await;
        let result = arrow_flight::Result::new(prepared.map_err(status)?.as_any().encode_to_vec());
        Ok(stream::iter([Ok(self.reply(&result))]).boxed())
    }
}
