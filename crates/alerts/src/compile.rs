//! Checks a file, and turns its groups into rules.

use watershed_panels::{Invalid, Span, at_most, invalid};

use crate::file::{Group, RuleFile, RuleText};
use crate::rule::Rule;

const GROUPS_MAX: usize = 400;
const RULES_MAX: usize = 200;
const INTERVAL_MIN: Span = Span(1_000);

impl RuleFile {
    /// Reads a file, and checks its groups.
    ///
    /// # Errors
    /// With the first mistake, its group and its rule.
    pub fn read(bytes: &[u8]) -> Result<Self, Invalid> {
        let file: Self = watershed_panels::read(bytes)?;
        at_most("groups", file.groups.len(), "entries", GROUPS_MAX)?;
        for (at, group) in file.groups.iter().enumerate() {
            if file.groups[..at]
                .iter()
                .any(|other| other.name == group.name)
            {
                return invalid(format!("group {:.200?}: is there twice", group.name));
            }
            group.compile()?;
        }
        Ok(file)
    }
}

impl Group {
    /// Checks the rules, and prepares them for evaluation.
    ///
    /// # Errors
    /// With the first mistake, its group and its rule.
    pub fn compile(&self) -> Result<Vec<Rule>, Invalid> {
        let rules = || {
            if self.name.is_empty() || self.name.contains(char::is_control) {
                return invalid("name: is empty or has a control character");
            }
            at_most("name", self.name.len(), "bytes", 200)?;
            at_most("rules", self.rules.len(), "entries", RULES_MAX)?;
            if self.interval_ms() < INTERVAL_MIN.0 {
                return invalid(format!(
                    "interval: {} is less than {INTERVAL_MIN}",
                    self.interval
                ));
            }
            let rule = |(at, text): (usize, &RuleText)| {
                let place = || format!("rule {} ({:.100}{:.100})", at + 1, text.alert, text.record);
                Rule::new(self, at).map_err(|mistake| mistake.within(place()))
            };
            self.rules.iter().enumerate().map(rule).collect()
        };
        rules().map_err(|mistake| mistake.within(format!("group \"{:.200}\"", self.name)))
    }
}
