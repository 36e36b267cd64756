//! The revisions of the rules by which the control log is applied.
//!
//! Nodes announce their revision. When all have a new one, the leader raises the cluster's minimum,
//! and from then on older nodes are refused. A command that an older node would apply differently
//! must wait for that.
//!
//! | revision | first release | adds |
//! |---|---|---|
//! | 0 | 0.1.0 | members, placement, API keys |
//! | 1 | 0.1.2 | `AddKey::capacity` |
//! | 2 | 0.1.2 | the minimum, snapshots, objects, numbered event ids, deletion of persons and imports |
//! | 3 | 0.1.2 | the pointers of the lake's tables, retention without a lake |
//! | 4 | 0.1.2 | the series and ids of metric points |
//! | 5 | 0.1.3 | generations of the routing, more shards, balanced placement, sleeping groups, ids of actions within their target, deletion of traces, policies, usage, deletion by a search |
//! | 6 | 0.1.4 | deletions as jobs, the operator's policy of a tenant, ids of meters, sampling by trace states, `template:` in rules, joined forwards, deferred heads |
//! | 7 | 0.1.5 | deletion of whole sessions, the columns of access logs |

use std::io;

use watershed_schema::proto::MinimumVersion;

/// This release.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// The revision of this release.
pub const CONTROL_REVISION: u32 = 7;
/// The minimum that objects need.
pub const OBJECTS_REVISION: u32 = 2;
/// The minimum that numbered event ids need: older replicas give them another identity.
pub const NUMBERED_IDS_REVISION: u32 = 2;
/// The minimum that deleting a person or an import needs: an older committer would delete an actor.
pub const SELECTIONS_REVISION: u32 = 2;
/// The minimum that a shorter retention needs: an older committer would apply it without the wait.
pub const WAITS_REVISION: u32 = 6;
/// The minimum that the pointers of tables need.
pub const TABLES_REVISION: u32 = 3;
/// The minimum that retention without a lake needs: older nodes would look for the deleted events.
pub const EXPIRY_REVISION: u32 = 3;
/// The minimum that the series of points need: an older leader would take another value for a retry.
pub const SERIES_REVISION: u32 = 4;
/// The minimum that generations of the routing need: older nodes neither keep nor heed fences.
pub const ROUTING_REVISION: u32 = 5;
/// The minimum that ids within an action's target need: older replicas would drop the second action.
pub const TARGETS_REVISION: u32 = 5;
/// The minimum that deleting the traces of a person needs: an older committer would leave them.
pub const TRACES_REVISION: u32 = 5;
/// The minimum that policies and deletion by a search need: older nodes would ignore both.
pub const POLICIES_REVISION: u32 = 5;
/// The minimum that sampling by the sender's randomness needs: older nodes would keep other traces.
pub const SAMPLING_REVISION: u32 = 6;
/// The minimum that a rule with a `template:` term needs: older nodes would refuse the tenant's events.
pub const TEMPLATES_REVISION: u32 = 6;
/// The revision of the nodes that read meters by their ids. Older ones know a meter by its node's number.
pub const METERS_REVISION: u32 = 6;
/// The minimum that deleting by a text, cancelling a deletion and forgetting single ids need.
pub const DELETION_JOBS_REVISION: u32 = 6;
/// The minimum that forwarding several appends in one message needs: an older leader would refuse it.
pub const FORWARDS_REVISION: u32 = 6;
/// The minimum that deferred heads in a shard's file need: a node that went back would overlook their events.
pub const HEADS_REVISION: u32 = 6;
/// The minimum that deleting the sessions of a person needs: an older committer would take only their replays.
pub const SESSIONS_REVISION: u32 = 7;
/// The minimum that the columns of access logs need: an older node would delete their rows by them.
pub const ACCESS_LOGS_REVISION: u32 = 7;

/// The minimum of a cluster whose oldest node has this revision; `None` before release 0.1.2.
#[must_use]
pub fn minimum_for(revision: u32) -> Option<MinimumVersion> {
    let (revision, version) = match revision {
        ..SERIES_REVISION => return None,
        SERIES_REVISION => (revision, "0.1.2"),
        POLICIES_REVISION => (revision, "0.1.3"),
        DELETION_JOBS_REVISION => (revision, "0.1.4"),
        CONTROL_REVISION.. => (CONTROL_REVISION, "0.1.5"),
    };
    let version = version.to_owned();
    Some(MinimumVersion { revision, version })
}

/// The release in a `version` field. Release 0.1.0 leaves it empty.
#[must_use]
pub fn release_name(version: &str) -> &str {
    if version.is_empty() { "0.1.0" } else { version }
}

/// Checks that this release can hold the state of a cluster with this minimum.
///
/// # Errors
/// When it is too old.
pub fn check_minimum(minimum: &MinimumVersion) -> io::Result<()> {
    if minimum.revision <= CONTROL_REVISION {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "this is release {RELEASE}, but the cluster's minimum version is {}: upgrade this node",
        minimum.version
    )))
}
