//! Turns a deserialization error into one line that names the setting.

use toml::{Table, Value};

use super::Config;

/// Names the setting; for an unknown one, suggests the most similar name.
pub(super) fn setting_error(error: &toml::de::Error) -> String {
    let full = error.to_string();
    let path = full
        .trim_end()
        .rsplit_once("\nin `")
        .and_then(|(_, path)| path.strip_suffix('`'));
    let message = without_value(error.message());
    let Some(rest) = message.strip_prefix("unknown field `") else {
        return path.map_or_else(|| message.clone(), |path| format!("{path}: {message}"));
    };
    let in_table =
        |name: &str| path.map_or_else(|| name.to_owned(), |path| format!("{path}.{name}"));
    // The unknown name, then the expected ones.
    let mut names = rest.split('`').step_by(2).filter(|name| !name.is_empty());
    let typed = names.next().unwrap_or_default();
    let unknown = in_table(typed);
    let mut known: Vec<String> = names.map(in_table).collect();
    known.extend(Table::try_from(Config::default()).iter().flat_map(paths));
    let distance = |name: &String| {
        let last = name.rsplit('.').next().unwrap_or_default();
        let in_other_table = strsim::damerau_levenshtein(typed, last) + 1;
        strsim::damerau_levenshtein(&unknown, name).min(in_other_table)
    };
    match known
        .into_iter()
        .min_by_key(distance)
        .filter(|name| distance(name) <= typed.len().div_ceil(3))
    {
        Some(name) => format!("unknown field `{unknown}`; did you mean {name}?"),
        None => format!("unknown field `{unknown}`; `watershed config` lists all settings"),
    }
}

/// Keeps only the type of a value that has the wrong one: it may be a secret without its quotes or its list.
pub(super) fn without_value(message: &str) -> String {
    match message.rsplit_once(", expected ") {
        Some((found, expected)) if found.starts_with("invalid type: ") => {
            let kind = found.split(['`', '"']).next().unwrap_or_default();
            format!("{}, expected {expected}", kind.trim_end())
        }
        _ => message.to_owned(),
    }
}

fn paths(table: &Table) -> Vec<String> {
    let below = |(name, value): (&String, &Value)| match value {
        Value::Table(inner) => paths(inner)
            .iter()
            .map(|path| format!("{name}.{path}"))
            .collect(),
        _ => vec![name.clone()],
    };
    table.iter().flat_map(below).collect()
}
