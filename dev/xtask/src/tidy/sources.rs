//! Checks source files for missing module descriptions, unused files, and includes from other crates.

use std::path::Path;

use super::{Finding, Tree};

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.files_ending(".rs") {
        for (number, line) in text.lines().enumerate() {
            if includes_from_outside(path, line) {
                let number = number + 1;
                findings.push(format!(
                    "{path}:{number}: the included file is outside of the crate, so that the crate \
                     does not build once it is packaged or vendored"
                ));
            }
        }
        if is_front_page(path) && !text.starts_with("//!") {
            findings.push(format!(
                "{path}: it must open with `//!`: the idea, the invariants, what is missing"
            ));
        }
        if is_orphan(tree, path) {
            findings.push(format!("{path}: no `mod` line leads to it"));
        }
    }
    findings
}

fn is_front_page(path: &str) -> bool {
    let name = Path::new(path).file_name();
    name.is_some_and(|name| name == "lib.rs" || name == "mod.rs" || name == "main.rs")
}

/// Whether a line includes a file from outside of the crate. Documentation may do this, because a
/// build does not need it.
fn includes_from_outside(path: &str, line: &str) -> bool {
    let Some((_, inside)) = path.split_once("/src/") else { return false };
    let includes = line.contains("include_str!(") || line.contains("include_bytes!(");
    let is_documentation = line.trim_start().starts_with("#[doc");
    includes && !is_documentation && line.matches("../").count() > inside.matches('/').count() + 1
}

/// Whether no file declares this module.
fn is_orphan(tree: &Tree, path: &str) -> bool {
    let Some((root, inside)) = path.split_once("/src/") else { return false };
    if inside.starts_with("bin/") || matches!(inside, "lib.rs" | "main.rs") {
        return false;
    }
    let inside = inside.strip_suffix("/mod.rs").or_else(|| inside.strip_suffix(".rs"));
    let inside = inside.unwrap_or_default();
    let (folder, name) =
        inside.rsplit_once('/').map_or(("", inside), |(folder, name)| (folder, name));
    let parents = match folder {
        "" => vec![format!("{root}/src/lib.rs"), format!("{root}/src/main.rs")],
        folder => vec![format!("{root}/src/{folder}/mod.rs"), format!("{root}/src/{folder}.rs")],
    };
    let declaration = format!("mod {name};");
    let declares = |text: &str| {
        let mut lines = text.lines().map(str::trim);
        lines.any(|line| line.ends_with(&declaration) && !line.starts_with("//"))
    };
    !parents.iter().any(|parent| tree.text(parent).is_some_and(declares))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_module_description_is_found() {
        let tree = Tree::of(&[("crates/a/src/lib.rs", "mod b;"), ("crates/a/src/b.rs", "")]);
        assert_eq!(check(&tree).len(), 1);
    }

    #[test]
    fn include_from_outside_is_found() {
        let text =
            |ups: &str| format!("//! Front.\nconst A: &str = include_str!(\"{ups}a.md\");\n");
        let count = |ups| check(&Tree::of(&[("crates/a/src/lib.rs", &text(ups))])).len();
        assert_eq!((count(""), count("../"), count("../../")), (0, 0, 1));
    }

    #[test]
    fn undeclared_module_is_found() {
        let files = [
            ("crates/a/src/lib.rs", "//! Front.\npub mod b;\n// mod c;\n"),
            ("crates/a/src/b/mod.rs", "//! Front.\n#[cfg(test)]\nmod tests;\n"),
            ("crates/a/src/b/tests.rs", ""),
            ("crates/a/src/c.rs", ""),
            ("crates/a/tests/d/e.rs", ""),
        ];
        assert_eq!(check(&Tree::of(&files)), ["crates/a/src/c.rs: no `mod` line leads to it"]);
    }
}
