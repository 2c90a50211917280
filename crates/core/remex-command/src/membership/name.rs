//! Valid names of nodes.

/// Checks the name of a node.
///
/// # Errors
/// The message is the end of a sentence, such as "the name `a b` must be …".
pub fn check_node_name(text: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_alphanumeric() || "-_.:".contains(c);
    if text.is_empty() || text.chars().count() > 64 || !text.chars().all(is_allowed) {
        return Err("a node name must be 1 to 64 letters, digits, '-', '_', '.' or ':'".to_owned());
    }
    Ok(())
}
