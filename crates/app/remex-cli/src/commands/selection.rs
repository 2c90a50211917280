//! What the argument KEY and the option `--prefix` select, and notes for a selection that is probably a mistake.
//!
//! `--prefix P` has a value. As in `etcdctl`, the option can also stand alone, and then makes KEY a prefix.

use remex_client::{List, Page};
use remex_ops::side_effects::ends_within_name;

use super::warnings;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::shell;

/// The value of `--prefix` if it stands alone. No argument of a process can contain this character.
pub(super) const NO_VALUE: &str = "\0";

/// One key, or all keys with a prefix.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Selection {
    Key(String),
    Prefix(String),
}

impl Selection {
    pub(super) fn new(key: Option<String>, prefix: Option<String>) -> Result<Self, Failure> {
        let (mut keys, mut prefixes) = resolve(Vec::from_iter(key), Vec::from_iter(prefix))?;
        match (keys.pop(), prefixes.pop()) {
            (key, None) => Ok(Self::Key(key.unwrap_or_default())),
            (None, Some(prefix)) => Ok(Self::Prefix(prefix)),
            (Some(key), Some(prefix)) => {
                Err(Failure::usage(format!("'{key}' cannot be used with '--prefix {prefix}'"))
                    .hint("name either one key or one prefix"))
            }
        }
    }
}

/// Returns the keys and the prefixes that the arguments and the `--prefix` options select.
pub(super) fn resolve(
    mut keys: Vec<String>,
    mut prefixes: Vec<String>,
) -> Result<(Vec<String>, Vec<String>), Failure> {
    if prefixes.extract_if(.., |prefix| prefix == NO_VALUE).count() > 0 {
        // An empty shell variable must not select all keys.
        if keys.is_empty() {
            return Err(Failure::usage("a value is required for '--prefix <P>'")
                .hint("write --prefix app/, or --prefix '' for all keys"));
        }
        prefixes.append(&mut keys);
    }
    Ok((keys, prefixes))
}

/// Returns the command that `command` starts, such as `del --prefix`, for a key that looks like a directory or a
/// pattern.
fn command_for_prefix(key: &str, command: &str, globals: &Globals) -> Option<String> {
    Some(globals.suggest(&format!("{command} {}", shell::quoted(meant_prefix(key)?))))
}

/// Like [`command_for_prefix`], for a key that does not exist. It also finds a folder without its slash, such as `app/dev`.
pub(super) async fn command_for_folder(
    key: &str,
    command: &str,
    requester: &Requester<'_>,
) -> Option<String> {
    let globals = requester.globals;
    if let Some(command) = command_for_prefix(key, command, globals) {
        return Some(command);
    }
    let folder = format!("{key}/");
    let list = List {
        limit: Some(1),
        keys_only: true,
        without_count: true,
        consistency: globals.consistency,
        ..List::default()
    };
    // The user may lack the permission for the folder. The command is only advice, so an error just omits it.
    let response = requester.send(&list.call(&folder)).await.ok()?;
    let page: Page = response.json().ok()?;
    if page.items.is_empty() {
        return None;
    }
    command_for_prefix(&folder, command, globals)
}

/// Prints a note if the key of a permission looks like a directory or a pattern.
pub(super) fn note_single_key(key: &str, globals: &Globals) {
    if let Some(prefix) = meant_prefix(key) {
        globals.note(&format!(
            "the permission is only for the key '{key}'; for all keys under it: --prefix {}",
            shell::quoted(prefix)
        ));
    }
}

fn meant_prefix(key: &str) -> Option<&str> {
    before_wildcard(key).or(key.ends_with('/').then_some(key))
}

/// Prints a note if a prefix looks like a pattern.
pub(super) fn note_wildcard(prefix: &str, command: &str, globals: &Globals) {
    note_with_remedy(prefix, globals, |start| globals.suggest(&format!("{command} {start}")));
}

/// Like [`note_wildcard`], but suggests only the option.
pub(super) fn note_wildcard_in_option(prefix: &str, globals: &Globals) {
    note_with_remedy(prefix, globals, |start| format!("--prefix {start}"));
}

/// Prints a note if a permission, a quota or a setting would silently apply to no key, or to sibling folders.
pub(super) fn note_prefix_of_rule(prefix: Option<&str>, globals: &Globals) {
    let Some(prefix) = prefix else { return };
    note_wildcard_in_option(prefix, globals);
    // A rule also applies to future keys, so it does not matter whether a sibling exists.
    if ends_within_name(prefix.as_bytes()) {
        let folder = shell::quoted(&format!("{prefix}/"));
        warnings::print(&[format!(
            "the prefix also selects keys such as '{prefix}2/a'; for only the folder: --prefix {folder}"
        )]);
    }
}

fn note_with_remedy(prefix: &str, globals: &Globals, remedy: impl Fn(&str) -> String) {
    let Some(start) = before_wildcard(prefix) else { return };
    globals.note(&format!(
        "a prefix has no wildcards, so * matches only itself; for all keys that start with \
         '{start}': {}",
        remedy(&shell::quoted(start))
    ));
}

/// Like [`resolve`], with notes, because a watch of the wrong keys looks like one of keys that do not change.
pub(super) fn resolve_for_watch(
    keys: Vec<String>,
    prefixes: Vec<String>,
    globals: &Globals,
) -> Result<(Vec<String>, Vec<String>), Failure> {
    let (keys, prefixes) = resolve(keys, prefixes)?;
    for key in &keys {
        if let Some(command) = command_for_prefix(key, "watch --prefix", globals) {
            globals.note(&format!(
                "watching only the key '{key}'; to watch all keys under it: {command}"
            ));
        }
    }
    prefixes.iter().for_each(|prefix| note_wildcard(prefix, "watch --prefix", globals));
    Ok((keys, prefixes))
}

fn before_wildcard(text: &str) -> Option<&str> {
    text.split_once('*').map(|(start, _)| start)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_without_value_applies_to_the_key_and_never_to_all_keys() {
        let select = |key: Option<&str>, prefix: Option<&str>| {
            Selection::new(key.map(str::to_owned), prefix.map(str::to_owned)).ok()
        };
        assert_eq!(select(Some("a"), None), Some(Selection::Key("a".to_owned())));
        assert_eq!(select(None, Some("a")), Some(Selection::Prefix("a".to_owned())));
        assert_eq!(select(Some("a"), Some(NO_VALUE)), Some(Selection::Prefix("a".to_owned())));
        assert_eq!(select(None, Some(NO_VALUE)), None);
        assert_eq!(select(Some("a"), Some("b")), None);
    }
}
