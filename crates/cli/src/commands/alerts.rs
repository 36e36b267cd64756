//! `watershed alerts`: rule files, and the states of their rules.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde::Deserialize;
use watershed_documents::rfc3339;
use watershed_schema::proto::{Alert, TestRulesRequest, TestRulesResponse};

use super::dashboards::read_document;
use crate::Target;
use crate::out::{self, Failure};
use crate::render::{self, Layout};

pub(crate) const EXAMPLES: &str = "Examples:
  watershed alerts init
  echo 'groups: [{name: shop, rules: [{alert: Errors, search: \"level:error\", above: 10}]}]' > rules.yml
  watershed alerts test rules.yml --since 1d
  watershed alerts apply rules.yml
  watershed alerts list
  watershed alerts delete shop";

const FIRST_RULES: &str = include_str!("../../../../console/first-rules.yml");
const FIRST_GROUP: &str = "first-rules";
/// The alerts without data that the list names for one rule.
const NAMED_MAX: usize = 5;

#[derive(Args)]
pub(crate) struct Flags {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Add the group first-rules: failing, slow and silent services, new errors, and gaps of change capture.
    Init {
        /// Print the file instead, to change it before you apply it.
        #[arg(long)]
        print: bool,
        #[command(flatten)]
        target: Target,
    },
    /// List the rules with their states and problems.
    List {
        #[command(flatten)]
        layout: Layout,
        #[command(flatten)]
        target: Target,
    },
    /// Create or replace the groups of rule files. Other groups stay.
    Apply {
        /// Files in the format of Prometheus, or - for standard input.
        #[arg(required = true)]
        files: Vec<PathBuf>,
        #[command(flatten)]
        target: Target,
    },
    /// Delete a group of rules, and resolve its alerts.
    Delete {
        /// Its name.
        group: String,
        #[command(flatten)]
        target: Target,
    },
    /// End alerts that have no data, such as that of a service which was switched off.
    Dismiss {
        /// Labels that each of them has. The label alertname is the name of its rule.
        #[arg(required = true, value_name = "LABEL=VALUE", value_parser = label)]
        labels: Vec<(String, String)>,
        #[command(flatten)]
        target: Target,
    },
    /// Show when the rules of a file would have fired. Nothing is stored or sent.
    Test {
        /// A file in the format of Prometheus, or - for standard input.
        file: PathBuf,
        /// The length of the range, which ends now. The default is 7d.
        #[arg(long, value_name = "DURATION", conflicts_with_all = ["from", "to"])]
        since: Option<String>,
        /// The start of the range, in RFC 3339.
        #[arg(long, value_name = "TIME")]
        from: Option<String>,
        /// Its end. The default is now.
        #[arg(long, value_name = "TIME", requires = "from")]
        to: Option<String>,
        #[command(flatten)]
        layout: Layout,
        #[command(flatten)]
        target: Target,
    },
}

fn label(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text
        .split_once('=')
        .ok_or("write it as in service_name=shop")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn labels(labels: &BTreeMap<String, String>) -> String {
    let own = labels.iter().filter(|(name, _)| *name != "alertname");
    Vec::from_iter(own.map(|(name, value)| format!("{name}={value}"))).join(", ")
}

fn no_data(alert: &Alert) -> Option<String> {
    let (since, labels) = (rfc3339(alert.no_data_since_ms?), labels(&alert.labels));
    Some(
        format!("no data since {since} {labels}")
            .trim_end()
            .to_owned(),
    )
}

/// The names of a file's groups. The node checks the rest.
#[derive(Deserialize)]
struct Names {
    groups: Vec<Name>,
}

#[derive(Deserialize)]
struct Name {
    name: String,
}

/// In Prometheus a name is unique only within its file, but here the second group would replace the first.
fn check_group_names(files: &[PathBuf], texts: &[String]) -> Result<(), Failure> {
    let mut seen = BTreeMap::new();
    for (at, text) in texts.iter().enumerate() {
        let names = watershed_documents::read::<Names>(text.as_bytes());
        for Name { name } in names.into_iter().flat_map(|names| names.groups) {
            if let Some(first) = seen.insert(name.clone(), at).filter(|first| *first != at) {
                let [first, second] = [first, at].map(|at| files[at].display());
                return Err(anyhow::anyhow!(
                    "the group {name:?} is in {first} and in {second}, and one would replace the other: rename one; nothing was stored"
                )
                .into());
            }
        }
    }
    Ok(())
}

pub(crate) async fn run(flags: Flags) -> Result<(), Failure> {
    match flags.action {
        Action::Init { print: true, .. } => Ok(out::data(FIRST_RULES)?),
        Action::Init { target, .. } => {
            let alerts = target.connect().await?.alerts();
            let stored = alerts.list().await?;
            if stored.groups.iter().any(|group| group.name == FIRST_GROUP) {
                out::print_note(&format!(
                    "the group {FIRST_GROUP} exists, and stays as it is"
                ));
                return Ok(());
            }
            let warnings = alerts.apply(FIRST_RULES).await?.warnings;
            (warnings.iter()).for_each(|warning| out::print_note(&format!("warning: {warning}")));
            out::print_note(&format!("stored the group {FIRST_GROUP}"));
            Ok(())
        }
        Action::List { layout, target } => {
            let mut rows = Vec::new();
            for group in target.connect().await?.alerts().list().await?.groups {
                rows.extend(group.rules.into_iter().map(|mut rule| {
                    rule.warnings
                        .extend(Some(rule.error).filter(|error| !error.is_empty()));
                    rule.warnings
                        .extend(rule.alerts.iter().filter_map(no_data).take(NAMED_MAX));
                    [
                        group.name.clone(),
                        rule.name,
                        rule.kind,
                        rule.state,
                        rule.alerts.len().to_string(),
                        rule.health,
                        rule.warnings.join("; "),
                    ]
                }));
            }
            render::print_list(
                layout,
                [
                    "group", "rule", "kind", "state", "alerts", "health", "problems",
                ],
                &rows,
                "no rule watches this tenant; add the first ones with:  watershed alerts init",
            )
        }
        Action::Apply { files, target } => {
            let texts = files
                .iter()
                .map(|path| read_document(path))
                .collect::<Result<Vec<_>, _>>()?;
            check_group_names(&files, &texts)?;
            let alerts = target.connect().await?.alerts();
            for text in texts {
                let response = alerts.apply(&text).await?;
                response
                    .warnings
                    .iter()
                    .for_each(|warning| out::print_note(&format!("warning: {warning}")));
                out::print_note(&format!("stored the groups {}", response.groups.join(", ")));
            }
            Ok(())
        }
        Action::Delete { group, target } => {
            target.connect().await?.alerts().delete(&group).await?;
            out::print_note(&format!("deleted the group {group}"));
            Ok(())
        }
        Action::Dismiss { labels, target } => {
            let alerts = target.connect().await?.alerts();
            match alerts.dismiss(labels.into_iter().collect()).await? {
                0 => return Err(anyhow::anyhow!("no alert without data has these labels").into()),
                1 => out::print_note("dismissed 1 alert"),
                count => out::print_note(&format!("dismissed {count} alerts")),
            }
            Ok(())
        }
        Action::Test {
            file,
            since,
            from,
            to,
            layout,
            target,
        } => {
            let [since, from, to] = [since, from, to].map(Option::unwrap_or_default);
            let request = TestRulesRequest {
                file: read_document(&file)?,
                since,
                from,
                to,
            };
            print_test(
                &target.connect().await?.alerts().test(request).await?,
                layout,
            )
        }
    }
}

fn print_test(response: &TestRulesResponse, layout: Layout) -> Result<(), Failure> {
    let mut rows = Vec::new();
    for rule in &response.rules {
        rule.warnings
            .iter()
            .for_each(|warning| out::print_note(&format!("warning: {}: {warning}", rule.name)));
        for alert in &rule.alerts {
            let ended = alert.ended_at_ms.map(rfc3339);
            let silent =
                (alert.no_data_since_ms).map(|ms| format!("no data since {}", rfc3339(ms)));
            let ended = ended.or(silent).unwrap_or_default();
            rows.extend(alert.fired_at_ms.map(|fired| {
                [
                    rule.name.clone(),
                    rfc3339(fired),
                    ended,
                    alert.value.to_string(),
                    labels(&alert.labels),
                ]
            }));
        }
    }
    let failed = response.rules.iter().filter(|rule| !rule.error.is_empty());
    let errors = Vec::from_iter(failed.map(|rule| format!("{}: {}", rule.name, rule.error)));
    if !rows.is_empty() {
        let names = ["rule", "fired", "resolved", "value", "labels"];
        render::print_texts(layout, names, &rows)?;
    } else if errors.is_empty() {
        out::print_note("no rule would have fired");
    }
    if errors.is_empty() {
        return Ok(());
    }
    Err(anyhow::anyhow!(errors.join("; ")).into())
}
