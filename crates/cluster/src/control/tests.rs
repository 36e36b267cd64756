//! Members, the minimum version and snapshots, through the encoded log.

mod objects;

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use tokio::sync::watch;
use watershed_schema::proto::control_command::Command;
use watershed_schema::proto::{
    AssignShard, ControlCommand, FoundCluster, JoinNode, KeyChange, MinimumVersion, NodeState,
    SetNodeState, SpreadTenant, SwapTable,
};
use watershed_schema::{EntryKind, Lsn, NodeId, ShardId};

use super::machine::LOG_COMMANDS_MAX;
use super::outcome::encode_outcome;
use super::*;
use crate::StateMachine as _;

fn join(name: &str) -> JoinNode {
    JoinNode {
        join_id: name.into(),
        address: format!("{name}:4319"),
        zone: String::new(),
        revision: CONTROL_REVISION,
        version: RELEASE.to_owned(),
    }
}

fn join_released(name: &str) -> Command {
    Command::Join(JoinNode {
        revision: 0,
        version: String::new(),
        ..join(name)
    })
}

fn payload(command: Command) -> Bytes {
    let command = Some(command);
    ControlCommand { command }.encode_to_vec().into()
}

fn applied(control: &mut Control, command: Command) -> Outcome {
    applied_at(control, Lsn(1), command)
}

fn applied_at(control: &mut Control, lsn: Lsn, command: Command) -> Outcome {
    let response = control.apply(lsn, EntryKind::Control, &payload(command));
    decode_outcome(&response.unwrap())
}

fn raise(control: &mut Control) -> Outcome {
    applied(
        control,
        Command::RaiseMinimum(minimum_for(CONTROL_REVISION).expect("known")),
    )
}

fn founded() -> (Control, watch::Receiver<Arc<ControlView>>) {
    let mut control = Control::default();
    let found = Command::Found(FoundCluster {
        cluster_id: "c".into(),
        shards: 4,
        replicas: 3,
        founder: Some(join("a")),
    });
    assert_eq!(
        applied(&mut control, found.clone()),
        Ok(Accepted::Node(NodeId(1)))
    );
    assert_eq!(applied(&mut control, found), Err(Refusal::Invalid));
    let view = control.watch();
    (control, view)
}

fn restored(snapshot: &[u8]) -> Control {
    let mut control = Control::default();
    control.restore(snapshot).unwrap();
    control
}

#[test]
fn a_folder_is_a_node_and_numbers_are_never_given_twice() {
    let (mut control, view) = founded();
    assert_eq!(
        applied(&mut control, Command::Join(join("b"))),
        Ok(Accepted::Node(NodeId(2)))
    );
    assert_eq!(
        applied(
            &mut control,
            Command::Join(JoinNode {
                address: "new:1".into(),
                ..join("b")
            })
        ),
        Ok(Accepted::Node(NodeId(2)))
    );
    assert_eq!(view.borrow().nodes[&NodeId(2)].address, "new:1");
    let gone = |node, state: NodeState| {
        Command::SetNodeState(SetNodeState {
            node,
            state: state.into(),
        })
    };
    assert_eq!(
        applied(&mut control, gone(2, NodeState::Removed)),
        Ok(Accepted::Node(NodeId(2)))
    );
    assert_eq!(
        applied(&mut control, Command::Join(join("b"))),
        Err(Refusal::Invalid),
        "a removed node does not come back"
    );
    assert_eq!(
        applied(&mut control, gone(2, NodeState::Active)),
        Err(Refusal::Invalid)
    );
    assert_eq!(
        applied(&mut control, Command::Join(join("c"))),
        Ok(Accepted::Node(NodeId(3)))
    );
    assert_eq!(
        view.borrow()
            .members()
            .iter()
            .map(|member| member.node.0)
            .collect::<Vec<_>>(),
        [1, 3]
    );
}

#[test]
fn revision_is_that_of_the_oldest_member() {
    let (mut control, view) = founded();
    let released = JoinNode {
        revision: 0,
        ..join("b")
    };
    applied(&mut control, Command::Join(released)).unwrap();
    assert_eq!(view.borrow().revision(), 0);
    applied(&mut control, Command::Join(join("b"))).unwrap();
    assert_eq!(view.borrow().revision(), CONTROL_REVISION);
}

#[test]
fn shards_are_on_known_nodes() {
    let (mut control, view) = founded();
    let assign = |shard, nodes: &[u64]| {
        Command::Assign(AssignShard {
            shard,
            nodes: nodes.to_vec(),
        })
    };
    assert_eq!(view.borrow().shards_of(NodeId(1)).count(), 4);
    for refused in [assign(0, &[]), assign(0, &[1, 2]), assign(4, &[1])] {
        assert_eq!(applied(&mut control, refused), Err(Refusal::Invalid));
    }
    applied(&mut control, Command::Join(join("b"))).unwrap();
    assert!(applied(&mut control, assign(3, &[1, 2])).is_ok());
    assert_eq!(
        view.borrow().replicas_of(ShardId(3)),
        [NodeId(1), NodeId(2)]
    );
    assert_eq!(
        view.borrow().shards_of(NodeId(2)).collect::<Vec<_>>(),
        [ShardId(3)]
    );
}

#[test]
fn a_snapshot_is_all_of_it() {
    let (mut control, view) = founded();
    applied(
        &mut control,
        Command::Join(JoinNode {
            zone: "z".into(),
            ..join("b")
        }),
    )
    .unwrap();
    applied(
        &mut control,
        Command::Spread(SpreadTenant {
            tenant: "acme".into(),
        }),
    )
    .unwrap();
    let mut other = Control::default();
    let seen = other.watch();
    other.restore(&control.snapshot(Lsn(1)).unwrap()).unwrap();
    assert_eq!(*view.borrow(), *seen.borrow());
    assert_eq!(
        applied(&mut other, Command::Join(join("c"))),
        Ok(Accepted::Node(NodeId(3)))
    );
}

#[test]
fn snapshot_has_the_state_of_its_checkpoint() {
    let (mut control, view) = founded();
    raise(&mut control).unwrap();
    let (at, before) = (control.checkpoint().unwrap(), view.borrow().clone());
    applied_at(&mut control, Lsn(5), Command::Join(join("b"))).unwrap();
    let other = restored(&control.snapshot(at).unwrap());
    assert_eq!(before, *other.watch().borrow());
    assert_eq!(before.nodes.len(), 1);
    assert!(control.snapshot(Lsn(4)).is_err());
}

#[test]
fn checkpoint_waits_for_the_minimum_and_then_for_a_long_log() {
    let (mut control, _) = founded();
    let grow = |control: &mut Control, commands| {
        for _ in 0..commands {
            applied(control, Command::Join(join("a"))).unwrap();
        }
        control.checkpoint().is_some()
    };
    assert!(!grow(&mut control, LOG_COMMANDS_MAX));
    raise(&mut control).unwrap();
    assert!(grow(&mut control, 0));
    assert!(!grow(&mut control, LOG_COMMANDS_MAX - 1));
    assert!(grow(&mut control, 1));
}

#[test]
fn table_moves_only_from_the_expected_file() {
    let (mut control, view) = founded();
    let swap = |control: &mut Control, expected: &str, location: &str| {
        let swap = SwapTable {
            folder: "t".to_owned(),
            expected: expected.to_owned(),
            location: location.to_owned(),
        };
        applied(control, Command::SwapTable(swap))
    };
    assert_eq!(swap(&mut control, "", "a"), Err(Refusal::Invalid));
    raise(&mut control).unwrap();
    for (expected, location) in [("", "a"), ("a", "b"), ("a", "b")] {
        assert_eq!(swap(&mut control, expected, location), Ok(Accepted::Done));
    }
    for expected in ["", "a"] {
        assert_eq!(swap(&mut control, expected, "c"), Err(Refusal::TableMoved));
    }
    let copy = restored(&control.snapshot(Lsn(1)).unwrap());
    assert_eq!(copy.watch().borrow().tables["t"], "b");
    swap(&mut control, "b", "").unwrap();
    assert!(view.borrow().tables.is_empty());
}

#[test]
fn checkpoint_is_skipped_while_the_state_is_too_large_to_send() {
    let (mut control, _) = founded();
    raise(&mut control).unwrap();
    for (bytes, is_trimmed) in [(64 << 20, false), (32 << 20, true)] {
        let zone = "z".repeat(bytes);
        applied(&mut control, Command::Join(JoinNode { zone, ..join("a") })).unwrap();
        assert_eq!(control.checkpoint().is_some(), is_trimmed);
    }
}

#[test]
fn minimum_waits_for_all_members_and_never_decreases() {
    let (mut control, view) = founded();
    applied(&mut control, join_released("b")).unwrap();
    assert_eq!(raise(&mut control), Err(Refusal::Invalid));
    applied(&mut control, Command::Join(join("b"))).unwrap();
    assert_eq!(raise(&mut control), Ok(Accepted::Done));

    let lower = Command::RaiseMinimum(MinimumVersion::default());
    assert_eq!(applied(&mut control, lower), Err(Refusal::Invalid));
    for name in ["b", "new"] {
        let refusal = applied(&mut control, join_released(name)).unwrap_err();
        let message = refusal.to_string();
        assert!(message.contains("runs release 0.1.0, but the cluster's minimum version is 0.1.5"));
    }
    assert_eq!(
        view.borrow().minimum,
        minimum_for(CONTROL_REVISION).expect("known")
    );
    assert_eq!(view.borrow().revision(), CONTROL_REVISION);
}

#[test]
fn minimum_above_this_release_stops_the_replica() {
    let (mut control, view) = founded();
    let minimum = MinimumVersion {
        revision: CONTROL_REVISION + 1,
        version: "9.0.0".to_owned(),
    };
    let newer = JoinNode {
        revision: minimum.revision,
        ..join("a")
    };
    applied(&mut control, Command::Join(newer)).unwrap();
    let mut state = view.borrow().to_proto();
    state.minimum = Some(minimum.clone());
    let entry = payload(Command::RaiseMinimum(minimum));
    let errors = [
        control
            .apply(Lsn(2), EntryKind::Control, &entry)
            .unwrap_err(),
        control.restore(&state.encode_to_vec()).unwrap_err(),
    ];
    for error in errors {
        assert!(error.to_string().contains("minimum version is 9.0.0"));
    }
}

#[test]
fn unknown_command_stops_the_replica() {
    // An empty message in field 99.
    let unknown = Bytes::from_static(&[0x9a, 0x06, 0]);
    for entry in [unknown, payload(Command::KeyChange(KeyChange::default()))] {
        let (mut control, _) = founded();
        assert_eq!(control.failure(), None);
        assert!(control.apply(Lsn(7), EntryKind::Control, &entry).is_err());
        assert!(control.failure().unwrap().contains("entry 7"));
    }
}

#[test]
fn outcomes_keep_their_form_between_nodes() {
    let conflict = Refusal::Conflict {
        expected: 1,
        current: 2,
    };
    let forms: [(Outcome, &[u8]); 5] = [
        (Ok(Accepted::Done), &[0; 8]),
        (Ok(Accepted::Node(NodeId(3))), &[3, 0, 0, 0, 0, 0, 0, 0]),
        (Ok(Accepted::Version(7)), br#"{"Ok":{"Version":7}}"#),
        (Err(Refusal::NotFound), br#"{"Err":"NotFound"}"#),
        (
            Err(conflict),
            br#"{"Err":{"Conflict":{"expected":1,"current":2}}}"#,
        ),
    ];
    for (outcome, form) in forms {
        assert_eq!(encode_outcome(&outcome), form);
        assert_eq!(decode_outcome(form), outcome);
    }
    assert_eq!(decode_outcome(b""), Err(Refusal::Invalid));
}

#[test]
fn only_a_cluster_that_this_release_founds_spreads_tenants_by_default() {
    for (revision, expected) in [(4, false), (CONTROL_REVISION, true)] {
        let mut control = Control::default();
        let found = FoundCluster {
            cluster_id: "c".to_owned(),
            shards: 4,
            replicas: 3,
            founder: Some(JoinNode {
                revision,
                ..join("a")
            }),
        };
        applied(&mut control, Command::Found(found)).unwrap();
        applied(&mut control, Command::Join(join("a"))).unwrap();
        raise(&mut control).unwrap();
        let mut restored = Control::default();
        restored
            .restore(&control.snapshot(Lsn(1)).unwrap())
            .unwrap();
        assert_eq!(restored.watch().borrow().spreads_by_default, expected);
    }
}
