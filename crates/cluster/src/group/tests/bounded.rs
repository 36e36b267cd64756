//! The bytes that a replica holds do not depend on the length of its log.

use std::sync::atomic::{AtomicU64, Ordering};

use futures::StreamExt as _;
use openraft::RaftLogReader as _;

use super::memory::Memory;
use super::net::Net;
use super::*;
use crate::transport::{Call, RaftCall, TransportError};

const MIB: usize = 1 << 20;
/// More than the 64 entries that openraft reads at once when it looks for memberships.
const ENTRIES: u64 = 80;
/// A piece of the log, the newest entries, and what is on the way to a follower.
const HELD_BYTES_MAX: usize = 12 * MIB;

/// Counts the entries, which must come in the order of their first byte, and answers with the count.
#[derive(Clone, Default)]
struct Count(Arc<AtomicU64>);

impl StateMachine for Count {
    fn apply(&mut self, _lsn: Lsn, _kind: EntryKind, payload: &Bytes) -> io::Result<Bytes> {
        let before = self.0.fetch_add(1, Ordering::Relaxed);
        assert_eq!(u64::from(payload[0]), before);
        Ok(payload.slice(..1).to_vec().into())
    }

    /// The tests purge only what they have just applied.
    fn snapshot(&self, _at: Lsn) -> io::Result<Bytes> {
        Ok(types::json(&self.0.load(Ordering::Relaxed)))
    }

    fn restore(&mut self, snapshot: &[u8]) -> io::Result<()> {
        self.0
            .store(serde_json::from_slice(snapshot)?, Ordering::Relaxed);
        Ok(())
    }
}

/// Counts the bodies on the sender's meter, also while the receiver holds them.
struct Counted(Arc<dyn Transport>, Arc<Memory>);

#[async_trait::async_trait]
impl Transport for Counted {
    async fn call(&self, to: NodeId, call: Call) -> Result<Bytes, TransportError> {
        let body = self.1.1.count(call.body);
        self.0.call(to, Call { body, ..call }).await
    }
}

struct Node {
    store: Arc<Memory>,
    group: Group,
    count: Count,
}

impl Node {
    async fn open(net: &Net, id: u64, store: Arc<Memory>) -> Self {
        let (node, count) = (NodeId(id), Count::default());
        let replica = Replica {
            group: GroupId(1),
            node,
            store: Arc::clone(&store) as _,
            state: Box::new(count.clone()),
            transport: Arc::new(Counted(net.transport(node), Arc::clone(&store))),
            pulse: Pulse::start(),
        };
        let group = Group::open(replica).await.expect("opens");
        net.join(node, group.clone());
        Self {
            store,
            group,
            count,
        }
    }

    async fn founder(net: &Net, store: Arc<Memory>) -> Self {
        let node = Self::open(net, 1, store).await;
        node.group.bootstrap(&[NodeId(1)]).await.expect("founded");
        node.group.wait_leader(DEADLINE).await.expect("a leader");
        node.group.read_index().await.expect("leads");
        node
    }

    /// Proposes all entries at once; most leave the memory before they are applied.
    async fn write(&self, numbers: std::ops::Range<u64>) -> Lsn {
        let propose = async |number| {
            let number = u8::try_from(number).expect("small");
            let payload = Bytes::from(vec![number; MIB]);
            let applied = self.group.propose(EntryKind::Append, payload).await;
            let applied = applied.expect("committed");
            assert_eq!(*applied.answer, [number]);
            applied.lsn
        };
        let positions = futures::future::join_all(numbers.map(propose)).await;
        *positions.last().expect("an entry")
    }

    async fn has_applied(&self, entries: u64) {
        let applied = async {
            while self.count.0.load(Ordering::Relaxed) < entries {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        let applied = tokio::time::timeout(DEADLINE, applied).await;
        assert!(applied.is_ok(), "{:?}", self.group.status());
    }

    #[track_caller]
    fn assert_bounded(&self) {
        let peak = self.store.1.peak();
        assert!((MIB..=HELD_BYTES_MAX).contains(&peak), "{peak} bytes");
    }
}

#[tokio::test(start_paused = true)]
async fn start_holds_a_piece_of_the_log() {
    let net = Net::default();
    let node = Node::founder(&net, Arc::default()).await;
    node.write(0..ENTRIES).await;
    node.group.shutdown().await.expect("stops");
    let node = Node::founder(&net, node.store).await;
    assert_eq!(node.count.0.load(Ordering::Relaxed), ENTRIES);
    node.write(ENTRIES..ENTRIES + 1).await;
    node.assert_bounded();
}

#[tokio::test(start_paused = true)]
async fn start_holds_nothing_for_each_entry() {
    let store = Arc::new(Memory::default());
    let (group, _journal) = open(&store).await;
    let proposals = (0..1000).map(|number| group.propose(EntryKind::Append, line(number)));
    let all = futures::future::try_join_all(proposals).await;
    let end = all.expect("committed").last().expect("some").lsn.0 + 1;
    let mut log = log::Log::open(store, NodeId(1)).expect("opens");
    assert_eq!(log.entries_stream(0..end).await.count().await, 1);
}

/// The leader has restarted and needs this follower to commit, so both apply the whole log at once.
async fn catch_up(by_snapshot: bool) {
    let net = Net::default();
    let leader = Node::founder(&net, Arc::default()).await;
    let first = leader.write(0..1).await;
    if by_snapshot {
        leader.group.purge_upto(first).await.expect("purged");
    }
    leader.write(1..ENTRIES).await;
    leader.group.shutdown().await.expect("stops");
    let members = openraft::Membership::<u64, openraft::EmptyNode>::new_with_defaults(
        vec![[1, 2].into()],
        [],
    );
    let (last, term) = leader.store.last().expect("readable").expect("a log");
    let record = watershed_schema::LogRecord {
        lsn: Lsn(last.0 + 1),
        term,
        kind: EntryKind::Membership,
        payload: types::json(&members),
    };
    leader.store.append(vec![record], Box::new(drop));

    let leader = Node::open(&net, 1, leader.store).await;
    let follower = Node::open(&net, 2, Arc::default()).await;
    follower.group.set_replica_count(2);
    for node in [&leader, &follower] {
        node.has_applied(ENTRIES).await;
        node.assert_bounded();
    }
    assert_eq!(follower.group.status().purged, by_snapshot.then_some(first));
}

#[tokio::test(start_paused = true)]
async fn catch_up_by_the_log_holds_a_piece_on_both_sides() {
    catch_up(false).await;
}

#[tokio::test(start_paused = true)]
async fn catch_up_by_a_snapshot_holds_a_piece_on_both_sides() {
    catch_up(true).await;
}

#[tokio::test(start_paused = true)]
async fn repeated_appends_do_not_pile_up_on_a_busy_replica() {
    let follower = Node::open(&Net::default(), 2, Arc::default()).await;
    let entry = types::LogEntry {
        log_id: types::position(Lsn(0), Term(1)),
        payload: openraft::EntryPayload::Normal(Command {
            kind: EntryKind::Append as u8,
            payload: vec![0; MIB].into(),
        }),
    };
    let body = wire::encode(&wire::Append {
        vote: Some(wire::ballot(&types::Vote::new_committed(1, 1))),
        ..wire::Append::new(vec![entry])
    });
    let send = || {
        let (group, body) = (follower.group.clone(), follower.store.1.count(body.clone()));
        tokio::spawn(async move { group.receive(RaftCall::AppendBulk, body).await })
    };
    follower.store.fall_silent();
    let mut calls = Vec::new();
    for _ in 0..ENTRIES {
        calls.push(send());
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    follower.assert_bounded();
    follower.store.speak();
    futures::future::join_all(calls).await;
    send().await.expect("ends").expect("accepted");
}
