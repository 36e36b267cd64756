//! The functions of the catalogs that write and read names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray as _, ListBuilder, StringArray, StringBuilder};
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result, exec_datafusion_err};
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};

use super::fixed;

/// The modifier of a text or a numeric includes the bytes of a value's header.
const HEADER_BYTES: i64 = 4;

#[derive(Debug, PartialEq, Eq, Hash)]
struct Function {
    name: &'static str,
    signature: Signature,
}

pub(in crate::postgres) fn all() -> [ScalarUDF; 3] {
    use DataType::{Boolean, Int64, Utf8};
    let all = [
        ("format_type", vec![vec![Int64, Int64]]),
        ("quote_ident", vec![vec![Utf8]]),
        ("parse_ident", vec![vec![Utf8], vec![Utf8, Boolean]]),
    ];
    all.map(|(name, forms)| {
        let forms = forms.into_iter().map(TypeSignature::Exact).collect();
        let signature = Signature::one_of(forms, Volatility::Stable);
        Function { name, signature }.into()
    })
}

impl ScalarUDFImpl for Function {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(match self.name {
            "parse_ident" => DataType::new_list(DataType::Utf8, true),
            _ => DataType::Utf8,
        })
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arguments = ColumnarValue::values_to_arrays(&call.args)?;
        let texts = || arguments[0].as_string::<i32>().iter();
        let numbers = |at: usize| arguments[at].as_primitive::<Int64Type>().iter();
        let result: ArrayRef = match self.name {
            "format_type" => Arc::new(StringArray::from_iter(
                (numbers(0).zip(numbers(1)))
                    .map(|(oid, modifier)| Some(format_type(oid?, modifier.unwrap_or(-1)))),
            )),
            "quote_ident" => Arc::new(StringArray::from_iter(texts().map(|name| name.map(quote)))),
            _ => {
                let mut lists = ListBuilder::new(StringBuilder::new());
                for (row, text) in texts().enumerate() {
                    let is_strict = arguments
                        .get(1)
                        .is_none_or(|all| all.as_boolean().value(row));
                    let parts = text.map(|text| {
                        parse(text, is_strict).ok_or_else(|| {
                            exec_datafusion_err!("{text:.100} is not a valid identifier")
                        })
                    });
                    lists
                        .append_option(parts.transpose()?.map(|parts| parts.into_iter().map(Some)));
                }
                Arc::new(lists.finish())
            }
        };
        Ok(result.into())
    }
}

/// The name of a type in SQL.
fn format_type(oid: i64, modifier: i64) -> String {
    static NAMES: LazyLock<BTreeMap<i64, &str>> = LazyLock::new(|| {
        fixed::types()
            .map(|(oid, name)| (oid.into(), name))
            .collect()
    });
    let Some(name) = NAMES.get(&oid) else {
        return if oid == 0 { "-" } else { "???" }.to_owned();
    };
    let (name, brackets) = name
        .strip_prefix('_')
        .map_or((*name, ""), |element| (element, "[]"));
    let size = |size: i64| {
        if size < 0 {
            String::new()
        } else {
            format!("({size})")
        }
    };
    let (precision, length) = (size(modifier), modifier.saturating_sub(HEADER_BYTES));
    let name = match name {
        "bool" => "boolean".to_owned(),
        "int2" => "smallint".to_owned(),
        "int4" => "integer".to_owned(),
        "int8" => "bigint".to_owned(),
        "float4" => "real".to_owned(),
        "float8" => "double precision".to_owned(),
        "bpchar" => format!("character{}", size(length)),
        "varchar" => format!("character varying{}", size(length)),
        "bit" => format!("bit{precision}"),
        "varbit" => format!("bit varying{precision}"),
        "time" | "timestamp" => format!("{name}{precision} without time zone"),
        "timetz" => format!("time{precision} with time zone"),
        "timestamptz" => format!("timestamp{precision} with time zone"),
        "numeric" if length >= 0 => format!("numeric({},{})", length >> 16, length & 0xffff),
        "numeric" | "interval" => name.to_owned(),
        _ => quote(name),
    };
    name + brackets
}

/// A name, with quotes if it needs them.
fn quote(name: &str) -> String {
    static RESERVED: LazyLock<BTreeSet<&str>> = LazyLock::new(|| fixed::reserved_words().collect());
    let may_start = |char: char| char.is_ascii_lowercase() || char == '_';
    let is_plain = name.starts_with(may_start)
        && name
            .chars()
            .all(|char| may_start(char) || char.is_ascii_digit());
    match is_plain && !RESERVED.contains(name) {
        true => name.to_owned(),
        false => format!("\"{}\"", name.replace('"', "\"\"")),
    }
}

/// The parts of a qualified name. Unless `is_strict`, other text may follow it.
fn parse(mut rest: &str, is_strict: bool) -> Option<Vec<String>> {
    let may_start = |char: char| char.is_ascii_alphabetic() || char == '_' || !char.is_ascii();
    let mut parts = Vec::new();
    loop {
        rest = rest.trim_ascii_start();
        let mut part = String::new();
        if rest.starts_with(may_start) {
            let end =
                rest.find(|char: char| !may_start(char) && !char.is_ascii_digit() && char != '$');
            let (word, after) = rest.split_at(end.unwrap_or(rest.len()));
            (part, rest) = (word.to_ascii_lowercase(), after);
        } else {
            while let Some(quoted) = rest.strip_prefix('"') {
                let (piece, after) = quoted.split_once('"')?;
                part.push_str(piece);
                part.extend(after.starts_with('"').then_some('"'));
                rest = after;
            }
        }
        if part.is_empty() {
            return None;
        }
        parts.push(part);
        match rest.trim_ascii_start().strip_prefix('.') {
            Some(after) => rest = after,
            None => return (!is_strict || rest.trim_ascii().is_empty()).then_some(parts),
        }
    }
}
