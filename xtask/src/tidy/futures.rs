//! The public async functions of the server's libraries return boxed futures, which keeps their code
//! in their own crate.

const CRATES: &[&str] = &[
    "lake",
    "catalog",
    "cluster",
    "peer",
    "actors",
    "streams",
    "storage",
    "access",
    "backup",
    "reports",
    "service",
    "query",
    "execution",
];

/// One for each that is not boxed. A generic function is compiled by its callers in any case.
pub(super) fn faults(name: &str, text: &str) -> Vec<String> {
    let is_inside = |own: &&str| name.starts_with(&format!("crates/{own}/src/"));
    if !CRATES.iter().any(is_inside) {
        return Vec::new();
    }
    let fault = |(at, found): (usize, &str)| {
        let signature = text[at + found.len()..].split("{\n").next()?;
        let (function, rest) = signature.split_at(signature.find(['<', '('])?);
        let owner = text[..at].rsplit("\nimpl").next()?;
        let owner = owner.lines().next().unwrap_or_default();
        let has_types = |generics: &str| generics.starts_with('<') && !generics.starts_with("<'");
        let above = text[..at].trim_end().lines().next_back();
        let is_boxed = above.is_some_and(|line| line.contains("#[boxed"));
        // The macro cannot name the lifetime of such an owner.
        let borrows = owner.contains("<'_>") && rest.starts_with("(self");
        let is_generic = has_types(owner) || has_types(rest) || rest.contains("impl ");
        (!is_generic && !borrows && !is_boxed)
            .then(|| format!("{name}: {function} needs #[boxed] of watershed_supervision"))
    };
    Vec::from_iter(text.match_indices("pub async fn ").filter_map(fault))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_public_function_that_is_neither_generic_nor_boxed_is_a_fault() {
        let text = "pub async fn plain<'a>(a: &'a u8) {\n}\n#[boxed]\npub async fn right() {\n}\n\
            pub async fn generic<T>() {\n}\npub async fn with(f: impl Fn()) {\n}\nasync fn own() {\n}\n\
            impl<T> A<T> {\npub async fn of(&self) {\n}";
        assert_eq!(
            faults("crates/lake/src/a.rs", text),
            ["crates/lake/src/a.rs: plain needs #[boxed] of watershed_supervision"]
        );
        assert!(faults("crates/client/src/a.rs", text).is_empty());
    }
}
