//! The flags of `watershed import`.

use std::path::PathBuf;

use chrono::{Local, NaiveDateTime, TimeZone, Utc};
use clap::{Args, ValueEnum};
use watershed_import::{Decimal, Options, Preset};

use crate::Target;
use crate::out::Failure;
use crate::render::Layout;
use crate::time::Zone;

pub(crate) const EXAMPLES: &str = "Examples:
  printf 'day,customer,total\\n2024-03-01,17,9.90\\n' > orders.csv
  watershed import orders.csv --time day --actor customer --event Order --preview
  watershed import orders.csv --time day --actor customer --event Order
  watershed import --list";

#[derive(Args)]
pub(crate) struct Flags {
    /// CSV, JSON or Parquet, plain or with gzip, zstd or zip; a folder; or - for standard input.
    #[arg(value_name = "FILE", required_unless_present = "list")]
    pub(super) files: Vec<PathBuf>,
    /// The vendor whose export the files are. Other flags override its columns.
    #[arg(long, value_enum, ignore_case = true)]
    preset: Option<Vendor>,
    /// Column of the time. A column may be a path with dots.
    #[arg(long, value_name = "COLUMN", required_unless_present_any = ["preset", "list"])]
    time: Option<String>,
    /// Name of all events, or of those that have none in --event-column.
    #[arg(long, value_name = "NAME", required_unless_present_any = ["event_column", "preset", "list"], value_parser = clap::builder::NonEmptyStringValueParser::new())]
    event: Option<String>,
    /// Column of the event's name.
    #[arg(long, value_name = "COLUMN")]
    event_column: Option<String>,
    /// Column of the user id.
    #[arg(long, value_name = "COLUMN")]
    actor: Option<String>,
    /// Column of the anonymous id.
    #[arg(long, value_name = "COLUMN")]
    anonymous: Option<String>,
    /// Column of the session id.
    #[arg(long, value_name = "COLUMN")]
    session: Option<String>,
    /// Column that identifies an event, so that overlapping files add it once.
    #[arg(long, value_name = "COLUMN")]
    id: Option<String>,
    /// dmy or mdy for dates such as 1/2/2024; s, ms, us, ns, local or excel for numbers; or a pattern such as '%d/%m/%Y %H:%M'.
    #[arg(long, value_name = "FORMAT")]
    time_format: Option<String>,
    /// Zone of times without an offset [default: that of --tz].
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    timezone: Option<Zone>,
    /// Decimal separator in CSV, if the numbers do not show it.
    #[arg(long, value_enum)]
    decimal: Option<Separator>,
    /// Encoding of text without a byte-order mark, such as windows-1252 [default: detected].
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Print the first events and a summary, and send nothing.
    #[arg(long, visible_alias = "dry-run")]
    pub(super) preview: bool,
    /// Write file, line and reason of all rejected rows to this file, as JSON lines.
    #[arg(long, value_name = "FILE")]
    pub(super) rejects: Option<PathBuf>,
    /// List the imports of the tenant.
    #[arg(long, conflicts_with_all = ["files", "preview"])]
    pub(super) list: bool,
    #[command(flatten, next_help_heading = "Output of --list")]
    pub(super) layout: Layout,
    #[command(flatten)]
    pub(super) target: Target,
}

#[derive(Clone, Copy, ValueEnum)]
enum Vendor {
    Segment,
    Posthog,
    Mixpanel,
    Amplitude,
    Ga4,
    Umami,
}

#[derive(Clone, Copy, ValueEnum)]
enum Separator {
    #[value(alias = ".")]
    Point,
    #[value(alias = ",")]
    Comma,
}

/// Of an hour that a clock change repeats, the first counts.
fn reader(zone: impl TimeZone + Send + Sync + 'static) -> watershed_import::Zone {
    Box::new(move |local: NaiveDateTime| {
        Some(
            zone.from_local_datetime(&local)
                .earliest()?
                .timestamp_micros(),
        )
    })
}

fn name(value: Option<impl ValueEnum>) -> Option<String> {
    Some(value?.to_possible_value()?.get_name().to_owned())
}

impl Flags {
    pub(super) fn options(&self) -> Result<Options, Failure> {
        let (zone_name, zone) = match self.timezone.unwrap_or_else(Zone::selected) {
            Zone::Named(chrono_tz::UTC) => (None, None),
            Zone::Local => (Some("local".to_owned()), Some(reader(Local))),
            Zone::Named(zone) => (Some(zone.to_string()), Some(reader(zone))),
            Zone::Fixed(zone) => (Some(zone.to_string()), Some(reader(zone))),
        };
        let format = self.time_format.as_deref().map(str::parse).transpose();
        let format = format.map_err(|error| Failure::usage(&format!("--time-format: {error}")))?;
        Ok(Options {
            preset: self.preset.map(|vendor| match vendor {
                Vendor::Segment => Preset::Segment,
                Vendor::Posthog => Preset::PostHog,
                Vendor::Mixpanel => Preset::Mixpanel,
                Vendor::Amplitude => Preset::Amplitude,
                Vendor::Ga4 => Preset::Ga4,
                Vendor::Umami => Preset::Umami,
            }),
            time: self.time.clone(),
            actor: self.actor.clone(),
            anonymous: self.anonymous.clone(),
            session: self.session.clone(),
            id: self.id.clone(),
            event: self.event.clone(),
            event_column: self.event_column.clone(),
            time_format: format.unwrap_or_default(),
            zone,
            decimal: self.decimal.map(|separator| match separator {
                Separator::Point => Decimal::Point,
                Separator::Comma => Decimal::Comma,
            }),
            encoding: self.encoding.clone(),
            summary: self.summary(zone_name),
            now_us: Utc::now().timestamp_micros(),
        })
    }

    /// The flags that change the events. Stored imports are compared by this text.
    fn summary(&self, zone: Option<String>) -> String {
        let flags = [
            ("preset", &name(self.preset)),
            ("time", &self.time),
            ("event", &self.event),
            ("event-column", &self.event_column),
            ("actor", &self.actor),
            ("anonymous", &self.anonymous),
            ("session", &self.session),
            ("id", &self.id),
            ("time-format", &self.time_format),
            ("timezone", &zone),
            ("decimal", &name(self.decimal)),
        ];
        let given = flags
            .iter()
            .filter_map(|(flag, value)| Some(format!("--{flag} {}", value.as_ref()?)));
        given.collect::<Vec<_>>().join(" ")
    }
}
