//! The notifications that Alertmanager, webhooks, chats and mail servers get.

use serde_json::{Value, json};
use watershed_test_support::assert_contains;
use watershed_tests::curl;

use crate::alerts::node::{Node, group, leak};
use crate::alerts::programs::{Daemon, Receiver, form};

const HOSTILE: &str = "é\r\nBcc: eve@example.com\r\n\r\n.\r\nRCPT TO:<eve@example.com>\r\n` <!channel> <http://evil.example|*x*> & {{ $value }}";

fn mail_settings(url: &str, password: &str) -> String {
    let login = format!("smtp_user = 'watershed'\nsmtp_password = '{password}'");
    format!(
        "[alerts]\nsmtp_url = '{url}'\nsmtp_from = 'alerts@example.com'\n{}\n\
         destinations.mail = {{ email = ['ann@example.com', 'bob@example.com'], default = true }}\n",
        if password.is_empty() { "" } else { &login }
    )
}

/// Removes the members that identify the sender or the time of sending.
fn content(mut body: Value) -> Value {
    for name in ["groupKey", "externalURL"] {
        body[name].take();
    }
    let alerts = body["alerts"].as_array_mut().unwrap();
    alerts.sort_by_key(|alert| alert["labels"].to_string());
    for alert in alerts {
        alert["fingerprint"].take();
        let link = alert["generatorURL"].as_str().unwrap().split('&');
        alert["generatorURL"] = link.filter(|part| !part.starts_with("to=")).collect();
    }
    body
}

#[tokio::test(flavor = "multi_thread")]
async fn alertmanagers_get_alerts_and_webhooks_get_their_format() {
    let receiver = Receiver::start();
    let managers = ["first", "second"].map(|name| Daemon::alertmanager(&receiver.url(name)));
    let settings = format!(
        "[alerts]\nalertmanagers = ['{}', '{}/']\ndestinations.hook.webhook = '{}'",
        managers[0].url,
        managers[1].url,
        receiver.url("hook")
    );
    let node = Node::start(&settings).await;
    let more = json!({
        "notify": "hook",
        "labels": { "severity": "page", "watershed_tenant": "another", "has.dot": "yes" },
        "annotations": { "summary": "{{ $labels.resource_id }} leaks", "runbook": "mop" },
    });
    node.apply(&group("tanks", &[leak("Leak", more)])).await;
    let steps: [(&[&str], &str, usize); 3] = [
        (&["a", "b"], "a firing, b firing", 2),
        (&["a"], "a resolved, b firing", 1),
        (&["b"], "b resolved", 0),
    ];
    for (tanks, expected, active) in steps {
        node.toggle(tanks).await;
        let ours = receiver.body_with("hook", expected).await;
        for (name, manager) in ["first", "second"].into_iter().zip(&managers) {
            let theirs = receiver.body_with(name, expected).await;
            assert_eq!(form(&ours), form(&theirs));
            assert_eq!(content(ours.clone()), content(theirs));
            let has_all = |alerts: &Value| alerts.as_array().is_some_and(|all| all.len() == active);
            manager.json("/api/v2/alerts", has_all).await;
        }
        assert_eq!(ours["commonLabels"]["watershed_tenant"], "default");
    }
    assert_eq!(receiver.received("hook").len(), steps.len());
    let first = receiver.nth("hook", 0).await;
    let link = first["body"]["alerts"][0]["generatorURL"].as_str().unwrap();
    assert!(link.starts_with(&node.server.http), "{link}");
    assert_contains(&curl::get(link).body, "<html");
    assert_eq!(node.events_of(link), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn text_of_events_stays_text_in_chat_and_mail() {
    let receiver = Receiver::start();
    let url = format!("smtp://{}", receiver.address("starttls"));
    let settings = format!(
        "{}external_url = 'https://events.example.com/ws/'\n\
         destinations.chat = {{ slack = '{}', default = true }}\n\
         destinations.hook = {{ webhook = '{}', default = true }}",
        mail_settings(&url, "secret-of-mail"),
        receiver.url("chat"),
        receiver.url("hook"),
    );
    let node = Node::start_with(&settings, &[("SSL_CERT_FILE", &receiver.authority())]).await;
    let more = json!({ "annotations": { "summary": "{{ $labels.resource_id }}" } });
    let name = "Ein großes Leck, über das alle Bescheid wissen müssen\r\nBcc: eve@example.com";
    node.apply(&group("tanks", &[leak(name, more)])).await;
    node.toggle(&[HOSTILE]).await;

    let alert = &receiver.nth("hook", 0).await["body"]["alerts"][0];
    assert_eq!(alert["annotations"]["summary"], HOSTILE);
    let link = alert["generatorURL"].as_str().unwrap();
    assert_contains(link, "https://events.example.com/ws/console/explore?");
    assert_eq!(node.events_of(link), 1);

    let chat = receiver.nth("chat", 0).await;
    let chat = chat["body"]["text"].as_str().unwrap();
    assert_contains(
        chat,
        "&lt;!channel&gt; &lt;http://evil.example|*x*&gt; &amp;",
    );
    // Its only markup is the state and the link; the rest is within backticks.
    let markup = String::from_iter(chat.split('`').step_by(2));
    assert!(
        markup
            .trim()
            .starts_with("*firing* <https://events.example.com/ws/"),
        "{chat}"
    );
    assert!(markup.trim().ends_with("|Events>"), "{chat}");
    assert_eq!(
        [chat.matches('<').count(), chat.matches('>').count()],
        [1, 1]
    );

    let mail = receiver.nth("mail", 0).await;
    assert_eq!(receiver.received("login")[0]["is_encrypted"], true);
    assert_eq!(mail["sender"], "alerts@example.com");
    assert_eq!(
        mail["recipients"],
        json!(["ann@example.com", "bob@example.com"])
    );
    assert_eq!(
        (&mail["defects"], mail["headers"].get("bcc")),
        (&json!([]), None)
    );
    let subject = format!("[FIRING:1] {} (default)", name.replace("\r\n", "  "));
    assert_eq!(mail["headers"]["subject"], subject);
    let text = mail["body"].as_str().unwrap();
    assert_contains(text, &format!("summary: {}", HOSTILE.replace("\r\n", "  ")));
    assert_contains(
        text,
        "Events: https://events.example.com/ws/console/explore?",
    );

    node.toggle(&[HOSTILE]).await;
    assert_contains(&receiver.nth("chat", 1).await.to_string(), "*resolved*");
    let subject = &receiver.nth("mail", 1).await["headers"]["subject"];
    assert_contains(&subject.to_string(), "[RESOLVED]");
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn mail_needs_the_security_that_its_url_names() {
        let right = "secret-of-mail";
        // Scheme, server, password, whether the certificate is trusted, logins, and the failure.
        let cases = [
            ("smtps", "tls", right, true, true, ""),
            ("smtp+plain", "plain", "", false, false, ""),
            (
                "smtp",
                "plain",
                right,
                true,
                false,
                "does not offer STARTTLS",
            ),
            (
                "smtp",
                "starttls",
                right,
                false,
                false,
                "TLS with the mail server failed",
            ),
            (
                "smtp",
                "starttls",
                "secret-mistyped",
                true,
                true,
                "refused the password",
            ),
        ];
        for (scheme, server, password, is_trusted, logs_in, failure) in cases {
            let receiver = Receiver::start();
            let url = format!("{scheme}://{}", receiver.address(server));
            let trust = [("SSL_CERT_FILE", &*receiver.authority())];
            let trust = &trust[..usize::from(is_trusted)];
            let node = Node::start_with(&mail_settings(&url, password), trust).await;
            node.apply(&group("tanks", &[leak("Leak", json!({}))]))
                .await;
            node.toggle(&["a"]).await;
            if failure.is_empty() {
                assert_contains(&receiver.nth("mail", 0).await.to_string(), "resource_id: a");
            } else {
                let rule = node.rule("Leak", |rule| !rule.warnings.is_empty()).await;
                assert_contains(&rule.warnings[0], failure);
                assert_eq!(receiver.received("mail").len(), 0);
            }
            assert_eq!(!receiver.received("login").is_empty(), logs_in, "{url}");
            assert!(!node.server.log().contains("secret-"));
        }
    }
}
