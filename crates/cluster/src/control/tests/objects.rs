//! Versions, retries and limits of objects.

use watershed_schema::TenantId;
use watershed_schema::limits::{
    CLUSTER_OBJECT_BYTES_MAX, OBJECT_VALUE_BYTES_MAX, TENANT_OBJECT_BYTES_MAX, TENANT_OBJECTS_MAX,
};
use watershed_schema::proto::ObjectChange;

use super::*;
use crate::control::objects::RECENT_MAX;

struct Store(Control);

impl Store {
    fn new() -> Self {
        let (mut control, _) = founded();
        raise(&mut control).unwrap();
        Self(control)
    }

    fn objects(&self) -> Objects {
        self.0.watch().borrow().objects.clone()
    }

    /// A put of so many bytes, or a delete.
    fn change(&self, tenant: &str, name: &str, expected: u64, bytes: Option<usize>) -> Command {
        Command::ObjectChange(ObjectChange {
            tenant: tenant.to_owned(),
            kind: "dashboard".to_owned(),
            name: name.to_owned(),
            expected_version: expected,
            value: bytes.map(|bytes| vec![b'x'; bytes].into()),
            at_us: 0,
            request_id: fastrand::u64(..),
            after_changes: self.objects().changes(),
        })
    }

    fn apply(&mut self, command: &Command) -> Outcome {
        applied(&mut self.0, command.clone())
    }

    fn put(&mut self, tenant: &str, name: &str, expected: u64, bytes: usize) -> Outcome {
        self.apply(&self.change(tenant, name, expected, Some(bytes)))
    }

    fn delete(&mut self, tenant: &str, name: &str, expected: u64) -> Outcome {
        self.apply(&self.change(tenant, name, expected, None))
    }

    fn names(&self, tenant: &str, kind: &str) -> Vec<String> {
        let (objects, tenant) = (self.objects(), TenantId::new(tenant).unwrap());
        Vec::from_iter(objects.list(&tenant, kind).map(|one| one.name.clone()))
    }

    fn restart(&mut self) {
        let before = self.objects();
        self.0 = restored(&self.0.snapshot(Lsn(1)).unwrap());
        assert!(self.objects() == before);
    }

    /// Adds objects until one is refused.
    fn fill(&mut self, tenant: &str, bytes: usize) -> Refusal {
        let mut puts = (0..).map(|number| self.put(tenant, &number.to_string(), 0, bytes));
        puts.find_map(Result::err).unwrap()
    }
}

fn conflict(expected: u64, current: u64) -> Outcome {
    Err(Refusal::Conflict { expected, current })
}

#[test]
fn change_needs_the_minimum_version() {
    let mut store = Store(founded().0);
    assert_eq!(store.put("a", "x", 0, 1), Err(Refusal::Invalid));
}

#[test]
fn change_needs_the_current_version_which_is_never_reused() {
    let mut store = Store::new();
    assert_eq!(store.put("a", "x", 5, 1), conflict(5, 0));
    assert_eq!(store.put("a", "x", 0, 0), Ok(Accepted::Version(1)));
    assert_eq!(store.put("a", "x", 0, 1), conflict(0, 1));
    assert_eq!(store.put("a", "x", 1, 1), Ok(Accepted::Version(2)));
    assert_eq!(store.delete("a", "x", 1), conflict(1, 2));
    assert_eq!(store.delete("b", "x", 2), Err(Refusal::NotFound));
    assert_eq!(store.delete("a", "x", 2), Ok(Accepted::Done));
    store.restart();
    assert_eq!(store.put("a", "x", 0, 1), Ok(Accepted::Version(3)));
}

#[test]
fn list_has_one_tenant_and_kind_by_name() {
    let mut store = Store::new();
    for (tenant, name) in [("a", "y"), ("b", "z"), ("a", "x")] {
        store.put(tenant, name, 0, 1).unwrap();
    }
    assert_eq!(store.names("a", "dashboard"), ["x", "y"]);
    assert!(store.names("a", "alert_rule").is_empty());
}

#[test]
fn retry_has_the_first_result_and_changes_nothing() {
    let mut store = Store::new();
    let [create, refused] = [1, 2].map(|bytes| store.change("a", "x", 0, Some(bytes)));
    let delete = store.change("a", "x", 1, None);
    for _ in 0..2 {
        assert_eq!(store.apply(&create), Ok(Accepted::Version(1)));
        assert_eq!(store.apply(&refused), conflict(0, 1));
        assert_eq!(store.apply(&delete), Ok(Accepted::Done));
        assert_eq!(store.objects().changes(), 3);
        store.restart();
    }
    for _ in 0..RECENT_MAX - 3 {
        store.delete("b", "x", 0).unwrap_err();
    }
    assert_eq!(store.apply(&create), Ok(Accepted::Version(1)));
    store.delete("b", "x", 0).unwrap_err();
    assert_eq!(store.apply(&create), Err(Refusal::Forgotten));
    assert!(store.names("a", "dashboard").is_empty());
}

#[test]
fn put_is_limited_for_each_tenant() {
    let mut store = Store::new();
    let (objects, limit) = (TENANT_OBJECTS_MAX + 1, TENANT_OBJECTS_MAX);
    assert_eq!(
        store.fill("a", 0),
        Refusal::TooManyObjects { objects, limit }
    );
    store.put("a", "0", 1, 10).unwrap();
    assert!(matches!(
        store.fill("b", OBJECT_VALUE_BYTES_MAX),
        Refusal::TenantFull {
            limit: TENANT_OBJECT_BYTES_MAX,
            ..
        }
    ));
    assert_eq!(store.names("b", "dashboard").len(), 15);
}

#[test]
fn full_cluster_has_space_for_another_tenant_and_fits_a_snapshot() {
    let mut store = Store::new();
    let refusals = Vec::from_iter(
        (0..12).map(|tenant| store.fill(&format!("t{tenant}"), OBJECT_VALUE_BYTES_MAX)),
    );
    assert!(matches!(refusals[11], Refusal::ClusterFull { .. }));
    store.put("late", "x", 0, 10_000).unwrap();
    // The first tenant is above its share by now, and can still replace what it has.
    store.put("t0", "0", 1, OBJECT_VALUE_BYTES_MAX).unwrap();
    store.put("t0", "more", 0, 1).unwrap_err();
    let bytes = store.0.snapshot(Lsn(1)).unwrap().len();
    assert!((CLUSTER_OBJECT_BYTES_MAX * 9 / 10..CLUSTER_OBJECT_BYTES_MAX).contains(&bytes));
}
