//! Values of environment variables.

/// Removes the quotes that stay in a variable if no shell reads its file, as with `docker run --env-file`.
#[must_use]
pub fn unquoted(text: &str) -> &str {
    let inside =
        |quote| text.strip_prefix(quote)?.strip_suffix(quote).filter(|it| !it.contains(quote));
    ['"', '\''].into_iter().find_map(inside).unwrap_or(text)
}
