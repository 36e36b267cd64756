//! The next entry of a shard's log: the new events of the requests that wait.
//!
//! A tenant's small requests become one batch, which is compressed, stored and read as one. Each was
//! decoded and checked alone.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use watershed_schema::{EventBatch, proto};

use super::dedupe::{Dedupe, requests};
use super::machine::{Hashed, hashed};
use super::types::Appended;
use crate::shard::pace::SMALL_BYTES_MAX;

/// The new events of a request.
struct Part {
    batch: Arc<EventBatch>,
    ids: Vec<u128>,
    /// For the header.
    requests: Vec<u8>,
}

impl Part {
    /// With a header that a start can apply alone.
    fn seal(&self) -> proto::SealedBatch {
        let mut sealed = self.batch.seal();
        let header = sealed.header.get_or_insert_default();
        header.sealed_bytes = u32::try_from(sealed.body.len()).unwrap_or(0);
        header.requests = Bytes::copy_from_slice(&self.requests);
        sealed
    }
}

#[derive(Default)]
pub(super) struct Entry {
    parts: Vec<Part>,
    ids: HashSet<u128>,
}

impl Entry {
    /// Adds the events of a request that are neither applied nor in this entry.
    pub(super) fn add(&mut self, batch: Arc<EventBatch>, applied: &Dedupe) -> Appended {
        let (batch, ids) = hashed(batch);
        let (hash, is_checked) = (requests::hash(ids.iter().copied()), checks_retries());
        let is_repeated = applied.contains_request(hash);
        let is_stored = |id| is_checked && (is_repeated || applied.contains(id));
        self.ids.reserve(ids.len());
        let new = |index: &usize| !is_stored(ids[*index]) && self.ids.insert(ids[*index]);
        let fresh: Vec<usize> = (0..ids.len()).filter(new).collect();
        let appended = Appended {
            events: fresh.len() as u64,
            duplicates: (ids.len() - fresh.len()) as u64,
        };
        let new = match appended.duplicates {
            0 => Some((batch, ids)),
            _ => batch.select(&fresh).map(Arc::new).map(hashed),
        };
        self.parts.extend(new.map(|(batch, ids)| Part {
            requests: requests::logged(hash, batch.header().rows, appended.duplicates > 0),
            batch,
            ids,
        }));
        appended
    }

    pub(super) fn is_empty(&self) -> bool {
        self.parts.is_empty()
    }

    /// The payload, and the batches in it.
    pub(super) fn seal(self) -> (Bytes, Vec<Hashed>) {
        let (mut append, mut batches) = (proto::LogAppend::default(), Vec::new());
        for group in groups(self.parts) {
            for part in join(&group).map_or(group, |joined| vec![joined]) {
                append.batches.push(part.seal());
                batches.push((part.batch, part.ids));
            }
        }
        (append.encode_to_vec().into(), batches)
    }
}

/// Each large part alone, and a tenant's small ones between them together. A tenant's order stays.
fn groups(parts: Vec<Part>) -> Vec<Vec<Part>> {
    let (mut groups, mut open) = (Vec::<Vec<_>>::new(), BTreeMap::<_, usize>::new());
    for part in parts {
        let tenant = part.batch.tenant();
        if part.batch.body().len() > SMALL_BYTES_MAX {
            open.remove(tenant);
            groups.push(vec![part]);
        } else if let Some(&at) = open.get(tenant) {
            groups[at].push(part);
        } else {
            open.insert(tenant.clone(), groups.len());
            groups.push(vec![part]);
        }
    }
    groups
}

/// Several parts as one, if that is a valid batch of the same events.
fn join(parts: &[Part]) -> Option<Part> {
    let [first, _, ..] = parts else { return None };
    let rows = Vec::from_iter(0..parts.iter().map(|part| part.ids.len()).max()?);
    let whole = parts
        .iter()
        .map(|part| (&*part.batch, &rows[..part.ids.len()]));
    let body = EventBatch::join(&Vec::from_iter(whole));
    let joined = EventBatch::decode(first.batch.tenant().clone(), body).ok()?;
    let (batch, ids) = hashed(Arc::new(joined));
    let is_same = ids.iter().eq(parts.iter().flat_map(|part| &part.ids));
    let requests = parts
        .iter()
        .flat_map(|part| &part.requests)
        .copied()
        .collect();
    is_same.then_some(Part {
        batch,
        ids,
        requests,
    })
}

/// `chaos` turns that off, to see its checker find the duplicates.
fn checks_retries() -> bool {
    watershed_supervision::fail_point!("shard::skip_dedupe", |_| false);
    true
}

#[cfg(test)]
mod tests {
    use watershed_schema::{BatchBuilder, Column, Seq, TenantId};

    use super::*;

    /// One event for each character. The shared part names the request, and `!` lacks its type.
    fn request(tenant: &str, ids: &str, bytes: usize) -> Arc<EventBatch> {
        let mut batch = BatchBuilder::new(TenantId::new(tenant).unwrap(), 0);
        let shared = batch.shared(|row| row.str(Column::BatchId, ids));
        for id in ids.chars() {
            batch.row(Some(shared), |row| {
                row.str(Column::Id, &id.to_string());
                if id != '!' {
                    row.str(Column::EventType, "log");
                }
                row.str(Column::EventName, &"n".repeat(bytes));
                row.int(Column::Timestamp, 1);
            });
        }
        Arc::new(batch.finish().unwrap())
    }

    /// The duplicates of each request, and each batch of the payload as `tenant id/request …`.
    fn logged(requests: &[(&str, &str, usize)]) -> (Vec<u64>, Vec<String>) {
        let (mut entry, mut duplicates) = (Entry::default(), Vec::new());
        for (tenant, ids, bytes) in requests {
            let added = entry.add(request(tenant, ids, *bytes), &Dedupe::default());
            duplicates.push(added.duplicates);
        }
        let append = proto::LogAppend::decode(entry.seal().0).unwrap();
        let describe = |sealed| {
            let batch = EventBatch::open(sealed).unwrap();
            batch.rows().fold(batch.tenant().to_string(), |text, row| {
                let of = |column| row.get(column).unwrap().unwrap().as_str().unwrap();
                format!("{text} {}/{}", of(Column::Id), of(Column::BatchId))
            })
        };
        (duplicates, append.batches.iter().map(describe).collect())
    }

    #[test]
    fn small_requests_are_joined_by_tenant_and_in_order() {
        let (duplicates, batches) = logged(&[
            ("x", "a", 1),
            ("y", "a", 1),
            ("x", "bac", 1),
            ("x", "d", SMALL_BYTES_MAX),
            ("x", "e", 1),
            ("y", "a", 1),
            ("y", "b", 1),
        ]);
        assert_eq!(duplicates, [0, 0, 1, 0, 0, 1, 0]);
        assert_eq!(
            batches,
            ["x a/a b/bac c/bac", "y a/a b/b", "x d/d", "x e/e"]
        );
    }

    #[test]
    fn joined_requests_are_recognised_by_the_header_alone() {
        let (mut entry, mut applied) = (Entry::default(), Dedupe::default());
        for ids in ["ab", "c", "cd"] {
            entry.add(request("x", ids, 1), &applied);
        }
        let append = proto::LogAppend::decode(entry.seal().0).unwrap();
        applied.insert_requests(Seq::FIRST, append.batches[0].header.as_ref().unwrap());
        let again = |(tenant, ids)| {
            Entry::default()
                .add(request(tenant, ids, 1), &applied)
                .duplicates
        };
        let requests = [
            ("x", "ab"),
            ("x", "c"),
            ("x", "cd"),
            ("x", "abe"),
            ("y", "ab"),
        ];
        assert_eq!(requests.map(again), [2, 1, 2, 0, 0]);
    }

    #[test]
    fn invalid_batch_is_not_joined() {
        let (_, batches) = logged(&[("x", "a", 1), ("x", "!", 1)]);
        assert_eq!(batches, ["x a/a", "x !/!"]);
    }
}
