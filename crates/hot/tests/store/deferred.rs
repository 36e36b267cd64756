//! Stores that defer the heads of small appends.

use super::*;

fn deferring(folder: &Path) -> Store {
    let store = open(folder);
    store.defer_heads();
    store
}

#[test]
fn small_append_writes_one_page() {
    let folder = tempfile::tempdir().unwrap();
    let store = deferring(folder.path());
    let before = store.bytes();
    (1..=100).for_each(|lsn| write(&store, vec![simple(lsn)]).unwrap());
    let each = (store.bytes() - before) / 100;
    assert!((4 << 10..6 << 10).contains(&each), "{each}");
}

/// All that readers can ask about the entry `at` and the events around it.
fn answers(store: &Store, at: u64) -> impl PartialEq + std::fmt::Debug + use<> {
    let (stats, from) = (
        store.stats().unwrap(),
        store.next_seq_after(Lsn(at)).unwrap(),
    );
    let reads = [(0, 999, usize::MAX), (1, 999, 0), (1, 6, 999), (1, 1, 999)].map(
        |(skip, end, bytes_max)| {
            let request = ScanRequest {
                to_seq_exclusive: from.advanced_by(end),
                bytes_max,
                ..ScanRequest::from(from.advanced_by(skip))
            };
            (store.scan(&request), store.heads(&request))
        },
    );
    (stats.first_seq, stats.next_seq, from, reads)
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(1, 12))]

    #[test]
    fn readers_see_no_difference(steps in prop::collection::vec((0..30u32, 0..20u64), 100)) {
        let folders = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let mut stores = vec![open(folders[0].path()), deferring(folders[1].path())];
        let (mut purged, mut last) = (0, 0u64);
        for (step, back) in steps {
            let at = last.saturating_sub(back).max(purged);
            for store in &stores {
                let base = Base { lsn: Lsn(at), next_seq: store.next_seq_after(Lsn(at)).unwrap() };
                match step {
                    0 => wait(|done| store.truncate_from(Lsn(at + 1), done)),
                    1 => store.purge_upto_inclusive(Lsn(at)),
                    2 => wait(|done| store.install(base, Vec::new(), done)),
                    3 => write(store, vec![LogRecord { kind: EntryKind::Staged, ..simple(last + 1) }]),
                    _ => write(store, vec![append(last + 1, &[batch("t", EventType::Log, 1, "a", 1 + step % 3)])]),
                }
                .unwrap();
            }
            match step {
                0 => last = at,
                1 | 2 => purged = at,
                _ => last += 1,
            }
            if step == 4 {
                stores.pop();
                stores.push(deferring(folders[1].path()));
            }
            prop_assert_eq!(answers(&stores[0], at), answers(&stores[1], at));
        }
    }
}
