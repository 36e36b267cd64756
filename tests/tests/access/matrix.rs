//! Every endpoint with every kind of key. The endpoints come from the generated docs page.

use tonic::Code;
use watershed_client::CreateKeyRequest;
use watershed_tests::needs;
use watershed_tests::until;

use crate::access::common::{ADMIN, Node, WITH_ADMIN, http, id, rights, send, status};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Verdict {
    Allowed,
    Unauthenticated,
    Forbidden,
    NotServed,
}

/// Requests have no body, so a handler that is reached changes nothing.
async fn call(node: &Node, method: &str, path: &str, key: Option<&str>) -> Verdict {
    let mut request = if method == "gRPC" {
        let client = reqwest::Client::builder()
            .no_proxy()
            .tls_built_in_root_certs(false);
        let client = client.http2_prior_knowledge().build().expect("a client");
        client
            .post(format!("{}{path}", node.server.grpc))
            .header("content-type", "application/grpc")
    } else {
        http().request(method.parse().expect("a method"), node.url(path))
    };
    if let Some(key) = key {
        request = request.bearer_auth(key);
    }
    let response = crate::access::common::response(request.header("x-scope-orgid", "acme")).await;
    let code = tonic::Status::from_header_map(response.headers()).map(|status| status.code());
    match (response.status().as_u16(), code) {
        (401, None) => {
            assert_eq!(response.headers()["www-authenticate"], "Bearer");
            Verdict::Unauthenticated
        }
        (200, Some(Code::Unauthenticated)) => Verdict::Unauthenticated,
        (403, None) | (200, Some(Code::PermissionDenied)) => Verdict::Forbidden,
        (404, _) if !path.contains('{') => Verdict::NotServed,
        (405 | 503, _) | (_, Some(Code::Unimplemented | Code::Unavailable)) => Verdict::NotServed,
        _ => Verdict::Allowed,
    }
}

/// A well-formed key with the id of a real one and another secret.
fn with_wrong_secret(key: &str) -> String {
    let digits: Vec<char> = ('0'..='9').chain('A'..='Z').chain('a'..='z').collect();
    let mut text = format!("ws_{}_{}", id(key), "x".repeat(43));
    let sum = crc32fast::hash(text.as_bytes()) as usize;
    text.extend(
        (0..6)
            .rev()
            .map(|place| digits[sum / 62_usize.pow(place) % 62]),
    );
    text
}

#[tokio::test]
async fn every_endpoint_with_every_kind_of_key() {
    let node = Node::start(&[WITH_ADMIN]);
    let expired = node
        .key(CreateKeyRequest {
            expires_in_ms: 1,
            ..rights("admin", "*")
        })
        .await;
    until("the key expires", async || {
        send(&node.client(&expired)).await != Code::Ok
    })
    .await;
    let revoked = node.key(rights("admin", "*")).await;
    node.client(ADMIN)
        .keys()
        .revoke(id(&revoked))
        .await
        .unwrap();
    let wrong = with_wrong_secret(&node.key(rights("admin", "*")).await);
    let mut valid = Vec::new();
    for scope in ["ingest", "query", "edit", "admin"] {
        for tenant in ["acme", "other", "*"] {
            valid.push((scope, tenant, node.key(rights(scope, tenant)).await));
        }
    }
    let page = include_str!("../../../docs/reference/endpoints.md").replace('`', "");
    let rows: Vec<_> = page
        .lines()
        .filter(|line| line.starts_with('|'))
        .skip(2)
        .collect();
    assert!(rows.len() > 70, "{} endpoints", rows.len());
    let mut failures = Vec::new();
    for row in rows {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let (method, path, needs, tenants) = (cells[1], cells[2], cells[3], cells[4]);
        let mut check = async |case: &str, key: Option<&str>, expected| {
            let expected = if needs == "none" {
                Verdict::Allowed
            } else {
                expected
            };
            // Without a policy, its deletion has the status of an unknown path.
            if path == "/v1/policy/delete" {
                let admin = node.client(ADMIN).with_tenant("acme").unwrap();
                admin.policies().apply("{}").await.unwrap();
            }
            let got = call(&node, method, path, key).await;
            if got != expected {
                failures.push(format!("{path}, {case}: {got:?}, not {expected:?}"));
            }
        };
        check("no key", None, Verdict::Unauthenticated).await;
        for (case, key) in [
            ("malformed", "x"),
            ("wrong", &wrong),
            ("expired", &expired),
            ("revoked", &revoked),
        ] {
            check(case, Some(key), Verdict::Unauthenticated).await;
        }
        for (scope, tenant, key) in &valid {
            let has_scope = needs == "any" || [needs, "admin"].contains(scope);
            let has_tenant = *tenant == "*"
                || *tenant == "acme" && tenants == "own"
                || *tenant == "acme" && needs == "any";
            let expected = if has_scope && has_tenant {
                Verdict::Allowed
            } else {
                Verdict::Forbidden
            };
            check(&format!("{scope} for {tenant}"), Some(key), expected).await;
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
    assert_eq!(status(http().get(node.url("/v1/unknown"))).await, 404);
    assert_eq!(status(http().put(node.url("/v1/sql"))).await, 405);
    let unknown = call(&node, "gRPC", "/watershed.v1.LakeService/Unknown", None).await;
    assert_eq!(unknown, Verdict::NotServed);
}

#[tokio::test]
async fn refusal_over_http2_follows_the_end_of_a_small_body() {
    let node = Node::start(&[WITH_ADMIN]);
    let arguments = "--silent --show-error --noproxy * --http2-prior-knowledge --output /dev/null \
        --header x-api-key:wrong --write-out %{http_code},%{size_upload} --data-binary";
    // It exceeds the first window of a stream, so the node has the headers long before its end.
    let body = "x".repeat(100_000);
    for _ in 0..20 {
        let output = needs::program("curl")
            .args(arguments.split_whitespace())
            .args([&body, &node.url("/v1/native")])
            .output()
            .unwrap();
        assert!(
            output.status.success() && output.stdout == b"401,100000",
            "{output:?}"
        );
    }
}
