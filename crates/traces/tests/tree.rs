//! The tree of a trace: examples, seeded properties and large inputs.

use watershed_traces::tree::{Row, Tree};
use watershed_traces::{Event, Kind};

/// `id<parent`, and times in milliseconds.
fn span<'a>(service: &'a str, ids: &'a str, kind: Kind, [from, to]: [i64; 2]) -> Event<'a> {
    let mut ids = ids.split('<');
    Event {
        kind,
        span_id: ids.next(),
        parent_id: ids.next(),
        service: Some(service),
        start_us: from * 1000,
        duration_us: (to - from) * 1000,
        ..Event::default()
    }
}

fn each<T>(tree: &Tree, part: impl Fn(&Row) -> T) -> Vec<T> {
    tree.rows.iter().map(part).collect()
}

#[test]
fn shared_ids_put_the_server_below_its_client() {
    let tree = Tree::of(&[
        span("three", "c<b", Kind::Server, [25, 65]),
        span("two", "c<b", Kind::Client, [20, 70]),
        span("two", "b<a", Kind::Server, [10, 90]),
        span("one", "b<a", Kind::Client, [5, 95]),
        span("one", "a", Kind::Server, [0, 100]),
        span("one", "b", Kind::Event, [94, 94]),
    ]);
    let expected = [(4, 0), (3, 1), (2, 2), (1, 3), (0, 4), (5, 2)];
    assert_eq!(each(&tree, |row| (row.index, row.depth)), expected);
    let services = tree.summary.services.iter();
    let own: Vec<_> = services
        .map(|one| (one.name.as_str(), one.own_ms))
        .collect();
    assert_eq!(own, [("three", 40.0), ("two", 40.0), ("one", 20.0)]);
}

#[test]
fn parallel_work_is_not_critical_and_counts_once() {
    let tree = Tree::of(&[
        span("a", "1", Kind::Server, [0, 100]),
        span("a", "2<1", Kind::Internal, [10, 90]),
        span("a", "3<1", Kind::Internal, [20, 50]),
    ]);
    let critical = [vec![[90.0, 100.0], [0.0, 10.0]], vec![[10.0, 90.0]], vec![]];
    assert_eq!(each(&tree, |row| row.critical.clone()), critical);
    assert_eq!(each(&tree, |row| row.own_ms), [20.0, 80.0, 30.0]);
}

#[test]
fn critical_path_crosses_a_queue_if_the_job_outlasts_the_request() {
    let critical = |job_end| {
        let tree = Tree::of(&[
            span("api", "1", Kind::Server, [0, 60]),
            span("api", "2<1", Kind::Producer, [5, 10]),
            span("worker", "3<2", Kind::Consumer, [20, job_end]),
            span("worker", "4<3", Kind::Client, [30, job_end - 10]),
        ]);
        each(&tree, |row| row.critical.concat())
    };
    let job = vec![3_990.0, 4_000.0, 20.0, 30.0];
    assert_eq!(
        critical(4_000),
        [vec![0.0, 5.0], vec![5.0, 10.0], job, vec![30.0, 3_990.0]]
    );
    assert_eq!(
        critical(50),
        [vec![10.0, 60.0, 0.0, 5.0], vec![5.0, 10.0], vec![], vec![]]
    );
}

#[test]
fn skewed_servers_move_into_their_client_with_what_they_did() {
    for ahead in [120_000, -120_000] {
        let tree = Tree::of(&[
            span("phone", "1", Kind::Client, [ahead, ahead + 200]),
            span("api", "2<1", Kind::Server, [0, 100]),
            span("api", "3<2", Kind::Client, [10, 90]),
            span("db", "4<3", Kind::Server, [11, 21]),
            span("db", "4", Kind::Event, [12, 12]),
        ]);
        assert_eq!(
            each(&tree, |row| row.start_ms),
            [0.0, 50.0, 60.0, 61.0, 62.0]
        );
        assert_eq!(tree.summary.duration_ms, 200.0);
        assert_eq!(tree.rows[1].shift_ms, (ahead + 50) as f64);
    }
}

#[test]
fn late_work_is_not_skew() {
    let timed_out = Event {
        is_failed: true,
        ..span("a", "1", Kind::Client, [0, 10])
    };
    let tree = Tree::of(&[
        timed_out,
        span("b", "2<1", Kind::Server, [500, 600]),
        span("c", "3<2", Kind::Consumer, [9000, 9100]),
    ]);
    assert_eq!(each(&tree, |row| row.start_ms), [0.0, 500.0, 9000.0]);
}

#[test]
fn replay_is_one_row_and_only_spans_give_the_duration() {
    let mut events = vec![span("web", "1<gone", Kind::Server, [0, 10])];
    events.extend((1..=107).map(|n| span("", "1", Kind::Replay, [n * 200; 2])));
    let tree = Tree::of(&events);
    assert_eq!(each(&tree, |row| row.folded), [0, 107]);
    let summary = tree.summary;
    assert_eq!(
        (
            summary.duration_ms,
            summary.other_events,
            summary.missing_parents
        ),
        (10.0, 107, 1)
    );
}

#[test]
fn any_parents_keep_every_span_and_a_critical_path_that_covers_the_root() {
    let mut random = fastrand::Rng::with_seed(2);
    let kinds = [Kind::Internal, Kind::Server, Kind::Client, Kind::Consumer];
    for _ in 0..2000 {
        let ids: Vec<_> = (0..random.usize(1..30))
            .map(|_| format!("{}<{}", random.u8(..20), random.u8(..22)))
            .collect();
        let events = ids.iter().map(|ids| {
            let (from, service) = (random.i64(0..50), ["a", "b"][random.usize(..2)]);
            span(
                service,
                ids,
                kinds[random.usize(..4)],
                [from, from + 2 * random.i64(0..30)],
            )
        });
        let tree = Tree::of(&events.collect::<Vec<_>>());
        let mut shown = each(&tree, |row| row.index);
        shown.sort_unstable();
        assert!(shown.into_iter().eq(0..ids.len()), "{ids:?}");
        assert!(
            tree.rows
                .windows(2)
                .all(|pair| pair[1].depth <= pair[0].depth + 1)
        );
        let root = &tree.rows[tree.summary.root.unwrap()];
        let parts = tree.rows.iter().flat_map(|row| &row.critical);
        let mut parts = Vec::from_iter(parts);
        parts.sort_by(|one, other| one[0].total_cmp(&other[0]));
        assert!(
            parts.windows(2).all(|pair| pair[0][1] <= pair[1][0]),
            "{ids:?}"
        );
        let below = tree.rows[tree.summary.root.unwrap() + 1..].iter();
        let jobs = below
            .take_while(|row| row.depth > 0)
            .filter(|row| row.kind == Kind::Consumer);
        let end_ms = jobs.map(|job| job.end_ms).fold(root.end_ms, f64::max);
        assert!(
            parts
                .iter()
                .all(|[from, to]| *from >= root.start_ms && *to <= end_ms),
            "{ids:?}"
        );
        if end_ms == root.end_ms {
            let covered: f64 = parts.iter().map(|[from, to]| to - from).sum();
            assert_eq!(covered, root.end_ms - root.start_ms, "{ids:?}");
        }
    }
}

#[test]
fn a_cycle_of_100_000_spans_becomes_a_chain() {
    const SPANS: usize = 100_000;
    let ids: Vec<_> = (0..SPANS)
        .map(|n| format!("{n}<{}", (n + 1) % SPANS))
        .collect();
    let events: Vec<_> = ids
        .iter()
        .map(|ids| span("a", ids, Kind::Internal, [0, 5]))
        .collect();
    let tree = Tree::of(&events);
    assert!(tree.rows.iter().map(|row| row.depth).eq(0..SPANS));
    assert_eq!(tree.summary.missing_parents, 1);
}

#[test]
fn parts_of_a_span_are_shown_only_without_it() {
    let part = |ids| Event {
        is_span_part: true,
        ..span("edge", ids, Kind::Event, [1, 1])
    };
    let tree = Tree::of(&[
        span("edge", "1", Kind::Server, [0, 9]),
        part("1"),
        part("2<1"),
    ]);
    assert_eq!(each(&tree, |row| row.index), [0, 2]);
    assert_eq!(tree.summary.other_events, 1);
}
