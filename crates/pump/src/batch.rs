//! Numbers the changes of transactions, and collects those that are not stored yet into requests.

use std::collections::BTreeSet;
use std::io::Write as _;

use watershed_sources::cdc::checkpoint::{Position, REQUEST_CHANGES_MAX, Source};

use crate::change::{Begin, Change, Route, extend, quoted};
use crate::{Lsn, Settings};

/// Changes for one request: a JSON object a line.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) body: Vec<u8>,
    pub(crate) changes: usize,
    /// Its changes, and those among them that are stored already.
    span: usize,
    /// The last of these, and the time of its commit.
    pub(crate) last: Option<(Position, i64)>,
    /// The end of the last transaction that is complete once this batch is acknowledged.
    pub(crate) confirms: Lsn,
}

/// The members that name the origin of a line.
pub(crate) fn origin(source: &Source) -> String {
    let [cluster, database, slot] =
        [&source.cluster, &source.database, &source.slot].map(|it| quoted(it));
    format!(r#","cluster":{cluster},"database":{database},"slot":{slot}"#)
}

/// The start of the line of a gap. `target` has the members of its table, or is empty for all tables.
pub(crate) fn gap(at: Lsn, target: &str, reason: &str) -> String {
    format!(
        r#"{{"action":"G","lsn":"{at}"{target},"reason":{}"#,
        quoted(reason)
    )
}

#[derive(Debug)]
pub(crate) struct Batcher {
    origin: String,
    bytes_max: usize,
    /// The changes that are stored: all up to the first, and the others.
    stored: (Position, BTreeSet<Position>),
    open: Batch,
    transaction: Option<Begin>,
    /// The members that the transaction's changes share.
    shared: String,
    /// The position of its last change.
    last: Option<Position>,
    /// The trace that it has named last.
    pub(crate) traceparent: Option<String>,
}

impl Batcher {
    pub(crate) fn new(
        settings: &Settings,
        (source, stream): (&Source, &str),
        stored: (Position, BTreeSet<Position>),
    ) -> Self {
        Self {
            origin: format!(r#"{},"stream":{}"#, origin(source), quoted(stream)),
            bytes_max: settings.request_bytes_max,
            stored,
            open: Batch::default(),
            transaction: None,
            shared: String::new(),
            last: None,
            traceparent: None,
        }
    }

    pub(crate) fn begin(&mut self, begin: Begin) {
        let time = chrono::DateTime::from_timestamp_micros(begin.time_us).unwrap_or_default();
        let time = time.to_rfc3339_opts(chrono::SecondsFormat::Micros, true);
        let xid = (begin.xid > 0).then(|| format!(r#","xid":{}"#, begin.xid));
        let (xid, commit, origin) = (xid.unwrap_or_default(), begin.commit.0, &self.origin);
        self.shared = format!(r#"{xid},"timestamp":"{time}","commit":{commit}{origin}"#);
        (self.transaction, self.last, self.traceparent) = (Some(begin), None, None);
    }

    pub(crate) fn xid(&self) -> u32 {
        self.transaction.unwrap_or_default().xid
    }

    /// The transaction is complete: the response to this batch confirms it.
    pub(crate) fn commit(&mut self, end: Lsn) {
        self.transaction = None;
        self.seen(end);
    }

    /// Everything below `end` was seen; confirmed with the batch, unless a transaction is half-way.
    pub(crate) fn seen(&mut self, end: Lsn) {
        if self.transaction.is_none() {
            self.open.confirms = self.open.confirms.max(end);
        }
    }

    pub(crate) fn change<'a>(&mut self, at: Lsn, change: Change<'a>, route: &'a Route) {
        self.add(at, |out| change.write(at, route, out));
    }

    /// Adds a gap after the transaction's last change.
    pub(crate) fn gap(&mut self, target: &str, reason: &str) {
        let at = Lsn(self.last.unwrap_or_default().lsn);
        self.add(at, |out| extend(out, &[&gap(at, target, reason)]));
    }

    fn add(&mut self, at: Lsn, write: impl FnOnce(&mut Vec<u8>)) {
        let begin = self.transaction.unwrap_or_default();
        let earlier = self.last.filter(|last| last.lsn == at.0);
        let position = Position {
            commit: begin.commit.0,
            lsn: at.0,
            ordinal: earlier.map_or(0, |last| last.ordinal.wrapping_add(1)),
        };
        self.last = Some(position);
        if position <= self.stored.0 {
            return;
        }
        self.open.span += 1;
        self.open.last = Some((position, begin.time_us));
        if self.stored.1.contains(&position) {
            return;
        }
        let out = &mut self.open.body;
        write(out);
        extend(out, &[&self.shared]);
        if let Some(traceparent) = &self.traceparent {
            extend(out, &[",\"traceparent\":\"", traceparent, "\""]);
        }
        if position.ordinal > 0 {
            drop(write!(out, ",\"ordinal\":{}", position.ordinal));
        }
        out.extend_from_slice(b"}\n");
        self.open.changes += 1;
    }

    /// Whether the batch must be sent before the next line.
    pub(crate) fn is_full(&self) -> bool {
        self.open.span >= REQUEST_CHANGES_MAX || self.open.body.len() >= self.bytes_max
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.open.changes == 0
    }

    pub(crate) fn take(&mut self) -> Batch {
        std::mem::take(&mut self.open)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batcher(stored: &[(u64, u32)]) -> Batcher {
        let source = Source {
            cluster: "7".into(),
            database: "a\"b".into(),
            slot: "s".into(),
        };
        let mut stored = stored.iter().map(|&(lsn, ordinal)| Position {
            commit: 9,
            lsn,
            ordinal,
        });
        let stored = (stored.next().unwrap_or_default(), stored.collect());
        Batcher::new(
            &Settings::new("postgres://db", "s", "http://n"),
            (&source, "x"),
            stored,
        )
    }

    fn transaction(batcher: &mut Batcher, commit: u64, places: &[u64]) {
        batcher.begin(Begin {
            xid: 1,
            commit: Lsn(commit),
            time_us: 0,
        });
        for at in places {
            let change = Change {
                action: 'I',
                ..Change::default()
            };
            batcher.change(Lsn(*at), change, &Route::default());
        }
    }

    #[test]
    fn changes_at_one_position_are_numbered_and_stored_ones_are_skipped() {
        let mut batcher = batcher(&[(5, 0), (5, 2)]);
        transaction(&mut batcher, 9, &[4, 5, 5, 5, 6]);
        let batch = batcher.take();
        let lines =
            serde_json::Deserializer::from_slice(&batch.body).into_iter::<serde_json::Value>();
        let places = lines.map(|line| {
            line.map(|it| format!("{} {} {}", it["lsn"], it["ordinal"], it["database"]))
                .unwrap()
        });
        assert_eq!(
            Vec::from_iter(places),
            [r#""0/5" 1 "a\"b""#, r#""0/6" null "a\"b""#]
        );
        assert_eq!((batch.changes, batch.span), (2, 3));
    }

    #[test]
    fn batch_confirms_whole_transactions_only() {
        let mut batcher = batcher(&[]);
        transaction(&mut batcher, 8, &[1, 2]);
        batcher.seen(Lsn(90));
        assert_eq!(batcher.take().confirms, Lsn(0), "the transaction goes on");
        batcher.commit(Lsn(9));
        transaction(&mut batcher, 14, &[11]);
        assert_eq!(batcher.take().confirms, Lsn(9), "the next one is half-way");
        batcher.commit(Lsn(15));
        batcher.seen(Lsn(12));
        assert_eq!(batcher.take().confirms, Lsn(15), "never back");
    }
}
