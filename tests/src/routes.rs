//! The HTTP routes that read events, by their declarations. The general tests need no list of their own.

use serde_json::Value;

/// A row of `docs/reference/endpoints.md`.
pub struct Route {
    pub method: &'static str,
    pub path: &'static str,
    pub cost: &'static str,
    /// The parameter that takes an environment.
    pub environment: Option<&'static str>,
}

/// All of them.
pub fn reading() -> impl Iterator<Item = Route> {
    let rows = include_str!("../../docs/reference/endpoints.md").lines();
    rows.filter_map(
        |row| match Vec::from_iter(row.split('|').map(str::trim))[..] {
            ["", method, path, "query", _, _, cost, environment, ""] if cost != "-" => {
                Some(Route {
                    method,
                    path: path.trim_matches('`'),
                    cost,
                    environment: Some(environment).filter(|name| *name != "-"),
                })
            }
            _ => None,
        },
    )
}

impl Route {
    /// Its example in the OpenAPI document with another range, if it is a `GET` of one.
    #[must_use]
    pub fn example(&self, openapi: &Value, range: &str) -> Option<String> {
        let all =
            openapi["paths"][self.path][self.method.to_lowercase()]["parameters"].as_array()?;
        let has = |name: &str| all.iter().any(|one| one["name"] == name);
        let own = all.iter().filter(|one| {
            !["since", "from", "to"]
                .map(Value::from)
                .contains(&one["name"])
        });
        let pairs = own.filter_map(|one| {
            let (name, value) = (one["name"].as_str()?, one.get("example")?);
            let value = value
                .as_str()
                .map_or_else(|| value.to_string(), str::to_owned);
            Some(format!("&{name}={}", value.replace(' ', "+")))
        });
        let is_of_range = self.method == "GET" && has("since") && !self.path.contains('{');
        is_of_range.then(|| format!("{}?{range}{}", self.path, String::from_iter(pairs)))
    }
}
