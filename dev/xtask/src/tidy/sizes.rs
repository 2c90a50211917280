//! Checks that no source file has more than 500 lines, not counting tests.

use super::{Finding, Tree};

const PRODUCT_LINES_MAX: usize = 500;

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let files = tree.files_ending(".rs").filter(|(path, _)| !holds_only_tests(path));
    let lengths = files.map(|(path, text)| (path, product_lines(text)));
    let long = lengths.filter(|&(_, length)| length > PRODUCT_LINES_MAX);
    long.map(|(path, length)| {
        format!(
            "{path}: {length} lines without tests, but the limit is {PRODUCT_LINES_MAX}; split the file"
        )
    })
    .collect()
}

fn holds_only_tests(path: &str) -> bool {
    path.ends_with("/tests.rs") || path.contains("/tests/")
}

/// Returns the number of lines before the test module.
fn product_lines(text: &str) -> usize {
    let lines: Vec<&str> = text.lines().collect();
    let opens_tests = |pair: &[&str]| {
        pair[0] == "#[cfg(test)]" && pair[1].starts_with("mod ") && pair[1].ends_with('{')
    };
    lines.windows(2).position(opens_tests).unwrap_or(lines.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(product: usize, tests: usize) -> Vec<Finding> {
        let text = format!(
            "{}#[cfg(test)]\nmod tests {{\n{}}}\n",
            "x\n".repeat(product),
            "y\n".repeat(tests)
        );
        check(&Tree::of(&[("crates/a/src/b.rs", &text)]))
    }

    #[test]
    fn tests_do_not_count_as_product_lines() {
        assert_eq!(findings(500, 900), Vec::<Finding>::new());
        assert_eq!(findings(501, 0).len(), 1);
        let long = "x\n".repeat(900);
        assert!(
            check(&Tree::of(&[("a/src/b/tests.rs", &long), ("a/tests/c.rs", &long)])).is_empty()
        );
    }
}
