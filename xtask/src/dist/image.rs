//! The container image as an OCI archive: the binary, and the shared libraries and root
//! certificates of the machine that built it. It has no shell.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::files::{self, Release, copy, write};
use crate::process::output;

const NAME: &str = concat!("watershed:", env!("CARGO_PKG_VERSION"));
const USER: u32 = 65_532;
const PROGRAM: &str = "/usr/local/bin/watershed";
const PORTS: [u16; 3] = [4317, 4318, 4319];
const DATA: &str = "var/lib/watershed";
const CERTIFICATES: &str = "/etc/ssl/certs/ca-certificates.crt";
const MEDIA: &str = "application/vnd.oci.image";

pub(super) fn build(release: &Release, file: &Path) -> anyhow::Result<()> {
    let layout = release.work.join("oci");
    fs::create_dir_all(layout.join("blobs/sha256"))?;
    let layer = release.work.join("layer.tar");
    write_layer(release, &layer)?;
    let diff_id = digest(&layer)?;
    output(
        Command::new("gzip")
            .arg(format!("-n{}", release.level))
            .arg(&layer),
    )?;
    let layer = add_blob(
        &layout,
        "layer.v1.tar+gzip",
        &layer.with_extension("tar.gz"),
    )?;
    let add_json = |kind: &str, value: Value| {
        let file = release.work.join("blob.json");
        write(&file, &value.to_string())?;
        add_blob(&layout, kind, &file)
    };
    let config = json!({
        "architecture": files::architecture()?,
        "os": "linux",
        "rootfs": { "type": "layers", "diff_ids": [diff_id] },
        "config": {
            "User": format!("{USER}:{USER}"),
            "Env": ["PATH=/usr/local/bin"],
            "Entrypoint": [PROGRAM],
            "Cmd": ["serve", "--config", "/etc/watershed/watershed.toml"],
            "ExposedPorts": Value::from_iter(PORTS.map(|port| (format!("{port}/tcp"), json!({})))),
            "Volumes": { format!("/{DATA}"): {} },
            "StopSignal": "SIGTERM",
        },
    });
    let config = add_json("config.v1+json", config)?;
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": format!("{MEDIA}.manifest.v1+json"),
        "config": config,
        "layers": [layer],
    });
    let mut manifest = add_json("manifest.v1+json", manifest)?;
    manifest["annotations"] = json!({
        "org.opencontainers.image.ref.name": NAME,
        // The kubelet looks for the fully qualified name, and containerd does not complete the other.
        "io.containerd.image.name": format!("docker.io/library/{NAME}"),
    });
    // `docker load` reads `manifest.json` instead of the index.
    let docker = json!([{ "Config": path(&config), "RepoTags": [NAME], "Layers": [path(&layer)] }]);
    write(&layout.join("manifest.json"), &docker.to_string())?;
    write(
        &layout.join("index.json"),
        &json!({ "schemaVersion": 2, "manifests": [manifest] }).to_string(),
    )?;
    write(
        &layout.join("oci-layout"),
        r#"{"imageLayoutVersion":"1.0.0"}"#,
    )?;
    let members = ["oci-layout", "index.json", "manifest.json", "blobs"];
    output(release.tar(&layout, 0).arg("-cf").arg(file).args(members)).map(drop)
}

fn write_layer(release: &Release, file: &Path) -> anyhow::Result<()> {
    let tree = release.work.join("image");
    copy(&release.binary(), &tree.join(&PROGRAM[1..]))?;
    copy(
        &release.root.join("deploy/package/container.toml"),
        &tree.join("etc/watershed/watershed.toml"),
    )?;
    let libraries = output(Command::new("ldd").arg(release.binary()))?;
    for path in libraries.split_whitespace().chain([CERTIFICATES]) {
        if let Some(relative) = path.strip_prefix('/') {
            copy(Path::new(path), &tree.join(relative))?;
        }
    }
    fs::create_dir_all(tree.join("var/lib"))?;
    output(release.tar(&tree, 0).arg("-cf").arg(file).arg("."))?;
    for writable in [DATA, "tmp"] {
        fs::create_dir_all(tree.join(writable))?;
        output(release.tar(&tree, USER).arg("-rf").arg(file).arg(writable))?;
    }
    Ok(())
}

/// Moves a file into the layout and returns its descriptor.
fn add_blob(layout: &Path, kind: &str, file: &Path) -> anyhow::Result<Value> {
    let (digest, size) = (digest(file)?, fs::metadata(file)?.len());
    let descriptor =
        json!({ "mediaType": format!("{MEDIA}.{kind}"), "digest": digest, "size": size });
    fs::rename(file, layout.join(path(&descriptor)))?;
    Ok(descriptor)
}

fn path(descriptor: &Value) -> String {
    format!(
        "blobs/{}",
        descriptor["digest"]
            .as_str()
            .unwrap_or_default()
            .replace(':', "/")
    )
}

fn digest(file: &Path) -> anyhow::Result<String> {
    let line = output(Command::new("sha256sum").stdin(fs::File::open(file)?))?;
    Ok(format!(
        "sha256:{}",
        line.split(' ').next().unwrap_or_default()
    ))
}
