//! Every property test takes its configuration, and so its seed, from one function.

const BLOCK: &str = concat!("proptest", "!");
const CONFIGURATION: &str = "#![proptest_config(watershed_test_seed::properties(";
/// It would run cases without the macro.
const RUNNER: &str = concat!("Test", "Runner");

pub(super) fn faults(name: &str, text: &str) -> Option<String> {
    let is_seeded = |block: &str| {
        let inside = block.trim_start_matches([' ', '\n', '{', '(']);
        inside.starts_with(CONFIGURATION)
    };
    let is_right = text.split(BLOCK).skip(1).all(is_seeded) && !text.contains(RUNNER);
    (!is_right).then(|| {
        format!("{name}: a property test is a {BLOCK} that starts with {CONFIGURATION}…))]")
    })
}

#[test]
fn property_test_with_its_own_seed_is_found() {
    let right = format!("{BLOCK} {{\n    {CONFIGURATION}1, 8))]\n}}\n");
    assert_eq!(faults("a.rs", &right), None);
    for wrong in [
        format!("{right}{BLOCK} {{\n    #[test]"),
        format!("{BLOCK} {{ #![proptest_config(Config::default())]"),
        format!("{RUNNER}::default()"),
    ] {
        assert!(faults("a.rs", &wrong).is_some(), "{wrong}");
    }
}
