//! Settings of persons.

use serde::{Deserialize, Serialize};
use watershed_schema::Placeholders;

use super::AutoSize;

/// Settings of persons; `WATERSHED_PERSONS_LINK_MEMORY` is `link_memory`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct PersonsConfig {
    /// Ids that name no person, in any case. The empty id and ids of only zeros and dashes always do.
    /// Give all nodes the same list.
    pub placeholders: Vec<String>,
    /// Memory for the links between anonymous ids and users, besides `memory_budget`. `auto` and `0B` follow the memory limit.
    pub link_memory: AutoSize,
}

impl Default for PersonsConfig {
    fn default() -> Self {
        Self {
            placeholders: Placeholders::DEFAULT.map(str::to_owned).into(),
            link_memory: AutoSize::default(),
        }
    }
}

impl PersonsConfig {
    pub(crate) fn placeholders(&self) -> Placeholders {
        Placeholders::new(&self.placeholders)
    }
}
