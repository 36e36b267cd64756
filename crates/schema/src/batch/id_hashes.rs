//! The identities of a batch's events, which deduplication compares.

use super::EventBatch;
use crate::identity::{Identity, of_tenant};
use crate::row::{Projection, Row};
use crate::wire::Malformed;

impl EventBatch {
    /// 128-bit hashes, in order: what dedupe compares. Equal ids of two tenants are two events, and so are those of two
    /// sources: `1` is an action's id in one and a message's in the other.
    ///
    /// # Errors
    /// [`Malformed`] when the bytes are damaged.
    pub fn id_hashes(&self) -> Result<Vec<u128>, Malformed> {
        if !self.ids.is_empty() {
            return Ok(self.ids.clone());
        }
        let (keys, tenant) = (Projection::new(&Identity::COLUMNS), of_tenant(&self.tenant));
        let noted = |mut identity: Identity, own: &[u8]| {
            Row { shared: None, own }.visit(&keys, |slot, value| {
                identity.note(Identity::COLUMNS[slot], value.as_str().unwrap_or_default());
            })?;
            Ok::<_, Malformed>(identity)
        };
        let shared = (self.shared.iter())
            .map(|place| noted(Identity::default(), &self.body[place.clone()]))
            .collect::<Result<Vec<_>, _>>()?;
        let hash = |row: &super::RowPlace| {
            let common = row
                .shared
                .map_or_else(Identity::default, |part| shared[part]);
            let own = &self.body[row.own.clone()];
            Ok(noted(common, own)?.hash(tenant, own))
        };
        self.rows.iter().map(hash).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::{BatchBuilder, Column, EventWriter, GeneratedId, PointTime, TenantId};

    use super::*;

    fn batch(tenant: &str, source_is_shared: bool) -> EventBatch {
        let mut batch = BatchBuilder::new(TenantId::new(tenant).unwrap(), 256);
        let name = |row: &mut EventWriter<'_>, source: &str| row.str(Column::EventSource, source);
        let shared = source_is_shared.then(|| batch.shared(|row| name(row, "cdc")));
        for source in ["cdc", "segment"] {
            batch.row(shared, |row| {
                row.str(Column::Id, "1");
                row.str(Column::EventType, "track");
                row.str(Column::EventName, "e");
                row.int(Column::Timestamp, 0);
                if shared.is_none() || source == "segment" {
                    name(row, source);
                }
            });
        }
        batch.finish().unwrap()
    }

    #[test]
    fn an_event_is_the_same_when_tenant_source_and_id_are() {
        let (one, other) = (
            batch("a", false).id_hashes().unwrap(),
            batch("b", false).id_hashes().unwrap(),
        );
        assert_eq!(
            batch("a", true).id_hashes().unwrap(),
            one,
            "wherever the source is"
        );
        let all: std::collections::BTreeSet<u128> = one.into_iter().chain(other).collect();
        assert_eq!(all.len(), 4);
    }

    #[test]
    fn one_that_is_opened_or_checked_says_the_same() {
        for source_is_shared in [false, true] {
            let batch = batch("a", source_is_shared);
            let opened = EventBatch::open(&batch.seal()).unwrap();
            assert!(opened.ids.is_empty(), "it is walked");
            assert_eq!(opened.id_hashes(), batch.id_hashes());
            let checked = EventBatch::decode(batch.tenant().clone(), batch.body().clone()).unwrap();
            assert_eq!(checked.id_hashes(), batch.id_hashes());
        }
    }

    #[test]
    fn point_is_identified_by_its_content_only_if_it_has_a_series() {
        let time = PointTime {
            seconds: 1,
            nanos: 0,
        };
        let id = GeneratedId::point(7, time, 0);
        let hashes = |has_series: bool| {
            let mut batch = BatchBuilder::new(TenantId::default(), 0);
            for (request, value) in [("a", 1.0), ("b", 1.0), ("c", 2.0)] {
                let shared = batch.shared(|row| row.str(Column::BatchId, request));
                batch.row(Some(shared), |row| {
                    row.str(Column::Id, id.as_str());
                    row.str(Column::EventType, "metric");
                    row.str(Column::EventName, "up");
                    row.int(Column::Timestamp, 1_000_000);
                    row.float(Column::MetricValue, value);
                    if has_series {
                        row.str(Column::MetricSeries, "up 7");
                    }
                });
            }
            let batch = batch.finish().unwrap();
            let opened = EventBatch::open(&batch.seal()).unwrap();
            assert_eq!(opened.id_hashes(), batch.id_hashes());
            let selected = batch.select(&[0, 1, 2]).unwrap();
            assert_eq!(selected.id_hashes(), batch.id_hashes());
            let hashes = batch.id_hashes().unwrap();
            [hashes[0] == hashes[1], hashes[0] == hashes[2]]
        };
        assert_eq!(hashes(true), [true, false]);
        assert_eq!(hashes(false), [true, true]);
    }

    #[test]
    fn an_id_that_reads_like_a_source_or_a_tenant_cancels_nothing_out() {
        let of = |tenant: &str, source: &str, id: &str| {
            let mut identity = Identity::default();
            identity.note(Column::Id, id);
            identity.note(Column::EventSource, source);
            identity.hash(of_tenant(&TenantId::new(tenant).unwrap()), b"")
        };
        let names = ["a", "b", "c"];
        let all: std::collections::BTreeSet<u128> = names
            .iter()
            .flat_map(|one| {
                names
                    .iter()
                    .flat_map(|two| names.iter().map(|three| of(one, two, three)))
            })
            .collect();
        assert_eq!(all.len(), 27);
    }
}
