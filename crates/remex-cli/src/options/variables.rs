//! Values of environment variables that come from a file which no shell has read, as with `docker run --env-file`.

use std::path::Path;

use remex_input::path::expand_home;

/// Returns a value without the quotes around it, and without the line end of Windows.
///
/// A path that exists as it is written stays the same, because a node may already have its data there.
pub(crate) fn as_meant(text: &str) -> &str {
    let line = text.trim_end_matches('\r');
    let inside =
        |quote| line.strip_prefix(quote)?.strip_suffix(quote).filter(|it| !it.contains(quote));
    let meant = ['"', '\''].into_iter().find_map(inside).unwrap_or(line);
    if meant != text && Path::new(text).exists() { text } else { meant }
}

/// Returns the value of a variable. An empty variable counts as not set.
pub(crate) fn variable(name: &str) -> Option<String> {
    let text = std::env::var(name).ok()?;
    Some(as_meant(&text).to_owned()).filter(|text| !text.is_empty())
}

/// Like [`variable`], with `~` expanded.
pub(super) fn path_variable(name: &str) -> Option<String> {
    let text = variable(name)?;
    // Without a home directory, the error of the read names the path.
    Some(expand_home(Path::new(&text)).map_or(text.clone(), |path| path.display().to_string()))
}
