//! Writes values into SQL.

use std::fmt::{self, Display};
use std::ops::Deref;

/// The function for the search of a policy. It reads stored values alone, so a rule never gains rows.
pub const STORED_SEARCH: &str = "_stored_search";
/// The same for rows that are dropped or deleted. It also spares those that a list excludes.
pub const DESTRUCTIVE_SEARCH: &str = "_destructive_search";

/// A text as a string literal. Only the quote is escaped, as the standard has it.
#[must_use]
pub fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// A statement or a part of one. Text from outside enters it only in quotes, or through [`Sql::checked`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sql(String);

/// A value that may be written into SQL as it is.
pub trait Fragment: Display {}

macro_rules! fragments {
    ($($kind:ty),*) => { $(impl Fragment for $kind {})* };
}
fragments!(Sql, &'static str, bool, u8, u32, u64, usize, i64, f64);
impl<T: Fragment> Fragment for &T {}

/// Like `format!`, for an [`Sql`]. Each value is a [`Fragment`], and is listed by its name.
///
/// ```
/// # use watershed_schema::{sql, sql::Sql};
/// let (name, limit) = (String::from("O'Neill"), 5_u32);
/// let all = sql!("actor_id = {name} LIMIT {limit}", limit, name = Sql::text(&name));
/// assert_eq!(&*all, "actor_id = 'O''Neill' LIMIT 5");
/// ```
///
/// Other text does not compile, whether it is listed or not:
///
/// ```compile_fail,E0277
/// let name = String::new();
/// watershed_schema::sql!("actor_id = '{name}'", name);
/// ```
///
/// ```compile_fail
/// let name = String::new();
/// watershed_schema::sql!("actor_id = '{name}'");
/// ```
#[macro_export]
macro_rules! sql {
    (@value $name:ident) => { $name };
    (@value $name:ident $value:expr) => { $value };
    // `concat!` keeps `format!` from capturing variables.
    ($text:literal $(, $name:ident $(= $value:expr)?)* $(,)?) => {
        $crate::sql::Sql::of_macro(format!(
            concat!($text)
            $(, $name = $crate::sql::Sql::of_fragment(&$crate::sql!(@value $name $($value)?)))*
        ))
    };
}

impl Sql {
    /// A string literal.
    #[must_use]
    pub fn text(text: &str) -> Self {
        Self(literal(text))
    }

    /// A quoted identifier.
    #[must_use]
    pub fn name(name: &str) -> Self {
        Self(format!("\"{}\"", name.replace('"', "\"\"")))
    }

    /// Texts for `IN (…)`.
    pub fn list<'a>(texts: impl IntoIterator<Item = &'a str>) -> Self {
        Self::join(texts.into_iter().map(Self::text), ", ")
    }

    /// The parts, with a separator between them.
    pub fn join(parts: impl IntoIterator<Item: Fragment>, separator: &'static str) -> Self {
        Self(Vec::from_iter(parts.into_iter().map(|part| part.to_string())).join(separator))
    }

    /// SQL that a parser has written or accepted. Clippy asks for the reason of each call.
    #[must_use]
    pub fn checked(sql: String) -> Self {
        Self(sql)
    }

    /// Replaces a name wherever it is not in a string literal.
    #[must_use]
    pub fn substitute(&self, name: &'static str, value: &Self) -> Self {
        let parts = self
            .0
            .split('\'')
            .enumerate()
            .map(|(at, part)| match at % 2 {
                0 => part.replace(name, value),
                _ => part.to_owned(),
            });
        Self(Vec::from_iter(parts).join("'"))
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of_macro(sql: String) -> Self {
        Self(sql)
    }

    #[doc(hidden)]
    pub fn of_fragment<T: Fragment>(value: &T) -> &T {
        value
    }
}

impl From<&'static str> for Sql {
    fn from(constant: &'static str) -> Self {
        Self(constant.to_owned())
    }
}

impl From<Sql> for String {
    fn from(sql: Sql) -> Self {
        sql.0
    }
}

impl Deref for Sql {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl Display for Sql {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
