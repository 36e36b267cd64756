//! The rows of earlier imports. The events are the only record, so deleting them forgets the
//! import.

use futures::TryStreamExt as _;
use watershed_client::{Client, Error};
use watershed_import::{File, IdSet};

use crate::out::Failure;
use crate::render::{Layout, Printer};
use crate::{hint, progress};

const IMPORTED: &str =
    "FROM events WHERE event_type IN ('track', 'page') AND workflow_id LIKE 'import:%'";
/// Ids in one result. It is halved while the node allows fewer rows.
const PAGE_ROWS: usize = 200_000;

pub(super) async fn list(client: &Client, layout: Layout) -> Result<(), Failure> {
    let sql = format!(
        "SELECT substr(workflow_id, 8) AS import, count(*) AS events, min(timestamp) AS first, \
         max(timestamp) AS last, max(ingested_at) AS imported_at, \
         min(json_get(labels, 'options')) AS options {IMPORTED} GROUP BY 1 ORDER BY imported_at"
    );
    let (mut batches, mut printer) = (client.query_stream(&sql).await?, Printer::new(layout));
    while let Some(batch) = batches.try_next().await? {
        printer.batch(&batch)?;
    }
    printer.end()?;
    if printer.rows == 0 {
        crate::out::print_note("this tenant has no imports");
    }
    Ok(())
}

/// The command that removes an import. It must name the tenant, which only the node may know.
pub(super) async fn removal(client: &Client, has_tenant: bool, import: &str) -> String {
    let mut arguments = vec!["lake", "delete", "--import", import];
    let tenants: Vec<String> = match has_tenant {
        true => Vec::new(),
        false => client
            .query_as(&format!("SELECT ns {IMPORTED} LIMIT 1"), ())
            .await
            .unwrap_or_default(),
    };
    arguments.extend(tenants.iter().flat_map(|tenant| ["--tenant", tenant]));
    hint::command(&arguments)
}

/// The events of one file.
#[derive(serde::Deserialize)]
struct Part {
    import: String,
    digest: Option<String>,
    options: Option<String>,
    events: u64,
    first_us: i64,
    last_us: i64,
}

pub(super) struct Stored(Vec<Part>);

impl Stored {
    pub(super) async fn load(client: &Client) -> Result<Self, Failure> {
        let sql = format!(
            "SELECT substr(workflow_id, 8) AS import, json_get(labels, 'digest') AS digest, \
             json_get(labels, 'options') AS options, count(*) AS events, \
             CAST(min(timestamp) AS BIGINT) AS first_us, CAST(max(timestamp) AS BIGINT) AS last_us \
             {IMPORTED} GROUP BY workflow_id, labels"
        );
        let parts = client.query_as(&sql, ()).await.inspect_err(|_| {
            crate::out::print_note(
                "an import starts with a query for the rows that are stored already",
            );
        });
        Ok(Self(parts?))
    }

    fn of<'s>(&'s self, file: &'s File) -> impl Iterator<Item = &'s Part> {
        self.0
            .iter()
            .filter(|part| part.digest.as_ref() == Some(&file.digest))
    }

    pub(super) fn check_options(
        &self,
        file: &File,
        summary: &str,
        removal: &dyn Fn(&str) -> String,
    ) -> Result<(), Failure> {
        let Some(other) = self
            .of(file)
            .find(|part| part.options.as_deref() != Some(summary))
        else {
            return Ok(());
        };
        Err(Failure::refused(&format!(
            "{} was imported before with other options: {}\nto replace that import, first remove it:  {}",
            file.name(),
            other.options.as_deref().unwrap_or_default(),
            removal(&other.import)
        )))
    }

    /// The import that has all rows of the file.
    pub(super) fn complete<'s>(&'s self, file: &'s File) -> Option<&'s str> {
        let part = self.of(file).find(|part| part.events == file.rows)?;
        Some(&part.import)
    }

    /// Notes a file of this command, because later ones may overlap it.
    pub(super) fn add(&mut self, file: &File) {
        self.0.extend(file.range_us.map(|(first_us, last_us)| Part {
            import: file.import.clone(),
            digest: Some(file.digest.clone()),
            options: None,
            events: 0,
            first_us,
            last_us,
        }));
    }

    /// The stored ids that rows of the file may have.
    pub(super) async fn ids(&self, client: &Client, file: &File) -> Result<IdSet, Failure> {
        let mut ids = IdSet::default();
        let Some((first_us, last_us)) = file.range_us else {
            return Ok(ids);
        };
        let overlaps = |part: &Part| part.first_us <= last_us && first_us <= part.last_us;
        let prefix = match (file.has_ids, self.of(file).next()) {
            (true, _) if self.0.iter().any(overlaps) => String::new(),
            (false, Some(_)) => format!("AND id LIKE '{}-%'", file.digest),
            _ => return Ok(ids),
        };
        let (mut after, mut limit, mut count) = ((first_us, String::new()), PAGE_ROWS, 0);
        loop {
            let (from, to) = (
                format!("to_timestamp_micros({})", after.0),
                format!("to_timestamp_micros({last_us})"),
            );
            let sql = format!(
                "SELECT CAST(timestamp AS BIGINT) AS us, id {IMPORTED} {prefix} \
                 AND timestamp BETWEEN {from} AND {to} AND (timestamp > {from} OR id > $1) \
                 ORDER BY timestamp, id LIMIT {limit}"
            );
            let mut page: Vec<(i64, String)> = match client.query_as(&sql, (&after.1,)).await {
                Err(error) if limit > 1 && is_too_large(&error) => {
                    limit /= 2;
                    continue;
                }
                page => page?,
            };
            page.iter().try_for_each(|(_, id)| ids.insert(id))?;
            count += page.len();
            progress::set(format!("found {count} events of earlier imports"));
            match (page.len() == limit, page.pop()) {
                (true, Some(last)) => after = last,
                _ => return Ok(ids),
            }
        }
    }
}

fn is_too_large(error: &Error) -> bool {
    let message = error.to_string();
    message.contains("the result has more than") || message.contains("read fewer rows")
}
