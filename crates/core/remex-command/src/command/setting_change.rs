//! A new value for a setting of the cluster.

use bytes::Bytes;

use crate::codec::tag;
use crate::{DecodeError, Decoder, Encoder, Error, ErrorCode, Setting, SettingId, Write};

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
}

impl SettingChange {
    /// Creates a change from its fields.
    pub fn new(setting: SettingId, prefix: Bytes, value: Option<u64>) -> Self {
        Self { setting, prefix, value }
    }

    /// Checks the prefix and the value against the definition of the setting.
    pub(crate) fn check(&self) -> Result<(), Error> {
        let Self { setting, prefix, value } = self;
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
        let Self { setting, prefix, value } = self;
        Ok(Write::Set { setting: Setting::from_number(setting.number())?, prefix, value })
    }

    pub(crate) fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u8(tag::SETTING);
        encoder.u8(self.setting.number());
        encoder.bytes(&self.prefix);
        encoder.bool(self.value.is_some());
        self.value.iter().for_each(|value| encoder.u64(*value));
    }

    /// Decodes the fields after the kind of write.
    pub(crate) fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        Ok(Self {
            setting: SettingId::from_number(decoder.u8("setting")?)?,
            prefix: decoder.bytes("prefix of the setting")?,
            value: match decoder.bool("has value")? {
                true => Some(decoder.u64("value of the setting")?),
                false => None,
            },
        })
    }
}
