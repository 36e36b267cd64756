//! The lines of a source file, each with the named function around it.
//!
//! Maps do not say which function a position is in, and minifiers rename and inline functions. The
//! name therefore comes from the original text, by its indentation, and is the same in every bundle.

use std::ops::Range;
use std::sync::LazyLock;

use regex::Regex;

/// A declaration is looked for only in the start of a line.
const EXAMINED_BYTES_MAX: usize = 240;
const KEYWORDS: [&str; 8] = [
    "if", "for", "while", "switch", "catch", "with", "return", "function",
];

static DECLARATION: LazyLock<Regex> = LazyLock::new(|| {
    let name = r"([A-Za-z_$#][\w$]*)";
    let function =
        r"(?:async\s*)?(?:function\b|(?:<[^=]*>)?\(.*\)\s*(?::[^=]*)?=>|\(\{?$|[\w$]+\s*=>)";
    let forms = [
        format!(
            r#"(?:[^"'`/]*[(,]\s*)?(?:(?:export|default|return|async)\s+)*function\b\s*\*?\s*{name}"#
        ),
        format!(
            r"(?:(?:export|const|let|var|static|private|public|readonly)\s+)*(?:[\w$]+\.)*{name}\s*(?::[^=(]*=|=|:)\s*{function}"
        ),
        format!(
            r#"(?:(?:static|async|get|set|public|private|protected|override)\s+)*\*?{name}\s*(?:<[^=]*>)?\([^"'`>(]*\)\s*(?::.*)?\{{$"#
        ),
    ];
    Regex::new(&format!("^(?:{})", forms.join("|"))).expect("invariant: it is valid")
});

/// The places in a text of each line and of its function's name.
pub(crate) struct Lines(Vec<(u32, Range<u32>)>);

impl Lines {
    pub(crate) fn of(text: &str) -> Self {
        let offset =
            |part: &str| u32::try_from(part.as_ptr().addr() - text.as_ptr().addr()).unwrap_or(0);
        let (mut lines, mut open) = (Vec::new(), Vec::<(usize, Range<u32>)>::new());
        for line in text.split('\n') {
            let code = line.trim();
            let indent = line.len() - line.trim_start().len();
            // The end of a list of parameters has the indentation of its declaration.
            let goes_on = code.is_empty()
                || code.starts_with([')', '}', '{']) && code.ends_with(['{', '(', '>']);
            while !goes_on && open.pop_if(|(outer, _)| *outer >= indent).is_some() {}
            let innermost =
                |open: &[(_, Range<u32>)]| open.last().map_or(0..0, |(_, name)| name.clone());
            let mut own = innermost(&open);
            if let Some(name) = declared(code) {
                open.push((indent, offset(name)..offset(&name[name.len()..])));
                // The call that takes a function as its argument is outside of that function.
                if !code[..(offset(name) - offset(code)) as usize].contains('(') {
                    own = innermost(&open);
                }
            }
            lines.push((offset(line), own));
        }
        Self(lines)
    }

    /// A line of the same text, from 0.
    pub(crate) fn line<'a>(&self, text: &'a str, number: u32) -> Option<&'a str> {
        let start = self.0.get(number as usize)?.0 as usize;
        let end = self
            .0
            .get(number as usize + 1)
            .map_or(text.len(), |(next, _)| *next as usize);
        Some(text[start..end].trim_end())
    }

    /// The innermost named function around a line; empty at the top level.
    pub(crate) fn function<'a>(&self, text: &'a str, number: u32) -> &'a str {
        self.0.get(number as usize).map_or("", |(_, name)| {
            &text[name.start as usize..name.end as usize]
        })
    }
}

fn declared(code: &str) -> Option<&str> {
    let start = &code[..code.floor_char_boundary(EXAMINED_BYTES_MAX)];
    if !start.contains(['(', '>']) {
        return None;
    }
    let name = DECLARATION
        .captures(start)?
        .iter()
        .skip(1)
        .flatten()
        .next()?
        .as_str();
    (!KEYWORDS.contains(&name)).then_some(name)
}
