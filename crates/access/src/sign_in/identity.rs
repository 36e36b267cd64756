//! A person, read from the claims of a provider. No I/O.

use std::collections::BTreeSet;

use serde_json::{Map, Value};

use super::SignInSettings;
use crate::key_request::{NAME_BYTES_MAX, check_name};

pub(super) type Claims = Map<String, Value>;

/// The claims that verify an address: the standard one, and that of Entra ID.
const VERIFICATIONS: [&str; 2] = ["email_verified", "xms_edov"];
const GOOGLE: &str = "https://accounts.google.com";

/// A part that is missing has the reason, for the operator.
pub(crate) struct Identity {
    pub(crate) subject: String,
    /// Only a verified one.
    pub(super) email: Result<String, String>,
    /// That of the address, if the person is a member of it.
    pub(super) domain: Result<String, String>,
    pub(super) groups: Result<Vec<String>, String>,
    /// A readable name that the person may have chosen.
    label: Option<String>,
}

impl Identity {
    /// `sources` are the claims of the ID token, which win, and those of `userinfo`.
    pub(super) fn of(sources: &[Claims], settings: &SignInSettings) -> Self {
        let text = |name: &str| sources.iter().find_map(|claims| text(claims, name));
        let email = email(sources, settings.trust_email);
        let mut labels = ["preferred_username", "email", "name"]
            .into_iter()
            .filter_map(text);
        Self {
            subject: text("sub").unwrap_or_default(),
            domain: (email.clone()).and_then(|email| domain(&email, text("hd"), &settings.issuer)),
            email,
            groups: groups(sources, &settings.groups_claim),
            label: labels.find(|label| check_name(label).is_ok()),
        }
    }

    /// The name of the person's keys. One that is not verified could be another person's, and says so.
    pub(crate) fn name(&self) -> String {
        let cut = |text: &str, bytes| text[..text.floor_char_boundary(bytes)].to_owned();
        let suffix = self.suffix();
        match (&self.email, &self.label) {
            (Ok(email), _) => cut(email, NAME_BYTES_MAX),
            (_, Some(label)) if suffix.len() < NAME_BYTES_MAX => {
                cut(label, NAME_BYTES_MAX - suffix.len()) + &suffix
            }
            _ => cut(&self.subject, NAME_BYTES_MAX),
        }
    }

    /// Whether a key of this name is the person's, whichever label they had at the time.
    pub(crate) fn has_name(&self, name: &str) -> bool {
        name == self.name() || name == self.subject || name.ends_with(&self.suffix())
    }

    fn suffix(&self) -> String {
        format!(" (unverified, subject {})", self.subject)
    }
}

/// Whether `userinfo` can add nothing that a rule needs.
pub(super) fn is_complete(token: &Claims, settings: &SignInSettings) -> bool {
    has_verification(token) && at_path(token, &settings.groups_claim).is_some()
}

fn text(claims: &Claims, name: &str) -> Option<String> {
    let text = claims.get(name)?.as_str()?;
    (!text.is_empty()).then(|| text.to_owned())
}

fn verifications(claims: &Claims) -> impl Iterator<Item = (&'static str, &Value)> {
    (VERIFICATIONS.into_iter()).filter_map(|name| Some((name, claims.get(name)?)))
}

fn has_verification(claims: &Claims) -> bool {
    verifications(claims).next().is_some()
}

fn email(sources: &[Claims], is_trusted: bool) -> Result<String, String> {
    // An address and its verification come from one source.
    let (email, claims) = (sources.iter())
        .filter(|claims| has_verification(claims))
        .chain(sources)
        .find_map(|claims| Some((text(claims, "email")?, claims)))
        .ok_or("the provider sent no claim email; check that oidc.scopes has email")?;
    // Amazon Cognito and Entra ID can send a text.
    let is_true = |value: &Value| *value == true || *value == "true" || *value == "1";
    if let Some((name, value)) = verifications(claims).find(|(_, value)| !is_true(value)) {
        return Err(format!(
            "{email} is not verified: the claim {name} is {value}"
        ));
    }
    if !is_trusted && !has_verification(claims) {
        return Err(format!(
            "{email} is not verified: the provider sent neither email_verified nor xms_edov; if it checks all addresses, set oidc.trust_email"
        ));
    }
    Ok(email)
}

fn domain(email: &str, hosted: Option<String>, issuer: &str) -> Result<String, String> {
    let (_, domain) = (email.rsplit_once('@')).ok_or_else(|| format!("{email} has no domain"))?;
    match hosted {
        _ if issuer != GOOGLE => Ok(domain.to_owned()),
        Some(hosted) if hosted.eq_ignore_ascii_case(domain) => Ok(hosted),
        Some(hosted) => Err(format!(
            "{email} is not in the domain of the claim hd, {hosted}"
        )),
        // Google also verifies the work address with which a private account was registered.
        None => Err(format!(
            "{email} is a private Google account: it has no claim hd"
        )),
    }
}

fn groups(sources: &[Claims], path: &str) -> Result<Vec<String>, String> {
    let is_left_out = |claims: &Claims| {
        (claims.get("_claim_names")).is_some_and(|names| names.get(path).is_some())
    };
    match sources.iter().find_map(|claims| at_path(claims, path)) {
        Some(Value::Array(names)) => Ok((names.iter().filter_map(Value::as_str))
            .map(str::to_owned)
            .collect()),
        Some(Value::String(name)) => Ok(vec![name.clone()]),
        Some(_) => Err(format!(
            "the claim {path} (oidc.groups_claim) is neither a list nor a text"
        )),
        None if sources.iter().any(is_left_out) => Err(format!(
            "the provider sent only a link to the claim {path}, as Entra ID does above 200 groups; let it send fewer"
        )),
        None => {
            let names = BTreeSet::from_iter(sources.iter().flat_map(Claims::keys));
            Err(format!(
                "the provider sent no claim {path} (oidc.groups_claim), only {names:?}"
            ))
        }
    }
}

/// Names may have dots themselves, as in `https://shop.example/roles`.
fn at_path<'a>(claims: &'a Claims, path: &str) -> Option<&'a Value> {
    let below =
        |(at, _): (usize, &str)| at_path(claims.get(&path[..at])?.as_object()?, &path[at + 1..]);
    (claims.get(path)).or_else(|| path.match_indices('.').find_map(below))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(sources: Value, settings: &SignInSettings) -> Identity {
        let sources: Vec<Claims> = serde_json::from_value(sources).unwrap();
        Identity::of(&sources, settings)
    }

    #[test]
    fn domain_needs_hd_only_with_google() {
        let domain = |issuer: &str, hd: Value| {
            let settings = SignInSettings {
                issuer: issuer.to_owned(),
                ..SignInSettings::default()
            };
            let token = json!({ "email": "ann@shop.example", "email_verified": true, "hd": hd });
            let identity = of(json!([token]), &settings);
            assert_eq!(identity.email.unwrap(), "ann@shop.example");
            identity.domain
        };
        let google = |hd| domain("https://accounts.google.com", hd);
        assert_eq!(google(json!("shop.example")).unwrap(), "shop.example");
        assert!(google(Value::Null).unwrap_err().contains("no claim hd"));
        assert!(google(json!("other.example")).is_err());
        assert!(domain("https://shop.okta.example", Value::Null).is_ok());
    }

    #[test]
    fn address_and_verification_come_from_one_source() {
        let trusting = SignInSettings {
            trust_email: true,
            ..SignInSettings::default()
        };
        let email = |sources| of(sources, &SignInSettings::default()).email.ok();
        for claim in VERIFICATIONS {
            let verified = json!({ "email": "a", claim: true });
            assert_eq!(email(json!([verified, { "email": "b" }])).unwrap(), "a");
            assert_eq!(email(json!([{ "email": "b" }, verified])).unwrap(), "a");
            assert_eq!(email(json!([{ claim: true }, { "email": "b" }])), None);
            assert_eq!(email(json!([{ "email": "b" }, { claim: true }])), None);
            let denied = json!([{ "email": "a" }, { "email": "a", claim: false }]);
            assert!(of(denied, &trusting).email.is_err());
        }
    }

    #[test]
    fn groups_claim_is_a_name_or_a_path() {
        let claims = json!([{
            "https://shop.example/roles": ["auth0"],
            "realm_access": { "roles": ["realm"] },
            "resource_access": { "events.shop": { "roles": ["client"] } },
        }]);
        for (path, expected) in [
            ("https://shop.example/roles", Some("auth0")),
            ("realm_access.roles", Some("realm")),
            ("resource_access.events.shop.roles", Some("client")),
            ("realm_access", None),
            ("realm_access.roles.0", None),
        ] {
            let settings = SignInSettings {
                groups_claim: path.to_owned(),
                ..SignInSettings::default()
            };
            let groups = of(claims.clone(), &settings).groups;
            assert_eq!(groups.ok().map(|all| all.concat()).as_deref(), expected);
        }
    }

    #[test]
    fn name_is_valid_and_stays_the_persons_own_with_any_label() {
        let named = |subject: &str, label: &str| {
            let token = json!({ "sub": subject, "preferred_username": label });
            of(json!([token]), &SignInSettings::default())
        };
        for label in ["", "ann", "line\nbreak", &"é".repeat(64), &"a".repeat(300)] {
            for subject in ["eve", &"s".repeat(255)] {
                let name = named(subject, label).name();
                assert!(check_name(&name).is_ok(), "{name}");
                assert!(named(subject, "other").has_name(&name), "{name}");
                assert!(!named("ann", label).has_name(&name), "{name}");
            }
        }
    }
}
