//! Limits for the name and the addresses of a cluster member.

use super::Member;
use crate::{Error, ErrorCode};

/// Maximum length of a member's name and addresses in bytes.
const TEXT_BYTES_MAX: usize = 255;

impl Member {
    /// Checks name and addresses of a node before the cluster stores them.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] if a text is too long, empty, or has control characters.
    pub fn check_texts(&self) -> Result<(), Error> {
        let texts = [
            ("name", &self.name, 1),
            ("peer address", &self.peer_address, 1),
            ("client URL", &self.client_url, 0),
        ];
        for (field, text, min) in texts {
            let has_valid_length = (min..=TEXT_BYTES_MAX).contains(&text.len());
            if !has_valid_length || text.chars().any(char::is_control) {
                let detail = format!(
                    "the {field} of a member must have {min} to {TEXT_BYTES_MAX} bytes and no control \
                     characters"
                );
                return Err(Error::new(ErrorCode::BadRequest, detail));
            }
        }
        Ok(())
    }
}
