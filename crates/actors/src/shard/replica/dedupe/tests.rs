//! The limits of the window, deletions, and snapshots.

use std::ops::Range;

use watershed_schema::{BatchBuilder, Column, TenantId, actor_hash};

use super::*;

fn id(seq: u64) -> u128 {
    u128::from(seq).wrapping_mul(0x9E37_79B9_7F4A_7C15_F39C_C060_5CED_C835)
}

fn owner(tenant: &str, column: Column, actor: &str) -> Owner {
    let mut batch = BatchBuilder::new(TenantId::new(tenant).unwrap(), 0);
    let shared = batch.shared(|row| row.str(column, actor));
    batch.row(Some(shared), |_| {});
    Owner::of_events(&batch.finish().unwrap())[0]
}

fn insert(dedupe: &mut Dedupe, seqs: Range<u64>, owner: Owner) {
    seqs.for_each(|seq| dedupe.insert(Seq(seq), id(seq), owner));
}

fn known(dedupe: &Dedupe, seqs: Range<u64>) -> Vec<u64> {
    seqs.filter(|seq| dedupe.contains(id(*seq))).collect()
}

fn erasure(tenant: &str, actor: Option<&str>) -> Erasure {
    Erasure {
        tenant: tenant.to_owned(),
        actor_hash: actor.map(actor_hash),
        only: None,
    }
}

fn restored(dedupe: &Dedupe) -> Dedupe {
    let end = Seq(u64::MAX);
    Dedupe::import(&dedupe.export(Lsn(u64::MAX), end, u64::MAX), end)
}

#[test]
fn each_of_96_bits_distinguishes_ids() {
    let mut dedupe = Dedupe::default();
    dedupe.insert(Seq(1), 0, Owner::UNKNOWN);
    assert!((0..96).all(|bit| !dedupe.contains(1 << bit)) && dedupe.contains(0));
}

#[test]
fn newest_generation_is_always_known() {
    let (mut dedupe, first) = (Dedupe::default(), (1 << 32) - 2 * GENERATION - 7);
    let end = first + 3 * GENERATION;
    insert(&mut dedupe, first..end, Owner::UNKNOWN);
    assert_eq!(dedupe.young.capacity() as u64, GENERATION, "it is full");
    insert(&mut dedupe, end..end + 1, Owner::UNKNOWN);
    for dedupe in [restored(&dedupe), dedupe] {
        assert!((end - GENERATION..=end).all(|seq| dedupe.contains(id(seq))));
        assert!(!dedupe.contains(id(end - GENERATION - 1)));
    }
}

#[test]
fn id_is_forgotten_after_the_window_also_across_snapshots() {
    let mut dedupe = Dedupe::default();
    insert(&mut dedupe, 1..3, Owner::UNKNOWN);
    dedupe.tick(Lsn(1));
    insert(&mut dedupe, 3..5, Owner::UNKNOWN);
    for _ in 0..TICKS {
        assert_eq!(known(&dedupe, 1..9), [1, 2, 3, 4]);
        dedupe = restored(&dedupe);
        dedupe.tick(Lsn(2));
    }
    assert_eq!(known(&dedupe, 1..9), [3, 4]);
    dedupe.tick(Lsn(3));
    assert_eq!((known(&dedupe, 1..9), dedupe.start()), (vec![], None));
    dedupe.insert(Seq(5), id(1), Owner::UNKNOWN);
    assert_eq!(known(&dedupe, 1..9), [1]);
}

#[test]
fn erasure_forgets_only_the_deleted_ids() {
    let (mut dedupe, ann) = (Dedupe::default(), owner("a", Column::ActorId, "ann"));
    insert(&mut dedupe, 1..2, ann);
    insert(&mut dedupe, 2..3, owner("a", Column::AnonymousId, "ann"));
    insert(&mut dedupe, 3..4, owner("a", Column::ActorId, "bob"));
    insert(&mut dedupe, 4..5, owner("a", Column::ActorName, "ann"));
    insert(&mut dedupe, 5..6, owner("b", Column::ActorId, "ann"));
    insert(&mut dedupe, 6..9, ann);
    dedupe.erase(&erasure("a", Some("ann")), Seq(7));
    assert_eq!(known(&dedupe, 1..9), [3, 4, 5, 7, 8]);
    dedupe = restored(&dedupe);
    assert_eq!(known(&dedupe, 1..9), [3, 4, 5, 7, 8]);
    dedupe.erase(&erasure("a", None), Seq(9));
    assert_eq!(known(&dedupe, 1..9), [5]);
    dedupe.insert(Seq(9), id(8), ann);
    assert_eq!(known(&restored(&dedupe), 1..9), [5, 8]);
}

#[test]
fn export_has_no_later_ids_or_ticks() {
    let mut dedupe = Dedupe::default();
    insert(&mut dedupe, 1..5, Owner::UNKNOWN);
    dedupe.tick(Lsn(2));
    insert(&mut dedupe, 5..9, Owner::UNKNOWN);
    dedupe.tick(Lsn(4));
    let exported = dedupe.export(Lsn(2), Seq(5), 3);
    assert_eq!(exported.ticks, [5]);
    assert_eq!(known(&Dedupe::import(&exported, Seq(9)), 1..9), [2, 3, 4]);
    assert_eq!(known(&Dedupe::import(&exported, Seq(4)), 1..9), [2, 3]);
}

#[test]
fn erasure_forgets_the_ids_before_its_list() {
    let mut dedupe = Dedupe::default();
    insert(&mut dedupe, 1..7, owner("a", Column::ActorId, "ann"));
    dedupe.erase(&listed("a", 3, 0b10), Seq(7));
    assert_eq!(known(&dedupe, 1..7), [3, 5, 6]);
}

fn listed(tenant: &str, first_seq: u64, bits: u8) -> Erasure {
    let bits = vec![bits].into();
    Erasure {
        only: Some(watershed_schema::proto::SeqBits { first_seq, bits }),
        ..erasure(tenant, None)
    }
}

/// Applies a request without its ids, as a start does. Its hash is the id of its first position.
fn request(dedupe: &mut Dedupe, tenant: &str, first: u64, rows: u32, has_duplicates: bool) {
    let header = BatchHeader {
        tenant: tenant.to_owned(),
        requests: requests::logged(id(first), rows, has_duplicates).into(),
        ..BatchHeader::default()
    };
    dedupe.insert_requests(Seq(first), &header);
    dedupe.skip_to(Seq(first).advanced_by(rows));
}

fn known_requests(dedupe: &Dedupe, seqs: Range<u64>) -> Vec<u64> {
    seqs.filter(|seq| dedupe.contains_request(id(*seq)))
        .collect()
}

#[test]
fn request_is_known_for_the_window_also_across_snapshots() {
    let mut dedupe = Dedupe::default();
    request(&mut dedupe, "a", 1, 2, false);
    dedupe.tick(Lsn(1));
    request(&mut dedupe, "b", 3, 50_000_000, false);
    let earlier = Dedupe::import(&dedupe.export(Lsn(1), Seq(3), 9), Seq(u64::MAX));
    assert_eq!(known_requests(&earlier, 1..9), [1]);
    for _ in 0..TICKS {
        assert_eq!(known_requests(&dedupe, 1..9), [1, 3]);
        dedupe = restored(&dedupe);
        dedupe.tick(Lsn(2));
    }
    assert_eq!(
        (known_requests(&dedupe, 1..9), dedupe.start()),
        (vec![3], Some(Seq(3)))
    );
    dedupe.tick(Lsn(3));
    assert_eq!(
        (known_requests(&dedupe, 1..9), dedupe.start()),
        (vec![], None)
    );
}

#[test]
fn only_the_busiest_tenant_loses_requests() {
    let (mut dedupe, end) = (Dedupe::default(), requests::COUNT_MAX as u64 + 2);
    for seq in 1..end {
        request(
            &mut dedupe,
            if seq <= 1_000 { "quiet" } else { "busy" },
            seq,
            1,
            false,
        );
    }
    let known = known_requests(&dedupe, 1..end);
    assert!(known.into_iter().eq((1..=1_000).chain(10_001..end)));
    let on_full_disk = Dedupe::import(&dedupe.export(Lsn(0), Seq(end), 3_000), Seq(end));
    let known = known_requests(&on_full_disk, 1..end);
    assert!(known.into_iter().eq((1..=1_000).chain(end - 2_000..end)));
}

#[test]
fn erasure_removes_the_requests_that_may_have_a_deleted_event() {
    let mut dedupe = Dedupe::default();
    for (tenant, first) in [("a", 1), ("a", 3), ("b", 5), ("a", 7), ("a", 9)] {
        request(&mut dedupe, tenant, first, 2, first == 7);
    }
    dedupe.erase(&listed("a", 1, 0b11_1000), Seq(9));
    assert_eq!(known_requests(&dedupe, 1..11), [1, 5, 9]);
    dedupe.erase(&erasure("a", Some("ann")), Seq(9));
    assert_eq!(known_requests(&restored(&dedupe), 1..11), [5, 9]);
    let saved = dedupe.export(Lsn(0), Seq(11), u64::MAX).requests;
    assert_eq!(saved.len(), 2 * requests::SAVED_BYTES);
}

#[test]
fn hash_of_a_request_is_fixed() {
    assert_eq!(
        requests::hash([1, 2].into_iter()),
        100_100_251_041_309_164_580_943_630_588_635_950_542
    );
}
