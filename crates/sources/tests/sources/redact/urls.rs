//! Secrets in URLs. `tests/console/page.test.mjs` runs the cases of `urls.json` through the script.

use std::sync::LazyLock;

use proptest::prelude::*;
use watershed_schema::Column;
use watershed_sources::redact::Redaction;

use super::{redacted, rules};

static BUILTIN: LazyLock<Redaction> = LazyLock::new(|| rules(true, &[], &[]));

#[test]
fn urls_lose_their_secrets_in_columns_and_in_json() {
    let mut cases: Vec<(String, String)> = serde_json::from_str(include_str!("urls.json")).unwrap();
    cases.push(("token=abc&code=abc&a=1".into(), "token=&code=&a=1".into()));
    for (sent, kept) in cases {
        for column in [Column::HttpUrl, Column::HttpReferrer, Column::ErrorStack] {
            assert_eq!(redacted(&BUILTIN, column, &sent).as_ref(), Some(&kept));
        }
        let [sent, kept] = [sent, kept].map(|url| serde_json::json!({ "url": url }).to_string());
        assert_eq!(redacted(&BUILTIN, Column::Data, &sent), Some(kept));
    }
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(1, 256))]

    #[test]
    fn any_url_keeps_exactly_what_is_no_secret(
        login in "([a-z]{0,4}:[a-z:@%!]{0,6}@)?",
        start in "[?#]",
        parameters in proptest::collection::vec(
            (
                prop_oneof![
                    ("(?i-u)code|key|sig|otp|([a-z]{1,5}[_-])?(token|signature|apikey)", Just(true)),
                    ("utm_[a-f]{1,5}|[a-z]{1,3}_(code|key)s|zip_code|q", Just(false)),
                ],
                "[a-fA-F0-9._~+/=é-]{0,9}",
            ),
            0..5,
        ),
    ) {
        let (mut sent, mut kept) = (format!("https://{login}a.example/{start}"), format!("https://a.example/{start}"));
        for ((name, is_secret), value) in &parameters {
            sent.extend([name.as_str(), "=", value, "&"]);
            kept.extend([name.as_str(), "=", if *is_secret { "" } else { value }, "&"]);
        }
        prop_assert_eq!(redacted(&BUILTIN, Column::HttpUrl, &sent), Some(kept));
    }
}
