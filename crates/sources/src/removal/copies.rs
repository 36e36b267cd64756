//! The copies that sources make of a field. A place is a column and keys in its JSON, separated by `/`.
//!
//! Ids of events, traces and spans, times, and what is computed from a field are no copies.

mod bodies;

use std::sync::LazyLock;

use watershed_schema::{ACTION_SOURCE, Column, access_log, conventions};
use watershed_visitor::url;

use super::cut::Cut;
use super::path::Path;

const TAIL: &[&str] = &["workers_tail"];
/// Takes the place of the source for the rows of access logs.
pub(super) const ACCESS_LOG: &str = "otel access log";

pub(super) struct Place {
    pub(super) path: Path<'static>,
    pub(super) keys: Vec<&'static str>,
}

/// The relation of a place to its origins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    /// It has the value of one of them, possibly in another form.
    Same,
    /// The same, but the origin may be in another event.
    Remote,
    /// It has the value of the first equal one, and no relation to the others.
    First,
    /// It has the JSON of one of them, with all members.
    Mirror,
    /// They are one field where their values are equal.
    Twin,
    /// It is taken out of one of them.
    Part(Cut),
    /// It is written into them, and stays when they go.
    Mention(Cut),
    /// It is made of some of their members.
    Key,
}

pub(super) struct Copy {
    /// Empty for all sources.
    sources: &'static [&'static str],
    pub(super) place: Place,
    pub(super) link: Link,
    pub(super) origins: Vec<Place>,
    /// Whether it follows only the field itself, and not an object around it.
    pub(super) is_wary: bool,
    /// Whether an event can have an origin and lack the place.
    pub(super) spans_events: bool,
}

impl std::fmt::Debug for Copy {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.place.path.fmt(out)
    }
}

impl Copy {
    pub(super) fn is_of(&self, source: Option<&str>) -> bool {
        self.sources.is_empty() || source.is_some_and(|source| self.sources.contains(&source))
    }

    pub(super) fn has_members(&self) -> bool {
        self.link == Link::Mirror
            || self.place.path.column == Column::Attributes && self.place.keys.is_empty()
    }

    /// Its places that redaction removes by their keys.
    pub(super) fn named(
        &self,
        keys: &[String],
        is_key: impl Fn(&str) -> bool,
    ) -> Vec<Path<'static>> {
        let places = self.origins.iter().chain([&self.place]);
        match self.link {
            Link::Key => {
                let member = |origin: &Place, key: &String| Path {
                    is_key: true,
                    ..Path::new(origin.path.column, key.clone())
                };
                let members = |origin| keys.iter().map(move |key| member(origin, key));
                self.origins.iter().flat_map(members).collect()
            }
            // Keys apply at any depth, so they find the members of both sides.
            _ if self.has_members() => Vec::new(),
            _ => places
                .filter(|place| place.keys.iter().any(|key| is_key(key)))
                .map(|place| place.path.clone())
                .collect(),
        }
    }
}

#[derive(Default)]
struct Table {
    copies: Vec<Copy>,
    sources: &'static [&'static str],
}

fn place(column: &str, keys: impl IntoIterator<Item = &'static str>) -> Place {
    let keys = Vec::from_iter(keys);
    let column = Column::from_name(column).expect("invariant: the table names columns");
    let path = Path {
        is_key: !keys.is_empty(),
        ..Path::new(column, keys.join("."))
    };
    Place { path, keys }
}

fn parsed(text: &'static str) -> Place {
    let mut parts = text.split('/');
    place(parts.next().unwrap_or_default(), parts)
}

impl Table {
    fn push(&mut self, link: Link, place: Place, origins: Vec<Place>) {
        // No view works without the service, and a name or a stack must outlast the details around it.
        let is_wary = place.path.column == Column::ServiceName
            || place.path.column == Column::Data
                && matches!(link, Link::Part(_) | Link::Mention(_));
        let is_of_attributes = origins[0].path.column == Column::Attributes;
        self.copies.push(Copy {
            sources: self.sources,
            place,
            link,
            origins,
            is_wary,
            spans_events: link == Link::Remote || self.sources == TAIL && is_of_attributes,
        });
    }

    /// Each line has a place and its origins, the preferred one first.
    fn add(&mut self, link: Link, lines: &'static str) {
        for line in lines.lines() {
            let mut places = line.split_whitespace().map(parsed);
            if let Some(place) = places.next() {
                self.push(link, place, places.collect());
            }
        }
    }

    fn urls(&mut self) {
        self.add(Link::Same, "error_stack data/raw_stack");
        self.add(Link::Part(Cut::Host), "http_host http_url");
        self.add(
            Link::Part(Cut::Path),
            "http_path http_url attributes/http.target",
        );
        self.add(
            Link::Part(Cut::Query),
            "http_query http_url attributes/http.target",
        );
        for (column, name) in crate::visit::CAMPAIGN.into_iter().zip(url::CAMPAIGN) {
            let wholes = ["http_url", "http_query", "data/page_url"].map(parsed);
            self.push(
                Link::Part(Cut::Parameter(name)),
                place(column.name(), []),
                wholes.into(),
            );
        }
    }

    fn conventions(&mut self) {
        for column in Column::ALL.iter().filter(|column| !column.is_essential()) {
            let names = conventions::ATTRIBUTES
                .iter()
                .filter(|(_, own)| own == column);
            let names = names
                .map(|(name, _)| *name)
                .filter(|name| *name != "http.target");
            let mut origins = Vec::from_iter(names.clone().map(|name| place("attributes", [name])));
            let of_resource = names.filter(|name| conventions::is_of_resource(name));
            origins.extend(of_resource.map(|name| place("context", ["resource", name])));
            origins.extend(match column {
                Column::ErrorType => vec![parsed("data/events/attributes/exception.type")],
                Column::ErrorStack => vec![parsed("data/events/attributes/exception.stacktrace")],
                Column::ErrorMessage => [
                    "data/events/attributes/exception.message",
                    "data/status_message",
                ]
                .map(parsed)
                .into(),
                _ => Vec::new(),
            });
            if !origins.is_empty() {
                self.push(Link::Same, place(column.name(), []), origins);
            }
        }
    }

    fn otlp(&mut self) {
        let names = ["service.name"].into_iter().chain(crate::workload::NAMES);
        let of_resource = |name| place("context", ["resource", name]);
        let origins = names.flat_map(|name| [of_resource(name), place("attributes", [name])]);
        self.push(Link::First, parsed("service_name"), origins.collect());
        self.add(
            Link::Same,
            "log_logger context/scope/name
             outcome_reason attributes/cloudflare.outcome",
        );
        self.bodies();
        self.add(Link::Mirror, "log_message data/body");
        self.add(Link::Twin, "service_namespace resource_ns");
        self.add(Link::Part(Cut::Words), "rpc_service attributes/rpc.method");
        self.add(
            Link::Mention(Cut::Words),
            "data/event_name event_name
             attributes/otel.event.name event_name
             attributes/event.name event_name
             data/body/reason event_name
             data/body/object/reason event_name",
        );
    }

    fn access_logs(&mut self) {
        for column in access_log::COLUMNS {
            let (own, line) = (place(column.name(), []), parsed("log_message"));
            self.push(Link::Part(Cut::Logged(column)), own, vec![line]);
        }
        // Traefik repeats the line's fields as attributes.
        self.add(Link::Part(Cut::Path), "http_path attributes/RequestPath");
        self.add(Link::Part(Cut::Query), "http_query attributes/RequestPath");
    }

    fn sentry(&mut self) {
        self.add(
            Link::Same,
            "service_version attributes/sentry.release
             resource_ns attributes/sentry.environment
             log_logger attributes/logger.name
             outcome_reason attributes/sentry.status.message
             os_name context/os/name",
        );
        self.add(
            Link::Mention(Cut::Words),
            "error_message log_message error_stack
             error_type log_message error_stack
             attributes/sentry.op event_name",
        );
        self.add(
            Link::Part(Cut::Words),
            "data/excerpts/file error_stack
             data/excerpts/function error_stack
             data/excerpts/line error_stack",
        );
    }

    fn segment(&mut self) {
        self.add(
            Link::Same,
            "http_url properties/url context/page/url
             http_path properties/path context/page/path
             http_query properties/search context/page/search
             page_search properties/search context/page/search
             http_referrer properties/referrer context/page/referrer
             page_title data/name properties/title context/page/title
             http_user_agent context/userAgent
             client_type context/library/name
             client_name context/library/name
             client_version context/library/version
             device_type context/device/type
             device_model context/device/model
             device_brand context/device/brand context/device/manufacturer
             os_name context/os/name
             os_version context/os/version
             screen_size context/screen/width context/screen/height
             geo_country context/location/country
             geo_region context/location/region
             geo_city context/location/city
             geo_timezone context/timezone
             geo_latitude context/location/latitude
             geo_longitude context/location/longitude
             campaign_name context/campaign/name
             campaign_source context/campaign/source
             campaign_medium context/campaign/medium
             campaign_term context/campaign/term
             campaign_content context/campaign/content
             http_status context/responseStatus
             session_id context/sessionId
             resource_id data/groupId
             actor_name traits/name",
        );
        self.add(Link::Mirror, "traits context/traits");
        self.add(
            Link::Mention(Cut::Words),
            "data/category event_name
             context/screen/height screen_size",
        );
    }

    fn pages(&mut self) {
        self.add(
            Link::Same,
            "service_name data/service/name context/service/name
             service_version data/service/version context/service/version
             resource_ns data/service/environment context/service/environment
             attributes/http.route data/pageRoute context/pageRoute",
        );
    }

    fn vitals(&mut self) {
        self.add(
            Link::Same,
            "vital_load_state data/attribution/loadState
             vital_element data/attribution/target data/attribution/largestShiftTarget \
               data/attribution/interactionTarget data/attribution/element data/attribution/eventTarget \
               data/entries/element/tagName",
        );
        self.add(
            Link::Twin,
            "duration_ms vital_value
             http_url data/navigationURL",
        );
        self.add(Link::Mention(Cut::Words), "vital_name event_name");
    }

    fn snippet(&mut self) {
        self.add(
            Link::Same,
            "http_referrer data/page_url
             http_protocol data/nextHopProtocol
             http_status data/responseStatus
             http_method data/method
             http_content_type data/contentType
             outcome_reason data/failure",
        );
        self.add(
            Link::Twin,
            "http_referrer http_url
             snippet_resource_type snippet_initiator
             correlation_id snippet_request_id",
        );
        self.add(Link::Mention(Cut::Words), "snippet_initiator event_name");
    }

    fn console(&mut self) {
        self.add(
            Link::Same,
            "error_type data/errorInfo/name data/event/errorInfo/name
             error_message data/errorInfo/message data/event/errorInfo/message
             error_stack data/errorInfo/stack data/event/errorInfo/stack",
        );
    }

    /// A span has columns of the fields that the `tail` rows of its invocation keep.
    fn tail(&mut self) {
        self.add(
            Link::Remote,
            "attributes data/event/info/[] data/event/attributes/[] data/event/info/info/[]
             http_method data/event/request/method data/event/info/method
             http_url data/event/request/url data/event/info/url
             http_status data/event/response/status data/event/info/statusCode
             error_type data/exceptions/name
             error_message data/exceptions/message data/event/info/status/message
             error_stack data/exceptions/stack
             service_name data/event/scriptName
             service_version data/scriptVersion/id data/scriptVersion data/event/scriptVersion/id
             data/version_tag data/scriptVersion/tag data/event/scriptVersion/tag
             do_class data/entrypoint data/event/entrypoint
             do_id data/durableObjectId data/event/durableObjectId
             rpc_method data/event/rpcMethod
             msg_destination data/event/queue data/event/queueName data/event/info/queueName
             msg_batch_size data/event/batchSize data/event/info/batchSize
             cpu_time_ms data/event/cpuTime
             status_code http_status",
        );
        for (column, keys) in [
            ("http_user_agent", "headers/user-agent"),
            ("http_referrer", "headers/referer"),
            ("http_content_type", "headers/content-type"),
            ("http_protocol", "cf/httpProtocol"),
            ("geo_country", "cf/country"),
            ("geo_region", "cf/region"),
            ("geo_city", "cf/city"),
            ("geo_colo", "cf/colo"),
            ("geo_timezone", "cf/timezone"),
            ("geo_as_org", "cf/asOrganization"),
            ("geo_postal", "cf/postalCode"),
            ("geo_latitude", "cf/latitude"),
            ("geo_longitude", "cf/longitude"),
            ("geo_asn", "cf/asn"),
            ("bot_score", "cf/botManagement/score"),
            ("bot_verified", "cf/botManagement/verifiedBot"),
        ] {
            let streamed = keys
                .split('/')
                .map(|key| if key == "cf" { "cfJson" } else { key });
            let origins = vec![
                place(
                    "data",
                    ["event", "request"].into_iter().chain(keys.split('/')),
                ),
                place("data", ["event", "info"].into_iter().chain(streamed)),
            ];
            self.push(Link::Remote, parsed(column), origins);
        }
        // A streamed event has these members, with a meaning that depends on its type.
        self.add(
            Link::Twin,
            "error_type data/event/name
             error_stack data/event/stack
             error_message data/event/message
             duration_ms data/event/wallTime
             do_method rpc_method
             data/cron data/event/cron
             data/scheduledTime data/event/scheduledTime",
        );
        self.add(Link::Same, "log_message data/event/message");
        self.add(Link::Mention(Cut::Route), "http_path event_name");
        self.add(
            Link::Mention(Cut::Words),
            "http_method event_name
             msg_destination event_name
             rpc_method event_name
             do_class event_name
             data/event/type event_name",
        );
    }

    fn cdc(&mut self) {
        self.add(Link::Mirror, "data db_after db_before");
        self.add(Link::Key, "db_row_id db_after db_before");
        self.add(
            Link::Twin,
            "resource_type db_table
             db_table context/source/table context/source/collection
             db_name context/source/schema context/source/db
             db_system context/source/connector
             transaction_id context/source/txId",
        );
        self.add(
            Link::Mention(Cut::Words),
            "db_table event_name resource_id
             db_operation event_name
             db_row_id resource_id",
        );
    }

    fn actions(&mut self) {
        self.add(Link::Same, "resource_id action_target");
        self.add(Link::Twin, "resource_name resource_type");
        self.add(
            Link::Part(Cut::Words),
            "resource_type action_target
             resource_name action_target",
        );
        self.add(Link::Mention(Cut::Words), "action_verb event_name");
    }

    fn prometheus(&mut self) {
        self.add(
            Link::Same,
            "service_name labels/job
             service_instance labels/instance",
        );
    }
}

pub(super) fn all() -> &'static [Copy] {
    type Part = (&'static [&'static str], fn(&mut Table));
    const PARTS: [Part; 15] = [
        (&[], Table::urls),
        (&["otel", ACCESS_LOG, "sentry"], Table::conventions),
        (TAIL, Table::conventions),
        (&["otel", ACCESS_LOG], Table::otlp),
        (&[ACCESS_LOG], Table::access_logs),
        (&["sentry"], Table::sentry),
        (&["segment"], Table::segment),
        (
            &["segment", "web_vitals", "snippet", "replay"],
            Table::pages,
        ),
        (&["web_vitals"], Table::vitals),
        (&["snippet"], Table::snippet),
        (&["snippet", "workers_tail"], Table::console),
        (TAIL, Table::tail),
        (&["cdc"], Table::cdc),
        (&["do_event", ACTION_SOURCE], Table::actions),
        (&[crate::prometheus::SOURCE], Table::prometheus),
    ];
    static ALL: LazyLock<Vec<Copy>> = LazyLock::new(|| {
        let mut table = Table::default();
        for (sources, add) in PARTS {
            table.sources = sources;
            add(&mut table);
        }
        table.copies
    });
    &ALL
}
