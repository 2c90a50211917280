//! All limits on requests.

use crate::{Error, ErrorCode, Key, SettingId};

/// Limits on requests. A node checks them when a request arrives, before it proposes anything. The
/// limits may differ between nodes, because every node applies what another node has accepted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum length of a key in characters, or in bytes for a key that is not text.
    pub key_chars_max: usize,
    /// Maximum length of a value in bytes.
    pub value_bytes_max: usize,
    /// Maximum number of writes in a batch.
    pub batch_writes_max: usize,
    /// Maximum number of comparisons, and of operations in a branch of a transaction.
    pub transaction_operations_max: usize,
    /// Maximum size of a batch in bytes.
    pub request_bytes_max: usize,
    /// Maximum number of keys in one page of a listing.
    pub list_keys_max: usize,
    /// Maximum length of an idempotency key in bytes.
    pub request_key_bytes_max: usize,
}

/// Converts a bound or a default of a limit.
#[expect(clippy::cast_possible_truncation, reason = "the ranges of the limits fit into 32 bits")]
const fn to_usize(value: u64) -> usize {
    value as usize
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            key_chars_max: to_usize(SettingId::KEY_CHARS.default_value()),
            value_bytes_max: to_usize(SettingId::VALUE_BYTES.default_value()),
            batch_writes_max: to_usize(SettingId::BATCH_WRITES.default_value()),
            transaction_operations_max: to_usize(SettingId::TRANSACTION_OPERATIONS.default_value()),
            request_bytes_max: to_usize(SettingId::REQUEST_BYTES.default_value()),
            list_keys_max: 10_000,
            request_key_bytes_max: 256,
        }
    }
}

impl Limits {
    /// Highest allowed setting of [`Limits::key_chars_max`].
    pub const KEY_CHARS_CEILING: usize = to_usize(*SettingId::KEY_CHARS.range().end());
    /// Highest setting of [`Limits::value_bytes_max`] that needs no [newer cluster version](crate::ClusterVersion::HUGE_VALUES).
    /// [`SettingId::range`] has the highest one.
    pub const VALUE_BYTES_CEILING: usize = 1536 << 10;
    /// Like [`Limits::VALUE_BYTES_CEILING`], for [`Limits::request_bytes_max`].
    pub const REQUEST_BYTES_CEILING: usize = 8 << 20;
    /// No cluster has a longer value.
    #[doc(hidden)]
    pub const HUGE_VALUE_BYTES_MAX: usize = to_usize(*SettingId::VALUE_BYTES.range().end());
    /// No cluster accepts a longer batch or transaction.
    #[doc(hidden)]
    pub const HUGE_REQUEST_BYTES_MAX: usize = to_usize(*SettingId::REQUEST_BYTES.range().end());
    /// Highest allowed setting of [`Limits::batch_writes_max`].
    pub const BATCH_WRITES_CEILING: usize = to_usize(*SettingId::BATCH_WRITES.range().end());

    /// Returns the limits that are also settings of the cluster.
    pub fn as_settings(&self) -> impl Iterator<Item = (SettingId, u64)> + use<> {
        let limits = [
            (SettingId::KEY_CHARS, self.key_chars_max),
            (SettingId::VALUE_BYTES, self.value_bytes_max),
            (SettingId::REQUEST_BYTES, self.request_bytes_max),
            (SettingId::BATCH_WRITES, self.batch_writes_max),
            (SettingId::TRANSACTION_OPERATIONS, self.transaction_operations_max),
        ];
        limits.into_iter().map(|(setting, value)| (setting, value as u64))
    }

    /// Returns the highest value of a setting that needs no [newer cluster version](crate::ClusterVersion::HUGE_VALUES).
    #[doc(hidden)]
    pub fn ordinary_max(setting: SettingId) -> u64 {
        match setting {
            SettingId::VALUE_BYTES => Self::VALUE_BYTES_CEILING as u64,
            SettingId::REQUEST_BYTES => Self::REQUEST_BYTES_CEILING as u64,
            _ => *setting.range().end(),
        }
    }

    /// Returns the limits with which a node starts. The default limit for values falls to a lower limit for requests, but
    /// not below its [earlier default](SettingId::earlier_default), so that lowering one option needs no second one.
    #[must_use]
    pub fn fitted(&self) -> Self {
        let (setting, mut limits) = (SettingId::VALUE_BYTES, self.clone());
        if self.value_bytes_max == to_usize(setting.default_value()) {
            let lowest = to_usize(setting.earlier_default());
            limits.value_bytes_max = self.request_bytes_max.clamp(lowest, self.value_bytes_max);
        }
        limits
    }

    /// Checks the settings when a node starts.
    ///
    /// # Errors
    /// The message has the setting, its value and the allowed values.
    pub fn check(&self) -> Result<(), String> {
        for (setting, value) in self.as_settings() {
            let (name, (min, max)) = (setting.name(), setting.range().into_inner());
            if !(min..=max).contains(&value) {
                return Err(format!("--{name} is {value}; it must be from {min} to {max}"));
            }
        }
        if self.fitted().value_bytes_max > self.request_bytes_max {
            return Err(format!(
                "--max-value-bytes ({}) is greater than --max-request-bytes ({}); raise \
                 --max-request-bytes too",
                self.value_bytes_max, self.request_bytes_max
            ));
        }
        Ok(())
    }

    /// Checks that a key is not empty and not longer than the limit.
    ///
    /// # Errors
    /// See [`Limits::admit_command`].
    pub fn admit_key(&self, key: &Key) -> Result<(), Error> {
        if key.as_bytes().is_empty() {
            return Err(Error::new(ErrorCode::InvalidKey, "the key is empty")
                .hint("use a key with at least one character"));
        }
        let (chars, max) = (key.chars(), self.key_chars_max);
        if chars > max {
            let detail = format!("the key has {chars} characters, the limit is {max}");
            let hint = hint("shorten the key", SettingId::KEY_CHARS, max);
            return Err(Error::new(ErrorCode::KeyTooLong, detail).hint(hint));
        }
        Ok(())
    }

    pub(crate) fn admit_value_bytes(&self, value: &[u8]) -> Result<(), Error> {
        let (length, max) = (value.len(), self.value_bytes_max);
        if length > max { Err(Self::value_too_large(length, max)) } else { Ok(()) }
    }

    /// Returns the error for a value of `length` bytes if the limit is `max`.
    pub fn value_too_large(length: usize, max: usize) -> Error {
        let detail = format!("the value has {length} bytes, the limit is {max}");
        let hint = hint("store a smaller value", SettingId::VALUE_BYTES, max);
        Error::new(ErrorCode::ValueTooLarge, detail).hint(hint)
    }
}

/// Returns the hint of an error: `advice`, and the command that raises the limit. Omits the command if
/// `limit` cannot be raised. It suggests a value that needs a newer cluster version only if no other one is left.
fn hint(advice: &str, setting: SettingId, limit: usize) -> String {
    let ceilings = [Limits::ordinary_max(setting), *setting.range().end()];
    let Some(ceiling) = ceilings.into_iter().find(|ceiling| to_usize(*ceiling) > limit) else {
        return advice.to_owned();
    };
    let name = setting.name();
    let ceiling = setting.unit().format(ceiling);
    format!("{advice}, or raise the cluster setting {name}: remex settings {name} {ceiling}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hint_names_setting_only_below_its_ceiling() {
        let hint = |max| Limits::value_too_large(max + 1, max).hint.unwrap().to_string();
        assert!(hint(16).ends_with("remex settings max-value-bytes 1536KiB"));
        assert!(hint(Limits::VALUE_BYTES_CEILING).ends_with("max-value-bytes 10MiB"));
        assert_eq!(hint(Limits::HUGE_VALUE_BYTES_MAX), "store a smaller value");
    }

    #[test]
    fn admit_key_accepts_key_at_limit_and_rejects_longer_and_empty_key() {
        let limits = Limits::default();
        assert!(limits.admit_key(&Key::from("ü".repeat(4096).as_str())).is_ok());
        let error = limits.admit_key(&Key::from("ü".repeat(4097).as_str())).unwrap_err();
        assert_eq!(error.code, ErrorCode::KeyTooLong);
        assert!(error.detail.contains("4097") && error.detail.contains("4096"));
        assert_eq!(limits.admit_key(&Key::from("")).unwrap_err().code, ErrorCode::InvalidKey);
    }

    #[test]
    fn check_rejects_settings_out_of_range() {
        assert_eq!(Limits::default().check(), Ok(()));
        let huge = Limits { request_bytes_max: 12 << 20, ..Limits::default() };
        assert_eq!(Limits { value_bytes_max: 10 << 20, ..huge }.check(), Ok(()));
        let large = Limits { value_bytes_max: (10 << 20) + 1, ..huge };
        assert!(large.check().is_err_and(|text| text.contains("max-value-bytes")));
        let zero = Limits { key_chars_max: 0, ..Limits::default() };
        assert!(zero.check().is_err_and(|text| text.contains("max-key-chars")));
        let small_requests = Limits { request_bytes_max: 1024, ..Limits::default() };
        assert!(small_requests.check().is_err_and(|text| text.contains("max-request-bytes")));
    }

    #[test]
    fn only_the_default_limit_for_values_follows_a_lower_limit_for_requests() {
        let limits = Limits { request_bytes_max: 65_536, ..Limits::default() };
        assert_eq!((limits.check(), limits.fitted().value_bytes_max), (Ok(()), 65_536));
        assert!(Limits { value_bytes_max: 100_000, ..limits }.check().is_err());
        assert_eq!(Limits::default().fitted(), Limits::default());
    }
}
