//! The limit on API keys. The keys come from an edited backup, because creating them takes minutes.

use std::fs;

use prost::Message as _;
use watershed_schema::proto::{ApiKey, ControlState, StoredKey};

use crate::storage::common::*;

const ADMIN: &str = "the-admin-key-of-a-test";
const WITH_ADMIN: [(&str, &str); 2] = [("WATERSHED_ADMIN_KEY", ADMIN), ("WATERSHED_KEY", ADMIN)];

fn add_keys_of_acme(backups: &str, count: usize) {
    let mut files = walk(format!("{backups}/files")).into_iter();
    let file = files.find(|file| file.to_string_lossy().ends_with("-control"));
    let file = file.expect("a control state");
    let mut state = ControlState::decode(&*fs::read(&file).expect("reads")).expect("decodes");
    state.keys.extend((0..count).map(|number| StoredKey {
        record: Some(ApiKey {
            id: format!("{number:012}"),
            tenants: vec!["acme".to_owned()],
            ..ApiKey::default()
        }),
        ..StoredKey::default()
    }));
    let (content, name) = (state.encode_to_vec(), file.file_name().expect("a name"));
    let (name, bytes, hash) = (
        name.display(),
        content.len(),
        xxhash_rust::xxh3::xxh3_64(&content),
    );
    fs::write(
        format!("{backups}/checksums/{name}.{bytes}.{hash:016x}"),
        "",
    )
    .expect("writes");
    fs::write(&file, content).expect("writes");
}

#[test]
fn tenant_with_all_its_keys_blocks_no_other() {
    let root = Root::new();
    let [data, backups, full] = ["data", "backups", "full"].map(|name| root.path(name));
    backup(&start(&data, &[]), &[&backups], &[]);
    add_keys_of_acme(&backups, 9_998);
    watershed(0, &["restore", &backups, "--data-dir", &full], &[]);
    let server = start(&full, &WITH_ADMIN);
    let keys = |code, key: &str, arguments: &str| {
        let arguments = Vec::from_iter(["keys"].into_iter().chain(arguments.split(' ')));
        let environment = [
            ("WATERSHED_ENDPOINT", &*server.grpc),
            ("WATERSHED_KEY", key),
        ];
        let output = watershed(code, &arguments, &environment);
        output.lines().next().unwrap_or_default().to_owned()
    };
    let acme = keys(0, ADMIN, "create --tenant acme --scope admin");
    keys(0, &acme, "create --tenant acme --scope query");
    let refusal = keys(1, &acme, "create --tenant acme --scope query");
    assert_contains(&refusal, "acme has reached its limit");
    let globex = keys(0, ADMIN, "create --tenant globex --scope admin");
    keys(0, &globex, "create --tenant globex --scope query");
    keys(0, &globex, &format!("rotate {globex}"));
    keys(0, ADMIN, &format!("rotate {acme}"));
}
