//! Checks of the structure of the repository that the compiler, clippy and `cargo deny` do not make.
//!
//! - `crates`: dependencies between crates match the list in `ARCHITECTURE.md`
//! - `layers`: each folder of the crate `remex` imports only the folders below it
//! - `cycles`: the files of the listed crates do not import each other in a cycle
//! - `libraries`: only allowed crates use a library; every crate uses the lints of the workspace
//! - `sizes`: a file has at most 500 lines, without tests
//! - `exhaustive`: new public types can grow without breaking programs
//! - `links`: links between documents lead to a file and a heading
//! - `sources`: modules start with a description; no file is unused
//! - `packaging`: the files in `deploy` use existing settings and the current version
//!
//! Each check reads a [`Tree`], which contains all files in memory, and returns its findings. The
//! checks search lines of text and do not parse Rust.

mod crates;
mod cycles;
mod exhaustive;
mod imports;
mod layers;
mod libraries;
mod links;
mod manifests;
mod packaging;
mod sizes;
mod sources;
mod tree;

pub use exhaustive::{PUBLIC_CRATES, RELEASES};
pub use tree::Tree;

/// A description of one problem, with its file.
pub type Finding = String;

/// Runs every check.
pub fn check(tree: &Tree) -> Vec<Finding> {
    let checks = [
        crates::check,
        layers::check,
        cycles::check,
        libraries::check,
        sizes::check,
        exhaustive::check,
        links::check,
        sources::check,
        packaging::check,
    ];
    checks.iter().flat_map(|check| check(tree)).collect()
}

/// Returns the lines of the first code block whose opening line contains the word `name`.
fn code_block<'a>(document: &'a str, name: &str) -> Option<impl Iterator<Item = &'a str>> {
    let mut lines = document.lines();
    lines.find(|line| {
        line.strip_prefix("```")
            .is_some_and(|info| info.split_whitespace().any(|word| word == name))
    })?;
    Some(lines.take_while(|line| !line.starts_with("```")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repository_has_no_findings() {
        let findings = check(&Tree::read(&crate::commands::root()).unwrap());
        assert!(findings.is_empty(), "{} findings:\n{}", findings.len(), findings.join("\n"));
    }
}
