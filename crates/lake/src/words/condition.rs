//! The words that a row must have to match a query.

use std::cmp::Reverse;

use watershed_schema::Column;

use super::{Blocks, COLUMNS, tokens};

/// Of a text with more words, the longest are looked up.
const TEXT_WORDS_MAX: usize = 4;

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
    /// Whether an index of another version of Unicode may lack it.
    pub(crate) is_unicode: bool,
}

impl WordCondition {
    /// The columns whose words are indexed.
    pub const COLUMNS: [Column; 4] = COLUMNS;
    /// The condition that every row meets.
    pub const TRUE: Self = Self(Node::All(Vec::new()));

    /// The column has all words of `text`: as it is, in lower case, or in a JSON string.
    #[must_use]
    pub fn has_words(column: Column, text: &str) -> Self {
        let mut words = Vec::new();
        let mut add = |rest: &[u8], length, is_unicode| {
            words.push((Reverse(length), tokens::hash(rest, length), is_unicode));
        };
        tokens::ascii_runs(text.as_bytes(), |rest, length| add(rest, length, false));
        tokens::other_words(text).for_each(|word| add(word.as_bytes(), word.len(), true));
        words.sort_unstable();
        words.dedup();
        let words = words.into_iter().take(TEXT_WORDS_MAX);
        Self::all(words.map(|(_, hash, is_unicode)| {
            Self(Node::Word(Word {
                column,
                hash,
                is_unicode,
            }))
        }))
    }

    /// The row has this `id`.
    #[must_use]
    pub fn has_id(id: &str) -> Self {
        Self(Node::Word(Word {
            column: Column::Id,
            hash: tokens::of_id(id),
            is_unicode: false,
        }))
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

    /// The number of different words that are looked up.
    #[must_use]
    pub fn probes(&self) -> usize {
        self.words().len()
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
