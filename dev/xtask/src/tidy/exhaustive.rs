//! Checks that new public types can grow (docs/explanation/decisions/010-growing-public-types.md).

use super::{Finding, Tree};

/// The crates whose public items stay compatible. Each comes after the crates that it re-exports.
pub const PUBLIC_CRATES: &[&str] =
    &["remex-model", "remex-tls", "remex", "remex-client", "remex-http", "remex-dialects"];

/// Of this crate, only the items that `remex-model` exports are public.
const INNER_CRATE: &str = "remex-command";

/// The folder with one folder of frozen files for each release.
pub const RELEASES: &str = "crates/app/remex-cli/tests/releases";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.files_ending(".rs") {
        let ["crates", _, owner, "src", ..] = path.split('/').collect::<Vec<_>>()[..] else {
            continue;
        };
        let is_inner = owner == INNER_CRATE;
        let owner = if is_inner { "remex-model" } else { owner };
        if !PUBLIC_CRATES.contains(&owner) {
            continue;
        }
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for at in 0..lines.len() {
            let Some(name) = exhaustive_type(&lines[at..]) else { continue };
            let exported = if is_inner { exported_name(tree, path, name) } else { Some(name) };
            let Some(name) = exported else { continue };
            if !is_marked(&lines[..at]) && !is_released(tree, owner, name) {
                findings.push(format!(
                    "{path}:{}: the new public type {name} could never grow; give it \
                     `#[non_exhaustive]` or a private field, or a comment `// Exhaustive: REASON`",
                    at + 1
                ));
            }
        }
    }
    findings
}

/// Returns the name under which `remex-model` exports a type of [`INNER_CRATE`], by itself or with its module.
fn exported_name<'a>(tree: &'a Tree, path: &str, name: &'a str) -> Option<&'a str> {
    let files = tree.files_ending(".rs").filter(|(path, _)| path.contains("/remex-model/src/"));
    let uses = files.flat_map(|(_, text)| text.split("pub use remex_command::").skip(1));
    let items =
        uses.filter_map(|rest| rest.split(';').next()).flat_map(|list| list.split([',', '{', '}']));
    items.filter_map(|item| item.trim().rsplit("::").next()).find_map(|item| {
        let (own, exported) = item.split_once(" as ").unwrap_or((item, name));
        let is_module = path.trim_end_matches(".rs").split('/').any(|part| part == own);
        (own == name || own == "*" || is_module).then_some(exported)
    })
}

/// Returns the name of the public enum, or struct without private fields, that starts in the first
/// line. The lint `unreachable_pub` ensures that users can name every type with `pub`.
fn exhaustive_type<'a>(lines: &[&'a str]) -> Option<&'a str> {
    let line = lines.first()?;
    let name = |rest: &'a str| rest.split(|it: char| !it.is_alphanumeric() && it != '_').next();
    if let Some(rest) = line.strip_prefix("pub enum ") {
        return name(rest);
    }
    let rest = line.strip_prefix("pub struct ")?;
    let is_exhaustive = if line.ends_with([';', '}']) {
        let fields = rest.split_once('(').map_or("pub ", |(_, fields)| fields);
        fields.split(", ").all(|field| field.starts_with("pub "))
    } else {
        let body = lines[1..].iter().take_while(|line| !matches!(**line, "}" | ");"));
        let mut fields = body.filter(|line| !line.starts_with(['/', '#']) && line.ends_with(','));
        fields.all(|field| field.starts_with("pub "))
    };
    name(rest).filter(|_| is_exhaustive)
}

/// Returns whether the attributes and comments at the end of `lines` settle how the type grows.
fn is_marked(lines: &[&str]) -> bool {
    let mut head = lines.iter().rev().take_while(|it| !it.is_empty() && !it.ends_with(['}', ';']));
    head.any(|line| *line == "#[non_exhaustive]" || line.starts_with("// Exhaustive: "))
}

/// Returns whether the crate `owner` of a release has a type with this name.
fn is_released(tree: &Tree, owner: &str, name: &str) -> bool {
    let start = format!("uses! {{ {};", owner.replace('-', "_"));
    let mut files = tree.files_ending("/api.rs").filter(|(path, _)| path.starts_with(RELEASES));
    files.any(|(_, text)| {
        let uses = text.lines().skip_while(|line| *line != start).take_while(|line| *line != "}");
        let mut types =
            uses.filter_map(|line| line.strip_prefix("fn f() where ")?.split_once(": "));
        types.any(|(of_type, _)| has_phrase(of_type, name))
    })
}

/// Returns whether a line has a phrase that is not part of a longer word.
fn has_phrase(line: &str, phrase: &str) -> bool {
    line.match_indices(phrase).any(|(start, _)| {
        let before = line[..start].chars().next_back();
        let after = line[start + phrase.len()..].chars().next();
        [before, after].into_iter().flatten().all(|neighbor| !neighbor.is_alphanumeric())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(owner: &str, source: &str) -> usize {
        let api = "uses! { remex;\nfn f() where offline::Old: Send {}\n}\n";
        let files = [
            (&format!("{RELEASES}/a/api.rs")[..], api),
            (&format!("crates/group/{owner}/src/a.rs")[..], source),
        ];
        check(&Tree::of(&files)).len()
    }

    #[test]
    fn new_exhaustive_type_is_found() {
        for source in [
            "pub enum New {\n    A,\n}",
            "pub struct New<'a> {\n    /// A field,\n    pub a: &'a str,\n}",
            "pub struct New(pub u64, pub u64);",
            "pub struct New;",
            "#[non_exhaustive]\npub struct Open;\npub enum New {}",
        ] {
            assert_eq!(findings("remex", source), 1, "{source}");
            assert_eq!(findings("remex-log", source), 0, "{source}");
        }
        assert_eq!(findings("remex-client", "pub enum Old {}"), 1);
    }

    #[test]
    fn type_of_the_inner_crate_is_found_only_if_it_is_exported() {
        for (export, count) in [
            ("{A, New}", 1),
            ("quota::New", 1),
            ("{New as B}", 1),
            ("{quota}", 1),
            ("quota::{A}", 0),
            ("{A as New}", 0),
        ] {
            let files = [
                (
                    "crates/core/remex-model/src/lib.rs",
                    &format!("pub use remex_command::{export};")[..],
                ),
                ("crates/core/remex-command/src/quota.rs", "pub enum New {}"),
            ];
            assert_eq!(check(&Tree::of(&files)).len(), count, "{export}");
        }
    }

    #[test]
    fn released_and_open_types_are_accepted() {
        for source in [
            "pub enum Old {}",
            "pub(crate) enum New {}",
            "#[non_exhaustive]\n#[derive(Debug)]\npub enum New {}",
            "// Exhaustive: a number has no parts.\npub struct New(pub u64);",
            "pub struct New(u64);",
            "pub struct New {\n    pub a: u8,\n    pub(crate) b: u8,\n}",
        ] {
            assert_eq!(findings("remex", source), 0, "{source}");
        }
    }
}
