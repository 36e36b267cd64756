//! Packages the client crate, and builds its example service outside the workspace from the
//! `.crate` files alone. A test runs the resulting `packaged-service`.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::process::output;

const VERSION: &str = env!("CARGO_PKG_VERSION");
const CRATES: [&str; 2] = ["watershed-schema", "watershed-client"];

pub(crate) fn check(root: &Path) -> anyhow::Result<()> {
    let target = crate::prepare::target(root);
    crate::cargo(&[
        "package",
        "--quiet",
        "--allow-dirty",
        "--no-verify",
        "-p",
        CRATES[0],
        "-p",
        CRATES[1],
    ])?;
    let project = target.join("package/service");
    if project.exists() {
        fs::remove_dir_all(&project)?;
    }
    fs::create_dir_all(project.join("src"))?;
    for name in CRATES {
        let file = target.join(format!("package/{name}-{VERSION}.crate"));
        output(
            Command::new("tar")
                .arg("-xmzf")
                .arg(file)
                .current_dir(&project),
        )?;
    }
    fs::copy(
        project.join(format!("watershed-client-{VERSION}/examples/service.rs")),
        project.join("src/main.rs"),
    )?;
    fs::copy(root.join("Cargo.lock"), project.join("Cargo.lock"))?;
    let manifest = format!(
        r#"[package]
name = "packaged-service"
edition = "2024"

[workspace]

[dependencies]
serde = {{ version = "1", features = ["derive"] }}
tokio = {{ version = "1", features = ["macros", "rt-multi-thread"] }}
watershed-client = "{VERSION}"

[patch.crates-io]
watershed-client.path = "watershed-client-{VERSION}"
watershed-schema.path = "watershed-schema-{VERSION}"

[profile.dev]
debug = false
"#
    );
    fs::write(project.join("Cargo.toml"), manifest)?;
    let mut cargo = crate::without_lints();
    output(
        cargo
            .args(["build", "--offline", "--target-dir"])
            .arg(&target)
            .current_dir(&project),
    )
    .map(drop)
}
