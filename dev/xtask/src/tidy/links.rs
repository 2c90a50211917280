//! Checks that each relative link in a document leads to a file, and its anchor to a heading.

use super::{Finding, Tree};

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.files_ending(".md") {
        for (number, line) in prose(text) {
            let at = format!("{path}:{number}");
            for link in links(line) {
                if let Some(reason) = broken_link(tree, path, link) {
                    findings.push(format!("{at}: the link {link} {reason}"));
                }
            }
        }
    }
    findings
}

/// Returns the lines outside of code blocks, with their numbers.
fn prose(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut fenced = false;
    text.lines().enumerate().filter_map(move |(index, line)| {
        let fence = line.trim_start().starts_with("```");
        fenced ^= fence;
        (!fenced && !fence).then_some((index + 1, line))
    })
}

fn links(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(link, _)| link)
}

/// Returns why a link is broken, or `None` if it works or leaves the repository.
fn broken_link(tree: &Tree, document: &str, link: &str) -> Option<String> {
    if link.contains("://") || link.starts_with("mailto:") {
        return None;
    }
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() { Some(document.to_owned()) } else { resolve(document, file) };
    let Some(target) = target.filter(|target| tree.exists(target)) else {
        return Some("leads to no file".to_owned());
    };
    if anchor.is_empty() || !target.ends_with(".md") {
        return None;
    }
    let headings = prose(tree.text(&target)?).filter(|(_, line)| line.starts_with('#'));
    let known = headings.map(|(_, line)| slug(line)).any(|slug| slug == anchor);
    (!known).then(|| format!("names no heading of {target}"))
}

/// Returns the path that a relative link refers to, or `None` if it leaves the repository.
fn resolve(document: &str, link: &str) -> Option<String> {
    let folder = document.rsplit_once('/').map_or("", |(folder, _)| folder);
    let mut parts: Vec<&str> = folder.split('/').filter(|part| !part.is_empty()).collect();
    for part in link.split('/') {
        match part {
            "" | "." => {}
            ".." => drop(parts.pop()?),
            part => parts.push(part),
        }
    }
    Some(parts.join("/"))
}

/// Returns the anchor of a heading, as GitHub generates it.
fn slug(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = text.chars().filter(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
    kept.map(|c| if c == ' ' { '-' } else { c }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(text: &str) -> Vec<Finding> {
        check(&Tree::of(&[("docs/a.md", text), ("docs/b.md", "# B\n\n## Two words, and `code`\n")]))
    }

    #[test]
    fn broken_links_are_found() {
        let good = "[x](b.md) [x](./b.md#two-words-and-code) [x](../docs/b.md) [x](https://x.y/z)";
        assert_eq!(findings(good), Vec::<Finding>::new());
        for bad in ["[x](c.md)", "[x](b.md#three)", "[x](../../outside.md)", "[x](#nowhere)"] {
            assert_eq!(findings(bad).len(), 1, "{bad}");
        }
    }
}
