//! Schemas and rows as the messages of Flight.

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::ipc::writer::{
    DictionaryTracker, EncodedData, IpcDataGenerator, IpcWriteContext, IpcWriteOptions,
};
use arrow_flight::{FlightData, IpcMessage, SchemaAsIpc};
use bytes::Bytes;
use prost::Message as _;
use watershed_service::{Encoder, Refusal};

pub(super) fn internal(error: impl std::fmt::Display) -> Refusal {
    Refusal::Internal(format!("cannot encode the response: {error}"))
}

/// A schema as the value of a protobuf field.
pub(super) fn schema(schema: &Schema) -> Result<Bytes, Refusal> {
    let message = IpcMessage::try_from(SchemaAsIpc::new(schema, &IpcWriteOptions::default()));
    Ok(message.map_err(internal)?.0)
}

/// Writes `FlightData` messages, each after its length: dictionaries make several of one batch.
pub(super) struct Messages {
    /// Gives the schema that the client sees.
    declare: fn(&Schema) -> SchemaRef,
    dictionaries: DictionaryTracker,
}

impl Messages {
    pub(super) fn new(declare: fn(&Schema) -> SchemaRef) -> Self {
        Self {
            declare,
            dictionaries: DictionaryTracker::new(false),
        }
    }
}

fn delimited(parts: impl Iterator<Item = EncodedData>) -> Vec<u8> {
    let messages = parts.map(|part| FlightData::from(part).encode_length_delimited_to_vec());
    let joined = messages.reduce(|mut all, next| {
        all.extend(next);
        all
    });
    joined.unwrap_or_default()
}

/// The messages in a piece of [`Messages`]. They share its memory reservation.
pub(super) fn split(mut piece: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        let length = prost::decode_length_delimiter(&mut piece).ok()?;
        Some(piece.split_to(length))
    })
}

impl Encoder for Messages {
    fn is_typed(&self) -> bool {
        true
    }

    fn begin(&mut self, schema: &Schema) -> Result<Vec<u8>, ArrowError> {
        let encoded = IpcDataGenerator::default().schema_to_bytes_with_dictionary_tracker(
            &(self.declare)(schema),
            &mut self.dictionaries,
            &IpcWriteOptions::default(),
        );
        Ok(delimited([encoded].into_iter()))
    }

    fn rows(&mut self, batch: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
        let (dictionaries, rows) = IpcDataGenerator::default().encode(
            batch,
            &mut self.dictionaries,
            &IpcWriteOptions::default(),
            &mut IpcWriteContext::default(),
        )?;
        Ok(delimited(dictionaries.into_iter().chain([rows])))
    }
}
