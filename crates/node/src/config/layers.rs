//! One layer of settings over another: a file over the defaults, then single values that came as text.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use toml::{Table, Value};

/// A hash of each setting as it was given, by its dotted name. It shows changes of secrets too.
#[derive(Clone, Debug, Default)]
pub(crate) struct Hashes(BTreeMap<String, u64>);

impl Hashes {
    pub(super) fn of(settings: &Table) -> Self {
        let mut all = BTreeMap::new();
        for (key, value) in settings {
            if let Value::Table(inner) = value {
                all.extend(
                    Self::of(inner)
                        .0
                        .into_iter()
                        .map(|(name, hash)| (format!("{key}.{name}"), hash)),
                );
            } else {
                let mut hasher = DefaultHasher::new();
                value.to_string().hash(&mut hasher);
                all.insert(key.clone(), hasher.finish());
            }
        }
        Self(all)
    }

    /// The names of the settings that differ.
    pub(crate) fn changed<'a>(&'a self, other: &'a Self) -> BTreeSet<&'a str> {
        let names = self.0.keys().chain(other.0.keys());
        names
            .filter(|name| self.0.get(*name) != other.0.get(*name))
            .map(String::as_str)
            .collect()
    }
}

/// Maps an alias to the released name of its setting.
fn canonical(key: String) -> String {
    match key.as_str() {
        "maintenance_deadline" => "upkeep_deadline".to_owned(),
        _ => key,
    }
}

/// Lays `over` on `under`; tables are joined, everything else is replaced.
pub(super) fn lay(under: &mut Table, over: Table) {
    for (key, value) in over {
        let key = canonical(key);
        match (under.get_mut(&key), value) {
            (Some(Value::Table(under)), Value::Table(over)) => lay(under, over),
            (_, value) => drop(under.insert(key, value)),
        }
    }
}

/// Sets one value. `lake_s3_region` is `region` of `[lake.s3]`, as there is a table `lake` with a table `s3`.
pub(super) fn set(settings: &mut Table, key: String, text: &str) {
    let key = canonical(key);
    let of_destination = key.strip_prefix("alerts_destinations_");
    if let Some((name, member)) = of_destination.and_then(|rest| rest.rsplit_once('_')) {
        let example = toml::toml! { email = [] tenants = [] default = false };
        let within = |value, name: &str| Value::Table(Table::from_iter([(name.to_owned(), value)]));
        let path = [member, name, "destinations"].into_iter();
        let alerts = path.fold(typed(example.get(member), text), within);
        return lay(settings, Table::from_iter([("alerts".to_owned(), alerts)]));
    }
    let table = settings.iter().find_map(|(name, value)| {
        Some((
            name,
            value.as_table()?,
            key.strip_prefix(name)?.strip_prefix('_')?,
        ))
    });
    match table.map(|(name, _, rest)| (name.clone(), rest.to_owned())) {
        Some((name, rest)) if !settings.contains_key(&key) => {
            if let Some(Value::Table(inner)) = settings.get_mut(&name) {
                set(inner, rest, text);
            }
        }
        _ => {
            let value = typed(settings.get(&key), text);
            settings.insert(key, value);
        }
    }
}

/// Text as the type that the setting has.
fn typed(present: Option<&Value>, text: &str) -> Value {
    match present {
        Some(Value::Integer(_)) => text
            .parse()
            .map_or_else(|_not| Value::String(text.to_owned()), Value::Integer),
        // A switch that can be unset has no default.
        Some(Value::Boolean(_)) | None => text
            .parse()
            .map_or_else(|_not| Value::String(text.to_owned()), Value::Boolean),
        Some(Value::Array(_)) => Value::Array(
            text.split(',')
                .map(str::trim)
                .filter(|one| !one.is_empty())
                .map(|one| Value::String(one.to_owned()))
                .collect(),
        ),
        _ => Value::String(text.to_owned()),
    }
}
