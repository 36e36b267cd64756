//! Commits that arrive late and uploads that fail.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Semaphore;
use watershed_lake::rest::{Limits, Login, RestCatalog, Settings};
use watershed_lake::storage::Files;
use watershed_lake::{CommitRequest, Lake, LakeError, Partitioning, Staged};
use watershed_schema::{Epoch, TenantId};
use watershed_tests::until;

use super::proxy::{Fault, Proxy};
use super::servers::{BUCKET, Seaweed, s3_at};
use super::world::World;

async fn lake(world: &World) -> Lake {
    let settings = Settings {
        uri: format!("http://{}", world.rest.address),
        warehouse: None,
        prefix: None,
        location: None,
        login: Login::None,
        limits: Limits::default(),
        vended: false,
        request_timeout: Duration::from_secs(60),
        connect_timeout: Duration::from_secs(60),
    };
    let files = Files::new(s3_at(world.s3.address));
    let catalog = Arc::new(RestCatalog::new(&settings, &files).expect("valid"));
    let lake = Lake::new(Arc::clone(&catalog) as _, Partitioning::Hour).with_updates(catalog);
    let lake = lake.with_files(files);
    let lake = lake.listing([TenantId::new("acme").expect("valid")]);
    lake.prepare().await.expect("prepares");
    lake
}

fn request(epoch: u64) -> CommitRequest {
    CommitRequest {
        ranges: Vec::new(),
        replayed: Staged::default(),
        epoch: Epoch(epoch),
        commit_id: format!("{epoch:032}").parse().expect("a UUID"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn late_fence_does_not_overwrite_a_newer_epoch() {
    let world = World::start().await;
    for (round, epoch) in [(1, 1), (2, 3)] {
        let (old, new) = (lake(&world).await, lake(&world).await);
        let gate = Arc::new(Semaphore::new(0));
        let mut held = Some(Fault::Held(Arc::clone(&gate)));
        world.rest.plan(move |request| {
            held.take_if(|_| request.method == "POST" && request.path.ends_with("events_acme"))
        });
        let late = tokio::spawn(async move { old.commit(&request(epoch)).await });
        until("the request is in flight", async || {
            world.rest.injected().get("held") == Some(&round)
        })
        .await;
        new.commit(&request(epoch + 1)).await.unwrap();
        gate.add_permits(1);
        let result = late.await.unwrap();
        assert!(
            matches!(result, Err(LakeError::Fenced { .. })),
            "{result:?}"
        );
        let own = new.table("events_acme").await.unwrap().pin().await.unwrap();
        assert_eq!(
            own.table.metadata().properties()["watershed.epoch"],
            (epoch + 1).to_string()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_obey_retry_after_and_leave_no_parts() {
    let seaweed = Seaweed::start();
    let mut once = Some(Fault::Throttled(2));
    let proxy = Proxy::start(seaweed.address, move |_| once.take()).await;
    let io = Files::new(s3_at(proxy.address)).io();
    let file = || io.new_output(format!("s3://{BUCKET}/file")).unwrap();
    let started = Instant::now();
    file().write("x".into()).await.unwrap();
    assert!(started.elapsed() >= Duration::from_secs(2));

    let has_uploads = || seaweed.has_uploads();
    proxy.plan(|request| {
        request
            .path
            .contains("partNumber=2")
            .then_some(Fault::Refused(403))
    });
    for is_cancelled in [true, false] {
        let mut writer = file().writer().await.unwrap();
        writer.write(vec![0; 9 << 20].into()).await.unwrap();
        assert!(has_uploads());
        if !is_cancelled {
            writer
                .close()
                .await
                .map(drop)
                .expect_err("the second part is refused");
        }
        drop(writer);
        until("the upload is aborted", async || !has_uploads()).await;
    }
}
