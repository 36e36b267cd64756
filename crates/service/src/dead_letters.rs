//! The administration of dead letters.

use watershed_access::{Access, Caller, Refusal};
use watershed_lake::Rows;
use watershed_schema::{Row, event_json, proto};
use watershed_supervision::boxed;

use crate::Service;

const ROWS_DEFAULT: u32 = 100;
/// Of a kilobyte or two each.
const ROWS_MAX: u32 = 10_000;

impl Service {
    /// All dead letters of the cluster.
    #[boxed]
    pub async fn list_dead_letters(
        &self,
        caller: &Caller,
    ) -> Result<proto::ListDeadLettersResponse, Refusal> {
        caller.require(Access::ClusterAdmin)?;
        let found = self.parts.node.dead_letters().await;
        Ok(proto::ListDeadLettersResponse {
            letters: found.map_err(Refusal::unavailable)?,
        })
    }

    /// A dead letter and its first rows.
    #[boxed]
    pub async fn get_dead_letter(
        &self,
        caller: &Caller,
        request: proto::GetDeadLetterRequest,
    ) -> Result<proto::GetDeadLetterResponse, Refusal> {
        caller.require(Access::ClusterAdmin)?;
        let limit = match request.limit {
            0 => ROWS_DEFAULT,
            limit if limit <= ROWS_MAX => limit,
            limit => {
                return Err(Refusal::Invalid(format!(
                    "limit: {limit} is more than {ROWS_MAX}"
                )));
            }
        };
        let found = self.parts.node.dead_letter(&request.name).await;
        let (dead_letter, rows) = found.map_err(Refusal::unavailable)?.ok_or_else(|| {
            Refusal::NotFound(format!("name: there is no dead letter {}", request.name))
        })?;
        Ok(proto::GetDeadLetterResponse {
            letter: Some(dead_letter),
            rows: shown(&rows, usize::try_from(limit).unwrap_or(usize::MAX)),
        })
    }

    /// Archives dead letters again; all of them if `names` is empty.
    #[boxed]
    pub async fn replay_dead_letters(
        &self,
        caller: &Caller,
        names: Vec<String>,
    ) -> Result<proto::ReplayDeadLettersResponse, Refusal> {
        caller.require(Access::ClusterAdmin)?;
        caller.audit_detail("names", names.clone());
        let replayed = self.parts.node.replay_dead_letters(names).await;
        let replayed = replayed.map_err(Refusal::unavailable)?;
        caller.audit_failure(replayed.iter().map(|one| &one.refused));
        Ok(proto::ReplayDeadLettersResponse { replayed })
    }

    /// Deletes dead letters and their events.
    #[boxed]
    pub async fn purge_dead_letters(
        &self,
        caller: &Caller,
        names: Vec<String>,
    ) -> Result<proto::PurgeDeadLettersResponse, Refusal> {
        caller.require(Access::ClusterAdmin)?;
        caller.audit_detail("names", names.clone());
        if names.is_empty() {
            return Err(Refusal::Invalid(
                "names: at least one, or * for all".to_owned(),
            ));
        }
        let purged = self.parts.node.purge_dead_letters(names).await;
        let purged = purged.map_err(Refusal::unavailable)?;
        caller.audit_failure(purged.iter().map(|one| &one.refused));
        Ok(proto::PurgeDeadLettersResponse { purged })
    }
}

fn shown(rows: &Rows, limit: usize) -> Vec<proto::DeadLetterRow> {
    let of_block = rows.blocks.iter().flat_map(|(first, batch)| {
        let tenant = batch.tenant().as_str();
        batch
            .rows()
            .zip(first.0..)
            .map(move |(row, seq)| of_row(&row, seq, tenant))
    });
    of_block.take(limit).collect()
}

fn of_row(row: &Row<'_>, seq: u64, tenant: &str) -> proto::DeadLetterRow {
    let (mut event, mut damage) = ("{".to_owned(), String::new());
    match event_json::members(row, &mut event) {
        Ok(()) => event.push('}'),
        Err(error) => (event, damage) = (String::new(), error.to_string()),
    }
    proto::DeadLetterRow {
        seq,
        tenant: tenant.to_owned(),
        event,
        damage,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use watershed_schema::{BatchBuilder, Column, Seq, ShardId, TenantId};

    use super::*;

    fn rows() -> Rows {
        let mut batch = BatchBuilder::new(TenantId::default(), 0);
        for attributes in [&b""[..], &[0x0a, 0x7f]] {
            batch.row(None, |event| {
                event.str(Column::Id, "i");
                event.str(Column::EventType, "log");
                event.str(Column::EventName, "x");
                event.int(Column::Timestamp, 1);
                event.otlp(Column::Attributes, |list| list.raw(attributes));
            });
        }
        let blocks = vec![(Seq(7), Arc::new(batch.finish().expect("rows")))];
        Rows {
            shard: ShardId(0),
            from_seq: Seq(7),
            to_seq: Seq(9),
            blocks,
        }
    }

    #[test]
    fn a_row_that_cannot_be_read_says_why_beside_one_that_can() {
        let rows = shown(&rows(), 10);
        assert_eq!((rows[0].seq, rows[0].damage.as_str()), (7, ""));
        let event: serde_json::Value = serde_json::from_str(&rows[0].event).expect("JSON");
        assert_eq!(event["event_name"], "x");
        assert_eq!((rows[1].seq, rows[1].event.as_str()), (8, ""));
        assert!(!rows[1].damage.is_empty());
    }
}
