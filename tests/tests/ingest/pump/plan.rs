//! The command says what it will do, and its statements cure what it names.

use super::*;

const SCHEMA: &str = "
    CREATE ROLE capture LOGIN;
    CREATE TABLE users (id int PRIMARY KEY, password text, token_count int, salary int);
    CREATE TABLE django_session (session_key text PRIMARY KEY, session_data text);
    CREATE TABLE visits (page text);
    CREATE TABLE private (id int PRIMARY KEY);
    CREATE TABLE orders (id int PRIMARY KEY, salary int) PARTITION BY HASH (id);
    CREATE TABLE orders_0 PARTITION OF orders FOR VALUES WITH (MODULUS 1, REMAINDER 0);";
const EXCLUSIONS: [&str; 4] = [
    "--exclude-table",
    "public.private",
    "--exclude-column",
    "*.*.salary",
];

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_changes_nothing_and_its_statements_cure_its_problems() {
    for release in [Release::Debian, Release::Newest] {
        let pair = Pair::new(release, SCHEMA).await;
        let url = pair.postgres.url.replace("postgres@", "capture@");
        let flags = [&EXCLUSIONS[..], &CREATE, &["--snapshot"]].concat();
        let dry_run = || {
            Pump::start(
                &url,
                SLOT,
                &pair.server.http,
                &[&flags[..], &["--dry-run"]].concat(),
            )
            .ended()
        };
        let (status, mut plan) = dry_run();
        assert_eq!(status.code(), Some(1));
        for part in [
            "table public.users: key: id; hidden: password; excluded: salary\n",
            "table public.django_session: key: session_key; hidden: session_key (as a digest), session_data\n",
            "table public.orders: key: id; partitions: 1; excluded: salary\n",
            "ALTER ROLE capture REPLICATION;",
            "ALTER TABLE public.visits REPLICA IDENTITY FULL;",
            "ALTER SYSTEM SET max_slot_wal_keep_size",
            "GRANT SELECT ON public.users TO capture;",
        ] {
            assert_contains(&plan, part);
        }
        assert!(!plan.contains("private"), "{plan}");
        let made =
            "SELECT count(*) + (SELECT count(*) FROM pg_publication) FROM pg_replication_slots";
        assert_eq!(pair.postgres.psql(made), "0");
        // Only a role that may replicate finds out that it needs publications.
        for _ in 0..2 {
            let cures = plan.lines().filter_map(|line| line.strip_prefix("  "));
            pair.postgres.psql(&Vec::from_iter(cures).join("\n"));
            plan = dry_run().1;
        }
        assert!(
            !plan.contains("error") && !plan.contains("warning"),
            "{plan}"
        );

        let insert = |id| {
            format!(
                "INSERT INTO private VALUES ({id}); INSERT INTO users VALUES ({id}, NULL, 1, 99999); INSERT INTO orders VALUES ({id}, 99999);"
            )
        };
        pair.postgres.psql(&insert(1));
        let pump = Pump::start(&url, SLOT, &pair.server.http, &flags);
        logged(&pump, "streaming").await;
        assert_contains(&pump.log(), "table public.users: key: id; hidden: password");
        pair.postgres.psql(&insert(2));
        pair.settle().await;
        let user = |id| format!(r#"{{"id":{id},"password":null,"token_count":1}}"#);
        let expected = [
            r#"orders.INSERT {"id":2}"#.to_owned(),
            r#"orders.READ {"id":1}"#.to_owned(),
            format!("users.INSERT {}", user(2)),
            format!("users.READ {}", user(1)),
        ];
        assert_eq!(
            texts(
                &pair.client,
                "SELECT event_name || ' ' || db_after FROM events ORDER BY 1"
            )
            .await,
            expected
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_published_without_the_event_trigger() {
    let schema = "CREATE ROLE capture LOGIN REPLICATION; ALTER DATABASE postgres OWNER TO capture;
        SET ROLE capture; CREATE TABLE item (id int PRIMARY KEY)";
    let pair = Pair::new(Release::Newest, schema).await;
    let url = pair.postgres.url.replace("postgres@", "capture@");
    let (status, message) = Pump::start(&url, SLOT, &pair.server.http, &CREATE).ended();
    assert_eq!(status.code(), Some(1), "{message}");
    let count = "SELECT count(*) FROM pg_publication";
    assert_eq!(pair.postgres.psql(count), "0");

    let cure = message.lines().find(|it| it.contains("EVENT TRIGGER"));
    pair.postgres.psql(cure.expect("the statement"));
    let pump = Pump::start(&url, SLOT, &pair.server.http, &CREATE);
    logged(&pump, "streaming").await;
    assert_eq!(pair.postgres.psql(count), "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_name_ends_the_command_before_it_makes_a_slot() {
    let pair = Pair::new(Release::Debian, SCHEMA).await;
    for (flag, value, code, part) in [
        (
            "--table",
            "public.ordres",
            1,
            "the nearest name is --table public.orders",
        ),
        ("--table", "orders", 2, "`orders` is not schema.table"),
        (
            "--exclude-table",
            "public.Private",
            1,
            "--exclude-table public.private",
        ),
        (
            "--exclude-column",
            "public.users.salery",
            1,
            "--exclude-column public.users.salary",
        ),
        (
            "--exclude-column",
            "public.users.id",
            1,
            "is excluded, but it is the key",
        ),
        (
            "--publication",
            "absent",
            1,
            "CREATE PUBLICATION \"absent\" FOR TABLE public.users, ",
        ),
    ] {
        let (status, message) = pair.spawn(&[flag, value]).ended();
        assert_eq!(status.code(), Some(code), "{message}");
        assert_contains(&message, part);
        assert!(
            !message.contains("FOR TABLE") || !message.contains("public.visits,"),
            "{message}"
        );
    }
    assert_eq!(
        pair.postgres
            .psql("SELECT count(*) FROM pg_replication_slots"),
        "0"
    );
}
