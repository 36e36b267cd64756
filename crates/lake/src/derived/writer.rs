//! Computes and encodes the derived columns of one column, while that is written.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, StringBuilder, StringViewArray};
use arrow::datatypes::{DataType, Field};
use arrow::error::ArrowError;
use watershed_grouping::write_template;
use watershed_schema::Column;
use watershed_traces::{span_kind, span_weight};
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::{Content, DERIVED_KEY, Derivation, Derived, Outcome};
use crate::LakeError;
use crate::format::leaf::{self, LeafChunk, LeafWriter};
use crate::json_path::Paths;

/// A document's values may take twice its length and this. Only paths that contain each other need more.
const SPARE_BYTES: usize = 4 << 10;

/// The derived columns of one column in one row group.
pub(crate) struct Writer {
    functions: Functions,
    columns: Vec<Output>,
}

struct Output {
    /// `None` if the results are only compared.
    writer: Option<LeafWriter>,
    /// Its place among the file's derived columns.
    place: usize,
    outcome: Outcome,
}

/// A derived column of a row group.
pub(crate) struct Chunk {
    pub(crate) place: usize,
    pub(crate) outcome: Outcome,
    pub(crate) chunk: Option<LeafChunk>,
}

impl Derived {
    /// Takes the writers of all stored columns.
    pub(crate) fn writers(&self, leaves: Vec<LeafWriter>) -> Vec<(Column, Writer)> {
        let stored = self.stored.iter().map(|(of, one)| (*of, Some(one)));
        let compared =
            (self.repeats.iter()).flat_map(|one| [(one.of, Some(&one.path)), (one.real, None)]);
        let (mut leaves, mut all) = (leaves.into_iter(), BTreeMap::new());
        for (place, (of, function)) in stored.chain(compared).enumerate() {
            let (_, functions, columns) =
                all.entry(of.id()).or_insert((of, Vec::new(), Vec::new()));
            functions.push(function);
            columns.push(Output {
                writer: leaves.next(),
                place,
                outcome: Outcome::default(),
            });
        }
        let writer = |(of, functions, columns): (Column, Vec<_>, _)| {
            let functions = Functions::new(functions.into_iter());
            (of, Writer { functions, columns })
        };
        all.into_values().map(writer).collect()
    }
}

/// The hash of one hash after another.
pub(crate) fn chained(before: u128, next: u128) -> u128 {
    xxh3_128([before, next].map(u128::to_le_bytes).as_flattened())
}

fn hashed(before: u128, results: &ArrayRef) -> u128 {
    let hashes = results
        .as_string::<i32>()
        .iter()
        .map(|text| xxh3_64(text.unwrap_or_default().as_bytes()));
    hashes.fold(before, |before, next| chained(before, next.into()))
}

/// The outcome of a path in a sample. Without one, it is that of the texts themselves.
pub(super) fn outcome(path: Option<&Derivation>, sample: &[Option<String>]) -> Outcome {
    let texts = StringViewArray::from_iter(sample.iter().map(Option::as_deref));
    let (results, content) = Functions::new([path].into_iter()).of(&texts).remove(0);
    (content, hashed(0, &results))
}

impl Writer {
    pub(crate) fn add(&mut self, values: &ArrayRef) -> Result<(), LakeError> {
        let no_text =
            || ArrowError::SchemaError("a column is derived from one without text".into());
        let values = values.as_string_view_opt().ok_or_else(no_text)?;
        let field = Field::new("", DataType::Utf8, true);
        for (column, (results, content)) in self.columns.iter_mut().zip(self.functions.of(values)) {
            column.outcome.0 = column.outcome.0.max(content);
            match &mut column.writer {
                Some(writer) => leaf::write(std::slice::from_mut(writer), &field, &results)?,
                None => column.outcome.1 = hashed(column.outcome.1, &results),
            }
        }
        Ok(())
    }

    pub(crate) fn close(self) -> Result<Vec<Chunk>, LakeError> {
        let close = |column: Output| {
            Ok(Chunk {
                place: column.place,
                outcome: column.outcome,
                chunk: column.writer.map(LeafWriter::close).transpose()?,
            })
        };
        self.columns.into_iter().map(close).collect()
    }
}

struct Functions {
    all: Vec<Function>,
    paths: Paths,
    path_count: usize,
}

enum Function {
    /// The start of each member, and the number of its path.
    Object(Vec<(String, usize)>),
    /// Writes the result, and returns false for null.
    Text(fn(Option<&str>, &mut String) -> bool),
}

impl Functions {
    /// `None` is the object that a path with the text itself as its value would give.
    fn new<'a>(all: impl Iterator<Item = Option<&'a Derivation>>) -> Self {
        let mut paths = Vec::<String>::new();
        let mut member = |key: &str, path: &str| {
            let number = paths.iter().position(|known| known == path);
            let number = number.unwrap_or_else(|| {
                paths.push(path.to_owned());
                paths.len() - 1
            });
            (format!("\"{key}\":"), number)
        };
        let function = |one: Option<&Derivation>| match one {
            None => Function::Text(|text, out| {
                let quoted = text.and_then(|text| serde_json::to_string(text).ok());
                quoted.is_some_and(|quoted| write!(out, "{{\"{DERIVED_KEY}\":{quoted}}}").is_ok())
            }),
            Some(Derivation::Path(path)) => {
                let mut members = vec![member(DERIVED_KEY, path)];
                let lower = path.to_ascii_lowercase();
                if lower != *path {
                    members.push(member(&DERIVED_KEY.to_ascii_lowercase(), &lower));
                }
                Function::Object(members)
            }
            Some(Derivation::SpanKind) => Function::Text(|data, out| {
                out.push(char::from(b'0' + span_kind(data.unwrap_or_default())));
                true
            }),
            Some(Derivation::SpanWeight) => Function::Text(|data, out| {
                write!(out, "{}", span_weight(data.unwrap_or_default())).is_ok()
            }),
            Some(Derivation::LogTemplate) => Function::Text(|message, out| {
                message.inspect(|text| write_template(text, out)).is_some()
            }),
        };
        Self {
            all: all.map(function).collect(),
            path_count: paths.len(),
            paths: Paths::new(paths.iter().map(String::as_str).zip(0..)),
        }
    }

    fn of(&self, texts: &StringViewArray) -> Vec<(ArrayRef, Content)> {
        let empty = |_| (StringBuilder::with_capacity(texts.len(), 0), Content::Empty);
        let mut results = Vec::from_iter(self.all.iter().map(empty));
        let (mut values, mut previous, mut out) =
            (vec![None; self.path_count], None, String::new());
        for text in texts {
            if self.path_count > 0 && std::mem::replace(&mut previous, text) != text {
                values.fill(None);
                text.inspect(|json| self.paths.find(json, &mut values));
            }
            let mut space = 2 * text.map_or(0, str::len) + SPARE_BYTES;
            for (function, (results, content)) in self.all.iter().zip(&mut results) {
                out.clear();
                let has_value = match function {
                    _ if *content == Content::Abandoned => false,
                    Function::Object(members) => write_object(members, &values, &mut out),
                    Function::Text(write) => write(text, &mut out),
                };
                if !has_value {
                    results.append_null();
                } else if let Some(rest) = space.checked_sub(out.len()) {
                    (space, *content) = (rest, Content::Complete);
                    results.append_value(&out);
                } else {
                    *content = Content::Abandoned;
                    results.append_null();
                }
            }
        }
        let finish = |(mut results, content): (StringBuilder, _)| {
            (Arc::new(results.finish()) as ArrayRef, content)
        };
        results.into_iter().map(finish).collect()
    }
}

fn write_object(members: &[(String, usize)], values: &[Option<&str>], out: &mut String) -> bool {
    for (key, path) in members {
        if let Some(value) = values[*path] {
            out.push(if out.is_empty() { '{' } else { ',' });
            out.push_str(key);
            out.push_str(value);
        }
    }
    let has_value = !out.is_empty();
    out.push('}');
    has_value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_is_named_as_a_repeat_only_if_all_rows_are_equal() {
        let path = Derivation::Path("Id".to_owned());
        let real = outcome(None, &[Some("a".to_owned()), None]);
        let derived = Derived {
            stored: Vec::new(),
            repeats: vec![super::super::Repeat {
                of: Column::Context,
                path: path.clone(),
                real: Column::SessionId,
            }],
        };
        for (first, second, is_named) in [
            (r#"{"Id":"a"}"#, "{}", true),
            (r#"{"Id":"b"}"#, "{}", false),
            ("{}", r#"{"Id":"a"}"#, false),
            (r#"{"Id":"a"}"#, r#"{"id":"a"}"#, false),
            (r#"{"Id":["a"]}"#, "{}", false),
        ] {
            let own = outcome(
                Some(&path),
                &[first, second].map(|json| Some(json.to_owned())),
            );
            assert_eq!(
                derived.footer_entries(&[own, real])[1].is_some(),
                is_named,
                "{first} {second}"
            );
        }
    }

    /// Stored files have these results. If one changes, raise the version in its name.
    #[test]
    fn results_change_only_with_the_version() {
        const PARTS: &str =
            "a|Word|7|0x1f|3.5ms|-|_|.|:|=|/|@|\"|'|(|{|[| | |\n|é|\u{1b}[31m|de4db33f";
        let mut random = 1_u64;
        let mut pick = |parts: &'static str| {
            random = xxh3_64(&random.to_le_bytes());
            let parts = Vec::from_iter(parts.split('|'));
            parts[usize::try_from(random % parts.len() as u64).unwrap()]
        };
        let mut texts = Vec::new();
        for _ in 0..5_000 {
            texts.push(String::from_iter((0..8).map(|_| pick(PARTS))));
            let (kind, space) = (pick("0|2|5|6|25|\"3\"|null"), pick("| "));
            let state = pick("|ot=th:0|ot=th:c|a=b,ot=rv:1;th:fd7|ot=th:x|th:8");
            texts.push(format!(
                r#"{{{space}"kind":{kind},"trace_state":"{state}"}}"#
            ));
        }
        let (texts, mut digests) = (StringViewArray::from_iter_values(texts), Vec::new());
        for one in [
            Derivation::Path("Kind".to_owned()),
            Derivation::SpanKind,
            Derivation::SpanWeight,
            Derivation::LogTemplate,
        ] {
            let (results, _) = Functions::new([Some(&one)].into_iter())
                .of(&texts)
                .remove(0);
            let results = format!("{:?}", Vec::from_iter(results.as_string::<i32>()));
            let digest = xxh3_64(results.as_bytes());
            digests.push(format!("{} {digest:x}", one.name(Column::Data)));
        }
        assert_eq!(
            digests,
            [
                "data:path:1:Kind f039c796bef005e7",
                "data:span_kind:1 bf5a5676741b4a73",
                "data:span_weight:1 e14db02bcc69354f",
                "data:log_template:3 7c917ffeeb26cff4"
            ]
        );
    }
}
