//! `->` and `->>` on our JSON columns, which are texts.
//!
//! A key is a path, as over HTTP. The result of `->` is `jsonb`, and becomes the text of its
//! value wherever PostgreSQL has no use for `jsonb`.

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use serde::de::IgnoredAny;
use watershed_pgtypes::Type::{self, Int4, Int8, Json, Jsonb, Text, Unknown};

use super::{Typed, Typing};
use crate::functions::json_syntax::dotted;
use crate::functions::postgres::Call;
use crate::functions::{JSON_GET, JSON_RAW};

/// The text, or the result of `->` on one, and the key that this result of `->` is made of.
fn parts(expr: &Expr) -> Option<[(&Expr, Type); 2]> {
    let (function, arguments) = Call::of(expr)?;
    match (function.name(), function.arguments(), arguments) {
        ("::", _, [Expr::ScalarFunction(call)]) if call.name() == JSON_RAW.name() => {
            Some([(call.args.first()?, Text), (call.args.get(1)?, Text)])
        }
        ("->", [kind, Int4], [json, key]) if *kind == Text || parts(json).is_some() => {
            Some([(json, *kind), (key, Int4)])
        }
        _ => None,
    }
}

impl Typed {
    /// Whether it is the result of `->` on a text, or of a chain that starts so.
    pub(super) fn is_path(&self) -> bool {
        self.kind == Jsonb && parts(&self.expr).is_some()
    }

    /// Whether PostgreSQL can compare it with `jsonb`.
    fn fits_jsonb(&self) -> bool {
        let is_json = |text| serde_json::from_str::<IgnoredAny>(text).is_ok();
        matches!(self.kind, Json | Jsonb) || self.kind == Unknown && self.text().is_none_or(is_json)
    }
}

impl Typing<'_> {
    pub(super) fn arrow(self, name: &str, json: Typed, key: Typed) -> Result<Expr> {
        let is_text = matches!(json.kind, Text | Unknown);
        if !is_text && !json.is_path() {
            return self.call(name, vec![json, key]);
        }
        let key = self.text_of_path(key)?;
        let path = match (key.constant(), key.text()) {
            (_, Some(path)) if path.starts_with("$.") || path.starts_with("$[") => {
                lit(dotted(path)?)
            }
            (Some(ScalarValue::Int32(Some(at @ 0..))), _) if is_text => lit(at.to_string()),
            _ if matches!(key.kind, Text | Unknown) => self.cast(key, Text)?,
            _ if key.kind == Int8 => {
                let at = Typed::new(self.cast(key, Int4)?, Int4);
                return self.call(name, vec![json, at]);
            }
            _ => return self.call(name, vec![json, key]),
        };
        let arguments = vec![self.cast(json, Text)?, path];
        match name {
            "->" => self.cast(Typed::new(JSON_RAW.call(arguments), Text), Jsonb),
            _ => Ok(JSON_GET.call(arguments)),
        }
    }

    /// The same with `->>` in place of a last `->` on a text. Other values stay as they are.
    pub(super) fn text_of_path(self, value: Typed) -> Result<Typed> {
        let Some(parts) = parts(&value.expr).filter(|_| value.kind == Jsonb) else {
            return Ok(value);
        };
        let text = match parts.map(|(expr, kind)| (expr.clone(), kind)) {
            [(json, _), (path, Text)] => JSON_GET.call(vec![json, path]),
            parts => self.part("->>", parts)?,
        };
        Ok(Typed::new(text, Text))
    }

    /// Prepares a value that is compared with another. A parameter without a type becomes a text.
    pub(super) fn beside(self, value: Typed, other: &Typed) -> Result<Typed> {
        let is_open = other.kind == Unknown && matches!(other.expr, Expr::Placeholder(_));
        match value.is_path() && (is_open || !other.fits_jsonb()) {
            true => self.text_of_path(value),
            false => Ok(value),
        }
    }

    /// Prepares values that get one type.
    pub(super) fn beside_each_other(self, all: Vec<Typed>) -> Result<Vec<Typed>> {
        if !all.iter().any(Typed::is_path) || all.iter().all(Typed::fits_jsonb) {
            return Ok(all);
        }
        all.into_iter().map(|one| self.text_of_path(one)).collect()
    }
}

/// The JSON strings that also equal these constants: `properties -> 'a' = '7'` finds 7 and "7".
pub(super) fn strings_of(list: &[Typed]) -> Vec<Typed> {
    let texts = list.iter().filter(|one| one.kind == Unknown);
    let scalars = texts.filter_map(Typed::text);
    let scalars = scalars.filter(|text| !text.trim_start().starts_with(['"', '[', '{']));
    let string = |text| Typed::new(lit(serde_json::Value::from(text).to_string()), Text);
    scalars.map(string).collect()
}
