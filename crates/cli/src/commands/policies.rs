//! `watershed policies`: retention, rules and limits as files.

mod preview;

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::Value;
use watershed_client::{Policies, StoredPolicy};
use watershed_documents::rfc3339;

use super::dashboards::read_document;
use crate::Target;
use crate::out::{self, Failure};
use crate::render::{self, Layout};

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
    /// The document of the tenant's own admin, instead of the operator's.
    #[arg(long, conflicts_with = "defaults")]
    as_tenant: bool,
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
    /// Print your document as JSON. The other author's, and a retention that waits, go to standard error.
    Get {
        /// Print the retention and limits that apply, with those of the defaults and the settings.
        #[arg(long)]
        effective: bool,
        #[command(flatten)]
        which: Which,
    },
    /// Show what a policy would change, drop and delete, and store it.
    Apply {
        /// A file in YAML or JSON, or - for standard input.
        file: PathBuf,
        /// Do not ask. A script needs it to drop events, remove fields or shorten a retention.
        #[arg(long)]
        yes: bool,
        /// Only show its effects.
        #[arg(long, conflicts_with = "yes")]
        dry_run: bool,
        #[command(flatten)]
        which: Which,
    },
    /// Delete your document, so that the other author's, the defaults and the settings apply.
    Delete {
        /// Do not ask. A script needs it to shorten a retention.
        #[arg(long)]
        yes: bool,
        #[command(flatten)]
        which: Which,
    },
    /// Let the shorter retention of a restored policy apply.
    Confirm {
        /// Do not ask. A script needs it.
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
        } else if self.as_tenant {
            policies.for_tenant()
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
                    .flat_map(summaries),
            );
            render::print_texts(
                layout,
                [
                    "tenant",
                    "retention",
                    "rules",
                    "limits",
                    "updated",
                    "author",
                    "waits",
                ],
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
            out::data(&format!("{policy:#}\n"))?;
            print_notes(&stored);
            Ok(())
        }
        Action::Apply {
            file,
            yes,
            dry_run,
            which,
        } => {
            let (file, policies) = (read_document(&file)?, which.connect().await?);
            if dry_run {
                return preview::show(&policies.preview(&file).await?);
            }
            preview::confirm(&policies, &file, "stored", yes).await?;
            let stored = policies.apply(&file).await?;
            out::print_note(&format!(
                "stored {} with the version {}",
                name(&stored),
                stored.version
            ));
            print_notes(&stored);
            Ok(())
        }
        Action::Delete { yes, which } => {
            let policies = which.connect().await?;
            preview::confirm(&policies, "{}", "deleted", yes).await?;
            let stored = policies.delete().await?;
            out::print_note(&format!("deleted {}", name(&stored)));
            print_notes(&stored);
            Ok(())
        }
        Action::Confirm { yes, which } => {
            let policies = which.connect().await?.confirming_restore();
            let stored = policies.get().await?;
            if !stored.waits.iter().any(|wait| wait.until.is_empty()) {
                out::print_note(&format!("{} awaits no confirmation", name(&stored)));
                return Ok(());
            }
            let mut file = parsed(&stored.policy);
            file["version"] = stored.version.into();
            preview::confirm(&policies, &file.to_string(), "confirmed", yes).await?;
            let stored = policies.apply(&file.to_string()).await?;
            out::print_note(&format!("confirmed {}", name(&stored)));
            print_notes(&stored);
            Ok(())
        }
    }
}

fn other_author(stored: &StoredPolicy) -> &'static str {
    if stored.author == "tenant" {
        "operator"
    } else {
        "tenant"
    }
}

/// Prints what applies beside a document.
fn print_notes(stored: &StoredPolicy) {
    if !stored.other_policy.is_empty() {
        let (author, policy) = (other_author(stored), &stored.other_policy);
        out::print_note(&format!("the {author}'s document also applies: {policy}"));
    }
    for wait in &stored.waits {
        out::print_note(&wait.description);
    }
}

/// A row for each document, or one for a deleted document whose retention still applies.
fn summaries(stored: &StoredPolicy) -> Vec<[String; 7]> {
    let waits = stored.waits.iter().map(|wait| wait.description.as_str());
    let waits = Vec::from_iter(waits).join("; ");
    let summary = |author: &str, json: &str| {
        let policy = parsed(json);
        let pairs = |name: &str| {
            let members = policy[name].as_object().into_iter().flatten();
            let pair = |(key, value): (&String, &Value)| {
                format!("{key} {}", value.to_string().trim_matches('"'))
            };
            Vec::from_iter(members.map(pair)).join(", ")
        };
        [
            stored.tenant.clone(),
            pairs("retention"),
            policy["rules"].as_array().map_or(0, Vec::len).to_string(),
            pairs("limits"),
            rfc3339(stored.updated_at_ms),
            author.to_owned(),
            waits.clone(),
        ]
    };
    let has_other = !stored.other_policy.is_empty();
    let own = (stored.version > 0 || !has_other).then(|| summary(&stored.author, &stored.policy));
    let other = has_other.then(|| summary(other_author(stored), &stored.other_policy));
    own.into_iter().chain(other).collect()
}
