//! Runs the suites in `tests/console` that drive a browser: Chromium, unless the module names another.

use crate::scripts::run_suite;

fn run(suite: &str) {
    run_suite(suite, true, &[]);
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
fn delivery() {
    run("delivery");
}

#[test]
fn every_view() {
    run("every-view");
}

#[test]
fn figures() {
    run("figures");
}

#[test]
fn health() {
    run("health");
}

#[test]
fn hosts() {
    run("hosts");
}

#[test]
fn hostile() {
    run("hostile");
}

#[test]
fn joins() {
    run("joins");
}

#[test]
fn keys() {
    run("keys");
}

#[test]
fn lines() {
    run("lines");
}

#[test]
fn models() {
    run("models");
}

#[test]
fn navigation() {
    run("navigation");
}

#[test]
fn policy_page() {
    run("policy-page");
}

#[test]
fn prepared() {
    run("prepared");
}

#[test]
fn rows() {
    run("rows");
}

#[test]
fn sentry() {
    run("sentry");
}

#[test]
fn shown() {
    run("shown");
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
fn storage() {
    run("storage");
}

#[test]
fn tenants() {
    run("tenants");
}

#[test]
fn unseen() {
    run("unseen");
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

#[test]
fn work() {
    run("work");
}

#[test]
fn workers() {
    run("workers");
}

mod long {
    use super::*;

    macro_rules! suites_in {
        ($engine:literal) => {
            suites_in!($engine: delivery, navigation, page, queue, tour, visitor);
        };
        ($engine:literal: $($suite:ident),*) => {
            $(#[test]
            fn $suite() {
                let engine = std::path::Path::new($engine);
                crate::scripts::run_suite(stringify!($suite), true, &[("ENGINE", engine)]);
            })*
        };
    }
    mod firefox;
    mod webkit;

    #[test]
    fn accessibility() {
        run("accessibility");
    }

    #[test]
    fn alerts() {
        run("alerts");
    }

    #[test]
    fn bundlers() {
        run("bundlers");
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
    fn drills() {
        run("drills");
    }

    #[test]
    fn drills_queries() {
        run("drills-queries");
    }

    #[test]
    fn bugs_engines() {
        run("bugs-engines");
    }

    #[test]
    fn engines() {
        run("engines");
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
    fn queue() {
        run("queue");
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
    fn server_rendered() {
        run("server-rendered");
    }

    #[test]
    fn shop() {
        run("shop");
    }

    #[test]
    fn tour() {
        run("tour");
    }

    #[test]
    fn vitals() {
        run("vitals");
    }
}
