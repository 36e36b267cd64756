//! The columns that follow from a visitor's URL and user agent. Values that were sent win.

use std::borrow::Cow;

use watershed_schema::{Column, EventWriter};
use watershed_visitor::{System, url};

use crate::normalize::{self, UrlParts};

/// In the order of [`url::CAMPAIGN`].
pub(crate) const CAMPAIGN: [Column; 6] = [
    Column::CampaignName,
    Column::CampaignSource,
    Column::CampaignMedium,
    Column::CampaignTerm,
    Column::CampaignContent,
    Column::CampaignId,
];

/// Watches the columns of one event as they are written, and adds the missing ones at the end.
#[derive(Debug, Default)]
pub struct Visit {
    /// A bit for each column that was written, by [`bit`].
    written: u16,
    system: Option<System>,
    campaign: Option<Box<[Option<String>; 6]>>,
}

fn bit(column: Column) -> u16 {
    match column {
        Column::CampaignName => 1,
        Column::CampaignSource => 1 << 1,
        Column::CampaignMedium => 1 << 2,
        Column::CampaignTerm => 1 << 3,
        Column::CampaignContent => 1 << 4,
        Column::CampaignId => 1 << 5,
        Column::OsName => 1 << 6,
        Column::OsVersion => 1 << 7,
        Column::DeviceType => 1 << 8,
        Column::GeoCountry => 1 << 9,
        Column::HttpUserAgent => 1 << 10,
        _ => 0,
    }
}

impl Visit {
    /// Notes a text column that the caller has written.
    #[inline]
    pub(crate) fn note(&mut self, column: Column, value: &str) {
        self.written |= bit(column);
        if column == Column::HttpUserAgent {
            self.system = Some(System::of(value));
        }
    }

    /// Takes the campaign from the URL or the query of the page. The first that has one counts.
    pub(crate) fn note_page(&mut self, url: &str) {
        if self.campaign.is_none() {
            let found = url::campaign(url);
            self.campaign =
                found.map(|values| Box::new(values.map(|value| value.map(Cow::into_owned))));
        }
    }

    /// Writes a text column. A column that may be derived is written only the first time.
    pub fn write(&mut self, out: &mut EventWriter<'_>, column: Column, value: &str) {
        if self.written & bit(column) == 0 && !normalize::is_blank(value) {
            out.str(column, value);
            self.note(column, value);
        }
    }

    /// Writes the URL of the page and its parts. A path or query that was sent by itself wins.
    pub fn write_page(
        &mut self,
        out: &mut EventWriter<'_>,
        url: Option<&str>,
        path: Option<&str>,
        query: Option<&str>,
    ) {
        let parts = url.map(UrlParts::of).unwrap_or_default();
        let query = query.or(parts.query).and_then(normalize::query);
        for (column, value) in [
            (Column::HttpUrl, url),
            (
                Column::HttpHost,
                parts.authority.map(normalize::host).as_deref(),
            ),
            (Column::HttpPath, path.or(parts.path)),
            (Column::HttpQuery, query.as_deref()),
        ] {
            self.write(out, column, value.unwrap_or_default());
        }
        [url, query.as_deref()]
            .into_iter()
            .flatten()
            .for_each(|page| self.note_page(page));
    }

    /// Writes the columns that are still missing.
    pub fn finish(mut self, out: &mut EventWriter<'_>) {
        if let Some(campaign) = self.campaign.take() {
            for (column, value) in CAMPAIGN.into_iter().zip(campaign.iter()) {
                self.write(out, column, value.as_deref().unwrap_or_default());
            }
        }
        let Some(system) = self.system.take() else {
            return;
        };
        // The version may be that of another system than the one that was sent.
        if self.written & bit(Column::OsName) == 0 {
            self.write(out, Column::OsName, system.name.unwrap_or_default());
            self.write(
                out,
                Column::OsVersion,
                system.version.as_deref().unwrap_or_default(),
            );
        }
        self.write(out, Column::DeviceType, system.device.unwrap_or_default());
    }
}
