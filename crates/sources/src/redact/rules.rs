//! Rules as settings have them, and which tenant has which.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use watershed_schema::{InvalidTenant, TenantId};

use super::{Redaction, builtin};

/// The data that must not be stored.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Rules {
    /// The usual secrets: passwords, tokens, cookies, authorization headers, secrets in URLs, card numbers. Those are looked for in texts and
    /// in JSON, also where they are numbers; integers of OTLP and of columns are left alone. Unset, the source decides.
    pub builtin: Option<bool>,
    /// Names whose members, attributes and columns disappear, whatever their case, at any depth; `password` is also the
    /// last part of `user.password`. In texts, a parameter `password=…` loses its value.
    pub keys: Vec<String>,
    /// Patterns that are replaced in text, in order.
    pub patterns: Vec<Pattern>,
}

/// A pattern and what is written over its matches.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Pattern {
    /// A regular expression: <https://docs.rs/regex/latest/regex/#syntax>.
    pub pattern: String,
    /// Up to 256 bytes; `$1` and `$name` are groups of the match, `$$` is a dollar.
    pub replacement: String,
}

/// Section `[redaction]` of the settings. A tenant that is named has its own rules and none of the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Settings {
    /// Remove credentials, cookies, secrets in URLs and card numbers. Unset, it is on for [Sentry's SDKs](sentry.md#secrets) and off for other sources. `false` also keeps the [credentials in database changes](changes.md#credentials).
    pub builtin: Option<bool>,
    /// Keys to remove, at any depth and in any letter case.
    pub keys: Vec<String>,
    /// Regular expressions to replace, each a `pattern` and a `replacement`.
    pub patterns: Vec<Pattern>,
    /// Rules by tenant.
    pub tenants: BTreeMap<String, Rules>,
}

/// Why rules cannot be.
#[derive(Debug, thiserror::Error)]
pub enum InvalidRules {
    /// An event is no event without this column.
    #[error("key {0}: a column of this name must not be dropped")]
    RequiredColumn(String),
    /// It would name everything or nothing.
    #[error("key is empty")]
    EmptyKey,
    /// No regular expression, or too large a one.
    #[error("pattern {pattern}: {reason}")]
    Pattern {
        /// As it was given.
        pattern: String,
        /// The error and its position.
        reason: String,
    },
    /// More bytes than a replacement may have.
    #[error("pattern {pattern}: replacement has {has} bytes, limit {max}")]
    LongReplacement {
        /// As it was given.
        pattern: String,
        /// Bytes of the replacement.
        has: usize,
        /// The limit.
        max: usize,
    },
    /// No name of a tenant.
    #[error("tenant {name}: {reason}")]
    Tenant {
        /// As it was given.
        name: String,
        /// The reason.
        reason: InvalidTenant,
    },
    /// Rules of one tenant.
    #[error("tenant {0}: {1}")]
    OfTenant(TenantId, Box<Self>),
}

/// The rules of every tenant, compiled.
#[derive(Clone, Debug, Default)]
pub struct Redactions {
    others: Option<Compiled>,
    tenants: BTreeMap<TenantId, Option<Compiled>>,
}

/// Rules other than the default ones. `None` removes nothing.
#[derive(Clone, Debug)]
struct Compiled {
    usual: Option<Redaction>,
    strict: Option<Redaction>,
    /// Whether `builtin` is false.
    keeps_secrets: bool,
}

impl Redactions {
    /// Compiles the rules of all tenants.
    ///
    /// # Errors
    /// [`InvalidRules`] that names the tenant, if it is one's, and what is wrong.
    pub fn new(settings: &Settings) -> Result<Self, InvalidRules> {
        let Settings {
            builtin,
            keys,
            patterns,
            tenants,
        } = settings.clone();
        let others = compiled(&Rules {
            builtin,
            keys,
            patterns,
        })?;
        let mut own = BTreeMap::new();
        for (name, rules) in tenants {
            let tenant =
                TenantId::new(&name).map_err(|reason| InvalidRules::Tenant { name, reason })?;
            let compiled = compiled(&rules)
                .map_err(|error| InvalidRules::OfTenant(tenant.clone(), Box::new(error)))?;
            own.insert(tenant, compiled);
        }
        Ok(Self {
            others,
            tenants: own,
        })
    }

    /// Whether a tenant's database changes [lose their credentials](crate::cdc::credentials).
    #[must_use]
    pub fn hides_credentials(&self, tenant: &TenantId) -> bool {
        let compiled = self.tenants.get(tenant).unwrap_or(&self.others);
        !compiled.as_ref().is_some_and(|it| it.keeps_secrets)
    }

    /// The redaction of a tenant's events, if there is any. `is_redacted` is
    /// [that of their source](crate::registry::Source::is_redacted).
    #[must_use]
    pub fn for_tenant(&self, tenant: &TenantId, is_redacted: bool) -> Option<&Redaction> {
        // Most nodes never need it.
        static DEFAULT: LazyLock<Redaction> = LazyLock::new(|| {
            Redaction::strict(&Rules::default()).expect("invariant: the built-in rules are valid")
        });
        match self.tenants.get(tenant).unwrap_or(&self.others) {
            Some(compiled) if is_redacted => compiled.strict.as_ref(),
            Some(compiled) => compiled.usual.as_ref(),
            None => is_redacted.then(|| &*DEFAULT),
        }
    }
}

fn compiled(rules: &Rules) -> Result<Option<Compiled>, InvalidRules> {
    if *rules == Rules::default() {
        return Ok(None);
    }
    let removes =
        rules.builtin != Some(false) || !rules.keys.is_empty() || !rules.patterns.is_empty();
    Ok(Some(Compiled {
        usual: removes.then(|| Redaction::new(rules)).transpose()?,
        strict: removes.then(|| Redaction::strict(rules)).transpose()?,
        keeps_secrets: rules.builtin == Some(false),
    }))
}

/// All keys, in lower case.
pub(super) fn keys(rules: &Rules, has_builtin: bool) -> Vec<String> {
    let builtin = if has_builtin { builtin::KEYS } else { &[] };
    rules
        .keys
        .iter()
        .map(String::as_str)
        .chain(builtin.iter().copied())
        .map(str::to_lowercase)
        .collect()
}

pub(super) fn invalid(pattern: &str, reason: &impl ToString) -> InvalidRules {
    InvalidRules::Pattern {
        pattern: pattern.to_owned(),
        reason: reason.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_has_its_own_rules_or_those_of_all_others() {
        let rules = |key: &str| Rules {
            keys: vec![key.into()],
            ..Rules::default()
        };
        let tenants = [("acme", rules("b")), ("open", Rules::default())]
            .map(|(name, rules)| (name.to_owned(), rules));
        let settings = Settings {
            keys: vec!["a".into()],
            tenants: tenants.into(),
            ..Settings::default()
        };
        let redactions = Redactions::new(&settings).unwrap();
        let of = |name| redactions.for_tenant(&TenantId::new(name).unwrap(), false);
        let drops = |name, key| of(name).unwrap().names.drops(key);
        assert!(
            drops("globex", "a")
                && !drops("globex", "b")
                && drops("acme", "b")
                && !drops("acme", "a")
        );
        assert!(
            of("open").is_none()
                && Redactions::default()
                    .for_tenant(&TenantId::default(), false)
                    .is_none()
        );
    }

    #[test]
    fn what_cannot_be_a_rule_is_named() {
        let reported = |keys: &[&str], patterns: &[(&str, &str)]| {
            let pattern = |(pattern, replacement): &(&str, &str)| Pattern {
                pattern: (*pattern).into(),
                replacement: (*replacement).into(),
            };
            let keys = keys.iter().map(|key| (*key).to_owned()).collect();
            let rules = Rules {
                builtin: Some(false),
                keys,
                patterns: patterns.iter().map(pattern).collect(),
            };
            Redaction::new(&rules).unwrap_err().to_string()
        };
        for column in [
            "id",
            "ID",
            "event_type",
            "event_name",
            "ns",
            "timestamp",
            "day",
            "batch_id",
            "_seq",
        ] {
            assert!(
                reported(&[column], &[]).contains("must not be dropped"),
                "{column}"
            );
        }
        assert_eq!(reported(&[""], &[]), "key is empty");
        assert!(reported(&[], &[("(a", "")]).contains("unclosed group"));
        for empty in ["a*", r"\b", "", "a|", "^$"] {
            assert!(
                reported(&[], &[(empty, "")]).contains("matches empty text"),
                "{empty}"
            );
        }
        assert!(reported(&[], &[("a", &"x".repeat(257))]).contains("257 bytes, limit 256"));
        assert!(reported(&[], &[(r"(?:\pL{1000}){1000}", "")]).contains("size limit"));
        let tenants = BTreeMap::from([("no tenant".to_owned(), Rules::default())]);
        let reported = Redactions::new(&Settings {
            tenants,
            ..Settings::default()
        })
        .unwrap_err()
        .to_string();
        assert!(reported.starts_with("tenant no tenant: "));
    }
}
