//! The rights of an identity. No I/O.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use watershed_schema::proto::CreateKeyRequest;

use crate::rights::{ADMIN, ALL, AUDIT_TENANT};

/// One of `group`, `domain` and `email`, and the rights that it gives.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SignInRule {
    group: String,
    domain: String,
    email: String,
    tenants: Vec<String>,
    scopes: Vec<String>,
}

/// A person, as the provider describes them.
pub(super) struct Identity {
    pub(super) subject: String,
    /// Only one that the provider has verified.
    email: Option<String>,
    groups: Vec<String>,
}

impl Identity {
    pub(super) fn of(claims: &Map<String, Value>, groups_claim: &str) -> Self {
        let text = |name: &str| claims.get(name)?.as_str().map(str::to_owned);
        // Amazon Cognito sends a text.
        let is_verified = claims
            .get("email_verified")
            .is_some_and(|value| *value == true || *value == "true");
        let groups = match claims.get(groups_claim) {
            Some(Value::Array(names)) => names
                .iter()
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect(),
            _ => Vec::from_iter(text(groups_claim)),
        };
        Self {
            subject: text("sub").unwrap_or_default(),
            email: text("email").filter(|_| is_verified),
            groups,
        }
    }

    /// The name of the person's keys. An address that is not verified could be another person's.
    pub(super) fn name(&self) -> &str {
        let name = self.email.as_ref().unwrap_or(&self.subject);
        &name[..name.floor_char_boundary(crate::keys::NAME_BYTES_MAX)]
    }
}

impl SignInRule {
    pub(super) fn check(&self) -> anyhow::Result<()> {
        let conditions = [&self.group, &self.domain, &self.email]
            .into_iter()
            .filter(|text| !text.is_empty());
        anyhow::ensure!(
            conditions.count() == 1,
            "needs exactly one of group, domain and email"
        );
        anyhow::ensure!(
            !self.domain.contains(['@', '*']),
            "domain: must be a whole name such as shop.example"
        );
        let (scopes, tenants) = (self.scopes.clone(), self.tenants.clone());
        crate::keys::validate(
            CreateKeyRequest {
                scopes,
                tenants,
                ..CreateKeyRequest::default()
            },
            0,
        )?;
        Ok(())
    }

    fn matches(&self, identity: &Identity) -> bool {
        let email = identity.email.as_deref();
        let domain = email.and_then(|email| Some(email.rsplit_once('@')?.1));
        let is_equal = |own: &str, other: Option<&str>| {
            !own.is_empty() && other.is_some_and(|other| other.eq_ignore_ascii_case(own))
        };
        !self.group.is_empty() && identity.groups.contains(&self.group)
            || is_equal(&self.domain, domain)
            || is_equal(&self.email, email)
    }
}

/// The scopes and the tenants. A key has one set of scopes, so the first rule that matches gives them,
/// and later ones add only tenants in which they allow as much.
pub(super) fn rights(
    rules: &[SignInRule],
    identity: &Identity,
) -> Option<(Vec<String>, Vec<String>)> {
    let matching = Vec::from_iter(rules.iter().filter(|rule| rule.matches(identity)));
    let scopes = matching.first()?.scopes.clone();
    let has = |list: &[String], entry: &str| list.iter().any(|own| own == entry);
    let allows = |rule: &&SignInRule| {
        has(&rule.scopes, ADMIN) || scopes.iter().all(|scope| has(&rule.scopes, scope))
    };
    let mut tenants = Vec::from_iter(
        matching
            .into_iter()
            .filter(allows)
            .flat_map(|rule| rule.tenants.clone()),
    );
    tenants.retain(|tenant| tenant != AUDIT_TENANT || has(&scopes, ADMIN));
    if has(&tenants, ALL) {
        tenants = vec![ALL.to_owned()];
    }
    Some((scopes, tenants))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn rules_give_no_right_that_none_of_them_has() {
        let rules: Vec<SignInRule> = serde_json::from_value(json!([
            { "group": "ops", "tenants": ["a"], "scopes": ["admin"] },
            { "domain": "shop.example", "tenants": ["b"], "scopes": ["query"] },
            { "email": "ann@shop.example", "tenants": ["c"], "scopes": ["query", "edit"] },
        ]))
        .unwrap();
        let of = |claims: Value| {
            let found = rights(&rules, &Identity::of(claims.as_object().unwrap(), "groups"));
            found.map(|(scopes, tenants)| format!("{} in {}", scopes.join(","), tenants.join(",")))
        };
        let verified = |email: &str, groups: Value| {
            of(json!({ "email": email, "email_verified": true, "groups": groups }))
        };
        assert_eq!(
            verified("Ann@Shop.example", json!(["ops"])).unwrap(),
            "admin in a"
        );
        assert_eq!(
            verified("ann@shop.example", json!([""])).unwrap(),
            "query in b,c"
        );
        assert_eq!(verified("", json!("ops")).unwrap(), "admin in a");
        for email in [
            "ann@myshop.example",
            "ann@shop.example.org",
            "shop.example",
            "ann@shop.example@x",
            "",
        ] {
            assert_eq!(verified(email, json!(["", "OPS"])), None, "{email}");
        }
        assert_eq!(of(json!({ "email": "ann@shop.example" })), None);
        assert_eq!(
            of(json!({ "email": "ann@shop.example", "email_verified": "false" })),
            None
        );
    }
}
