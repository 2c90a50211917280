//! The token with which a client authenticates.

use std::fmt;
use std::sync::Arc;

use crate::Error;

/// A token of a user. `Debug` does not print the token.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Token(Arc<str>);

impl Token {
    /// Creates a token from its text. Ignores white space around the text.
    ///
    /// # Errors
    /// Fails unless the text is one word of ASCII characters.
    pub fn new(text: &str) -> Result<Self, Error> {
        let text = text.trim();
        if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Error::bad_request("a token must be one word of ASCII characters")
                .hint("use the output of: remex auth token create USER"));
        }
        Ok(Self(format!("Bearer {text}").into()))
    }

    /// Returns the value of the header `Authorization`, which contains the secret.
    pub fn authorization(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("Token(..)")
    }
}
