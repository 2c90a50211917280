//! Checks that each folder of the crate `remex` imports only the folders below it.
//!
//! `ARCHITECTURE.md` lists the entries of the source directory from top to bottom, in a code block
//! that is marked with the word `layers`. Each line starts with a folder or a file. Tests are exempt.

use std::collections::BTreeMap;

use super::{Finding, Tree, code_block};

const DOCUMENT: &str = "ARCHITECTURE.md";
const SOURCES: &str = "crates/remex/src/";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let Some(layers) = tree.text(DOCUMENT).and_then(listed_layers) else {
        return vec![format!("{DOCUMENT}: no fenced block with the info string `layers`")];
    };
    let exported = exported(tree.text(&format!("{SOURCES}lib.rs")).unwrap_or_default());
    let mut findings = Vec::new();
    for name in layers.keys() {
        if !tree.exists(&format!("{SOURCES}{name}")) && !tree.exists(&format!("{SOURCES}{name}.rs"))
        {
            findings.push(format!("{DOCUMENT}: lists the layer {name}, which does not exist"));
        }
    }
    for (path, text) in tree.files_ending(".rs") {
        let Some(module) = path.strip_prefix(SOURCES) else { continue };
        let name = module.split('/').next().unwrap_or(module).trim_end_matches(".rs");
        if name == "lib" || module.contains("/tests") {
            continue;
        }
        let Some(own) = layers.get(name) else {
            findings.push(format!("{DOCUMENT}: the list of layers lacks {name}"));
            continue;
        };
        for (line, used) in imports(text) {
            let used = exported.get(used).map_or(used, String::as_str);
            if layers.get(used).is_some_and(|layer| layer < own) {
                findings.push(format!(
                    "{path}:{line}: {name} imports {used}, which is above it in {DOCUMENT}"
                ));
            }
        }
    }
    findings
}

/// Returns the position of each layer in the list, by the name of its module.
fn listed_layers(document: &str) -> Option<BTreeMap<&str, usize>> {
    Some(code_block(document, "layers")?.map(first_name).zip(0..).collect())
}

/// Returns the names that `lib.rs` exports, and the module of each.
fn exported(lib: &str) -> BTreeMap<&str, String> {
    let exports = lib.split("pub use ").skip(1).filter_map(|rest| rest.split(';').next());
    let mut names = BTreeMap::new();
    for export in exports {
        let module = export.split("::").next().unwrap_or_default();
        let words = export.split(|sign: char| !sign.is_alphanumeric() && sign != '_');
        let is_type = |word: &&str| word.starts_with(|sign: char| sign.is_uppercase());
        names.extend(words.filter(is_type).map(|word| (word, module.to_owned())));
    }
    names
}

/// Returns the names after `crate::` in a file, with their line numbers. For `use crate::{a,
/// b::c}`, these are `a` and `b`.
fn imports(text: &str) -> Vec<(usize, &str)> {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or(text);
    let mut found = Vec::new();
    for (at, _) in text.match_indices("crate::") {
        let line_start = text[..at].rfind('\n').map_or(0, |end| end + 1);
        if text[line_start..at].contains("//") {
            continue;
        }
        let line = text[..at].matches('\n').count() + 1;
        let path = &text[at + "crate::".len()..];
        match path.strip_prefix('{') {
            Some(group) => found.extend(names_in(group).into_iter().map(|name| (line, name))),
            None => found.push((line, first_name(path))),
        }
    }
    found
}

/// Returns the first name of each path in a group of imports.
fn names_in(group: &str) -> Vec<&str> {
    let (mut names, mut depth, mut start) = (Vec::new(), 0, 0);
    for (at, sign) in group.char_indices() {
        match sign {
            '{' => depth += 1,
            ',' | '}' if depth == 0 => {
                names.push(first_name(group[start..at].trim_start()));
                start = at + 1;
                if sign == '}' {
                    break;
                }
            }
            '}' => depth -= 1,
            _ => {}
        }
    }
    names.retain(|name| !name.is_empty());
    names
}

fn first_name(path: &str) -> &str {
    path.split(|sign: char| !sign.is_alphanumeric() && sign != '_').next().unwrap_or_default()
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
            ("crates/remex/src/lib.rs", LIB),
            ("crates/remex/src/store/mod.rs", "use crate::{Config, Node, disk::{A, B}};"),
            ("crates/remex/src/node/start.rs", "use crate::disk::Files;\nuse crate::node::Stop;"),
            ("crates/remex/src/disk/mod.rs", "use crate::config::Config;"),
            ("crates/remex/src/config.rs", config),
        ]))
    }

    #[test]
    fn imports_of_higher_layers_are_found() {
        assert_eq!(findings("/// See [`crate::node`].\nstruct Config;"), Vec::<Finding>::new());
        let upward = |name: &str, line: usize| {
            format!(
                "crates/remex/src/config.rs:{line}: config imports {name}, which is above it in \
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
        let tree = Tree::of(&[(DOCUMENT, LIST), ("crates/remex/src/new.rs", "")]);
        let found = check(&tree);
        assert_eq!(found.len(), 5, "four layers are missing, one is not listed: {found:?}");
        assert_eq!(check(&Tree::of(&[(DOCUMENT, "# A")])).len(), 1);
    }
}
