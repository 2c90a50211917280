//! Values of environment variables.

use std::path::Path;

use crate::path::expand_home;

/// Removes the quotes that stay in a variable if no shell reads its file, as with `docker run --env-file`.
#[must_use]
pub fn unquoted(text: &str) -> &str {
    let inside =
        |quote| text.strip_prefix(quote)?.strip_suffix(quote).filter(|it| !it.contains(quote));
    ['"', '\''].into_iter().find_map(inside).unwrap_or(text)
}

/// Returns a value without the quotes around it, and without the line end of Windows.
///
/// A path that exists as it is written stays the same, because a node may already have its data there.
pub fn as_meant(text: &str) -> &str {
    let meant = unquoted(text.trim_end_matches('\r'));
    // Most values are no paths, so only a visible name counts, even that of a broken link.
    if meant != text && Path::new(text).symlink_metadata().is_ok() { text } else { meant }
}

/// Returns the value of a variable. An empty variable counts as not set.
pub fn variable(name: &str) -> Option<String> {
    let text = std::env::var(name).ok()?;
    Some(as_meant(&text).to_owned()).filter(|text| !text.is_empty())
}

/// Like [`variable`], with `~` expanded.
pub fn path_variable(name: &str) -> Option<String> {
    let text = variable(name)?;
    // Without a home directory, the error of the read names the path.
    Some(expand_home(Path::new(&text)).map_or(text.clone(), |path| path.display().to_string()))
}
