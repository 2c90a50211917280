//! [`Message`]: the reason for a change, which the history keeps with its revision.

use std::sync::Arc;

use crate::{DecodeError, Decoder, Encoder, Error, ErrorCode};

/// The reason for a change. It can have any characters, so a terminal or a page must escape it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message(Arc<str>);

impl Message {
    /// Maximum size of a message, in bytes.
    pub const BYTES_MAX: usize = 1024;

    /// Creates a message without the white space around a text. Returns `None` if nothing else remains.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] above [`Self::BYTES_MAX`].
    pub fn parse(text: &str) -> Result<Option<Self>, Error> {
        let text = text.trim();
        if text.len() > Self::BYTES_MAX {
            let detail = format!(
                "the message has {} bytes, but the limit is {}",
                text.len(),
                Self::BYTES_MAX
            );
            return Err(Error::new(ErrorCode::BadRequest, detail).hint("shorten the message"));
        }
        Ok((!text.is_empty()).then(|| Self(text.into())))
    }

    /// Returns the text, which is not empty.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    #[doc(hidden)]
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.bytes(self.0.as_bytes());
    }

    #[doc(hidden)]
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self(decoder.text("message")?.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ClusterVersion, Command, ExtendedCommand, Write};

    #[test]
    fn limit_counts_bytes_and_blank_text_is_no_message() {
        assert!(Message::parse(&"ü".repeat(512)).is_ok());
        assert!(Message::parse(&"ü".repeat(513)).is_err());
        assert_eq!(Message::parse(" \n"), Ok(None));
    }

    #[test]
    fn message_precedes_only_a_command_that_can_change_keys() {
        let message = Message::parse("why").unwrap();
        let plain = ExtendedCommand::from(Command::delete("a".into()));
        let command = plain.clone().with_message(message.clone());
        assert_eq!(command.to_bytes(), [b"\x05\x03\0\0\0why", &plain.to_bytes()[..]].concat());
        assert_eq!(command.cluster_version(), ClusterVersion::MESSAGES);
        assert_eq!(ExtendedCommand::decode(&command.to_bytes()).unwrap(), command);

        let writes = vec![Write::RenewLease { lease: 1 }];
        let renewal = ExtendedCommand::from(Command { writes, ..Command::default() });
        assert_eq!(renewal.clone().with_message(message), renewal);
    }
}
