//! Removes the links of the installed manual to files that only the repository has, such as source code.

use std::fs;
use std::path::Path;

/// Rewrites all Markdown pages below a folder.
pub(super) fn remove_dead(folder: &Path) -> anyhow::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            remove_dead(&path)?;
        } else if path.extension().is_some_and(|extension| extension == "md") {
            let page = fs::read_to_string(&path)?;
            fs::write(&path, without_dead(&page, |file| folder.join(file).exists()))?;
        }
    }
    Ok(())
}

fn without_dead(page: &str, exists: impl Fn(&str) -> bool) -> String {
    let mut done = String::new();
    let mut rest = page;
    while let Some((before, after)) = rest.split_once("](")
        && let Some((link, after)) = after.split_once(')')
    {
        let file = link.split('#').next().unwrap_or_default();
        let is_dead = !file.is_empty() && !file.contains(':') && !exists(file);
        match before.rsplit_once('[') {
            Some((prose, label)) if is_dead => {
                let file = file.trim_start_matches("../");
                done.push_str(&format!("{prose}{label} (`{file}` in the repository)"));
            }
            _ => done.push_str(&format!("{before}]({link})")),
        }
        rest = after;
    }
    done + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_link_to_a_missing_file_becomes_text() {
        let kept = "[a](a.md#top), [b](#b), [c](https://example.org) and ";
        let page = format!("{kept}[the code](../../dev/a.rs#x).");
        let expected = format!("{kept}the code (`dev/a.rs` in the repository).");
        assert_eq!(without_dead(&page, |file| file == "a.md"), expected);
    }
}
