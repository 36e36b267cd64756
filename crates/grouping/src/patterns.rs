//! Merges templates that differ in values which masking cannot recognise, such as names.
//!
//! Two lines that differ in one word are as often two statements (`opened`, `closed`) as one. So a
//! word becomes a value only if it has several alternatives, or if its line is long.

use std::collections::BTreeMap;

use crate::template::MASK;
use crate::unspaced::{has_unspaced, runs};

/// The number of different words that make a position a value.
const ALTERNATIVES_MIN: usize = 4;
/// The number of words that must remain around such a position.
const CONSTANTS_MIN: usize = 2;
/// The percentage of equal words from which two templates are one pattern.
const SIMILARITY_MIN: usize = 90;
/// The number of patterns that a template is compared with, which bounds the time.
const CANDIDATES_MAX: usize = 100;
/// Later words are not tested for alternatives.
const POSITIONS_MAX: usize = 40;

/// Templates that one statement probably wrote.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern {
    /// Their common words, and `<*>` for the others.
    pub template: String,
    /// Their positions in the input, ascending.
    pub members: Vec<usize>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Word<'a> {
    text: &'a str,
    /// Whether it follows the one before it without a space.
    is_attached: bool,
    /// Whether it is the part of a word that is in a script without spaces. It is never a value,
    /// because it can be a whole sentence.
    is_phrase: bool,
}

struct Cluster<'a> {
    words: Vec<Word<'a>>,
    members: Vec<usize>,
}

fn words(template: &str) -> Vec<Word<'_>> {
    let mut words = Vec::new();
    for text in template.split(' ') {
        let is_mixed = has_unspaced(text) && runs(text).nth(1).is_some();
        let parts = runs(text).take_while(|_| is_mixed);
        let parts = parts.chain((!is_mixed).then_some((text, false)));
        words.extend(parts.enumerate().map(|(at, (text, is_phrase))| Word {
            text,
            is_attached: at > 0,
            is_phrase,
        }));
    }
    words
}

/// Groups distinct templates. The result does not depend on their order.
#[must_use]
pub fn patterns(templates: &[&str]) -> Vec<Pattern> {
    let mut by_length = BTreeMap::<_, Vec<_>>::new();
    for (at, template) in templates.iter().enumerate() {
        let (words, members) = (words(template), vec![at]);
        by_length
            .entry(words.len())
            .or_default()
            .push(Cluster { words, members });
    }
    let mut patterns = Vec::new();
    for (length, mut clusters) in by_length {
        for position in (0..length.min(POSITIONS_MAX)).rev() {
            clusters = merge_alternatives(clusters, position);
        }
        for mut cluster in merge_similar(clusters) {
            cluster.members.sort_unstable();
            let texts = (cluster.words.iter())
                .flat_map(|word| [if word.is_attached { "" } else { " " }, word.text]);
            patterns.push(Pattern {
                template: texts.skip(1).collect(),
                members: cluster.members,
            });
        }
    }
    patterns
}

/// Merges the clusters that differ only at `position`.
fn merge_alternatives(clusters: Vec<Cluster<'_>>, position: usize) -> Vec<Cluster<'_>> {
    let mut by_context = BTreeMap::<_, Vec<_>>::new();
    for cluster in clusters {
        let mut context = cluster.words.clone();
        if !context[position].is_phrase {
            context[position].text = "";
        }
        by_context.entry(context).or_default().push(cluster);
    }
    let mut merged = Vec::new();
    for (context, group) in by_context {
        let constants = context.iter().filter(|word| is_constant(word.text)).count();
        let has_value = group
            .iter()
            .any(|cluster| looks_like_value(cluster.words[position].text));
        let is_value = constants >= CONSTANTS_MIN && (has_value || group.len() >= ALTERNATIVES_MIN);
        if is_value {
            merged.extend(group.into_iter().reduce(|mut all, next| {
                all.absorb(next);
                all
            }));
        } else {
            merged.extend(group);
        }
    }
    merged
}

/// Adds each cluster to the most similar of those before it, as the Drain algorithm does.
fn merge_similar(mut clusters: Vec<Cluster<'_>>) -> Vec<Cluster<'_>> {
    clusters.sort_by(|a, b| a.words.cmp(&b.words));
    let mut merged = Vec::<Cluster<'_>>::new();
    for cluster in clusters {
        let candidates = merged.iter_mut().rev().take(CANDIDATES_MAX);
        let scored = candidates.map(|other| (other.similarity(&cluster), other));
        match scored.max_by_key(|(similarity, _)| *similarity) {
            Some((similarity, other)) if similarity >= SIMILARITY_MIN => other.absorb(cluster),
            _ => merged.push(cluster),
        }
    }
    merged
}

fn is_constant(word: &str) -> bool {
    word.contains(char::is_alphabetic)
}

/// A masked value, a path or a dotted name.
fn looks_like_value(word: &str) -> bool {
    word == MASK || word.trim_end_matches('.').contains(['/', '.', '\\'])
}

impl Cluster<'_> {
    fn absorb(&mut self, other: Self) {
        for (word, other) in self.words.iter_mut().zip(other.words) {
            if *word != other {
                word.text = MASK;
            }
        }
        self.members.extend(other.members);
    }

    /// The percentage of equal words. Common values do not count, and differing ones count half.
    fn similarity(&self, other: &Self) -> usize {
        let (mut equal, mut all) = (0, 0);
        for (a, b) in self.words.iter().zip(&other.words) {
            if a != b && (a.is_phrase || b.is_phrase || a.is_attached != b.is_attached) {
                return 0;
            } else if a != b {
                all += if looks_like_value(a.text) || looks_like_value(b.text) {
                    1
                } else {
                    2
                };
            } else if is_constant(a.text) {
                (equal, all) = (equal + 2, all + 2);
            }
        }
        100 * equal / all.max(1)
    }
}
