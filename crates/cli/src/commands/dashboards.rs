//! `watershed dashboards`: dashboards as files.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use watershed_documents::rfc3339;
use watershed_panels::Dashboard;

use crate::Target;
use crate::out::{self, Failure};
use crate::render::{self, Layout};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed dashboards get services > services.json
  watershed dashboards apply services.json
  watershed dashboards list
  watershed dashboards delete services";

/// More than any document may have.
const READ_BYTES_MAX: u64 = 2 << 20;

#[derive(Args)]
pub(crate) struct Flags {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// List the stored dashboards.
    List {
        #[command(flatten)]
        layout: Layout,
        #[command(flatten)]
        target: Target,
    },
    /// Print a stored or ready-made dashboard as JSON.
    Get {
        /// Its name.
        name: String,
        #[command(flatten)]
        target: Target,
    },
    /// Store dashboards. A file with a `version` is refused if the stored one has changed since.
    Apply {
        /// Files in YAML or JSON, or - for standard input. The name is `name`, or else that of the file.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        /// Replace the stored dashboard, whatever its version.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Delete a dashboard.
    Delete {
        /// Its name.
        name: String,
        #[command(flatten)]
        target: Target,
    },
}

/// The text of a file, or of standard input for `-`.
pub(super) fn read_document(path: &Path) -> Result<String, Failure> {
    let read = || {
        let (mut bytes, is_input) = (Vec::new(), path == Path::new("-"));
        let input: Box<dyn std::io::Read> = if is_input {
            Box::new(std::io::stdin())
        } else {
            Box::new(std::fs::File::open(path)?)
        };
        input.take(READ_BYTES_MAX).read_to_end(&mut bytes)?;
        anyhow::Ok(watershed_documents::text_of(&bytes)?)
    };
    read()
        .with_context(|| path.display().to_string())
        .map_err(Failure::Usage)
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    let stored = |value: &[u8]| serde_json::from_slice::<Dashboard>(value).unwrap_or_default();
    match flags.action {
        Action::List { layout, target } => {
            let rows = target
                .connect()
                .await?
                .dashboards()
                .list()
                .await?
                .into_iter()
                .map(|object| {
                    let Dashboard { title, panels, .. } = stored(&object.value);
                    [
                        object.name,
                        title,
                        panels.len().to_string(),
                        rfc3339(object.updated_at_ms),
                    ]
                });
            render::print_list(
                layout,
                ["name", "title", "panels", "updated"],
                &Vec::from_iter(rows),
                "no dashboards are saved; add some with:  watershed dashboards apply",
            )
        }
        Action::Get { name, target } => {
            let object = target.connect().await?.dashboards().get(&name).await?;
            let dashboard = Dashboard {
                name,
                version: Some(object.version),
                ..stored(&object.value)
            };
            let text = serde_json::to_string_pretty(&dashboard).map_err(anyhow::Error::from)?;
            Ok(out::data(&(text + "\n"))?)
        }
        Action::Apply {
            files,
            force,
            target,
        } => {
            let mut all = Vec::new();
            for path in &files {
                let text = read_document(path)?;
                let read = watershed_documents::read::<Dashboard>(text.as_bytes())
                    .and_then(|one| one.check().map(|()| one));
                let mut dashboard = read
                    .with_context(|| path.display().to_string())
                    .map_err(Failure::Usage)?;
                if dashboard.name.is_empty() {
                    let stem = path.file_stem().filter(|stem| *stem != "-");
                    dashboard.name = stem
                        .ok_or_else(|| Failure::usage("name: is missing"))?
                        .display()
                        .to_string();
                }
                all.push((dashboard, text));
            }
            let dashboards = target.connect().await?.dashboards();
            for (Dashboard { name, version, .. }, text) in all {
                let version = dashboards
                    .apply(&name, version.filter(|_| !force), &text)
                    .await?;
                out::print_note(&format!(
                    "stored the dashboard {name} with the version {version}"
                ));
            }
            Ok(())
        }
        Action::Delete { name, target } => {
            let dashboards = target.connect().await?.dashboards();
            dashboards
                .delete(&name, dashboards.get(&name).await?.version)
                .await?;
            out::print_note(&format!("deleted the dashboard {name}"));
            Ok(())
        }
    }
}
