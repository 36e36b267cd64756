//! Reads the settings again while the node runs (`docs/reference/settings.md`).

use std::convert::Infallible;

use anyhow::Context as _;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use watershed_service::{Service, Settings};
use watershed_sources::redact::Redactions;

use crate::config::{Config, ConfigError};
use crate::telemetry;

/// The settings that can change, or the sections all of whose settings can.
const RELOADED: [&str; 13] = [
    "alerts",
    "limits.attribute_size",
    "limits.attributes_per_record",
    "limits.bytes_per_second",
    "limits.events_per_second",
    "limits.segment_message_size",
    "limits.tenants",
    "log",
    "oidc",
    "redaction",
    "sentry",
    "sourcemaps",
    "visitors",
];
/// The exceptions among them.
const FIXED: [&str; 2] = ["alerts.external_url", "alerts.paused"];

/// The settings as they are read each time that the operator asks for it.
pub type Reloads = BoxStream<'static, Result<Config, ConfigError>>;

/// The service's part of `config`. `started` has the settings that cannot change.
pub(super) fn settings(
    config: &Config,
    started: &Config,
    own_url: &str,
) -> anyhow::Result<Settings> {
    let mut alerts = config.alerts.clone();
    alerts.external_url.clone_from(&started.alerts.external_url);
    Ok(Settings {
        redactions: Redactions::new(&config.redaction).context("redaction")?,
        records: config.limits.records()?,
        bounds: config
            .limits
            .bounds(started.lake_with_audit().retentions()?)?,
        visitors: config.visitors.load()?,
        notifier: alerts.notifier(own_url)?,
        source_maps: config.sourcemaps.limits()?,
        keeps_variables: config.sentry.local_variables,
    })
}

/// Applies each of the reloads completely or not at all, until the future is dropped.
pub(super) async fn follow(
    mut reloads: Reloads,
    started: &Config,
    own_url: &str,
    service: &Service,
) -> Infallible {
    let mut current = started.clone();
    while let Some(loaded) = reloads.next().await {
        let applied = loaded.map_err(anyhow::Error::from).and_then(|next| {
            let settings = settings(&next, started, own_url)?;
            // The last step that can refuse: loading has checked the log's filter.
            service.auth().replace_sign_in(next.oidc.sign_in()?)?;
            telemetry::set_filter(&next)?;
            service.replace_settings(settings);
            Ok(next)
        });
        metrics::gauge!("watershed_settings_reload_failed").set(u8::from(applied.is_err()));
        match applied {
            Ok(next) => {
                let names = |config: &Config, wanted| {
                    let names = config
                        .hashes
                        .changed(&next.hashes)
                        .into_iter()
                        .filter(|name| is_reloaded(name) == wanted);
                    Vec::from_iter(names).join(", ")
                };
                let (reloaded, fixed) = (names(&current, true), names(started, false));
                tracing::info!(changed = reloaded, "the settings are reloaded");
                if !fixed.is_empty() {
                    tracing::warn!(settings = fixed, "these changes need a restart");
                }
                current = next;
            }
            Err(error) => {
                tracing::error!("the settings are invalid, and nothing was changed: {error:#}");
            }
        }
    }
    std::future::pending().await
}

fn is_reloaded(name: &str) -> bool {
    let is_in = |section: &&str| {
        name.strip_prefix(section)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    RELOADED.iter().any(is_in) && !FIXED.contains(&name)
}
