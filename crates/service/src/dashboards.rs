//! The list of a tenant's dashboards: the stored ones, and the ready-made ones that have data.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use watershed_access::{Caller, Refusal};
use watershed_panels::{Dashboard, READY_MADE};
use watershed_promql::NAME;
use watershed_query::Listing;
use watershed_schema::proto::{ListObjectsRequest, Object};
use watershed_supervision::boxed;

use crate::Service;
use crate::objects::{DASHBOARD, ready_made};

/// The time in which a ready-made dashboard needs events, and metrics.
const EVENTS_DAYS: i64 = 7;
const METRICS_MS: i64 = 3_600_000;

/// A dashboard in the list.
#[derive(Serialize, JsonSchema)]
pub struct DashboardEntry {
    name: String,
    title: String,
    description: String,
    /// The number of its panels.
    panels: usize,
    /// 0 for a ready-made one.
    version: u64,
    updated_at_ms: i64,
}

#[derive(Deserialize)]
struct Present {
    event_type: String,
}

impl Service {
    /// Lists the dashboards. Finding the ready-made ones takes two queries.
    #[boxed]
    pub async fn dashboards(
        &self,
        caller: &Caller,
        has_ready_made: bool,
    ) -> Result<Vec<DashboardEntry>, Refusal> {
        let request = ListObjectsRequest {
            kind: DASHBOARD.to_owned(),
        };
        let mut objects = self.list_objects(caller, request).await?.objects;
        if has_ready_made {
            let mut names = self.ready_made_with_data(caller).await?;
            names.retain(|name| objects.iter().all(|stored| stored.name != *name));
            objects.extend(
                names
                    .into_iter()
                    .filter_map(|name| ready_made(DASHBOARD, name)),
            );
        }
        let entry = |object: Object| {
            let dashboard: Dashboard = serde_json::from_slice(&object.value).unwrap_or_default();
            DashboardEntry {
                name: object.name,
                title: dashboard.title,
                description: dashboard.description,
                panels: dashboard.panels.len(),
                version: object.version,
                updated_at_ms: object.updated_at_ms,
            }
        };
        Ok(Vec::from_iter(objects.into_iter().map(entry)))
    }

    async fn ready_made_with_data(&self, caller: &Caller) -> Result<Vec<&'static str>, Refusal> {
        let sql = format!(
            "SELECT event_type, count(*) FROM events WHERE timestamp > now() - INTERVAL '{EVENTS_DAYS} days' GROUP BY 1"
        );
        let to_ms = watershed_actors::now_us() / 1000;
        let listing = Listing {
            selectors: Vec::new(),
            from_ms: to_ms - METRICS_MS,
            to_ms,
        };
        let (types, metrics) = tokio::try_join!(
            self.report(caller, |reader| async move {
                reader.select::<Present>(sql).await
            }),
            self.labels(caller, listing, Some(NAME.to_owned()))
        )?;
        let mut with_spans = Vec::new();
        for attribute in READY_MADE.iter().filter_map(|one| one.span_attribute) {
            let sql = format!(
                "SELECT event_type FROM events WHERE event_type = 'trace' AND timestamp > now() - INTERVAL '1 hour' \
                 AND json_get(attributes, '{attribute}') IS NOT NULL LIMIT 1"
            );
            let found = self.report(caller, |reader| async move {
                reader.select::<Present>(sql).await
            });
            with_spans.extend(found.await?.first().map(|_| Some(attribute)));
        }
        let found = READY_MADE.iter().filter(|one| {
            let is_wanted =
                |name: &String| one.metrics.iter().any(|prefix| name.starts_with(prefix));
            types
                .iter()
                .any(|found| one.event_types.contains(&&*found.event_type))
                || with_spans.contains(&one.span_attribute)
                || metrics.get().iter().any(is_wanted)
        });
        Ok(found.map(|one| one.name).collect())
    }
}
