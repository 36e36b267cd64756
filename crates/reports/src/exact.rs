//! Searches for the rules that Usage proposes. They match the listed values of fields, and no other.

use watershed_panels::term;
use watershed_query::TEMPLATE_FIELD;

/// The size of a search in SQL, below the limit of a rule's condition.
const BYTES_MAX: usize = 7_000;

/// A search that is built field by field.
#[derive(Default)]
pub(crate) struct Exact {
    groups: Vec<String>,
    bytes: usize,
    /// Whether values were left out.
    is_partial: bool,
}

impl Exact {
    /// Requires one of these values of a field, of which the empty one also matches events without
    /// the field. They take at most a third of the remaining size.
    pub(crate) fn one_of<'a>(
        &mut self,
        field: &str,
        values: impl IntoIterator<Item = &'a str>,
        count_max: usize,
    ) {
        let of_value = |value: &str| match value {
            "" => format!("({} OR {})", term(field, None), term(field, Some(""))),
            value => term(field, Some(value)),
        };
        let bytes_max = self.bytes + (BYTES_MAX - self.bytes) / 3;
        self.any(values.into_iter().map(of_value), count_max, bytes_max);
    }

    /// Requires a log message with one of these templates. They take the remaining size.
    pub(crate) fn templates<'a>(&mut self, all: impl Iterator<Item = &'a str>, count_max: usize) {
        let terms = all.map(|template| term(TEMPLATE_FIELD, Some(template)));
        self.any(terms, count_max, BYTES_MAX);
    }

    /// Takes the first terms that fit.
    fn any(&mut self, terms: impl Iterator<Item = String>, count_max: usize, bytes_max: usize) {
        let mut taken = Vec::new();
        for term in terms {
            // SQL doubles each apostrophe.
            let bytes = term.len() + term.matches('\'').count() + " OR ".len();
            if taken.len() < count_max && self.bytes + bytes <= bytes_max {
                self.bytes += bytes;
                taken.push(term);
            } else {
                self.is_partial = true;
            }
        }
        self.groups.push(match taken.len() {
            0 | 1 => taken.concat(),
            _ => format!("({})", taken.join(" OR ")),
        });
    }

    /// The search, which is empty if no value of some field fits, and whether values were left out.
    pub(crate) fn finish(self) -> (String, bool) {
        match self.groups.iter().any(String::is_empty) {
            true => (String::new(), true),
            false => (self.groups.join(" "), self.is_partial),
        }
    }
}
