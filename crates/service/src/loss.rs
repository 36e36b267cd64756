//! The preview of a deletion, a rule or a retention: the stored rows that it concerns.

use std::cmp::Reverse;

use serde::Deserialize;
use watershed_access::{Caller, Refusal};
use watershed_reports::Reader;
use watershed_schema::TenantId;
use watershed_schema::proto::{Loss, LossExample, LossGroup};

use crate::Service;
use crate::failure::Failures;

const GROUPS_MAX: usize = 20;
const EXAMPLES_MAX: usize = 5;
/// The examples that are errors, if there are other rows too.
const ERROR_EXAMPLES_MAX: usize = 2;

const KIND: &str = "event_type, left(coalesce(service_name, ''), 200) AS service";
const TEXT: &str =
    "left(coalesce(log_message, error_message, metric_name, event_name, http_url, ''), 200)";

#[derive(Deserialize)]
struct Group {
    event_type: String,
    service: String,
    events: u64,
    errors: u64,
    all_events: u64,
    all_errors: u64,
}

#[derive(Deserialize)]
struct Example {
    timestamp_us: i64,
    event_type: String,
    service: String,
    example: String,
}

impl Service {
    /// Describes the rows of a tenant that meet an SQL condition. The operation has checked that
    /// the caller may read them.
    pub(crate) async fn loss(
        &self,
        caller: &Caller,
        tenant: &TenantId,
        condition: &str,
    ) -> Result<Loss, Refusal> {
        let reader = Reader::new((*self.engine).clone(), tenant.clone());
        let failed = |error| Failures::of(caller).query(&error);
        let groups = reader.select::<Group>(format!(
            "SELECT *, sum(events) OVER () AS all_events, sum(errors) OVER () AS all_errors FROM \
             (SELECT {KIND}, count(*) AS events, count(CASE WHEN is_error THEN 1 END) AS errors \
             FROM events WHERE {condition} GROUP BY 1, 2) \
             ORDER BY events DESC, event_type, service LIMIT {GROUPS_MAX}"
        ));
        let mut loss = Loss::default();
        for group in Box::pin(groups).await.map_err(failed)? {
            (loss.rows, loss.errors) = (group.all_events, group.all_errors);
            loss.groups.push(LossGroup {
                event_type: group.event_type,
                service: group.service,
                rows: group.events,
                errors: group.errors,
            });
        }
        for (is_error, rows) in [(true, loss.errors), (false, loss.rows - loss.errors)] {
            let limit = if is_error && loss.errors < loss.rows {
                ERROR_EXAMPLES_MAX
            } else {
                EXAMPLES_MAX - loss.examples.len()
            };
            // A scan ends at its limit, so that is no more than the rows that it can find.
            let limit = rows.min(limit as u64);
            if limit == 0 {
                continue;
            }
            let examples = reader.select::<Example>(format!(
                "SELECT CAST(timestamp AS BIGINT) AS timestamp_us, {KIND}, {TEXT} AS example FROM events \
                 WHERE ({condition}) AND is_error = {is_error} LIMIT {limit}"
            ));
            for example in Box::pin(examples).await.map_err(failed)? {
                loss.examples.push(LossExample {
                    timestamp_us: example.timestamp_us,
                    event_type: example.event_type,
                    service: example.service,
                    is_error,
                    text: example.example,
                });
            }
        }
        Ok(loss)
    }
}

/// Adds the loss of other rows, such as those of another tenant.
pub(crate) fn add(total: &mut Loss, other: Loss) {
    total.rows += other.rows;
    total.errors += other.errors;
    for group in other.groups {
        let is_same = |known: &&mut LossGroup| {
            known.event_type == group.event_type && known.service == group.service
        };
        match total.groups.iter_mut().find(is_same) {
            Some(known) => {
                known.rows += group.rows;
                known.errors += group.errors;
            }
            None => total.groups.push(group),
        }
    }
    total.groups.sort_by_key(|group| Reverse(group.rows));
    total.groups.truncate(GROUPS_MAX);
    total.examples.extend(other.examples);
    total.examples.sort_by_key(|example| !example.is_error);
    total.examples.truncate(EXAMPLES_MAX);
}
