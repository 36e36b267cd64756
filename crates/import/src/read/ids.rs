//! A list of ids, one on each line, as editors and spreadsheets save it.

use std::io::{self, Read};

use super::text::Text;

const BYTES_MAX: usize = 2 << 20;
/// A first line with one of these names, in any spelling, is a header.
const HEADERS: [&str; 7] = [
    "id",
    "userid",
    "personid",
    "actorid",
    "anonymousid",
    "distinctid",
    "email",
];

/// Reads at least one id. A line that may be several is refused, because it would match no row.
///
/// # Errors
/// When the input cannot be read, is too long, or is no such list.
pub fn read_ids(input: &mut dyn Read) -> io::Result<Vec<String>> {
    let (decoded, mut bytes) = (
        Text::new(input, None).map_err(io::Error::other)?,
        Vec::new(),
    );
    decoded.take(BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > BYTES_MAX {
        return Err(io::Error::other(format!(
            "the list is longer than its limit of {BYTES_MAX} bytes"
        )));
    }
    let mut ids = Vec::new();
    for (line, number) in String::from_utf8_lossy(&bytes).lines().zip(1..) {
        let Some(id) = id_of(line) else {
            let start = String::from_iter(line.chars().take(60));
            return Err(io::Error::other(format!(
                "line {number}: {start:?} is not a single id; put an id with a comma, semicolon, tab or quote into double quotes"
            )));
        };
        let name = line.replace(['_', ' ', '"', ',', ';'], "").to_lowercase();
        if !(id.is_empty() || number == 1 && HEADERS.contains(&name.as_str())) {
            ids.push(id);
        }
    }
    if ids.is_empty() {
        return Err(io::Error::other("the list has no id"));
    }
    Ok(ids)
}

fn id_of(line: &str) -> Option<String> {
    let is_separator = |c| matches!(c, ',' | ';' | '\t');
    // Spreadsheets save empty columns too.
    let cell = line
        .trim_start()
        .trim_end_matches(|c: char| is_separator(c) || c.is_whitespace());
    match cell
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
    {
        Some(quoted) => {
            (!quoted.replace("\"\"", "").contains('"')).then(|| quoted.replace("\"\"", "\""))
        }
        None => (!cell.contains(|c: char| is_separator(c) || c == '"' || c.is_control()))
            .then(|| cell.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read(mut bytes: &[u8]) -> io::Result<Vec<String>> {
        read_ids(&mut bytes)
    }

    #[test]
    fn list_is_read_as_people_save_it() {
        let text = "\u{feff}User ID\r\n jörg \r\n\r\n\"a,b\";;\r\n17";
        let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(read(bytes).unwrap(), ["jörg", "a,b", "17"]);
        }
    }

    #[test]
    fn tables_and_empty_or_endless_lists_are_refused() {
        for (text, reason) in [
            ("a\nb,c", "line 2"),
            ("\"a\",\"b\"", "line 1"),
            ("id\n\n", "no id"),
            ("", "no id"),
        ] {
            let error = read(text.as_bytes()).unwrap_err().to_string();
            assert!(error.contains(reason), "{error}");
        }
        let error = read_ids(&mut io::repeat(b'a')).unwrap_err().to_string();
        assert!(error.contains("limit"), "{error}");
    }

    proptest! {
        #![proptest_config(watershed_test_seed::properties(1, 256))]

        #[test]
        fn quoted_ids_come_back(ids in prop::collection::vec("[a-c,;\" ä]{1,8}", 1..8)) {
            let lines = Vec::from_iter(ids.iter().map(|id| format!("\"{}\"", id.replace('"', "\"\""))));
            prop_assert_eq!(read(lines.join("\n").as_bytes()).unwrap(), ids);
        }

        #[test]
        fn no_input_gives_an_empty_id(bytes: Vec<u8>) {
            prop_assert!(read(&bytes).unwrap_or_default().iter().all(|id| !id.is_empty()));
        }
    }
}
