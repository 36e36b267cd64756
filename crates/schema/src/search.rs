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

    /// SQL for a text that orders events with equal times as they were sent, across shards: the arrival
    /// of the request, and the position in it that a [numbered](crate::GeneratedId::numbered) id ends with.
    pub const SENT: &str = "concat(CAST(ingested_at AS BIGINT), CASE WHEN substr(id, 34, 1) = '.' THEN substr(id, 34, 7) END)";

    /// The keys of `ORDER BY` for a list of events. The direction is `ASC` or `DESC`.
    #[must_use]
    pub fn order(direction: &str) -> String {
        let keys = ["timestamp", Self::SENT, "_shard", "_seq"];
        keys.map(|key| format!("{key} {direction}")).join(", ")
    }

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
        let after = self.after.as_deref().map(Cursor::read).transpose()?;
        conditions.extend(after.as_ref().map(Cursor::condition));
        // A list that began in the order of an earlier release ends in it, or rows would repeat.
        let (sent, order) = match after {
            Some(Cursor { sent: None, .. }) => (
                String::new(),
                "timestamp DESC, _shard DESC, _seq DESC".to_owned(),
            ),
            _ => (format!(", '_', {}", Self::SENT), Self::order("DESC")),
        };
        Ok(format!(
            "SELECT {}, concat(CAST(timestamp AS BIGINT), '_', _shard, '_', _seq{sent}) AS _cursor FROM events \
             WHERE {} ORDER BY {order} LIMIT {limit}",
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

/// The position of a row in a list.
struct Cursor<'a> {
    at_us: i64,
    shard: i64,
    seq: i64,
    /// The value of [`Search::SENT`]. Releases up to 0.1.4 have none.
    sent: Option<&'a str>,
}

impl<'a> Cursor<'a> {
    fn read(text: &'a str) -> Result<Self, String> {
        let mut parts = text.splitn(4, '_');
        let [Some(at_us), Some(shard), Some(seq)] = [(); 3].map(|()| parts.next()?.parse().ok())
        else {
            return Err(format!("after: {text:?} is not the _cursor of a row"));
        };
        Ok(Self {
            at_us,
            shard,
            seq,
            sent: parts.next(),
        })
    }

    /// The separate bound on the time lets the search skip newer files.
    fn condition(&self) -> String {
        let (at_us, shard, seq) = (self.at_us, self.shard, self.seq);
        let at = format!("arrow_cast({at_us}, 'Timestamp(Microsecond, Some(\"+00:00\"))')");
        let mut is_earlier = format!("_shard < {shard} OR _shard = {shard} AND _seq < {seq}");
        if let Some(sent) = self.sent.map(literal) {
            let key = Search::SENT;
            is_earlier = format!("{key} < {sent} OR {key} = {sent} AND ({is_earlier})");
        }
        format!("timestamp <= {at} AND (timestamp < {at} OR {is_earlier})")
    }
}
