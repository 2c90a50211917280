//! A new value for a setting of the cluster.

use bytes::Bytes;
use sha2::{Digest, Sha256};

use crate::codec::tag;
use crate::value_rules::ValueFormat;
use crate::{
    DecodeError, Decoder, Encoder, Error, ErrorCode, PreferredLeaders, Setting, SettingId, Write,
};

/// Maximum length of a prefix with its own settings. Every write is compared with these prefixes.
const PREFIX_BYTES_MAX: usize = 1024;

/// Changes a setting of the cluster. It is the successor of [`Write::Set`], and has the same
/// encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SettingChange {
    /// The setting.
    pub setting: SettingId,
    /// The setting applies to the keys with this prefix. Empty for all keys.
    pub prefix: Bytes,
    /// The new value. `None` removes the stored value.
    pub value: Option<u64>,
    /// The new value if it [is a text](SettingId::is_text), whose hash is then in `value`. Empty for all other changes.
    pub text: Bytes,
}

impl SettingChange {
    /// Creates a change from its fields.
    pub fn new(setting: SettingId, prefix: Bytes, value: Option<u64>) -> Self {
        Self { setting, prefix, value, text: Bytes::new() }
    }

    /// Creates a change from the text of its value, such as `2h`, `json` or a schema.
    ///
    /// # Errors
    /// Fails if the text is no value of the setting. Only the node checks the range of a number, and the content of a text.
    pub fn parse(setting: SettingId, prefix: Bytes, text: &str) -> Result<Self, Error> {
        let invalid = |reason: String| {
            let detail =
                format!("`{text}` is not a valid value for `{}`: {reason}", setting.name());
            Error::new(ErrorCode::BadRequest, detail).hint(match setting {
                SettingId::VALUE_FORMAT => "use json, yaml, toml, by-extension or any",
                SettingId::PREFERRED_LEADERS => "name voters, such as n1,n2; to prefer none, run: remex settings preferred-leaders --unset",
                _ => "use a value such as 2h, 16KiB, 1000 or on",
            })
        };
        let value = match setting {
            SettingId::VALUE_FORMAT => ValueFormat::from_name(text).map_err(invalid)? as u64,
            SettingId::VALUE_SCHEMA => return Ok(Self::with_text(setting, prefix, text)),
            SettingId::PREFERRED_LEADERS => {
                let leaders = PreferredLeaders::parse(text).map_err(invalid)?;
                return Ok(Self::with_text(setting, prefix, leaders.as_str()));
            }
            _ => setting.unit().parse(text).map_err(invalid)?,
        };
        Ok(Self::new(setting, prefix, Some(value)))
    }

    fn with_text(setting: SettingId, prefix: Bytes, text: &str) -> Self {
        let hash = Sha256::digest(text);
        let value = u64::from_be_bytes(*hash.first_chunk().expect("SHA-256 has 32 bytes"));
        Self { setting, prefix, value: Some(value), text: Bytes::copy_from_slice(text.as_bytes()) }
    }

    /// Returns whether the change stores a text.
    pub fn has_text(&self) -> bool {
        self.setting.is_text() && self.value.is_some()
    }

    /// Checks the prefix and the value against the definition of the setting.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let Self { setting, prefix, value, .. } = self;
        if !prefix.is_empty() && !setting.allows_prefix() {
            let detail =
                format!("the setting `{}` cannot have a value for a prefix", setting.name());
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint("omit the prefix to change the setting for all keys"));
        }
        let (bytes, max) = (prefix.len(), PREFIX_BYTES_MAX);
        if bytes > max {
            let detail = format!("the prefix has {bytes} bytes, the limit is {max}");
            return Err(Error::new(ErrorCode::KeyTooLong, detail).hint("shorten the prefix"));
        }
        value.map_or(Ok(()), |value| setting.check(value))
    }

    /// Returns the write with the same encoding. It cannot name a setting that is newer than [`Setting`].
    pub(crate) fn into_write(self) -> Result<Write, DecodeError> {
        let Self { setting, prefix, value, .. } = self;
        Ok(Write::Set { setting: Setting::from_number(setting.number())?, prefix, value })
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u8(tag::SETTING);
        encoder.u8(self.setting.number());
        encoder.bytes(&self.prefix);
        encoder.bool(self.value.is_some());
        self.value.iter().for_each(|value| encoder.u64(*value));
        if self.has_text() {
            encoder.bytes(&self.text);
        }
    }

    /// Decodes the fields after the kind of write.
    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let mut change = Self {
            setting: SettingId::from_number(decoder.u8("setting")?)?,
            prefix: decoder.bytes("prefix of the setting")?,
            value: match decoder.bool("has value")? {
                true => Some(decoder.u64("value of the setting")?),
                false => None,
            },
            text: Bytes::new(),
        };
        if change.has_text() {
            change.text = decoder.bytes("text of the setting")?;
        }
        Ok(change)
    }
}
