//! Documents as people save them, and as they break them.

use proptest::prelude::*;
use watershed_documents::{Span, read};

use crate::{Dashboard, READY_MADE};

#[test]
fn ready_made_dashboards_are_valid_in_every_encoding() {
    for one in READY_MADE {
        let dashboard = one.dashboard();
        dashboard.check().unwrap();
        let json = serde_json::to_string_pretty(&dashboard).unwrap();
        let windows = format!("\u{feff}{}", json.replace('\n', "\r\n\t"));
        let wide = Vec::from_iter(windows.encode_utf16().flat_map(u16::to_le_bytes));
        for bytes in [json.as_bytes(), windows.as_bytes(), &wide] {
            assert_eq!(read::<Dashboard>(bytes).unwrap(), dashboard);
        }
    }
}

#[test]
fn aliases_and_nesting_are_bounded() {
    let level = |n: usize| format!("a{n}: &a{n} [{}], ", format!("*a{}, ", n - 1).repeat(9));
    let aliases = format!("a0: &a0 [x], {}", String::from_iter((1..12).map(level)));
    for inner in [
        aliases,
        format!("a: {}{}", "[".repeat(50_000), "]".repeat(50_000)),
    ] {
        let file = format!("title: t\npanels:\n  - query: {{count: {{{inner}}}}}");
        assert!(read::<Dashboard>(file.as_bytes()).is_err());
    }
}

proptest! {
    #![proptest_config(watershed_test_seed::properties(1, 256))]

    #[test]
    fn a_damaged_file_is_refused_or_survives_storing(at in 0..900_usize, cut in 0..4_usize, text in "[-:{}\\[\\]&*|\"'\n é0a]{0,3}") {
        let mut file = include_bytes!("../dashboards/product.yml").to_vec();
        file.splice(at..at + cut, text.bytes());
        if let Ok(dashboard) = read::<Dashboard>(&file) {
            prop_assert_eq!(read(&serde_json::to_vec(&dashboard).unwrap()), Ok(dashboard));
        }
    }

    #[test]
    fn durations_are_read_as_they_are_written(count in 0..3_000_i64, unit in prop::sample::select(&[1, 1_000, 60_000, 86_400_000][..])) {
        prop_assert_eq!(read(Span(count * unit).to_string().as_bytes()), Ok(Span(count * unit)));
    }
}
