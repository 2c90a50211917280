//! Values of environment variables that come from a file which no shell has read, as with `docker run --env-file`.

use std::path::Path;

use remex_input::path::expand_home;
use remex_input::variable::unquoted;

/// Returns a value without the quotes around it, and without the line end of Windows.
///
/// A path that exists as it is written stays the same, because a node may already have its data there.
pub(crate) fn as_meant(text: &str) -> &str {
    let meant = unquoted(text.trim_end_matches('\r'));
    // Most values are no paths, so only a visible name counts, even that of a broken link.
    if meant != text && Path::new(text).symlink_metadata().is_ok() { text } else { meant }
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
