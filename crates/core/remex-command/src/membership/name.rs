//! Valid names of nodes.

/// Names are often host names, which can be this long.
const NAME_BYTES_MAX: usize = 253;

/// Checks the name of a node.
///
/// # Errors
/// The message is the end of a sentence, such as "the name `a b` must be …".
pub fn check_node_name(text: &str) -> Result<(), String> {
    let is_allowed = |c: char| c.is_alphanumeric() || "-_.:".contains(c);
    if text.is_empty() || text.len() > NAME_BYTES_MAX || !text.chars().all(is_allowed) {
        return Err(format!(
            "a node name must be 1 to {NAME_BYTES_MAX} bytes of letters, digits, '-', '_', '.' or ':'"
        ));
    }
    Ok(())
}
