//! The rights of an identity. No I/O.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use watershed_schema::proto::CreateKeyRequest;

use super::identity::Identity;
use crate::rights::{ADMIN, ALL, AUDIT_TENANT};

/// The groups of a person that the log shows.
const LOGGED_GROUPS_MAX: usize = 30;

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
        crate::key_request::validate(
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
        let is_equal = |own: &str, other: &Result<String, String>| {
            !own.is_empty() && (other.as_ref()).is_ok_and(|other| other.eq_ignore_ascii_case(own))
        };
        let is_member = |groups: &Vec<String>| groups.contains(&self.group);
        !self.group.is_empty() && identity.groups.as_ref().is_ok_and(is_member)
            || is_equal(&self.domain, &identity.domain)
            || is_equal(&self.email, &identity.email)
    }

    /// The reason why no rule of this one's kind matches.
    fn mismatch(&self, identity: &Identity) -> String {
        let listed = |groups: Vec<String>| {
            let first = &groups[..groups.len().min(LOGGED_GROUPS_MAX)];
            format!("one of the person's {} groups {first:?}", groups.len())
        };
        let (kind, own) = match self {
            _ if !self.email.is_empty() => ("email", identity.email.clone()),
            _ if !self.domain.is_empty() => ("domain", identity.domain.clone()),
            _ => ("group", identity.groups.clone().map(listed)),
        };
        match own {
            Ok(own) => format!("{kind} rules: none has {own}"),
            Err(reason) => format!("{kind} rules: {reason}"),
        }
    }
}

/// The reasons why no rule matches, one for each kind of rule that there is.
pub(super) fn mismatches(rules: &[SignInRule], identity: &Identity) -> String {
    let reasons = BTreeSet::from_iter(rules.iter().map(|rule| rule.mismatch(identity)));
    Vec::from_iter(reasons).join(". ")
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
    use serde_json::{Value, json};

    use super::*;
    use crate::SignInSettings;

    #[test]
    fn rules_give_no_right_that_none_of_them_has() {
        let rules: Vec<SignInRule> = serde_json::from_value(json!([
            { "group": "ops", "tenants": ["a"], "scopes": ["admin"] },
            { "domain": "shop.example", "tenants": ["b"], "scopes": ["query"] },
            { "email": "ann@shop.example", "tenants": ["c"], "scopes": ["query", "edit"] },
        ]))
        .unwrap();
        let settings = SignInSettings {
            groups_claim: "groups".to_owned(),
            ..SignInSettings::default()
        };
        let of = |claims: Value| {
            let claims = [serde_json::from_value(claims).unwrap()];
            let found = rights(&rules, &Identity::of(&claims, &settings));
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
