//! `json_get(json, path)` and `json_number(json, path)`: one value of a JSON text, found without building the rest.

pub(super) mod has;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Float64Builder, StringArray, StringBuilder};
use arrow::datatypes::DataType;
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use watershed_lake::json_path;

const RAW: &str = "_json_raw";

pub(super) fn text() -> ScalarUDF {
    JsonGet::new("json_get", DataType::Utf8).into()
}

/// The value as it was written, so a string has its quotes.
pub(super) fn raw() -> ScalarUDF {
    JsonGet::new(RAW, DataType::Utf8).into()
}

pub(super) fn number() -> ScalarUDF {
    JsonGet::new("json_number", DataType::Float64).into()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct JsonGet {
    name: &'static str,
    returns: DataType,
    signature: Signature,
}

impl JsonGet {
    fn new(name: &'static str, returns: DataType) -> Self {
        Self {
            name,
            returns,
            signature: Signature::exact(
                vec![DataType::Utf8, DataType::Utf8],
                Volatility::Immutable,
            ),
        }
    }
}

impl ScalarUDFImpl for JsonGet {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(self.returns.clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let [json, path] = &args.args[..] else {
            return exec_err!("{} takes a JSON text and a path", self.name);
        };
        let (json, path) = (json.to_array(args.number_rows)?, path.to_array(1)?);
        let (json, path) = (json.as_string::<i32>(), path.as_string::<i32>());
        let found = all_found(json, path);
        let values: ArrayRef = match self.returns {
            DataType::Float64 => numbers(found),
            _ if self.name == RAW => Arc::new(found.collect::<StringArray>()),
            _ => texts(found),
        };
        Ok(ColumnarValue::Array(values))
    }
}

fn texts<'j>(found: impl ExactSizeIterator<Item = Option<&'j str>>) -> ArrayRef {
    let mut out = StringBuilder::with_capacity(found.len(), found.len() * 8);
    for raw in found {
        match raw {
            Some(raw) => out.append_option(as_text(raw)),
            None => out.append_null(),
        }
    }
    Arc::new(out.finish())
}

fn numbers<'j>(found: impl ExactSizeIterator<Item = Option<&'j str>>) -> ArrayRef {
    let mut out = Float64Builder::with_capacity(found.len());
    for raw in found {
        out.append_option(raw.and_then(as_number));
    }
    Arc::new(out.finish())
}

fn found<'j>(json: Option<&'j str>, path: Option<&str>) -> Option<&'j str> {
    json_path::find(json?, path?)
}

/// Texts without their quotes; numbers digit by digit as they were sent; objects and arrays as JSON.
fn as_text(raw: &str) -> Option<std::borrow::Cow<'_, str>> {
    match raw
        .strip_prefix('"')
        .and_then(|rest| rest.strip_suffix('"'))
    {
        Some(plain) if !plain.contains('\\') => Some(plain.into()),
        Some(_) => serde_json::from_str::<String>(raw).ok().map(Into::into),
        None => (raw != "null").then(|| raw.into()),
    }
}

/// A number, also one that was sent as a string.
fn as_number(raw: &str) -> Option<f64> {
    parse_number(raw.trim_matches('"'))
}

pub(super) fn parse_number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|value: &f64| value.is_finite())
}

/// The value in each row, for one path or for one per row. Documents often repeat, so the last one
/// of each length is remembered.
fn all_found<'j>(
    json: &'j StringArray,
    paths: &'j StringArray,
) -> impl ExactSizeIterator<Item = Option<&'j str>> {
    let mut recent = [("", None); 64];
    json.iter().enumerate().map(move |(row, json)| {
        let path = |row| paths.is_valid(row).then(|| paths.value(row));
        if paths.len() > 1 {
            return found(json, path(row));
        }
        let known = &mut recent[json?.len() % 64];
        if Some(known.0) != json {
            *known = (json?, found(json, path(0)));
        }
        known.1
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(json: &str, path: &str) -> Option<String> {
        found(Some(json), Some(path))
            .and_then(as_text)
            .map(std::borrow::Cow::into_owned)
    }

    #[test]
    fn values_are_found_and_numbers_stay_exact() {
        let json = r#"{"a":{"b":[1,{"c":"x\ny"}],"n":null},"big":12345678901234567890.10,"t":true,"e":"caf\u00e9"}"#;
        let cases = [
            ("a.b.0", Some("1")),
            ("a.b.1.c", Some("x\ny")),
            ("a.b.1", Some(r#"{"c":"x\ny"}"#)),
            ("a.b.2", None),
            ("a.b.x", None),
            ("a.n", None),
            ("big", Some("12345678901234567890.10")),
            ("t", Some("true")),
            ("e", Some("café")),
            ("t.x", None),
            ("missing", None),
            ("", None),
        ];
        for (path, value) in cases {
            assert_eq!(get(json, path).as_deref(), value, "{path}");
        }
    }

    #[test]
    fn keys_with_dots_are_found_and_the_longest_counts() {
        let json =
            r#"{"http":{"method":"inner","status":7},"http.method":"GET","http.status":{"x":1}}"#;
        assert_eq!(get(json, "http.method").as_deref(), Some("GET"));
        assert_eq!(get(json, "http.status").as_deref(), Some(r#"{"x":1}"#));
        assert_eq!(get(json, "http.status.x").as_deref(), Some("1"));
        assert_eq!(
            get(r#"{"a.b":{"z":1},"a":{"b":{"c":2}}}"#, "a.b.c").as_deref(),
            Some("2"),
            "what is not there is no match"
        );
        assert_eq!(
            get(r#"{"a":1,"a":2}"#, "a").as_deref(),
            Some("2"),
            "the last of equal keys, as everywhere"
        );
    }

    #[test]
    fn what_is_no_json_has_no_values() {
        for json in ["", "{", "nonsense", "{\"a\":1", "[1,2"] {
            assert_eq!(get(json, "a"), None, "{json}");
        }
    }

    #[test]
    fn numbers_and_their_texts_are_numbers() {
        let number = |json: &str| found(Some(json), Some("a")).and_then(as_number);
        assert_eq!(
            (number(r#"{"a":-1.5e3}"#), number(r#"{"a":"12"}"#)),
            (Some(-1500.0), Some(12.0))
        );
        assert_eq!(
            (
                number(r#"{"a":true}"#),
                number(r#"{"a":1e999}"#),
                number(r#"{"a":"NaN"}"#)
            ),
            (None, None, None)
        );
    }
}
