//! Durations as `5m`, sizes as `16MiB`.

use std::time::Duration;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use watershed_documents::duration::{self, Place};

/// A duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationSetting(pub Duration);

/// A size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SizeSetting(pub usize);

/// A size that follows the memory limit unless it is given.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AutoSize(pub(super) Option<usize>);

const UNITS: [(&str, usize); 4] = [
    ("GiB", 1 << 30),
    ("MiB", 1 << 20),
    ("KiB", 1 << 10),
    ("B", 1),
];

impl DurationSetting {
    pub(super) const fn from_secs(seconds: u64) -> Self {
        Self(Duration::from_secs(seconds))
    }
}

impl Serialize for DurationSetting {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&humantime::format_duration(self.0))
    }
}

impl<'de> Deserialize<'de> for DurationSetting {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        duration::parse(&text, Place::Setting)
            .map(Self)
            .ok_or_else(|| D::Error::custom(format!("`{text}` is not a duration such as 5m")))
    }
}

impl Serialize for SizeSetting {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (unit, factor) = UNITS
            .into_iter()
            .find(|(_, factor)| self.0 > 0 && self.0.is_multiple_of(*factor))
            .unwrap_or(("B", 1));
        serializer.collect_str(&format_args!("{}{unit}", self.0 / factor))
    }
}

impl<'de> Deserialize<'de> for SizeSetting {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        size(&text)
            .map(Self)
            .ok_or_else(|| D::Error::custom(format!("`{text}` is not a size such as 16MiB")))
    }
}

impl AutoSize {
    pub(super) const AUTO: &str = "auto";
}

impl Serialize for AutoSize {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Some(bytes) => SizeSetting(bytes).serialize(serializer),
            None => serializer.serialize_str(Self::AUTO),
        }
    }
}

impl<'de> Deserialize<'de> for AutoSize {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        match size(&text) {
            None if text != Self::AUTO => Err(D::Error::custom(format!(
                "`{text}` is not a size such as 16MiB, or auto"
            ))),
            bytes => Ok(Self(bytes)),
        }
    }
}

fn size(text: &str) -> Option<usize> {
    usize::try_from(text.parse::<bytesize::ByteSize>().ok()?.as_u64()).ok()
}
