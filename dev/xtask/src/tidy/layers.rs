//! Checks that each folder of the crate `remex` imports only the folders below it.
//!
//! `ARCHITECTURE.md` lists the entries of the source directory from top to bottom, in a code block
//! that is marked with the word `layers`. Each line starts with a folder or a file. Tests are exempt.

use std::collections::{BTreeMap, BTreeSet};

use super::imports::{Import, imports, modules};
use super::{Finding, Tree, code_block};

const DOCUMENT: &str = "ARCHITECTURE.md";
const SOURCES: &str = "crates/node/remex/src/";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let Some(lines) = tree.text(DOCUMENT).and_then(|text| code_block(text, "layers")) else {
        return vec![format!("{DOCUMENT}: no fenced block with the info string `layers`")];
    };
    let depths: BTreeMap<&str, usize> =
        lines.filter_map(|line| line.split(['/', '.']).next()).zip(0..).collect();
    let listed: BTreeSet<&str> = depths.keys().copied().collect();
    let existing = modules(tree, SOURCES).filter_map(|(module, _)| module.first().copied());
    let existing: BTreeSet<&str> = existing.collect();

    let mut findings = Vec::new();
    for name in listed.difference(&existing) {
        findings.push(format!("{DOCUMENT}: lists the layer {name}, which does not exist"));
    }
    for name in existing.difference(&listed) {
        findings.push(format!("{DOCUMENT}: the list of layers lacks {name}"));
    }
    for Import { file, line, from, to } in imports(tree, SOURCES) {
        if let (Some(from), Some(to)) = (from.first(), to.first())
            && depths.get(to).zip(depths.get(from)).is_some_and(|(to, from)| to < from)
        {
            findings.push(format!(
                "{file}:{line}: {from} imports {to}, which is above it in {DOCUMENT}"
            ));
        }
    }
    findings.dedup();
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: &str =
        "# A\n```text layers\nstore/ top\nnode/ middle\ndisk/ low\nconfig.rs bottom\n```\n";
    const LIB: &str = "pub use config::Config;\npub use node::{Node, other::Thing};\n";

    fn findings(config: &str) -> Vec<Finding> {
        check(&Tree::of(&[
            (DOCUMENT, LIST),
            ("crates/node/remex/src/lib.rs", LIB),
            ("crates/node/remex/src/store/mod.rs", "use crate::{Config, Node, disk::{A, B}};"),
            ("crates/node/remex/src/node/mod.rs", ""),
            (
                "crates/node/remex/src/node/start.rs",
                "use crate::disk::Files;\nuse crate::node::Stop;",
            ),
            ("crates/node/remex/src/disk/mod.rs", "use crate::config::Config;"),
            ("crates/node/remex/src/config.rs", config),
        ]))
    }

    #[test]
    fn imports_of_higher_layers_are_found() {
        assert_eq!(findings("/// See [`crate::node`].\nstruct Config;"), Vec::<Finding>::new());
        let upward = |name: &str, line: usize| {
            format!(
                "crates/node/remex/src/config.rs:{line}: config imports {name}, which is above it in \
                 ARCHITECTURE.md"
            )
        };
        assert_eq!(findings("use std::fmt;\nuse crate::store::Store;"), [upward("store", 2)]);
        assert_eq!(
            findings("use crate::{a::{b, c}, store::{X, Y}, Thing};"),
            [upward("store", 1), upward("node", 1)]
        );
        assert_eq!(findings("fn f() { crate::disk::open() }"), [upward("disk", 1)]);
        let test = "#[cfg(test)]\nmod tests {\n    use crate::Node;\n}";
        assert_eq!(findings(test), Vec::<Finding>::new());
    }

    #[test]
    fn folders_must_match_list() {
        let tree = Tree::of(&[(DOCUMENT, LIST), ("crates/node/remex/src/new.rs", "")]);
        let found = check(&tree);
        assert_eq!(found.len(), 5, "four layers are missing, one is not listed: {found:?}");
        assert_eq!(check(&Tree::of(&[(DOCUMENT, "# A")])).len(), 1);
    }
}
