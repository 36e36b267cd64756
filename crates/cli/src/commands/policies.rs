//! `watershed policies`: retention, rules and limits as files.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::Value;
use watershed_client::{Policies, PolicyPreview, StoredPolicy};
use watershed_panels::rfc3339;

use super::dashboards::read_document;
use crate::out::{self, Failure};
use crate::render::{self, Layout};
use crate::{Target, text};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed policies get --tenant acme > policy.json
  watershed policies apply --tenant acme policy.json --dry-run
  watershed policies apply --tenant acme policy.json --yes
  watershed policies get --tenant acme --effective
  watershed policies list
  watershed policies delete --tenant acme";

#[derive(Args)]
pub(crate) struct Flags {
    #[command(subcommand)]
    action: Action,
}

#[derive(Args)]
struct Which {
    /// The defaults of all tenants, instead of one tenant's policy.
    #[arg(long)]
    defaults: bool,
    #[command(flatten)]
    target: Target,
}

#[derive(Subcommand)]
enum Action {
    /// List the defaults and the stored policies.
    List {
        #[command(flatten)]
        layout: Layout,
        #[command(flatten)]
        target: Target,
    },
    /// Print a policy as JSON.
    Get {
        /// Print the retention and limits that apply, with those of the defaults and the settings.
        #[arg(long)]
        effective: bool,
        #[command(flatten)]
        which: Which,
    },
    /// Show what a policy would drop and delete, and store it.
    Apply {
        /// A file in YAML or JSON, or - for standard input.
        file: PathBuf,
        /// Store it even if it drops events, removes fields or shortens a retention.
        #[arg(long)]
        yes: bool,
        /// Only show its effects.
        #[arg(long, conflicts_with = "yes")]
        dry_run: bool,
        #[command(flatten)]
        which: Which,
    },
    /// Delete a policy, so that the defaults and the settings apply.
    Delete {
        /// Delete it even if that shortens a retention.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        which: Which,
    },
}

impl Which {
    async fn connect(&self) -> Result<Policies, Failure> {
        let policies = self.target.connect().await?.policies();
        Ok(if self.defaults {
            policies.defaults()
        } else {
            policies
        })
    }
}

fn parsed(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_default()
}

fn name(stored: &StoredPolicy) -> String {
    match stored.tenant.as_str() {
        "*" => "the defaults".to_owned(),
        tenant => format!("the policy of {tenant}"),
    }
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    match flags.action {
        Action::List { layout, target } => {
            let rows = Vec::from_iter(
                target
                    .connect()
                    .await?
                    .policies()
                    .list()
                    .await?
                    .iter()
                    .map(summary),
            );
            render::print_texts(
                layout,
                ["tenant", "retention", "rules", "limits", "updated"],
                &rows,
            )
        }
        Action::Get { effective, which } => {
            let stored = which.connect().await?.get().await?;
            let mut policy = parsed(if effective {
                &stored.effective
            } else {
                &stored.policy
            });
            if !effective {
                policy["version"] = stored.version.into();
            }
            Ok(out::data(&format!("{policy:#}\n"))?)
        }
        Action::Apply {
            file,
            yes,
            dry_run,
            which,
        } => {
            let (file, policies) = (read_document(&file)?, which.connect().await?);
            // A limit must not wait for queries over a tenant that floods the cluster.
            if !yes {
                let preview = policies.preview(&file).await?;
                show(&preview)?;
                if dry_run {
                    return Ok(());
                }
                confirm(&preview, "stored")?;
            }
            let stored = policies.apply(&file).await?;
            out::print_note(&format!(
                "stored {} with the version {}",
                name(&stored),
                stored.version
            ));
            Ok(())
        }
        Action::Delete { yes, which } => {
            let policies = which.connect().await?;
            if !yes {
                let preview = policies.preview("{}").await?;
                show(&preview)?;
                confirm(&preview, "deleted")?;
            }
            out::print_note(&format!("deleted {}", name(&policies.delete().await?)));
            Ok(())
        }
    }
}

fn confirm(preview: &PolicyPreview, action: &str) -> Result<(), Failure> {
    match preview.adds_loss {
        true => Err(Failure::refused(&format!(
            "this change loses data, so nothing was {action}; repeat the command with --yes"
        ))),
        false => Ok(()),
    }
}

fn summary(stored: &StoredPolicy) -> [String; 5] {
    let policy = parsed(&stored.policy);
    let pairs = |name: &str| {
        let members = policy[name].as_object().into_iter().flatten();
        let pair = |(key, value): (&String, &Value)| {
            format!("{key} {}", value.to_string().trim_matches('"'))
        };
        Vec::from_iter(members.map(pair)).join(", ")
    };
    let rules = policy["rules"].as_array().map_or(0, Vec::len).to_string();
    [
        stored.tenant.clone(),
        pairs("retention"),
        rules,
        pairs("limits"),
        rfc3339(stored.updated_at_ms),
    ]
}

fn show(preview: &PolicyPreview) -> Result<(), Failure> {
    for rule in &preview.rules {
        out::data(&format!(
            "rule \"{}\": matches {} and drops {} of the {} events of the last 24 hours\n",
            text::plain(&rule.name),
            rule.matched,
            rule.dropped,
            preview.events
        ))?;
    }
    for one in &preview.retention {
        out::data(&format!(
            "retention of {} in {}: {} deletes up to {} stored events\n",
            one.event_type, one.tenant, one.retention, one.events
        ))?;
    }
    Ok(())
}
