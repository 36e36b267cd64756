//! The lists of catalogs, tables, types and capabilities.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{AsArray as _, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow_flight::error::FlightError;
use arrow_flight::sql::metadata::{SqlInfoDataBuilder, XdbcTypeInfo, XdbcTypeInfoDataBuilder};
use arrow_flight::sql::{
    Command, CommandGetSqlInfo, CommandGetTables, CommandGetXdbcTypeInfo, Nullable, Searchable,
    SqlInfo, SqlNullOrdering, SqlSupportedCaseSensitivity, SqlSupportedTransaction, XdbcDataType,
};
use tonic::Status;
use watershed_service::{Caller, Refusal, Service};

use super::{data, statement};

/// The names under which the engine finds the tables, as in `datafusion.public.events`.
const CATALOG: &str = "datafusion";
const SCHEMA: &str = "public";
const TABLES: [&str; 2] = ["events", "persons"];
const TABLE_TYPE: &str = "TABLE";
/// Filters become regular expressions.
const COMMAND_BYTES_MAX: usize = 4 << 10;

/// The answer to a command for metadata.
pub(super) enum Listing {
    Constant(RecordBatch),
    /// The columns of tables come from the engine.
    Tables(CommandGetTables),
}

impl Listing {
    pub(super) fn of(command: Command, encoded_bytes: usize) -> Result<Self, Status> {
        if encoded_bytes > COMMAND_BYTES_MAX {
            return Err(Status::invalid_argument(format!(
                "a command other than a statement has {encoded_bytes} bytes, limit {COMMAND_BYTES_MAX}"
            )));
        }
        let rows = match command {
            Command::CommandGetTables(command) => return Ok(Self::Tables(command)),
            Command::CommandGetCatalogs(command) => {
                let mut catalogs = command.into_builder();
                catalogs.append(CATALOG);
                catalogs.build()
            }
            Command::CommandGetDbSchemas(command) => {
                let mut schemas = command.into_builder();
                schemas.append(CATALOG, SCHEMA);
                schemas.build()
            }
            Command::CommandGetTableTypes(command) => {
                let mut types = command.into_builder();
                types.append(TABLE_TYPE);
                types.build()
            }
            Command::CommandGetSqlInfo(command) => capabilities(command),
            Command::CommandGetXdbcTypeInfo(command) => types(command),
            Command::CommandGetPrimaryKeys(_) => Ok(no_primary_keys()),
            Command::CommandGetExportedKeys(_)
            | Command::CommandGetImportedKeys(_)
            | Command::CommandGetCrossReference(_) => Ok(no_foreign_keys()),
            other => {
                let name = other.type_url();
                return Err(Status::unimplemented(format!("{name} is not supported")));
            }
        };
        rows.map(Self::Constant)
            .map_err(|error| Status::invalid_argument(error.to_string()))
    }

    pub(super) fn schema(&self) -> SchemaRef {
        match self {
            Self::Constant(rows) => rows.schema(),
            Self::Tables(command) => command.clone().into_builder().schema(),
        }
    }

    pub(super) async fn rows(
        self,
        service: &Service,
        caller: &Caller,
    ) -> Result<RecordBatch, Refusal> {
        let command = match self {
            Self::Constant(rows) => return Ok(rows),
            Self::Tables(command) => command,
        };
        let mut schemas = BTreeMap::new();
        if command.include_schema {
            // Only the tables that pass the filters are planned.
            let wanted = tables(&command, &schemas)?;
            for name in wanted["table_name"].as_string::<i32>().iter().flatten() {
                let prepared = service.prepare(caller, format!("SELECT * FROM {name}"));
                let columns = statement::nullable(&prepared.await?.describe().columns);
                schemas.insert(name.to_owned(), columns);
            }
        }
        tables(&command, &schemas)
    }
}

fn tables(
    command: &CommandGetTables,
    schemas: &BTreeMap<String, SchemaRef>,
) -> Result<RecordBatch, Refusal> {
    let (mut tables, unknown) = (command.clone().into_builder(), Arc::new(Schema::empty()));
    for name in TABLES {
        let schema = schemas.get(name).unwrap_or(&unknown);
        (tables.append(CATALOG, SCHEMA, name, TABLE_TYPE, schema)).map_err(data::internal)?;
    }
    (tables.build()).map_err(|error| Refusal::Invalid(format!("filter of tables: {error}")))
}

fn capabilities(command: CommandGetSqlInfo) -> Result<RecordBatch, FlightError> {
    let mut info = SqlInfoDataBuilder::new();
    for (name, text) in [
        (SqlInfo::FlightSqlServerName, "Watershed"),
        (SqlInfo::FlightSqlServerVersion, env!("CARGO_PKG_VERSION")),
        (SqlInfo::FlightSqlServerArrowVersion, arrow::ARROW_VERSION),
        (SqlInfo::SqlIdentifierQuoteChar, "\""),
        (SqlInfo::SqlSearchStringEscape, "\\"),
        (SqlInfo::SqlCatalogTerm, "catalog"),
        (SqlInfo::SqlSchemaTerm, "schema"),
    ] {
        info.append(name, text);
    }
    for (name, is_true) in [
        (SqlInfo::FlightSqlServerReadOnly, true),
        (SqlInfo::FlightSqlServerSql, true),
        (SqlInfo::FlightSqlServerSubstrait, false),
        (SqlInfo::FlightSqlServerCancel, false),
        (SqlInfo::FlightSqlServerBulkIngestion, false),
        (SqlInfo::SqlDdlCatalog, false),
        (SqlInfo::SqlDdlSchema, false),
        (SqlInfo::SqlDdlTable, false),
        (SqlInfo::SqlAllTablesAreSelectable, true),
        (SqlInfo::SqlCatalogAtStart, true),
        (SqlInfo::SqlSupportsColumnAliasing, true),
        (SqlInfo::SqlTransactionsSupported, false),
    ] {
        info.append(name, is_true);
    }
    let lower_case = SqlSupportedCaseSensitivity::SqlCaseSensitivityLowercase;
    for (name, number) in [
        (
            SqlInfo::FlightSqlServerTransaction,
            SqlSupportedTransaction::None as i32,
        ),
        (SqlInfo::SqlIdentifierCase, lower_case as i32),
        (
            SqlInfo::SqlNullOrdering,
            SqlNullOrdering::SqlNullsSortedHigh as i32,
        ),
    ] {
        info.append(name, number);
    }
    command.into_builder(&info.build()?).build()
}

/// The types that columns of events have.
fn types(command: CommandGetXdbcTypeInfo) -> Result<RecordBatch, FlightError> {
    let mut types = XdbcTypeInfoDataBuilder::new();
    for (name, data_type, is_quoted) in [
        ("BOOLEAN", XdbcDataType::XdbcBit, false),
        ("INTEGER", XdbcDataType::XdbcInteger, false),
        ("BIGINT", XdbcDataType::XdbcBigint, false),
        ("DOUBLE", XdbcDataType::XdbcDouble, false),
        ("VARCHAR", XdbcDataType::XdbcVarchar, true),
        ("BYTEA", XdbcDataType::XdbcVarbinary, true),
        ("TIMESTAMP", XdbcDataType::XdbcTimestamp, true),
    ] {
        let quote = is_quoted.then(|| "'".to_owned());
        types.append(XdbcTypeInfo {
            type_name: name.to_owned(),
            data_type,
            sql_data_type: data_type,
            literal_prefix: quote.clone(),
            literal_suffix: quote,
            nullable: Nullable::NullabilityNullable,
            case_sensitive: data_type == XdbcDataType::XdbcVarchar,
            searchable: Searchable::Full,
            ..XdbcTypeInfo::default()
        });
    }
    command.into_builder(&types.build()?).build()
}

/// The fields that name a column.
fn column_fields(prefix: &str) -> [Field; 4] {
    [
        ("catalog", true),
        ("db_schema", true),
        ("table", false),
        ("column", false),
    ]
    .map(|(part, is_nullable)| {
        Field::new(format!("{prefix}{part}_name"), DataType::Utf8, is_nullable)
    })
}

fn no_primary_keys() -> RecordBatch {
    let key = [
        Field::new("key_name", DataType::Utf8, true),
        Field::new("key_sequence", DataType::Int32, false),
    ];
    let fields = [&column_fields("")[..], &key].concat();
    RecordBatch::new_empty(Arc::new(Schema::new(fields)))
}

fn no_foreign_keys() -> RecordBatch {
    let key = [
        Field::new("key_sequence", DataType::Int32, false),
        Field::new("fk_key_name", DataType::Utf8, true),
        Field::new("pk_key_name", DataType::Utf8, true),
        Field::new("update_rule", DataType::UInt8, false),
        Field::new("delete_rule", DataType::UInt8, false),
    ];
    let fields = [&column_fields("pk_")[..], &column_fields("fk_"), &key].concat();
    RecordBatch::new_empty(Arc::new(Schema::new(fields)))
}
