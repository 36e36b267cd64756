//! Only operators see the server's files, and large shared files are divided correctly.

use std::fs;

use arrow::util::pretty::pretty_format_batches;
use serde_json::{Value, json};
use watershed_client::Deletion;
use watershed_tests::number;

use crate::tenants::events::{SECRET, Stage, TENANT};
use crate::tenants::world::{ADMIN, World};

#[tokio::test(flavor = "multi_thread")]
async fn plans_and_errors_name_files_to_operators_only() {
    let mut world = World::one_node(&[]).await;
    world.send_others(Stage::First).await;
    world.send_own(Stage::First).await;
    world.archive().await;
    let tenants_admin = world.create_key("admin", TENANT).await;
    let reader_of_all = world.create_key("query", "*").await;
    let keys = [
        (ADMIN, true),
        (&world.key, false),
        (&tenants_admin, false),
        (&reader_of_all, false),
    ];
    let clients = keys.map(|(key, is_operator)| {
        (
            world.client(0, key).with_tenant(TENANT).expect("a name"),
            is_operator,
        )
    });
    let sql = "SELECT id FROM events WHERE http_status > 5";
    for (client, is_operator) in &clients {
        let plan = client
            .query(&format!("EXPLAIN ANALYZE {sql}"))
            .await
            .expect("runs");
        let plan = pretty_format_batches(&plan).expect("formats").to_string();
        assert!(plan.contains("FilterExec"), "{plan}");
        assert_eq!(plan.contains(".parquet"), *is_operator, "{plan}");
        assert_eq!(plan.contains("pruned"), *is_operator, "{plan}");
    }

    let admin = world.client(0, &tenants_admin);
    let steps = admin.delete_rows(Some("u1")).await.expect("deletes");
    assert!(steps.iter().any(|step| step.rows_removed > 0), "{steps:?}");
    assert!(steps.iter().all(|step| step.bytes_added == 0), "{steps:?}");

    let mut folders = vec![world.dir.path().to_owned()];
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder)
            .expect("lists")
            .map(|entry| entry.expect("lists").path())
        {
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|kind| kind == "parquet") {
                fs::remove_file(path).expect("removes");
            }
        }
    }
    for (client, is_operator) in &clients {
        let search = format!("{sql} ORDER BY timestamp DESC LIMIT 1");
        let errors = [
            client.query(sql).await.err(),
            client.query(&search).await.err(),
            client.get_session("s1").await.err(),
        ];
        for error in errors.map(|error| error.expect("fails").to_string()) {
            assert_eq!(error.contains(".parquet"), *is_operator, "{error}");
        }
    }
}

/// The tenants' rows begin and end inside pages, and the middle one has whole pages too.
#[tokio::test(flavor = "multi_thread")]
async fn each_tenant_gets_exactly_its_rows_of_a_large_file() {
    let world = World::one_node(&[]).await;
    let tenants = [("a", 1), ("c", 700), (TENANT, 3), ("b", 45_000)];
    for (tenant, count) in tenants {
        let event = |n: i64| json!({ "id": n.to_string(), "event_type": "track", "event_name": tenant, "timestamp": "2025-03-01T00:00:00Z", "bot_score": n });
        world
            .send(tenant, &(0..count).map(event).collect::<Value>())
            .await;
    }
    world.archive().await;
    let files = world
        .admin(TENANT)
        .lake()
        .files(0, "", 0)
        .await
        .expect("lists")
        .files;
    assert!(files.iter().any(|file| file.rows == 45_704), "{files:?}");
    for (tenant, count) in tenants.into_iter().chain([("bb", 0)]) {
        let client = world.admin(tenant);
        for (rest, expected) in [
            ("count(*) FROM events", count),
            (
                "coalesce(sum(bot_score), 0) FROM events",
                count * (count - 1) / 2,
            ),
            ("count(*) FROM events WHERE event_name <> ns", 0),
            (
                "count(*) FROM events WHERE bot_score >= 2",
                (count - 2).max(0),
            ),
            (
                "count(id) FROM (SELECT id FROM events LIMIT 800)",
                count.min(800),
            ),
        ] {
            assert_eq!(
                number(&client, &format!("SELECT {rest}")).await,
                expected,
                "{tenant}: {rest}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn previews_and_deletions_by_text_see_only_their_tenant() {
    let mut world = World::one_node(&[]).await;
    world.send_others(Stage::First).await;
    world.send_own(Stage::First).await;
    world.archive().await;
    world.send_others(Stage::Second).await;
    let admin = world.client(0, &world.create_key("admin", TENANT).await);
    let count = "SELECT count(*) FROM events";
    let (own, theirs) = (
        number(&admin, count).await,
        number(&world.admin("a"), count).await,
    );
    let text = |text| Deletion::Text {
        text,
        from_us: None,
        to_us: None,
    };
    let search = Deletion::Matching {
        search: SECRET,
        from_us: 0,
        to_us: 1,
    };
    for (deletion, rows) in [
        (Deletion::All, own),
        (search, 0),
        (text(SECRET), 0),
        (text("e"), own),
    ] {
        let preview = admin.preview_deletion(deletion).await.expect("previews");
        assert!(
            !format!("{preview:?}").contains(SECRET) && preview.text_left.is_empty(),
            "{preview:?}"
        );
        assert_eq!(preview.loss.expect("is set").rows, rows.unsigned_abs());
    }
    for all in [SECRET, "e"] {
        admin.delete(text(all)).await.expect("deletes");
    }
    assert_eq!(
        (
            number(&admin, count).await,
            number(&world.admin("a"), count).await
        ),
        (0, theirs)
    );
}
