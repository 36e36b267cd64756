//! Finds the line of a failed expression. Firefox gives the position of the statement that a minifier
//! has moved it into, and Safari sometimes the position after it.

use crate::map::Place;

/// The lines before a position that are searched.
const LINES_MAX: u32 = 3;
/// The rest of a longer line is not.
const LINE_BYTES_MAX: usize = 1024;

/// Moves a place to the nearest line before it that has what the message names, unless its own has.
pub(crate) fn move_to_expression(place: &mut Place<'_>, message: &str) {
    let (Some((code, lines)), Some(signs)) = (place.code, signs(message)) else {
        return;
    };
    let found = (place.line.saturating_sub(LINES_MAX)..=place.line)
        .rev()
        .find_map(|number| {
            let line = lines.line(code, number)?;
            let line = &line[..line.floor_char_boundary(LINE_BYTES_MAX)];
            // An index can stand for any property.
            let index = line.find('[').filter(|_| number == place.line);
            let column = signs.iter().find_map(|sign| line.find(sign)).or(index)?;
            Some((number, u32::try_from(column).ok()?))
        });
    if let Some(found) = found.filter(|(line, _)| *line != place.line) {
        (place.line, place.column) = found;
    }
}

/// Texts of which the failed line has one. Chromium's positions are right.
fn signs(message: &str) -> Option<Vec<String>> {
    if message == "Right side of assignment cannot be destructured" {
        return Some(
            ["} =", "}=", "({", ", {", "} of "]
                .map(str::to_owned)
                .into(),
        );
    }
    if let Some(rest) = message.strip_prefix("can't access property \"") {
        return Some(vec![format!(".{}", rest.split_once('"')?.0)]);
    }
    let name = message.strip_prefix("Can't find variable: ");
    Some(vec![
        name.or(message.strip_suffix(" is not defined"))?.to_owned(),
    ])
}
