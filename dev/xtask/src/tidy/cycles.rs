//! Checks that the files of a crate do not import each other in a cycle.
//!
//! A file may import from the modules that contain it, because a folder often spreads the methods
//! of the type in its `mod.rs` over several files. Tests are exempt.

use std::collections::BTreeSet;

use super::imports::{Import, Module, imports};
use super::{Finding, Tree};

/// The crates that have no cycle and must stay so.
const CRATES: &[&str] = &[
    "app/remex-cli",
    "core/remex-consensus",
    "app/remex-daemon",
    "api/remex-dialects",
    "core/remex-engine",
    "api/remex-etcd",
    "api/remex-http",
    "core/remex-input",
    "api/remex-migrate",
    "node/remex-ops",
    "api/remex-server",
    "core/remex-state",
    "node/remex-tls",
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    CRATES.iter().filter_map(|name| check_crate(tree, name)).collect()
}

/// Describes the first cycle of a crate.
fn check_crate(tree: &Tree, name: &str) -> Option<Finding> {
    let mut imports = imports(tree, &format!("crates/{name}/src/"));
    imports.retain(|import| !import.from.starts_with(&import.to));
    let mut visited = BTreeSet::new();
    let cycle = imports
        .iter()
        .find_map(|import| find_cycle(&imports, &import.from, &mut Vec::new(), &mut visited))?;
    let places: Vec<_> = cycle.iter().map(|it| format!("{}:{}", it.file, it.line)).collect();
    Some(format!("{}: these imports form a cycle", places.join(", ")))
}

/// Searches depth first from `module`, to which the imports in `path` have led.
fn find_cycle<'a>(
    imports: &'a [Import<'a>],
    module: &'a Module<'a>,
    path: &mut Vec<&'a Import<'a>>,
    visited: &mut BTreeSet<&'a Module<'a>>,
) -> Option<Vec<&'a Import<'a>>> {
    if !visited.insert(module) {
        let start = path.iter().position(|import| import.from == *module)?;
        return Some(path.split_off(start));
    }
    imports.iter().filter(|import| import.from == *module).find_map(|import| {
        path.push(import);
        let cycle = find_cycle(imports, &import.to, path, visited);
        path.pop();
        cycle
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(last: &str) -> Option<Finding> {
        let tree = Tree::of(&[
            ("crates/x/src/lib.rs", "pub use b::B;"),
            ("crates/x/src/a.rs", "use crate::{B, c::d::D};"),
            ("crates/x/src/b.rs", "use crate::c::C;"),
            ("crates/x/src/c/mod.rs", "use self::d::D;"),
            ("crates/x/src/c/d.rs", last),
        ]);
        check_crate(&tree, "x")
    }

    #[test]
    fn cycle_is_reported_with_its_imports() {
        let expected = "crates/x/src/b.rs:1, crates/x/src/c/mod.rs:1, crates/x/src/c/d.rs:2: \
                        these imports form a cycle";
        assert_eq!(finding("\nuse crate::B;").as_deref(), Some(expected));
    }

    #[test]
    fn file_may_import_from_its_parent() {
        assert_eq!(finding("use super::C;"), None);
    }
}
