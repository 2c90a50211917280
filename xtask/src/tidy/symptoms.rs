//! Checks that the program still has the messages that the page of symptoms quotes.
//!
//! The first column of its tables has the messages as inline code, with `…` for the parts that vary.

use super::{Finding, Tree};

const PAGE: &str = "docs/how-to/symptoms.md";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let is_program = |path: &str| path.starts_with("crates/") && path.contains("/src/");
    let sources = tree.files_ending(".rs").filter(|(path, _)| is_program(path));
    let sources = sources.filter(|(path, _)| !path.contains("/tests"));
    let code: String = sources.map(|(_, text)| code(text)).collect();
    let mut findings = Vec::new();
    for (number, line) in (1..).zip(tree.text(PAGE).unwrap_or_default().lines()) {
        let Some(cell) = line.strip_prefix('|').and_then(|row| row.split('|').next()) else {
            continue;
        };
        let parts = cell.split('`').skip(1).step_by(2).flat_map(|message| message.split('…'));
        for part in parts.map(str::trim).filter(|part| !code.contains(part)) {
            findings.push(format!("{PAGE}:{number}: no message of the program contains `{part}`"));
        }
    }
    findings
}

/// Returns a file without comments and tests. Lines that continue a string are joined.
fn code(text: &str) -> String {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = text.lines().map(str::trim_start).filter(|line| !line.starts_with("//"));
    lines.collect::<Vec<_>>().join("\n").replace("\\\n", "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_of_the_program_count() {
        let source = "// an old text\nerror(\"the disk {name} \\\n    is very full\");\n\
                      #[cfg(test)]\nmod tests { \"a tested text\" }";
        let findings = |message: &str| {
            let row = format!("| `{message}` | run `remex doctor` |");
            check(&Tree::of(&[(PAGE, &row), ("crates/a/src/lib.rs", source)])).len()
        };
        assert_eq!(findings("the disk … is very full"), 0);
        for message in ["the disk … is full", "an old text", "a tested text"] {
            assert_eq!(findings(message), 1, "{message}");
        }
    }
}
