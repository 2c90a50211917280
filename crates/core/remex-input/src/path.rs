//! The home directory in paths that no shell has expanded: in files, in variables, and in `--option=~/x`.

use std::path::{Component, Path, PathBuf};

/// Replaces `~` or `$HOME` at the start of a path by the home directory.
///
/// A path that exists as it is written stays the same. A node may have its data in a directory named `~`, and
/// must not start with an empty directory instead.
///
/// # Errors
/// Returns the reason why the home directory is unknown.
pub fn expand_home(path: &Path) -> Result<PathBuf, String> {
    if !starts_with_home(path) || path.symlink_metadata().is_ok() {
        return Ok(path.to_owned());
    }
    let home = std::env::home_dir().filter(|home| home.is_absolute());
    let mut parts = path.components();
    parts.next();
    match home {
        Some(home) => Ok(home.components().chain(parts).collect()),
        None => {
            Err("this user has no home directory; set HOME, or write the whole path".to_owned())
        }
    }
}

/// Returns whether a path starts with a name for the home directory.
pub fn starts_with_home(path: &Path) -> bool {
    let Some(Component::Normal(first)) = path.components().next() else { return false };
    ["~", "$HOME", "${HOME}"].iter().any(|name| first == *name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expand_home_replaces_only_a_whole_first_part() {
        let home = std::env::home_dir().unwrap();
        let expand = |text: &str| expand_home(Path::new(text)).unwrap();
        assert_eq!(expand("~"), home);
        for text in ["~/a/b", "~//a/b", "$HOME/a/b", "${HOME}/a/b"] {
            assert_eq!(expand(text), home.join("a/b"), "{text}");
        }
        for text in ["", "./~/a", "/~/a", "a/~", "~a", "$HOMES/a"] {
            assert_eq!(expand(text), Path::new(text));
        }
    }
}
