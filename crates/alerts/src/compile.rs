//! Checks a file, and turns its groups into rules.

use watershed_documents::{Invalid, Span, at_most, invalid};

use crate::file::{Group, RuleFile};
use crate::rule::{Inherited, Rule};

const INTERVAL_MIN: Span = Span(1_000);

impl RuleFile {
    /// Reads a file, and checks its groups but not their rules.
    ///
    /// # Errors
    /// With the first mistake and its group.
    pub fn read(bytes: &[u8]) -> Result<Self, Invalid> {
        let file: Self = watershed_documents::read(bytes)?;
        for (at, group) in file.groups.iter().enumerate() {
            group.check()?;
            if file.groups[..at]
                .iter()
                .any(|other| other.name == group.name)
            {
                return invalid(format!("group {:.200?}: is there twice", group.name));
            }
        }
        Ok(file)
    }
}

impl Group {
    fn place(&self) -> String {
        format!("group \"{:.200}\"", self.name)
    }

    /// Checks all but the rules.
    ///
    /// # Errors
    /// With the first mistake.
    pub fn check(&self) -> Result<(), Invalid> {
        let checked = if self.name.is_empty() || self.name.contains(char::is_control) {
            invalid("name: is empty or has a control character")
        } else if self.interval_ms() < INTERVAL_MIN.0 {
            invalid(format!(
                "interval: {} is less than {INTERVAL_MIN}",
                self.interval
            ))
        } else {
            at_most("name", self.name.len(), "bytes", 200)
        };
        checked.map_err(|mistake| mistake.within(self.place()))
    }

    /// Checks and prepares the rules of a new group, one at a time. A mistake names its rule.
    pub fn new_rules(&self) -> impl Iterator<Item = Result<Rule, Invalid>> {
        self.rules_after(Rule::check)
    }

    /// Prepares the rules of a stored group. One that is beyond a limit fails when it is evaluated.
    pub fn stored_rules(&self) -> impl Iterator<Item = Result<Rule, Invalid>> {
        self.rules_after(|_| Ok(()))
    }

    fn rules_after(
        &self,
        check: fn(&Rule) -> Result<(), Invalid>,
    ) -> impl Iterator<Item = Result<Rule, Invalid>> {
        let inherited = Inherited::of(self);
        self.rules.iter().enumerate().map(move |(at, text)| {
            let place = || format!("rule {} ({:.100}{:.100})", at + 1, text.alert, text.record);
            let rule = Rule::new(self, &inherited, at).and_then(|rule| check(&rule).map(|()| rule));
            rule.map_err(|mistake| mistake.within(place()).within(self.place()))
        })
    }
}
