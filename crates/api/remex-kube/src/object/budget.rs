//! Limits the memory and the depth of a decoded object. Two stored bytes can stand for a message with many fields, so
//! the size of the value alone is no useful limit.

use serde_json::Value;

use super::wire::Damage;

/// The API server stores at most 3 MiB.
const STORED_BYTES_MAX: usize = 4 << 20;
/// Maximum memory of an object without its texts.
const MEMORY_BYTES_MAX: usize = 64 << 20;
/// Estimated memory of a value with its name, and of the first node of a map.
pub(super) const VALUE_BYTES: usize = 96;
pub(super) const MAP_BYTES: usize = 640;
/// With the messages and the response around it, JSON stays below the 128 levels that clients can parse.
const JSON_DEPTH_MAX: usize = 100;

/// The memory that is left for one object.
#[derive(Debug)]
pub(super) struct Budget(usize);

impl Budget {
    pub(super) fn for_value(stored: &[u8]) -> Result<Self, Damage> {
        (stored.len() <= STORED_BYTES_MAX).then_some(Self(MEMORY_BYTES_MAX)).ok_or(Damage::TooLarge)
    }

    /// Returns whether an object may contain the JSON `text` this often.
    pub(super) fn allows_copies(text: &[u8], count: usize) -> bool {
        text.len().saturating_mul(count) <= STORED_BYTES_MAX
            && Self(MEMORY_BYTES_MAX / count.max(1)).spend_on_json(text).is_ok()
    }

    pub(super) fn spend(&mut self, bytes: usize) -> Result<(), Damage> {
        self.0 = self.0.checked_sub(bytes).ok_or(Damage::TooLarge)?;
        Ok(())
    }

    /// Parses JSON after checking that its tree fits.
    pub(super) fn parse_json(&mut self, text: &[u8]) -> Result<Value, Damage> {
        self.spend_on_json(text)?;
        serde_json::from_slice(text).or(Err(Damage::Malformed))
    }

    fn spend_on_json(&mut self, text: &[u8]) -> Result<(), Damage> {
        let (mut bytes, mut is_in_string, mut depth) = (text.iter().peekable(), false, 0_usize);
        while let Some(byte) = bytes.next() {
            match byte {
                b'\\' => _ = bytes.next(),
                b'"' => is_in_string = !is_in_string,
                _ if is_in_string => {}
                b'{' | b'[' if depth == JSON_DEPTH_MAX => return Err(Damage::TooDeep),
                b'{' | b'[' => {
                    depth += 1;
                    let has_members = *byte == b'{' && bytes.peek() != Some(&&b'}');
                    self.spend(if has_members { MAP_BYTES } else { VALUE_BYTES })?;
                }
                b'}' | b']' => depth = depth.saturating_sub(1),
                b',' => self.spend(VALUE_BYTES)?,
                _ => {}
            }
        }
        Ok(())
    }
}
