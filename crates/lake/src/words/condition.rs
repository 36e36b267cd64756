//! The words that a row must have to match a query.

use std::cmp::Reverse;

use watershed_schema::Column;

use super::{Blocks, COLUMNS, KEYS, LONG, tokens};

/// Of a text with more words, the longest are looked up.
const TEXT_WORDS_MAX: usize = 4;
/// Each word costs a few kilobytes of every segment of a long column.
const LONG_PROBES_MAX: usize = 32;
/// The segments of other columns are small enough to be read whole.
const PROBES_MAX: usize = 4_096;

/// A necessary condition that a file's word index can check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WordCondition(Node);

#[derive(Clone, Debug, PartialEq, Eq)]
enum Node {
    Word(Word),
    All(Vec<WordCondition>),
    Any(Vec<WordCondition>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Word {
    pub(crate) column: Column,
    pub(crate) hash: u64,
    pub(crate) spelling: Spelling,
    /// Whether a value may have it only as lists show it.
    pub(crate) is_shown: bool,
}

/// Decides which indexes are certain to have a word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Spelling {
    /// All.
    Ascii,
    /// Those of this version of Unicode.
    Unicode,
    /// Those that read the long s as an `s`.
    Folded,
}

impl WordCondition {
    /// The columns whose words are indexed.
    pub const COLUMNS: &[Column] = &COLUMNS;
    /// The condition that every row meets.
    pub const TRUE: Self = Self(Node::All(Vec::new()));

    /// The column has all words of `text`: as it is, in lower case, or in a JSON string.
    #[must_use]
    pub fn has_words(column: Column, text: &str) -> Self {
        Self::of_text(column, text, false)
    }

    /// The column matches a pattern of `LIKE` or `ILIKE`, and so has those of its ASCII words that
    /// touch no wildcard.
    #[must_use]
    pub fn is_like(column: Column, pattern: &str) -> Self {
        const UNKNOWN: char = '%';
        let (mut characters, mut text) = (pattern.chars(), String::new());
        while let Some(next) = characters.next() {
            let literal = match next {
                '%' | '_' => None,
                '\\' => characters
                    .next()
                    .filter(|one| matches!(one, '%' | '_' | '\\')),
                other => Some(other).filter(char::is_ascii),
            };
            text.push(literal.map_or(
                UNKNOWN,
                |one| if tokens::is_in_word(one) { one } else { ' ' },
            ));
        }
        let whole = Vec::from_iter(text.split(' ').filter(|word| !word.contains(UNKNOWN)));
        Self::of_text(column, &whole.join(" "), true)
    }

    fn of_text(column: Column, text: &str, is_folded: bool) -> Self {
        let mut words = Vec::new();
        let mut add = |rest: &[u8], length, spelling| {
            words.push((Reverse(length), tokens::hash(rest, length), spelling));
        };
        tokens::ascii_runs(text.as_bytes(), |rest, length| {
            match is_folded
                && rest[..length]
                    .iter()
                    .any(|byte| matches!(byte, b's' | b'S'))
            {
                true => add(rest, length, Spelling::Folded),
                false => add(rest, length, Spelling::Ascii),
            }
        });
        tokens::other_words(text)
            .for_each(|word| add(word.as_bytes(), word.len(), Spelling::Unicode));
        words.sort_unstable();
        words.dedup();
        let words = words.into_iter().take(TEXT_WORDS_MAX);
        Self::all(words.map(|(_, hash, spelling)| Self::word(column, hash, spelling)))
    }

    fn word(column: Column, hash: u64, spelling: Spelling) -> Self {
        Self(Node::Word(Word {
            column,
            hash,
            spelling,
            is_shown: false,
        }))
    }

    /// The same of the text that lists show, which the indexes of earlier releases do not cover.
    #[must_use]
    pub fn of_shown(self) -> Self {
        let each = |parts: Vec<Self>| parts.into_iter().map(Self::of_shown).collect();
        Self(match self.0 {
            Node::Word(word) => Node::Word(Word {
                is_shown: true,
                ..word
            }),
            Node::All(parts) => Node::All(each(parts)),
            Node::Any(parts) => Node::Any(each(parts)),
        })
    }

    /// The row has this `id`.
    #[must_use]
    pub fn has_id(id: &str) -> Self {
        Self::word(Column::Id, tokens::of_id(id), Spelling::Ascii)
    }

    /// The column has exactly this value; `None` unless its whole values are indexed.
    #[must_use]
    pub fn has_key(column: Column, value: &str) -> Option<Self> {
        let word = |hash| Self::word(column, hash, Spelling::Ascii);
        KEYS.contains(&column)
            .then(|| Self::all(tokens::of_key(value).map(word)))
    }

    /// The row meets all of these.
    pub fn all(parts: impl IntoIterator<Item = Self>) -> Self {
        let parts = parts.into_iter().filter(|part| *part != Self::TRUE);
        Self(Node::All(parts.collect()))
    }

    /// The row meets one of these.
    pub fn any(parts: impl IntoIterator<Item = Self>) -> Self {
        let parts = Vec::from_iter(parts);
        if parts.contains(&Self::TRUE) {
            return Self::TRUE;
        }
        Self(Node::Any(parts))
    }

    /// Whether it has words, and few enough to look them up.
    #[must_use]
    pub fn is_useful(&self) -> bool {
        let words = self.words();
        let is_long = |word: &&Word| word.column == Column::Id || LONG.contains(&word.column);
        (1..=PROBES_MAX).contains(&words.len())
            && words.iter().filter(is_long).count() <= LONG_PROBES_MAX
    }

    /// Sorted, and each once.
    pub(crate) fn words(&self) -> Vec<Word> {
        let mut words = Vec::new();
        self.blocks(&mut |word| {
            words.push(word);
            0
        });
        words.sort_unstable();
        words.dedup();
        words
    }

    /// The blocks that may have a matching row, given those of each word.
    pub(crate) fn blocks(&self, of: &mut impl FnMut(Word) -> Blocks) -> Blocks {
        match &self.0 {
            Node::Word(word) => of(*word),
            Node::All(parts) => (parts.iter()).fold(Blocks::MAX, |set, part| set & part.blocks(of)),
            Node::Any(parts) => parts.iter().fold(0, |set, part| set | part.blocks(of)),
        }
    }
}
