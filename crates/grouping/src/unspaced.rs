//! The scripts in which no space separates a value from the words around it.

/// Korean attaches a particle or a unit of up to this many syllables to a value. Its form depends on the value.
const PARTICLE_SYLLABLES_MAX: usize = 2;

/// Chinese, Japanese, Korean, Thai, Lao, Tibetan, Burmese and Khmer, and full-width forms.
pub(crate) fn is_unspaced(character: char) -> bool {
    matches!(character, '\u{e00}'..='\u{109f}' | '\u{1100}'..='\u{11ff}' | '\u{1780}'..='\u{17ff}'
        | '\u{2e80}'..='\u{a4cf}' | '\u{ac00}'..='\u{d7ff}' | '\u{f900}'..='\u{faff}'
        | '\u{fe30}'..='\u{fe4f}' | '\u{ff00}'..='\u{ffef}' | '\u{20000}'..='\u{3ffff}')
}

pub(crate) fn has_unspaced(text: &str) -> bool {
    !text.is_ascii() && text.contains(is_unspaced)
}

/// Splits a word where the script changes. The quotation marks and dashes of these scripts are shared with others.
pub(crate) fn runs(mut word: &str) -> impl Iterator<Item = (&str, bool)> {
    let is_phrase = |one: char| is_unspaced(one) || "“”‘’…—·".contains(one);
    std::iter::from_fn(move || {
        let kind = is_phrase(word.chars().next()?);
        let end = word.find(|one| is_phrase(one) != kind);
        let run;
        (run, word) = word.split_at(end.unwrap_or(word.len()));
        Some((run, kind))
    })
}

/// Whether a run after a value belongs to it, as in `7을` and `3개`.
pub(crate) fn is_particle(run: &str) -> bool {
    run.chars().count() <= PARTICLE_SYLLABLES_MAX
        && run.chars().all(|one| ('가'..='힣').contains(&one))
}
