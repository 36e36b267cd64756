//! The `source` block of each connector: server, log position and time.

use serde_json::value::RawValue;

use crate::cdc::position::Position;
use crate::json::{Loose as _, Object};
use crate::system::storable;
use crate::{Fault, time_unit};

/// An integer, which CloudEvents write as a string.
pub(super) fn number(object: &Object<'_>, name: &'static str) -> Result<Option<i64>, Fault> {
    object.int(name).or_else(|fault| {
        let parsed = object
            .text(name)
            .or_absent()
            .and_then(|text| text.parse().ok());
        parsed.map(Some).ok_or(fault)
    })
}

/// The connector's name and the database.
pub(super) fn server(source: &Object<'_>) -> Result<String, Fault> {
    let (name, database) = (
        source.text("name")?.unwrap_or_default(),
        source.text("db")?.unwrap_or_default(),
    );
    Ok([&name, "/", &database].concat())
}

pub(super) fn position(
    source: &Object<'_>,
    envelope: &Object<'_>,
) -> Result<Option<Position>, Fault> {
    let part = |name| source.id(name).map(Option::unwrap_or_default);
    let content = |name| envelope.raw(name).map_or("", RawValue::get);
    // PostgreSQL.
    if let Some(lsn) = number(source, "lsn")? {
        let lsn = u64::try_from(lsn).map_err(|_negative| ("lsn", format!("{lsn} is negative")))?;
        return Ok(Some(Position::postgres(lsn)));
    }
    // MySQL and MariaDB.
    let offset = number(source, "pos")?.and_then(|offset| u64::try_from(offset).ok());
    if let Some((file, offset)) = source.text("file")?.zip(offset) {
        return Ok(Some(
            Position::binlog(&file, offset).within(part("row")?.into_owned()),
        ));
    }
    // SQL Server and Db2 write fixed-width hex. A snapshot has only the commit's position.
    let (commit, change) = (part("commit_lsn")?, part("change_lsn")?);
    if !commit.is_empty() || !change.is_empty() {
        let text = format!("{commit}/{change}").trim_matches('/').to_owned();
        return Ok(Some(
            Position::new(text).within(part("event_serial_no")?.into_owned()),
        ));
    }
    // Oracle: many changes of one row can share a system change number.
    if let Some(scn) = source.id("scn")? {
        let within = [
            &part("txId")?,
            &*part("rs_id")?,
            &part("ssn")?,
            content("before"),
        ]
        .join("/");
        return Ok(Some(Position::any(&scn).within(within).inexact()));
    }
    // MongoDB: all changes of a transaction share a cluster time. A snapshot has none.
    if let Some((ms @ 1.., ord @ 0..)) = number(source, "ts_ms")
        .or_absent()
        .zip(number(source, "ord")?)
    {
        let within = ["updateDescription", "filter", "patch"]
            .map(content)
            .concat();
        return Ok(Some(
            Position::new(format!("{:010}:{ord:010}", ms / 1000))
                .within(within)
                .inexact(),
        ));
    }
    Ok(None)
}

/// The most precise of the three time fields, in microseconds. Some snapshots send 0 for none.
pub(super) fn time(object: &Object<'_>) -> Result<Option<i64>, Fault> {
    for (name, nanos) in [("ts_ns", 1), ("ts_us", 1_000), ("ts_ms", 1_000_000)] {
        if let Some(number) =
            number(object, name)?.filter(|number| *number != 0 || !object.has("snapshot"))
        {
            let us = match time_unit::detect(number).unwrap_or(nanos) {
                1 => number.div_euclid(1000),
                nanos => number.saturating_mul(nanos / 1000),
            };
            return storable(name, us).map(Some);
        }
    }
    Ok(None)
}
