//! Statements and their handles.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use arrow_flight::sql::ActionCreatePreparedStatementResult;
use bytes::Bytes;
use prost::Message as _;
use serde_json::Value;
use watershed_schema::proto::SqlRequest;
use watershed_service::{Caller, Description, Refusal, Service, Statement};

use super::data;
use crate::sql;

/// A statement with the values of its parameters.
pub(super) struct Handle(SqlRequest);

impl Handle {
    fn checked(request: SqlRequest) -> Result<Self, Refusal> {
        match request.encoded_len() {
            bytes if bytes > sql::REQUEST_BYTES_MAX => Err(Refusal::TooLarge(format!(
                "the statement and its parameters have {bytes} bytes, limit {}",
                sql::REQUEST_BYTES_MAX
            ))),
            _ => Ok(Self(request)),
        }
    }

    pub(super) fn of(sql: String) -> Result<Self, Refusal> {
        Self::checked(SqlRequest {
            sql,
            ..SqlRequest::default()
        })
    }

    pub(super) fn read(encoded: Bytes) -> Result<Self, Refusal> {
        Self::checked(SqlRequest::decode(encoded).map_err(|error| {
            Refusal::Invalid(format!("cannot decode the statement's handle: {error}"))
        })?)
    }

    pub(super) fn encoded(&self) -> Bytes {
        self.0.encode_to_vec().into()
    }

    /// Replaces the values of the parameters.
    pub(super) fn bind(mut self, values: &[Value]) -> Result<Self, Refusal> {
        self.0.params_json = values.iter().map(Value::to_string).collect();
        Self::checked(self.0)
    }

    pub(super) fn statement(self) -> Result<Statement, Refusal> {
        Ok(Statement {
            params: sql::params(self.0.params_json.iter().map(String::as_str))?,
            sql: self.0.sql,
            ..Statement::default()
        })
    }

    pub(super) async fn describe(
        &self,
        service: &Service,
        caller: &Caller,
    ) -> Result<Description, Refusal> {
        let prepared = service.prepare(caller, self.0.sql.clone()).await?;
        Ok(prepared.describe().clone())
    }

    pub(super) async fn prepare(
        &self,
        service: &Service,
        caller: &Caller,
    ) -> Result<ActionCreatePreparedStatementResult, Refusal> {
        let description = self.describe(service, caller).await?;
        let params = (1..).zip(description.params).map(|(number, kind)| {
            Field::new(format!("${number}"), kind.unwrap_or(DataType::Utf8), true)
        });
        Ok(ActionCreatePreparedStatementResult {
            prepared_statement_handle: self.encoded(),
            dataset_schema: data::schema(&nullable(&description.columns))?,
            parameter_schema: data::schema(&Schema::new(Vec::from_iter(params)))?,
        })
    }
}

/// Whether a column can be null may depend on the plan, which can change between two calls.
pub(super) fn nullable(schema: &Schema) -> SchemaRef {
    let fields = schema.fields().iter();
    let fields = fields.map(|field| Field::clone(field).with_nullable(true));
    Arc::new(Schema::new(Vec::from_iter(fields)))
}

/// Whether none of the exceptions of [`Description::columns`] can apply.
pub(super) fn is_certain(description: &Description) -> bool {
    let has_nanoseconds = (description.columns.flattened_fields().iter()).any(|field| {
        matches!(
            field.data_type(),
            DataType::Timestamp(TimeUnit::Nanosecond, _)
        )
    });
    description.params.is_empty() && !has_nanoseconds
}
