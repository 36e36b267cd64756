//! Runs the tests of the web console and its HTTP endpoints, which are in `tests/console` and drive Chromium.

use std::path::Path;
use std::process::Command;

fn run(suite: &str) {
    run_with(suite, &[]);
}

fn run_with(suite: &str, environment: &[(&str, &Path)]) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("console/{suite}.test.mjs"));
    let status = Command::new("node")
        .arg("--test-reporter=spec")
        .arg(file)
        .env("CARGO_TARGET_DIR", watershed_tests::target())
        .envs(environment.iter().copied())
        .status()
        .expect("node is installed");
    assert!(status.success(), "{suite}.test.mjs failed");
}

#[test]
fn api() {
    run("api");
}

#[test]
fn connect() {
    run("connect");
}

#[test]
fn dashboards() {
    run("dashboards");
}

#[test]
fn figures() {
    run("figures");
}

#[test]
fn hostile() {
    run("hostile");
}

#[test]
fn keys() {
    run("keys");
}

#[test]
fn logic() {
    run("logic");
}

#[test]
fn meters() {
    run("meters");
}

#[test]
fn models() {
    run("models");
}

#[test]
fn patterns() {
    run("patterns");
}

#[test]
fn policies() {
    run("policies");
}

#[test]
fn policy_changes() {
    run("policy-changes");
}

#[test]
fn policy_previews() {
    run("policy-previews");
}

#[test]
fn policy_upgrade() {
    let dir = tempfile::tempdir().expect("a folder");
    let released = watershed_tests::released::binary("7679caa", dir.path().join("released"));
    run_with("policy-upgrade", &[("RELEASED_BINARY", &released)]);
}

#[test]
fn reload() {
    run("reload");
}

#[test]
fn rows() {
    run("rows");
}

#[test]
fn sampling() {
    run("sampling");
}

#[test]
fn sentry() {
    run("sentry");
}

#[test]
fn sentry_setups() {
    run("sentry-setups");
}

#[test]
fn services() {
    run("services");
}

#[test]
fn sign_in() {
    run("sign-in");
}

#[test]
fn source_maps() {
    run("source-maps");
}

#[test]
fn usage() {
    run("usage");
}

#[test]
fn views() {
    run("views");
}

#[test]
fn visitor() {
    run("visitor");
}

mod long {
    use super::*;

    #[test]
    fn accessibility() {
        run("accessibility");
    }

    #[test]
    fn alerts() {
        run("alerts");
    }

    #[test]
    fn chart() {
        run("chart");
    }

    #[test]
    fn cluster() {
        run("cluster");
    }

    #[test]
    fn dashboards_editing() {
        run("dashboards-editing");
    }

    #[test]
    fn design() {
        run("design");
    }

    #[test]
    fn desk() {
        run("desk");
    }

    #[test]
    fn desk_sentry() {
        run("desk-sentry");
    }

    #[test]
    fn errors() {
        run("errors");
    }

    #[test]
    fn jobs() {
        run("jobs");
    }

    #[test]
    fn keep() {
        run("keep");
    }

    #[test]
    fn logs() {
        run("logs");
    }

    #[test]
    fn metrics() {
        run("metrics");
    }

    #[test]
    fn page() {
        run("page");
    }

    #[test]
    fn persons() {
        run("persons");
    }

    #[test]
    fn proxy() {
        run("proxy");
    }

    #[test]
    fn replay() {
        run("replay");
    }

    #[test]
    fn scale() {
        run("scale");
    }

    #[test]
    fn shop() {
        run("shop");
    }

    #[test]
    fn usage_upgrade() {
        let dir = tempfile::tempdir().expect("a folder");
        let released = watershed_tests::released::binary("7679caa", dir.path().join("released"));
        run_with("usage-upgrade", &[("RELEASED_BINARY", &released)]);
    }

    #[test]
    fn vitals() {
        run("vitals");
    }
}
