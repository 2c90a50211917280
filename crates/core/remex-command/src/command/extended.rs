//! The successor of [`Command`], which can also change every setting, the compaction mark and the alarms.
//!
//! A [`MaintenanceWrite`] is encoded as `[origin], u8 version = 4, the write`. An [`Import`], an [`Update`] or a [`Guard`] is
//! encoded as the only write of a command. The command that forgets a key has `u8 3, bytes key` instead of a
//! [`MaintenanceWrite`], and a [`BackupWrite`] starts with `u8 4`.

use bytes::Bytes;

use super::{Command, RequestKey};
use crate::backup::BackupWrite;
use crate::{
    Base, ClusterVersion, DecodeError, Decoder, Encoder, Guard, Import, Key, MaintenanceWrite,
    Origin, Setting, SettingChange, Update, Value, Write,
};

/// The version of the encoding that has changes of settings.
const VERSION: u8 = 3;
/// The version of the encoding of a [`MaintenanceWrite`].
const MAINTENANCE_VERSION: u8 = 4;
/// The kind of the command that forgets a key. It follows the kinds of [`MaintenanceWrite`].
const FORGET_KIND: u8 = 3;
/// The kind of a [`BackupWrite`].
const BACKUP_KIND: u8 = 4;

/// Everything that a proposal can contain: a [`Command`], a [`MaintenanceWrite`], or changes of settings, also of those
/// that [`Write::Set`] cannot name. Changes of settings have the encoding of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtendedCommand {
    /// Has no writes if `settings` is not empty.
    command: Command,
    settings: Vec<SettingChange>,
    /// If this is set, the other fields have only an origin.
    maintenance: Option<MaintenanceWrite>,
    /// If this is set, the other fields have only an origin and an idempotency key.
    import: Option<Box<Import>>,
    /// If this is set, `command` has no conditions, and at most one put.
    update: Option<Box<Update>>,
    /// If this is set, the other fields have only an origin. The box keeps other commands small.
    forget: Option<Box<Key>>,
    /// The condition for the writes of `command`.
    guard: Option<Box<Guard>>,
    /// If this is set, the other fields have only an origin.
    backup: Option<Box<BackupWrite>>,
}

impl ExtendedCommand {
    /// Creates a command that makes all of these changes or none.
    pub fn change_settings(settings: Vec<SettingChange>, request_key: Option<RequestKey>) -> Self {
        Self { settings, ..Self::plain(Command { request_key, ..Command::default() }) }
    }

    fn plain(command: Command) -> Self {
        Self {
            command,
            settings: Vec::new(),
            maintenance: None,
            import: None,
            update: None,
            forget: None,
            guard: None,
            backup: None,
        }
    }

    /// Creates a command that applies puts and deletes at one revision if a range has not changed. It may have no writes.
    pub fn guarded(guard: Guard, writes: Vec<Write>, request_key: Option<RequestKey>) -> Self {
        let command = Command { request_key, writes, ..Command::default() };
        Self { guard: Some(Box::new(guard)), ..Self::plain(command) }
    }

    /// Returns the condition for the writes of [`ExtendedCommand::command`].
    pub fn guard(&self) -> Option<&Guard> {
        self.guard.as_deref()
    }

    /// Returns whether the command has a part that [`Command`] lacks, other than changes of settings.
    fn has_own_encoding(&self) -> bool {
        self.is_privileged() || self.update.is_some() || self.guard.is_some()
    }

    /// Creates a command that erases the earlier values of a key. Send it with `Service::forget`.
    pub fn forget(key: Key) -> Self {
        Self { forget: Some(Box::new(key)), ..Self::plain(Command::default()) }
    }

    /// Returns the key whose earlier values the command erases. Such a command has no other writes.
    pub fn as_forget(&self) -> Option<&Key> {
        self.forget.as_deref()
    }

    /// Creates a command that changes the schedule or a job of the backups.
    pub fn backup(write: BackupWrite) -> Self {
        Self { backup: Some(Box::new(write)), ..Self::plain(Command::default()) }
    }

    /// Returns the change of the backups. Such a command has no other writes.
    pub fn as_backup(&self) -> Option<&BackupWrite> {
        self.backup.as_deref()
    }

    /// Creates a command that applies one step of an import.
    pub fn import(import: Import, request_key: Option<RequestKey>) -> Self {
        Self { import: Some(Box::new(import)), ..Self::change_settings(Vec::new(), request_key) }
    }

    /// Creates an [`Update`] that writes a value if the key has the state `base`.
    pub fn update(
        request_key: Option<RequestKey>,
        fingerprint: u64,
        key: Key,
        value: Value,
        base: Base,
    ) -> Self {
        let update = Some(Box::new(Update { fingerprint, base: Some(base) }));
        Self { update, ..Command { request_key, ..Command::put(key, value) }.into() }
    }

    /// Creates an [`Update`] that ends a request without a write.
    pub fn failed_update(request_key: Option<RequestKey>, fingerprint: u64) -> Self {
        let update = Some(Box::new(Update { fingerprint, base: None }));
        Self { update, ..Self::change_settings(Vec::new(), request_key) }
    }

    /// Returns the update. Its put is in [`ExtendedCommand::command`].
    pub fn as_update(&self) -> Option<Update> {
        self.update.as_deref().copied()
    }

    /// Returns the step of an import. Such a command has no other writes.
    pub fn as_import(&self) -> Option<&Import> {
        self.import.as_deref()
    }

    /// Returns whether the command needs the role root in `Service::write_extended`.
    pub fn is_privileged(&self) -> bool {
        self.maintenance.is_some()
            || self.import.is_some()
            || self.forget.is_some()
            || self.backup.is_some()
    }

    /// Returns the command without its changes of settings.
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// Returns the changes of settings. If there are any, [`ExtendedCommand::command`] has no writes.
    pub fn settings(&self) -> &[SettingChange] {
        &self.settings
    }

    /// Returns the change of the compaction mark or of an alarm. Such a command has no other writes.
    pub fn maintenance(&self) -> Option<MaintenanceWrite> {
        self.maintenance
    }

    /// Returns [`ExtendedCommand::command`] and [`ExtendedCommand::settings`].
    pub fn into_parts(self) -> (Command, Vec<SettingChange>) {
        (self.command, self.settings)
    }

    /// Sets [`Command::origin`].
    pub fn set_origin(&mut self, origin: Option<Box<Origin>>) {
        self.command.origin = origin;
    }

    /// Returns the equivalent [`Command`], or `None` if that type cannot express the command.
    pub fn to_released(&self) -> Option<Command> {
        let mut command = (!self.has_own_encoding()).then(|| self.command.clone())?;
        for SettingChange { setting, prefix, value } in self.settings.iter().cloned() {
            command.writes.push(Write::Set { setting: Setting::from_id(setting)?, prefix, value });
        }
        Some(command)
    }

    /// Returns the cluster version that the command requires.
    pub fn cluster_version(&self) -> ClusterVersion {
        if let Some(backup) = &self.backup {
            return backup.cluster_version();
        }
        if self.update.is_some() || self.guard.is_some() || self.forget.is_some() {
            return ClusterVersion::UPDATES;
        }
        if self.is_privileged() {
            return ClusterVersion::MAINTENANCE;
        }
        let settings = self.settings.iter().map(|change| ClusterVersion(change.setting.since()));
        settings.fold(self.command.cluster_version(), Ord::max)
    }

    /// Returns the encoded command.
    pub fn to_bytes(&self) -> Bytes {
        if self.settings.is_empty() && !self.has_own_encoding() {
            return self.command.to_bytes();
        }
        let mut out = Vec::new();
        let mut encoder = Encoder::new(&mut out);
        if let Some(write) = self.maintenance {
            self.command.origin.iter().for_each(|origin| origin.encode(&mut encoder));
            encoder.u8(MAINTENANCE_VERSION);
            write.encode(&mut encoder);
        } else if let Some(key) = &self.forget {
            self.command.origin.iter().for_each(|origin| origin.encode(&mut encoder));
            encoder.raw(&[MAINTENANCE_VERSION, FORGET_KIND]);
            encoder.bytes(key.as_bytes());
        } else if let Some(write) = &self.backup {
            self.command.origin.iter().for_each(|origin| origin.encode(&mut encoder));
            encoder.raw(&[MAINTENANCE_VERSION, BACKUP_KIND]);
            write.encode(&mut encoder);
        } else if let Some(guard) = &self.guard {
            self.command.encode_head(VERSION, &mut encoder);
            encoder.count(1);
            guard.encode(&self.command.writes, &mut encoder);
        } else if let Some(import) = &self.import {
            self.command.encode_head(VERSION, &mut encoder);
            encoder.count(1);
            import.encode(&mut encoder);
        } else if let Some(update) = self.as_update() {
            self.command.encode_head(VERSION, &mut encoder);
            encoder.count(1);
            update.encode(&self.command.writes, &mut encoder);
        } else {
            self.command.encode_head(VERSION, &mut encoder);
            encoder.count(self.settings.len());
            self.settings.iter().for_each(|change| change.encode(&mut encoder));
        }
        Bytes::from(out)
    }

    /// Decodes a command. Keys and values share the memory of `input`.
    ///
    /// # Errors
    /// Returns an error if the input is not exactly one command of a known version.
    #[inline]
    pub fn decode(input: &Bytes) -> Result<Self, DecodeError> {
        match Command::decode(input.clone()) {
            Ok(command) => Ok(command.into()),
            Err(error) => Self::decode_update(input.clone())
                .or_else(|_| Self::decode_settings(input.clone()))
                .or_else(|_| Self::decode_maintenance(input.clone()))
                .or_else(|_| Self::decode_import(input.clone()))
                .or_else(|_| Self::decode_guarded(input.clone()))
                .or(Err(error)),
        }
    }

    fn decode_update(input: Bytes) -> Result<Self, DecodeError> {
        let (command, mut decoder) = Command::decode_head(input)?;
        let (update, writes) =
            match (decoder.u32("number of writes")?, decoder.u8("kind of write")?) {
                (1, Update::KIND) => Update::decode(&mut decoder)?,
                (_, other) => return Err(DecodeError::unknown("kind of write", other)),
            };
        let update = Some(Box::new(update));
        decoder.finish().map(|()| Self { update, ..Command { writes, ..command }.into() })
    }

    /// Decodes a command whose writes all change settings.
    #[cold]
    fn decode_settings(input: Bytes) -> Result<Self, DecodeError> {
        let (command, mut decoder) = Command::decode_head(input)?;
        let change = |decoder: &mut Decoder| match decoder.u8("kind of write")? {
            SettingChange::KIND => SettingChange::decode(decoder),
            other => Err(DecodeError::unknown("kind of write", other)),
        };
        let settings = decoder.list(3, "number of writes", change)?;
        decoder.finish()?;
        Ok(Self { settings, ..Self::plain(command) })
    }

    #[cold]
    fn decode_import(input: Bytes) -> Result<Self, DecodeError> {
        let (command, mut decoder) = Command::decode_head(input)?;
        let import = match (decoder.u32("number of writes")?, decoder.u8("kind of write")?) {
            (1, Import::KIND) => Some(Box::new(Import::decode(&mut decoder)?)),
            (_, other) => return Err(DecodeError::unknown("kind of write", other)),
        };
        decoder.finish().map(|()| Self { import, ..command.into() })
    }

    #[cold]
    fn decode_guarded(input: Bytes) -> Result<Self, DecodeError> {
        let (command, mut decoder) = Command::decode_head(input)?;
        let (guard, writes) = match (decoder.u32("number of writes")?, decoder.u8("kind of write")?)
        {
            (1, Guard::KIND) if command.delete_step.is_none() => Guard::decode(&mut decoder)?,
            (_, other) => return Err(DecodeError::unknown("kind of write", other)),
        };
        decoder.finish()?;
        Ok(Self { guard: Some(Box::new(guard)), ..Self::plain(Command { writes, ..command }) })
    }

    #[cold]
    fn decode_maintenance(input: Bytes) -> Result<Self, DecodeError> {
        let (origin, input) = Origin::split(input)?;
        let kind = input.get(1).copied();
        let mut decoder = Decoder::new(input);
        decoder.version("command version", &[MAINTENANCE_VERSION])?;
        let mut command = if kind == Some(FORGET_KIND) {
            decoder.u8("kind of maintenance")?;
            Self::forget(Key::new(decoder.bytes("key")?))
        } else if kind == Some(BACKUP_KIND) {
            decoder.u8("kind of maintenance")?;
            Self::backup(BackupWrite::decode(&mut decoder)?)
        } else {
            Self::from(MaintenanceWrite::decode(&mut decoder)?)
        };
        command.set_origin(origin);
        decoder.finish().map(|()| command)
    }
}

impl From<MaintenanceWrite> for ExtendedCommand {
    fn from(write: MaintenanceWrite) -> Self {
        Self { maintenance: Some(write), ..Self::plain(Command::default()) }
    }
}

impl From<Command> for ExtendedCommand {
    /// If the command only changes settings, its writes become [`ExtendedCommand::settings`], so that old and new
    /// settings take the same path.
    #[inline]
    fn from(mut command: Command) -> Self {
        let change = |write: &Write| {
            let Write::Set { setting, prefix, value } = write else { return None };
            Some(SettingChange::new(setting.id(), prefix.clone(), *value))
        };
        let settings: Option<Vec<_>> = command.writes.iter().map(change).collect();
        // The step of a range delete has its own outcome, whatever its writes are.
        let Some(settings) = settings.filter(|_| command.delete_step.is_none()) else {
            return Self::plain(command);
        };
        command.writes.clear();
        Self { settings, ..Self::plain(command) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Alarm, AlarmKind, NodeId, Revision, SettingId};

    fn change(setting: SettingId) -> ExtendedCommand {
        let changes = [("", Some(7)), ("a/", None)];
        let changes =
            changes.map(|(prefix, value)| SettingChange::new(setting, prefix.into(), value));
        ExtendedCommand::change_settings(changes.into(), Some(RequestKey::Text("key".into())))
    }

    #[test]
    fn change_of_every_setting_can_be_decoded() {
        for &setting in SettingId::ALL {
            let bytes = change(setting).to_bytes();
            assert_eq!(ExtendedCommand::decode(&bytes), Ok(change(setting)));
            assert_eq!(ExtendedCommand::decode_settings(bytes.clone()), Ok(change(setting)));
            for end in 0..bytes.len() {
                assert!(ExtendedCommand::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
            }
        }
    }

    #[test]
    fn encoding_of_maintenance_never_changes() {
        let alarm = Alarm { kind: AlarmKind::Corrupt, member: NodeId(7) };
        for (write, start) in [
            (MaintenanceWrite::Compact(Revision(7)), &[4, 0][..]),
            (MaintenanceWrite::Raise(alarm), &[4, 1, 2]),
            (MaintenanceWrite::Clear(alarm), &[4, 2, 2]),
        ] {
            let command = ExtendedCommand::from(write);
            assert_eq!((command.cluster_version().0, command.to_released()), (4, None));
            let bytes = command.to_bytes();
            assert_eq!(bytes, [start, &7_u64.to_le_bytes()].concat());
            assert_eq!(ExtendedCommand::decode(&bytes), Ok(command));
            for end in 0..bytes.len() {
                assert!(ExtendedCommand::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
            }
        }
    }

    #[test]
    fn import_can_be_decoded() {
        let (revision, value) = (Revision(7), crate::Value::json("1"));
        let (create_revision, mod_revision) = (Revision(3), revision);
        let record = crate::Record {
            create_revision,
            mod_revision,
            version: 2,
            lease: 5,
            owner: 0,
            time_ms: 0,
            value,
        };
        let changes =
            [Some(record), None].map(|it| crate::ImportedChange::new("a".into(), revision, it));
        let leases = vec![crate::ImportedLease::new(5, 2000, 9000)];
        let import = Import { revision, is_copy: true, leases, changes: changes.into() };
        let command = ExtendedCommand::import(import, Some(RequestKey::Text("key".into())));
        assert_eq!((command.cluster_version().0, command.to_released()), (4, None));
        let bytes = command.to_bytes();
        assert_eq!(ExtendedCommand::decode(&bytes), Ok(command));
        for end in 0..bytes.len() {
            assert!(ExtendedCommand::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
        }
    }

    #[test]
    fn released_settings_have_the_encoding_and_version_of_a_command() {
        for setting in Setting::ALL {
            let extended = change(setting.id());
            let released = extended.to_released().unwrap();
            assert_eq!(extended.to_bytes(), released.to_bytes());
            assert_eq!(extended.cluster_version(), released.cluster_version());
            assert_eq!(ExtendedCommand::from(released), extended);
        }
    }

    #[test]
    fn command_with_other_writes_stays_whole() {
        let mut command = change(SettingId::HISTORY_AGE).to_released().unwrap();
        command.writes.push(Write::Delete { key: "a".into() });
        let decoded = ExtendedCommand::decode(&command.to_bytes()).unwrap();
        assert_eq!(decoded.into_parts(), (command, Vec::new()));
    }

    #[test]
    fn step_of_range_delete_stays_whole() {
        let mut command = change(SettingId::HISTORY_AGE).to_released().unwrap();
        let range = crate::KeyRange::prefix("a");
        command.delete_step =
            Some(crate::DeleteStep { range, through: Revision(1), is_last: true });
        assert_eq!(ExtendedCommand::from(command.clone()).into_parts(), (command, Vec::new()));
    }

    #[test]
    fn decode_rejects_unknown_setting() {
        let unknown = SettingChange::new(SettingId::KEY_CHARS, Bytes::new(), None);
        let mut bytes = ExtendedCommand::change_settings(vec![unknown], None).to_bytes().to_vec();
        // The number is followed by the length of the prefix and the flag for a value.
        let position = bytes.len() - 6;
        bytes[position] = 255;
        assert_eq!(
            ExtendedCommand::decode(&bytes.into()),
            Err(DecodeError::unknown("setting", 255_u8))
        );
    }
}
