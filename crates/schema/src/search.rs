//! A page of the events that match a search, newest first.

use crate::sql::literal;
use crate::{COMPUTED, Column};

/// A search, in the language of the console.
#[derive(Clone, Debug, Default)]
pub struct Search {
    /// For example `level:>=warn "timed out"`. Empty matches all events.
    pub text: String,
    /// The first time, RFC 3339.
    pub from: Option<String>,
    /// The last time, RFC 3339.
    pub to: Option<String>,
    /// Stored or computed columns; empty means all stored ones. `_cursor` is added.
    pub columns: Vec<String>,
    /// The most rows, up to 10,000. The default is 100.
    pub limit: Option<u32>,
    /// The `_cursor` of the last row of the previous page.
    pub after: Option<String>,
}

impl Search {
    const LIMIT_MAX: u32 = 10_000;

    /// The SQL condition for the text of a search. It also works as a filter of streams and analytics.
    #[must_use]
    pub fn condition(text: &str) -> String {
        format!("search({})", literal(text))
    }

    /// The statement that returns the page.
    ///
    /// # Errors
    /// A message that names the invalid field.
    pub fn to_sql(&self) -> Result<String, String> {
        let limit = self.limit.unwrap_or(100);
        if !(1..=Self::LIMIT_MAX).contains(&limit) {
            return Err(format!(
                "limit: {limit} is not between 1 and {}",
                Self::LIMIT_MAX
            ));
        }
        let mut conditions = vec![Self::condition(&self.text)];
        for (operator, time) in [(">=", &self.from), ("<=", &self.to)] {
            conditions.extend(
                time.iter()
                    .map(|time| format!("timestamp {operator} {}", literal(time))),
            );
        }
        conditions.extend(self.after.as_deref().map(after).transpose()?);
        Ok(format!(
            "SELECT {}, concat(CAST(timestamp AS BIGINT), '_', _shard, '_', _seq) AS _cursor FROM events \
             WHERE {} ORDER BY timestamp DESC, _shard DESC, _seq DESC LIMIT {limit}",
            self.projection()?,
            conditions.join(" AND ")
        ))
    }

    fn projection(&self) -> Result<String, String> {
        let mut columns = Vec::new();
        for name in &self.columns {
            if Column::from_name(name).is_none() && !COMPUTED.iter().any(|known| known.name == name)
            {
                return Err(format!(
                    "columns: {name:?} is not a column; GET /v1/fields lists them"
                ));
            }
            let quoted = format!("\"{name}\"");
            if !columns.contains(&quoted) {
                columns.push(quoted);
            }
        }
        Ok(if columns.is_empty() {
            "*".to_owned()
        } else {
            columns.join(", ")
        })
    }
}

/// The separate bound on the time lets the search skip newer files.
fn after(cursor: &str) -> Result<String, String> {
    let numbers: Result<Vec<i64>, _> = cursor.splitn(3, '_').map(str::parse).collect();
    let Ok([at_us, shard, seq]) = numbers.as_deref() else {
        return Err(format!("after: {cursor:?} is not the _cursor of a row"));
    };
    let at = format!("arrow_cast({at_us}, 'Timestamp(Microsecond, Some(\"+00:00\"))')");
    Ok(format!(
        "timestamp <= {at} AND (timestamp < {at} OR _shard < {shard} OR _shard = {shard} AND _seq < {seq})"
    ))
}
