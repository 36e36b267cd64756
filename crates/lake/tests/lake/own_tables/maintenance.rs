//! Maintenance, time travel and foreign changes with per-tenant tables.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn maintenance_goes_over_all_tables() {
    let (_alone, dir) = (alone(), tempfile::tempdir().expect("works"));
    archive(&lake(dir.path(), &[]).await, 1, 11).await;
    let lake = lake(dir.path(), &["acme"]).await;
    for from in [11, 21, 31] {
        archive(&lake, from, from + 10).await;
    }
    let limits = CompactionLimits::default();
    let mut rounds = Vec::new();
    while let Some(done) = lake.compact(&limits, EPOCH).await.expect("compacts") {
        rounds.push((done.files_before, done.files_after));
    }
    assert_eq!(
        rounds,
        [(4 + 3, 2)],
        "default's in the shared table, acme's in its own"
    );
    assert_eq!(seen(&lake, "acme").await, (41, vec![(6, 11), (16, 41)]));
    let rule = OrphanRule {
        age: Duration::ZERO,
        with_metadata: true,
        dry_run: false,
    };
    assert_eq!(
        lake.remove_orphans(&rule, &Logged::default(), EPOCH)
            .await
            .expect("looks")
            .files,
        0,
        "older snapshots name them"
    );
    let newest = SnapshotRetention {
        age: Duration::ZERO,
        count: 1,
        count_max: usize::MAX,
    };
    let expired = lake
        .expire(&newest, EPOCH)
        .await
        .expect("expires")
        .expect("something");
    assert_eq!(expired.snapshots, 4 + 3, "all but the newest of both");
    assert_eq!(
        lake.remove_orphans(&rule, &Logged::default(), EPOCH)
            .await
            .expect("looks")
            .files,
        0,
        "nothing is left to remove"
    );
    assert_eq!(seen(&lake, "acme").await, (41, vec![(6, 11), (16, 41)]));

    // Staged for an own table: named by the logs alone.
    let waiting = range(&lake, &run(41, 51)).await;
    let logged = Logged {
        files: waiting.files.all().cloned().collect(),
        ..Logged::default()
    };
    assert_eq!(
        lake.remove_orphans(&rule, &logged, EPOCH)
            .await
            .expect("looks")
            .files,
        0
    );
    let found = lake
        .remove_orphans(&rule, &Logged::default(), EPOCH)
        .await
        .expect("removes");
    assert!(
        found.files == 2
            && found
                .names
                .iter()
                .any(|name| name.starts_with("events_acme: data/")),
        "{found:?}"
    );

    let delete_filter = DeleteFilter::Tenant {
        ns: "acme".to_owned(),
        rows: None.into(),
    };
    let mut rows = 0;
    while let Some(done) = lake
        .delete(&delete_filter, &limits, EPOCH)
        .await
        .expect("deletes")
    {
        rows += done.rows;
    }
    assert_eq!(
        (rows, seen(&lake, "acme").await),
        (20, (41, vec![])),
        "from both tables"
    );
    assert_eq!(
        seen(&lake, "default").await.1,
        [(1, 36)],
        "the others' stay"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_past_is_that_of_both_tables() {
    let (_alone, dir) = (alone(), tempfile::tempdir().expect("works"));
    archive(&lake(dir.path(), &[]).await, 1, 11).await;
    let lake = lake(dir.path(), &["acme"]).await;
    let before = lake.pin().await.expect("pins").snapshot_id.expect("one");
    archive(&lake, 11, 21).await;
    let own = lake
        .table("events_acme")
        .await
        .expect("there")
        .pin()
        .await
        .expect("pins")
        .snapshot_id
        .expect("one");
    archive(&lake, 21, 31).await;
    let view = lake.view(&tenant("acme")).await.expect("pins");
    let rows_at = async |id| {
        let past = view.at(Moment::Snapshot(id)).expect("known");
        let mut all = Vec::new();
        for table in &past.tables {
            all.extend(runs(table, "acme").await);
        }
        all
    };
    assert_eq!(
        rows_at(before).await,
        [(6, 11)],
        "the own table was not there yet"
    );
    assert_eq!(rows_at(own).await, [(6, 11), (16, 21)]);
    let first = view.at(Moment::Time { at_ms: 1 });
    assert!(
        matches!(first, Err(LakeError::NoSnapshot { .. })),
        "{first:?}"
    );
    let of_another = lake
        .view(&tenant("default"))
        .await
        .expect("pins")
        .at(Moment::Snapshot(own));
    assert!(
        matches!(of_another, Err(LakeError::NoSnapshot { .. })),
        "another knows nothing of it: {of_another:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_table_is_an_error_to_its_tenant_alone() {
    let (_alone, dir) = (alone(), tempfile::tempdir().expect("works"));
    archive(&lake(dir.path(), &["acme"]).await, 1, 11).await;
    let ident = TableIdent::from_strs(["watershed", "events_acme"]).expect("a name");
    support::catalog(dir.path())
        .await
        .drop_table(&ident)
        .await
        .expect("drops");
    let plain = lake(dir.path(), &[]).await;
    let gone = plain
        .view(&tenant("acme"))
        .await
        .expect_err("it is gone")
        .to_string();
    assert!(gone.contains("events_acme"), "{gone}");
    archive(&plain, 11, 21).await;
    assert_eq!(
        seen(&plain, "default").await,
        (21, vec![(1, 6), (11, 16)]),
        "the others go on"
    );
    assert_eq!(
        plain
            .compact(&CompactionLimits::default(), EPOCH)
            .await
            .expect("compacts")
            .map(|done| done.rows),
        Some(10)
    );
    let again = lake(dir.path(), &["acme"]).await;
    assert_eq!(
        seen(&again, "acme").await,
        (21, vec![(16, 21)]),
        "recreated, without what was dropped"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_that_is_another_tenants_is_refused() {
    let (_alone, dir) = (alone(), tempfile::tempdir().expect("works"));
    let lake = lake(dir.path(), &["acme"]).await;
    let catalog = support::catalog(dir.path()).await;
    let ident = TableIdent::from_strs(["watershed", "events_acme"]).expect("a name");
    let transaction = Transaction::new(&catalog.load_table(&ident).await.expect("loads"));
    let other = transaction
        .update_table_properties()
        .set("watershed.tenant".to_owned(), "globex".to_owned());
    other
        .apply(transaction)
        .expect("applies")
        .commit(catalog.as_ref())
        .await
        .expect("commits");
    let refused = lake
        .view(&tenant("acme"))
        .await
        .expect_err("is refused")
        .to_string();
    assert!(
        refused.contains("events_acme") && refused.contains("globex"),
        "{refused}"
    );
    let unknown = lake
        .table("events_globex")
        .await
        .expect_err("there is none")
        .to_string();
    assert_eq!(
        unknown,
        "no table events_globex: there are events, events_acme"
    );
}
