//! Paths in a column, and how they are matched against keys.
//!
//! A dot is a part of a key or leads into an object. In a part, `*` is any text, and the part `**`
//! is any number of parts. Lists are entered without a part, or with one that matches an item's index.

use std::borrow::Cow;

use watershed_schema::Column;
use watershed_work::spend;

/// The part that matches all items of a list, and nothing else.
pub(super) const ITEMS: &str = "[]";
const ANY_PARTS: &str = "**";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Path<'a> {
    pub(super) column: Column,
    /// Empty for the whole column.
    pub(super) pattern: Cow<'a, str>,
    /// Whether it names one key, in any case. Otherwise `a` also names the key `a.b`.
    pub(super) is_key: bool,
}

impl<'a> Path<'a> {
    pub(super) fn new(column: Column, pattern: impl Into<Cow<'a, str>>) -> Self {
        Self {
            column,
            pattern: pattern.into(),
            is_key: false,
        }
    }

    pub(super) fn borrowed(&self) -> Path<'_> {
        Path {
            pattern: Cow::Borrowed(&self.pattern),
            ..*self
        }
    }

    /// The path of `rest` below this one.
    pub(super) fn join(&self, rest: &str, is_key: bool) -> Path<'_> {
        let pattern = match (&*self.pattern, rest) {
            (_, "") => return self.borrowed(),
            ("", _) => rest.to_owned(),
            (parent, _) => format!("{parent}.{rest}"),
        };
        Path {
            is_key,
            ..Path::new(self.column, pattern)
        }
    }

    /// The patterns that it has left below these keys of its column. An empty one names all of them.
    pub(super) fn below(&self, keys: &[&str]) -> Vec<&str> {
        let mut position = Position::of(self);
        for key in keys {
            position = match *key {
                // A path that names a list's items spells all lists out.
                ITEMS if !self.is_key && !self.pattern.contains(ITEMS) => {
                    position.item(None, false)
                }
                _ => position.member(key),
            };
        }
        match position.is_named {
            true => vec![""],
            false => position.left,
        }
    }
}

/// The state of a path at a value of a document.
#[derive(Clone)]
pub(super) struct Position<'p> {
    /// Whether the path names this value.
    pub(super) is_named: bool,
    /// The ends of the pattern that can still match.
    left: Vec<&'p str>,
    is_key: bool,
}

impl<'p> Position<'p> {
    pub(super) fn of(path: &'p Path<'_>) -> Self {
        let pattern = Some(&*path.pattern).filter(|pattern| !pattern.is_empty());
        Self {
            is_named: pattern.is_none(),
            left: Vec::from_iter(pattern),
            is_key: path.is_key,
        }
    }

    pub(super) fn goes_on(&self) -> bool {
        !self.left.is_empty()
    }

    pub(super) fn member(&self, key: &str) -> Self {
        let mut parts = key.split('.');
        let mut position = self.part(parts.next().unwrap_or_default());
        for part in parts {
            // Only a whole key counts for a path that names one.
            position.is_named &= !self.is_key;
            if position.is_named || !position.goes_on() {
                break;
            }
            position = position.part(part);
        }
        position.is_named |= self.is_named;
        position
    }

    /// `None` is any item.
    pub(super) fn item(&self, index: Option<usize>, is_list: bool) -> Self {
        let mut position = self.clone();
        // An index is that of the outer list.
        (position.left)
            .retain(|left| !is_list || !left.starts_with(|first: char| first.is_ascii_digit()));
        position.add(&self.part(ITEMS));
        if let Some(index) = index {
            position.add(&self.part(&index.to_string()));
        }
        position
    }

    fn add(&mut self, other: &Self) {
        self.is_named |= other.is_named;
        other.left.iter().for_each(|left| self.leave(Some(left)));
    }

    fn leave(&mut self, left: Option<&'p str>) {
        match left {
            None => self.is_named = true,
            Some(left) if self.left.contains(&left) => {}
            Some(left) => self.left.push(left),
        }
    }

    fn part(&self, part: &str) -> Self {
        let mut next = Self {
            is_named: false,
            left: Vec::new(),
            is_key: self.is_key,
        };
        for whole in &self.left {
            let mut pattern = Some(*whole);
            while let Some(left) = pattern.take() {
                spend(left.len() + part.len());
                let (first, rest) = (left.split_once('.'))
                    .map_or((left, None), |(first, rest)| (first, Some(rest)));
                if first == ANY_PARTS {
                    next.leave(rest.and(Some(left)));
                    pattern = rest;
                } else if self.is_key && first.eq_ignore_ascii_case(part) || matches(first, part) {
                    next.leave(rest);
                }
            }
        }
        next
    }
}

fn matches(pattern: &str, part: &str) -> bool {
    let Some((start, others)) = pattern.split_once('*') else {
        return pattern == part;
    };
    let (inner, end) = others.rsplit_once('*').unwrap_or(("", others));
    let between = (part.strip_prefix(start)).and_then(|rest| rest.strip_suffix(end));
    let left = between.and_then(|between| {
        (inner.split('*')).try_fold(between, |rest, text| Some(rest.split_once(text)?.1))
    });
    left.is_some()
}

/// Writes `guests[0]`, `guests[*]` and `guests[]` with a dot.
pub(super) fn without_brackets(pattern: &str) -> String {
    let mut pieces = pattern.split('[');
    let mut out = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        match piece.split_once(']') {
            Some(("" | "*", rest)) => out.extend([".", ITEMS, rest]),
            Some((index, rest)) if index.parse::<usize>().is_ok() => out.extend([".", index, rest]),
            _ => out.extend(["[", piece]),
        }
    }
    out
}
