//! Checks that dependencies between crates match the list in `ARCHITECTURE.md`.
//!
//! The list is a code block that is marked with the word `edges`. It has one line for each crate,
//! for example `remex-state -> remex-engine, remex-model`. Every crate may use `remex-testkit` as a
//! dev-dependency. All other dev-dependencies must be in the list, where those that only tests use follow `; tests:`.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, Tree, code_block, manifests};

const DOCUMENT: &str = "ARCHITECTURE.md";
const TEST_SUPPORT: &str = "remex-testkit";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let (manifests, mut findings) = manifests::read(tree);
    let Some(listed) = tree.text(DOCUMENT).and_then(listed_edges) else {
        findings.push(format!("{DOCUMENT}: no fenced block with the info string `edges`"));
        return findings;
    };
    for name in listed.keys().filter(|name| !manifests.contains_key(*name)) {
        findings.push(format!("{DOCUMENT}: lists the crate {name}, which does not exist"));
    }
    for (name, manifest) in &manifests {
        let Some([allowed, for_tests]) = listed.get(name) else {
            findings.push(format!("{DOCUMENT}: the list of edges lacks the crate {name}"));
            continue;
        };
        let in_workspace = |crates: &BTreeSet<String>| -> BTreeSet<String> {
            crates.iter().filter(|name| manifests.contains_key(*name)).cloned().collect()
        };
        let (normal, mut dev) = (in_workspace(&manifest.normal), in_workspace(&manifest.dev));
        dev.retain(|to| to != TEST_SUPPORT && !for_tests.contains(to));
        let path = &manifest.path;
        for extra in normal.union(&dev).filter(|to| !allowed.contains(*to)) {
            findings.push(format!("{path}: {name} -> {extra} is not an edge in {DOCUMENT}"));
        }
        for missing in allowed.difference(&normal) {
            findings.push(format!("{DOCUMENT}: {name} -> {missing} is listed but not in {path}"));
        }
    }
    findings
}

fn listed_edges(document: &str) -> Option<BTreeMap<String, [BTreeSet<String>; 2]>> {
    let edges = code_block(document, "edges")?.filter_map(|line| line.split_once("->")).map(
        |(from, to)| {
            let lists: [&str; 2] = to.split_once("; tests:").unwrap_or((to, "")).into();
            let names = |list: &str| {
                list.split(',')
                    .map(str::trim)
                    .filter(|name| !name.is_empty())
                    .map(str::to_owned)
                    .collect()
            };
            (from.trim().to_owned(), lists.map(names))
        },
    );
    Some(edges.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(document: &str, low: &str, high: &str) -> Vec<Finding> {
        let low = format!("[package]\nname = \"low\"\n{low}");
        let high = format!("[package]\nname = \"high\"\n{high}");
        let testkit = "[package]\nname = \"remex-testkit\"";
        check(&Tree::of(&[
            (DOCUMENT, document),
            ("crates/low/Cargo.toml", &low),
            ("crates/high/Cargo.toml", &high),
            ("dev/remex-testkit/Cargo.toml", testkit),
        ]))
    }

    const LIST: &str = "# A\n```text edges\nlow ->\nhigh -> low\nremex-testkit ->\n```\n";
    const USES_LOW: &str = "[dependencies]\nlow = { path = \"../low\" }\nserde = \"1\"";

    #[test]
    fn dependencies_must_match_list() {
        assert_eq!(findings(LIST, "", USES_LOW), Vec::<Finding>::new());
        let missing = findings(LIST, "", "");
        assert_eq!(missing.len(), 1, "{missing:?}");
        let upward = findings(LIST, "[dependencies]\nhigh.workspace = true", USES_LOW);
        assert_eq!(
            upward,
            ["crates/low/Cargo.toml: low -> high is not an edge in ARCHITECTURE.md"]
        );
        let hidden = "[target.'cfg(unix)'.dependencies]\nx = { package = \"high\", path = \"\" }";
        assert_eq!(findings(LIST, hidden, USES_LOW), upward);
        assert_eq!(findings("# A", "", USES_LOW).len(), 1);
        assert_eq!(findings("```edges\nlow ->\n```", "", USES_LOW).len(), 2);
    }

    #[test]
    fn dev_dependencies_may_include_testkit() {
        let testkit = "[dev-dependencies]\nremex-testkit.workspace = true";
        assert_eq!(findings(LIST, testkit, USES_LOW), Vec::<Finding>::new());
        assert_eq!(findings(LIST, "[dev-dependencies]\nhigh.workspace = true", USES_LOW).len(), 1);
        let shipped = "[dependencies]\nremex-testkit.workspace = true";
        assert_eq!(findings(LIST, shipped, USES_LOW).len(), 1);
    }
}
