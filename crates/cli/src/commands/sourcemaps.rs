//! `watershed sourcemaps`: the maps that make minified stack traces readable.

mod files;

use std::collections::BTreeSet;
use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use watershed_client::{DeleteSourceMapsRequest, SourceMapFile, UploadSourceMapsRequest};
use watershed_documents::rfc3339;

use crate::out::{self, Failure};
use crate::render::{self, Layout};
use crate::{Target, text};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed sourcemaps upload dist --service shop --release 1.4.0
  watershed sourcemaps list
  watershed sourcemaps delete --release 1.4.0";

/// A request has maps of this size together, or a single larger one.
const REQUEST_BYTES: u64 = 16 << 20;

#[derive(Args)]
pub(crate) struct Flags {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Upload the maps of a build, before you deploy it.
    Upload {
        /// Folders with scripts and their maps, or single maps.
        #[arg(required = true)]
        paths: Vec<PathBuf>,
        /// The release that the events name, or the tag of a Worker's version. Without it, scripts need a hash in their names, or debug ids.
        #[arg(long, default_value = "", hide_default_value = true)]
        release: String,
        /// The service that the events name. Without it, all services share the maps and their retention.
        #[arg(long, default_value = "", hide_default_value = true)]
        service: String,
        #[command(flatten)]
        target: Target,
    },
    /// List the stored maps.
    List {
        #[command(flatten)]
        layout: Layout,
        #[command(flatten)]
        target: Target,
    },
    /// Delete maps. Stored stack traces stay readable.
    Delete {
        /// Those of this release.
        #[arg(long, required_unless_present_any = ["service", "all"])]
        release: Option<String>,
        /// Those of this service.
        #[arg(long)]
        service: Option<String>,
        /// All of the tenant.
        #[arg(long, conflicts_with_all = ["release", "service"])]
        all: bool,
        #[command(flatten)]
        target: Target,
    },
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    match flags.action {
        Action::Upload {
            paths,
            release,
            service,
            target,
        } => {
            upload(
                &paths,
                UploadSourceMapsRequest {
                    release,
                    service,
                    files: Vec::new(),
                },
                &target,
            )
            .await
        }
        Action::List { layout, target } => {
            let maps = target
                .connect()
                .await?
                .source_maps()
                .list()
                .await?
                .into_iter();
            let rows = maps.map(|map| {
                [
                    map.release,
                    map.service,
                    map.script,
                    map.debug_id,
                    map.bytes.to_string(),
                    rfc3339(map.uploaded_at_ms),
                ]
            });
            render::print_list(
                layout,
                [
                    "release", "service", "script", "debug_id", "bytes", "uploaded",
                ],
                &Vec::from_iter(rows),
                "no source maps match; add some with:  watershed sourcemaps upload",
            )
        }
        Action::Delete {
            release,
            service,
            all,
            target,
        } => {
            let request = DeleteSourceMapsRequest {
                release,
                service,
                all,
            };
            let deleted = target
                .connect()
                .await?
                .source_maps()
                .delete(request)
                .await?;
            out::print_note(&format!("deleted {deleted} source maps"));
            Ok(())
        }
    }
}

async fn upload(
    paths: &[PathBuf],
    empty: UploadSourceMapsRequest,
    target: &Target,
) -> Result<(), Failure> {
    let mut printed = BTreeSet::new();
    let mut warn = |warnings: Vec<String>| {
        for warning in warnings {
            if printed.insert(warning.clone()) {
                out::print_note(&format!("warning: {}", text::plain(&warning)));
            }
        }
    };
    let (found, warnings) = files::find(paths).map_err(Failure::Usage)?;
    warn(warnings);
    if found.is_empty() {
        return Err(Failure::usage(
            "found no file such as app.js.map; make the bundler write source maps as files of their own",
        ));
    }
    let (maps, mut rest) = (
        target.connect().await?.source_maps(),
        found.iter().peekable(),
    );
    while rest.peek().is_some() {
        let (mut request, mut bytes) = (empty.clone(), 0);
        while let Some(next) =
            rest.next_if(|next| bytes == 0 || bytes + next.bytes <= REQUEST_BYTES)
        {
            let map = std::fs::read(&next.path).with_context(|| next.path.display().to_string())?;
            bytes += next.bytes;
            request.files.push(SourceMapFile {
                script: next.script.clone(),
                map: map.into(),
            });
        }
        warn(maps.upload(request).await?);
    }
    out::print_note(&format!("uploaded {} source maps", found.len()));
    Ok(())
}
