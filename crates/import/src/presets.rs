//! Where the exports of each vendor keep the parts of an event.
//!
//! Of several paths the first with a value wins. Case, spaces, `_` and `-` in names do not matter.

use watershed_schema::Column;

use crate::options::Preset;

/// A part of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Slot {
    Time,
    Name,
    Id,
    Actor,
    Anonymous,
    Session,
    /// An object whose members are properties.
    Properties,
    /// The call of a Segment message.
    Call,
    Category,
    /// The name of a screen of an app.
    Screen,
    /// An id that is a user's or a device's.
    Distinct,
    /// The id that an identify or alias call links.
    Linked,
    /// A flag that is true if `Distinct` is a user's.
    IsIdentified,
    Group,
    /// An object with the event's group of each type.
    Groups,
    Traits,
    /// Traits that count only if the person lacks them.
    TraitsOnce,
    /// All traits that the person had at the time.
    Profile,
    /// The English name of a country.
    Country,
    /// The name of an operating system or of a browser.
    System,
    SystemVersion,
    Context,
    Url,
    Path,
    Query,
    /// A text that is copied to a column.
    Text(Column),
}

pub(crate) type Paths = &'static [(Slot, &'static str)];

/// Paths of every file, after those of its preset.
pub(crate) const COMMON: Paths = &[
    (Slot::Properties, "properties"),
    (Slot::Url, "url page_url"),
    (Slot::Text(Column::HttpReferrer), "referrer referer"),
    (Slot::Text(Column::HttpUserAgent), "user_agent"),
    (
        Slot::Text(Column::CampaignName),
        "utm_campaign properties.utm_campaign",
    ),
    (
        Slot::Text(Column::CampaignSource),
        "utm_source properties.utm_source",
    ),
    (
        Slot::Text(Column::CampaignMedium),
        "utm_medium properties.utm_medium",
    ),
    (
        Slot::Text(Column::CampaignTerm),
        "utm_term properties.utm_term",
    ),
    (
        Slot::Text(Column::CampaignContent),
        "utm_content properties.utm_content",
    ),
];

const SEGMENT: Paths = &[
    (Slot::Time, "timestamp originalTimestamp receivedAt"),
    (Slot::Name, "event_text event"),
    (Slot::Id, "messageId id"),
    (Slot::Actor, "userId"),
    (Slot::Anonymous, "anonymousId"),
    (Slot::Session, "context.sessionId context_session_id"),
    (Slot::Call, "type"),
    (Slot::Category, "category"),
    (Slot::Screen, "name properties.name"),
    (Slot::Linked, "previousId"),
    (Slot::Group, "groupId"),
    (Slot::Traits, "traits context.traits"),
    (Slot::Context, "context"),
    (
        Slot::Url,
        "context.page.url context_page_url properties.url",
    ),
    (
        Slot::Path,
        "context.page.path context_page_path properties.path path",
    ),
    (
        Slot::Query,
        "context.page.search context_page_search properties.search search",
    ),
    (
        Slot::Text(Column::HttpReferrer),
        "context.page.referrer context_page_referrer properties.referrer",
    ),
    (
        Slot::Text(Column::PageTitle),
        "context.page.title context_page_title properties.title title",
    ),
    (
        Slot::Text(Column::HttpUserAgent),
        "context.userAgent context_user_agent",
    ),
    (
        Slot::Text(Column::OsName),
        "context.os.name context_os_name",
    ),
    (
        Slot::Text(Column::OsVersion),
        "context.os.version context_os_version",
    ),
    (
        Slot::Text(Column::DeviceType),
        "context.device.type context_device_type",
    ),
    (
        Slot::Text(Column::DeviceModel),
        "context.device.model context_device_model",
    ),
    (
        Slot::Text(Column::GeoCountry),
        "context.location.country context_location_country",
    ),
    (
        Slot::Text(Column::GeoCity),
        "context.location.city context_location_city",
    ),
    (
        Slot::Text(Column::CampaignName),
        "context.campaign.name context_campaign_name",
    ),
    (
        Slot::Text(Column::CampaignSource),
        "context.campaign.source context_campaign_source",
    ),
    (
        Slot::Text(Column::CampaignMedium),
        "context.campaign.medium context_campaign_medium",
    ),
    (
        Slot::Text(Column::CampaignTerm),
        "context.campaign.term context_campaign_term",
    ),
    (
        Slot::Text(Column::CampaignContent),
        "context.campaign.content context_campaign_content",
    ),
];

const POSTHOG: Paths = &[
    (Slot::Time, "timestamp"),
    (Slot::Name, "event"),
    (Slot::Id, "uuid id"),
    (Slot::Actor, "properties.$user_id"),
    (Slot::Anonymous, "properties.$device_id"),
    (Slot::Session, "properties.$session_id"),
    (Slot::Distinct, "distinct_id properties.distinct_id"),
    (
        Slot::Linked,
        "properties.$anon_distinct_id properties.alias",
    ),
    (Slot::IsIdentified, "properties.$is_identified"),
    (Slot::Group, "properties.$group_key"),
    (
        Slot::Traits,
        "properties.$group_set properties.$set $set set",
    ),
    (Slot::TraitsOnce, "properties.$set_once $set_once set_once"),
    (Slot::Profile, "person_properties"),
    (Slot::Groups, "properties.$groups"),
    (Slot::Url, "properties.$current_url"),
    (Slot::Screen, "properties.$screen_name"),
    (Slot::Text(Column::HttpReferrer), "properties.$referrer"),
    (
        Slot::Text(Column::HttpUserAgent),
        "properties.$raw_user_agent",
    ),
    (Slot::Text(Column::OsName), "properties.$os"),
    (Slot::Text(Column::OsVersion), "properties.$os_version"),
    (Slot::Text(Column::DeviceType), "properties.$device_type"),
    (
        Slot::Text(Column::GeoCountry),
        "properties.$geoip_country_code",
    ),
    (Slot::Text(Column::GeoCity), "properties.$geoip_city_name"),
];

const MIXPANEL: Paths = &[
    (Slot::Time, "time properties.time"),
    (Slot::Name, "event event_name name"),
    (Slot::Id, "insert_id $insert_id properties.$insert_id"),
    (
        Slot::Actor,
        "properties.$identified_id user_id $user_id properties.$user_id",
    ),
    (
        Slot::Anonymous,
        "device_id $device_id properties.$device_id distinct_id_before_identity",
    ),
    (Slot::Distinct, "distinct_id properties.distinct_id"),
    (
        Slot::Linked,
        "properties.$anon_id properties.$anon_distinct_id properties.alias properties.$distinct_ids",
    ),
    (Slot::Url, "current_url properties.$current_url"),
    (Slot::Text(Column::HttpReferrer), "properties.$referrer"),
    (Slot::Text(Column::OsName), "os properties.$os"),
    (
        Slot::Text(Column::OsVersion),
        "os_version properties.$os_version",
    ),
    (
        Slot::Text(Column::GeoCountry),
        "mp_country_code properties.mp_country_code",
    ),
    (Slot::Text(Column::GeoCity), "city properties.$city"),
];

const AMPLITUDE: Paths = &[
    (Slot::Time, "event_time time"),
    (Slot::Name, "event_type"),
    (Slot::Id, "uuid $insert_id insert_id"),
    (Slot::Actor, "user_id"),
    (Slot::Anonymous, "device_id"),
    (Slot::Session, "session_id"),
    (Slot::Properties, "event_properties"),
    (Slot::Traits, "user_properties.$set"),
    (Slot::TraitsOnce, "user_properties.$setOnce"),
    (Slot::Profile, "user_properties"),
    (Slot::Groups, "groups"),
    (Slot::Country, "country"),
    (Slot::System, "os_name"),
    (Slot::SystemVersion, "os_version"),
    (Slot::Url, "event_properties.[Amplitude]_Page_Location"),
    (
        Slot::Text(Column::HttpReferrer),
        "event_properties.referrer",
    ),
    (Slot::Text(Column::DeviceModel), "device_model"),
    (Slot::Text(Column::GeoCity), "city"),
];

const GA4: Paths = &[
    (Slot::Time, "event_timestamp"),
    (Slot::Name, "event_name"),
    (Slot::Actor, "user_id"),
    (Slot::Anonymous, "user_pseudo_id"),
    (Slot::Session, "event_params.ga_session_id"),
    (Slot::Properties, "event_params"),
    (Slot::Profile, "user_properties"),
    (Slot::Url, "event_params.page_location"),
    (
        Slot::Screen,
        "event_params.firebase_screen event_params.firebase_screen_class",
    ),
    (Slot::Country, "geo.country"),
    (Slot::Text(Column::GeoCity), "geo.city"),
    (
        Slot::Text(Column::HttpReferrer),
        "event_params.page_referrer",
    ),
    (Slot::Text(Column::PageTitle), "event_params.page_title"),
    (Slot::Text(Column::OsName), "device.operating_system"),
    (Slot::Text(Column::DeviceType), "device.category"),
];

/// Its `session_id` names a visitor.
const UMAMI: Paths = &[
    (Slot::Time, "created_at"),
    (Slot::Name, "event_name"),
    (Slot::Id, "event_id"),
    (Slot::Actor, "distinct_id"),
    (Slot::Anonymous, "session_id"),
    (Slot::Session, "visit_id"),
    (Slot::Path, "url_path"),
    (Slot::Query, "url_query"),
    (Slot::Text(Column::PageTitle), "page_title"),
    (Slot::Text(Column::OsName), "os"),
    (Slot::Text(Column::DeviceType), "device"),
    (Slot::Text(Column::GeoCountry), "country"),
    (Slot::Text(Column::GeoCity), "city"),
];

pub(crate) fn paths(preset: Option<Preset>) -> Paths {
    match preset {
        Some(Preset::Segment) => SEGMENT,
        Some(Preset::PostHog) => POSTHOG,
        Some(Preset::Mixpanel) => MIXPANEL,
        Some(Preset::Amplitude) => AMPLITUDE,
        Some(Preset::Ga4) => GA4,
        Some(Preset::Umami) => UMAMI,
        None => &[],
    }
}
