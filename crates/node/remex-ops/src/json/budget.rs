//! [`TreeBudget`]: limits the memory and the depth of a `serde_json::Value` before it is built.
//!
//! The eight bytes `{"a":0},` need 700 in a tree, so the length of a text is no useful limit.

use std::sync::LazyLock;

use remex_input::memory;
use serde_json::Value;

use super::Plain;
use crate::compute::announce_memory;

/// Maximum memory of a tree without its texts.
const TREE_BYTES_MAX: usize = 64 << 20;
/// With a response around it, a tree stays below the 128 levels that clients can parse.
const DEPTH_MAX: usize = 100;

/// Why a tree is not built.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TreeError {
    /// The text is not JSON, or not [`Plain`].
    Invalid,
    /// The text has too many levels.
    TooDeep,
    /// The tree would need too much memory.
    TooLarge,
}

/// Counts the memory of one tree. In [`compute`](crate::compute()), a large tree waits for the other large ones.
#[derive(Debug, Default)]
pub struct TreeBudget {
    spent_bytes: usize,
}

impl TreeBudget {
    /// Estimated memory of a value with its name.
    pub const VALUE_BYTES: usize = 96;
    /// Estimated memory of the first node of a map.
    pub const MAP_BYTES: usize = 640;
    /// A list begins with space for four items.
    const LIST_BYTES: usize = 4 * size_of::<Value>();

    /// Counts memory before it is allocated.
    ///
    /// # Errors
    /// [`TreeError::TooLarge`], in which case nothing is counted.
    pub fn spend(&mut self, bytes: usize) -> Result<(), TreeError> {
        static BYTES_MAX: LazyLock<usize> = LazyLock::new(|| memory::scale(TREE_BYTES_MAX));
        let total = self.spent_bytes.saturating_add(bytes);
        if total > *BYTES_MAX {
            return Err(TreeError::TooLarge);
        }
        self.spent_bytes = total;
        announce_memory(total);
        Ok(())
    }

    /// Parses JSON after checking that its tree fits.
    ///
    /// # Errors
    /// See [`TreeError`].
    pub fn parse_json(&mut self, text: &[u8]) -> Result<Value, TreeError> {
        self.spend(Self::estimate_bytes(text)?)?;
        let text = str::from_utf8(text).or(Err(TreeError::Invalid))?;
        // The reserved name makes the parser build a tree from a string, which the estimate has skipped. Most texts
        // have neither that name nor an escape that could hide it, and need no further pass.
        if text.contains("$serde_json") || text.contains("\\u") {
            serde_json::from_str::<Plain>(text).or(Err(TreeError::Invalid))?;
        }
        serde_json::from_str(text).or(Err(TreeError::Invalid))
    }

    /// Returns the memory for the tree of a text, without its strings.
    ///
    /// # Errors
    /// [`TreeError::TooDeep`].
    pub fn estimate_bytes(text: &[u8]) -> Result<usize, TreeError> {
        let mut rest = text.iter().peekable();
        let mut is_in_string = false;
        let mut depth = 0_usize;
        let mut total = 0_usize;
        while let Some(byte) = rest.next() {
            match byte {
                b'\\' => _ = rest.next(),
                b'"' => is_in_string = !is_in_string,
                _ if is_in_string => {}
                b'{' | b'[' if depth == DEPTH_MAX => return Err(TreeError::TooDeep),
                b'{' | b'[' => {
                    depth += 1;
                    total = total.saturating_add(match (byte, rest.peek()) {
                        (_, Some(b'}' | b']')) => Self::VALUE_BYTES,
                        (b'{', _) => Self::MAP_BYTES,
                        _ => Self::LIST_BYTES,
                    });
                }
                b'}' | b']' => depth = depth.saturating_sub(1),
                b',' => total = total.saturating_add(Self::VALUE_BYTES),
                _ => {}
            }
        }
        Ok(total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<Value, TreeError> {
        TreeBudget::default().parse_json(text.as_bytes())
    }

    #[test]
    fn many_small_objects_are_refused_unless_they_are_in_a_string() {
        let list = format!("[{}0]", r#"{"a":0},"#.repeat(100_000));
        assert_eq!(parse(&list), Err(TreeError::TooLarge));
        assert!(parse(&Value::from(list).to_string()).is_ok());
    }

    #[test]
    fn reserved_name_cannot_hide_a_tree_in_a_string() {
        for name in ["$serde_json::private::RawValue", r"\u0024serde_json::private::RawValue"] {
            assert_eq!(parse(&format!(r#"{{"{name}":"[0]"}}"#)), Err(TreeError::Invalid));
            assert!(parse(&format!(r#"{{"note":"{name}"}}"#)).is_ok());
        }
    }
}
