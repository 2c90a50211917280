//! Checks of the repository that the compiler and clippy do not make.
//!
//! - `crates`: dependencies between crates match the list in `ARCHITECTURE.md`
//! - `layers`: each folder of the crate `remex` imports only the folders below it
//! - `cycles`: the files of the listed crates do not import each other in a cycle
//! - `libraries`: only allowed crates use a library; every crate uses the lints of the workspace
//! - `sizes`: a file has at most 500 lines, without tests
//! - `exhaustive`: new public types can grow without breaking programs
//! - `documents`: links and paths in documents exist
//! - `dialects`: tests that the dialect pages name exist
//! - `limits`: the table of limits has the numbers of the code
//! - `symptoms`: the program has the messages that the page of symptoms quotes
//! - `sources`: modules start with a description; no forgotten markers and unused files
//! - `machine_paths`: no file contains a path of one machine
//! - `packaging`: the files in `deploy` use existing settings and the current version
//!
//! Each check reads a [`Tree`], which contains all files in memory, and returns its findings. The
//! checks search lines of text and do not parse Rust.

mod crates;
mod cycles;
mod dialects;
mod documents;
mod exhaustive;
mod imports;
mod layers;
mod libraries;
mod limits;
mod machine_paths;
mod manifests;
mod packaging;
mod sizes;
mod sources;
mod symptoms;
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
        documents::check,
        dialects::check,
        limits::check,
        symptoms::check,
        sources::check,
        machine_paths::check,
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

    #[test]
    fn repository_has_no_findings() {
        let findings = check(&Tree::read(&crate::commands::root()).unwrap());
        assert!(findings.is_empty(), "{} findings:\n{}", findings.len(), findings.join("\n"));
    }
}
