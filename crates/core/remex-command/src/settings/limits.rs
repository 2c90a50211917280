//! All limits on requests.

use crate::{
    Command, Error, ErrorCode, ExtendedCommand, Key, Predicate, RequestKey, SettingChange,
    SettingId, Write,
};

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
    /// Highest allowed setting of [`Limits::value_bytes_max`].
    pub const VALUE_BYTES_CEILING: usize = to_usize(*SettingId::VALUE_BYTES.range().end());
    /// Highest allowed setting of [`Limits::request_bytes_max`].
    pub const REQUEST_BYTES_CEILING: usize = to_usize(*SettingId::REQUEST_BYTES.range().end());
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

    /// Checks a command.
    ///
    /// # Errors
    /// The error has the value, the limit, and the option that raises the limit.
    pub fn admit_command(&self, command: &Command) -> Result<(), Error> {
        if command.writes.is_empty() {
            return Err(Error::new(ErrorCode::BadRequest, "the batch has no writes"));
        }
        let is_revoke = matches!(command.writes[0], Write::RevokeLease { .. });
        let is_shared = command.writes.len() > 1 || !(command.conditions.is_empty() || is_revoke);
        let grants_first = matches!(command.writes[0], Write::GrantLease { .. });
        let mut others = command.writes.iter().skip(usize::from(grants_first));
        if is_shared && let Some(name) = others.find_map(separate) {
            let detail = format!("a {name} cannot have conditions or be part of a batch");
            return Err(Error::new(ErrorCode::BadRequest, detail)
                .hint(format!("send the {name} as a separate request")));
        }
        let (count, max) =
            (command.writes.len().max(command.conditions.len()), self.batch_writes_max);
        if count > max {
            let detail = format!("the batch has {count} operations, the limit is {max}");
            return Err(Error::new(ErrorCode::RequestTooLarge, detail)
                .hint("split the batch, or raise the cluster setting max-batch-ops"));
        }
        self.admit_request_key(command)?;
        for condition in &command.conditions {
            self.admit_key(&condition.key)?;
            if let Predicate::Value(value) = &condition.test {
                self.admit_value_bytes(value)?;
            }
        }
        for (position, write) in command.writes.iter().enumerate() {
            self.admit_write(write).map_err(|mut error| {
                if command.writes.len() > 1 {
                    error.detail = format!("operation {position}: {}", error.detail);
                }
                error
            })?;
        }
        let (bytes, max) = (command.data_bytes(), self.request_bytes_max);
        if bytes > max {
            let name = match command.writes[..] {
                [Write::Transaction(_)] => "transaction",
                _ => "batch",
            };
            let detail = format!("the {name} has {bytes} bytes, the limit is {max}");
            return Err(Error::new(ErrorCode::RequestTooLarge, detail).hint(format!(
                "split the {name}, or raise the cluster setting max-request-bytes"
            )));
        }
        Ok(())
    }

    /// Checks a command that may change any setting.
    ///
    /// # Errors
    /// See [`Limits::admit_command`].
    pub fn admit_extended(&self, command: &ExtendedCommand) -> Result<(), Error> {
        if let Some(import) = command.as_import() {
            return self.admit_request_key(command.command()).and_then(|()| import.check(self));
        }
        if let Some(guard) = command.guard() {
            let writes = &command.command().writes;
            if !guard.allows(writes) {
                let detail =
                    "a guarded command has too many keys, or other writes than puts and deletes";
                return Err(Error::new(ErrorCode::BadRequest, detail));
            }
            if writes.is_empty() {
                return self.admit_request_key(command.command());
            }
        }
        if let Some(key) = command.as_forget() {
            return self.admit_key(key);
        }
        let has_failed = command.as_update().is_some_and(|update| update.base.is_none());
        if command.settings().is_empty() && !command.is_privileged() && !has_failed {
            return self.admit_command(command.command());
        }
        self.admit_request_key(command.command())?;
        command.settings().iter().try_for_each(SettingChange::check)
    }

    fn admit_request_key(&self, command: &Command) -> Result<(), Error> {
        if let Some(RequestKey::Text(key)) = &command.request_key {
            let (length, max) = (key.len(), self.request_key_bytes_max);
            if length == 0 || length > max {
                let detail =
                    format!("the idempotency key has {length} bytes; it must have 1 to {max}");
                return Err(Error::new(ErrorCode::BadRequest, detail));
            }
        }
        Ok(())
    }

    pub(crate) fn admit_write(&self, write: &Write) -> Result<(), Error> {
        match write {
            Write::Put { key, value, .. } => {
                self.admit_key(key)?;
                self.admit_value_bytes(&value.bytes)
            }
            Write::Delete { key } | Write::SetLease { key, .. } => self.admit_key(key),
            Write::Transaction(transaction) => self.admit_transaction(transaction),
            Write::DeleteRange { .. }
            | Write::GrantLease { .. }
            | Write::RenewLease { .. }
            | Write::Auth(_)
            | Write::Admin(_)
            | Write::RevokeLease { .. } => Ok(()),
            Write::SetFirst { setting, value } => setting.check(*value),
            Write::Set { setting, prefix, value } => {
                SettingChange::new(setting.id(), prefix.clone(), *value).check()
            }
        }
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

/// Returns the name of a write that must be the only write of its command. A lease can also be granted by the
/// first of several writes.
fn separate(write: &Write) -> Option<&'static str> {
    match write {
        Write::Put { .. }
        | Write::Delete { .. }
        | Write::SetLease { .. }
        | Write::Set { .. }
        | Write::SetFirst { .. } => None,
        Write::DeleteRange { .. } => Some("range delete"),
        Write::Transaction(_) => Some("transaction"),
        Write::Auth(_) => Some("change of users"),
        Write::Admin(_) => Some("change of a quota"),
        Write::GrantLease { .. } | Write::RenewLease { .. } | Write::RevokeLease { .. } => {
            Some("change of a lease")
        }
    }
}

/// Returns the hint of an error: `advice`, and the command that raises the limit. Omits the command if
/// `limit` cannot be raised.
fn hint(advice: &str, setting: SettingId, limit: usize) -> String {
    let (name, ceiling) = (setting.name(), *setting.range().end());
    if limit >= to_usize(ceiling) {
        return advice.to_owned();
    }
    let ceiling = setting.unit().format(ceiling);
    format!("{advice}, or raise the cluster setting {name}: remex settings {name} {ceiling}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Value;

    #[test]
    fn hint_names_setting_only_below_its_ceiling() {
        let hint = |max| Limits::value_too_large(max + 1, max).hint.unwrap().to_string();
        assert!(hint(16).ends_with("remex settings max-value-bytes 1536KiB"));
        assert_eq!(hint(Limits::VALUE_BYTES_CEILING), "store a smaller value");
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
        let large = Limits { value_bytes_max: 2_000_000, ..Limits::default() };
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

    #[test]
    fn lease_is_granted_only_by_first_write() {
        let limits = Limits::default();
        let grant = |lease| Write::GrantLease { lease, ttl_ms: 2_000 };
        let put = || Write::Put { key: "a".into(), value: Value::raw("1"), lease: 7 };
        let admit = |writes| limits.admit_command(&Command { writes, ..Command::default() });
        assert_eq!(admit(vec![grant(7), put()]), Ok(()));
        for writes in [vec![put(), grant(7)], vec![grant(7), grant(8)]] {
            let error = admit(writes).unwrap_err();
            assert_eq!(
                error.detail,
                "a change of a lease cannot have conditions or be part of a batch"
            );
        }
    }

    #[test]
    fn error_for_batch_has_position_of_invalid_operation() {
        let limits = Limits::default();
        let command = Command {
            writes: vec![
                Write::Delete { key: "a".into() },
                Write::Put { key: "b".into(), value: Value::raw(vec![0; 1_600_000]), lease: 0 },
            ],
            ..Command::default()
        };
        let error = limits.admit_command(&command).unwrap_err();
        assert_eq!(error.code, ErrorCode::ValueTooLarge);
        assert!(error.detail.starts_with("operation 1: "), "{}", error.detail);
    }
}
