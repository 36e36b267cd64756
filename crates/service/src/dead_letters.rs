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
            rows: dead_letter_rows(&rows, usize::try_from(limit).unwrap_or(usize::MAX)),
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

/// The first rows of a dead letter. A row that cannot be read has the reason instead of its event.
#[must_use]
pub fn dead_letter_rows(rows: &Rows, limit: usize) -> Vec<proto::DeadLetterRow> {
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
