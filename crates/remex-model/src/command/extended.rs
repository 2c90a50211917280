//! The successor of [`Command`], which can change every setting.

use bytes::Bytes;

use super::{Command, RequestKey};
use crate::{ClusterVersion, DecodeError, Decoder, Encoder, Origin, Setting, SettingChange, Write};

/// The version of the encoding that has changes of settings.
const VERSION: u8 = 3;

/// Everything that a proposal can contain: a [`Command`], or changes of settings, also of those that [`Write::Set`]
/// cannot name. Both have the same encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtendedCommand {
    /// Has no writes if `settings` is not empty.
    command: Command,
    settings: Vec<SettingChange>,
}

impl ExtendedCommand {
    /// Creates a command that makes all of these changes or none.
    pub fn change_settings(settings: Vec<SettingChange>, request_key: Option<RequestKey>) -> Self {
        Self { command: Command { request_key, ..Command::default() }, settings }
    }

    /// Returns the command without its changes of settings.
    pub fn command(&self) -> &Command {
        &self.command
    }

    /// Returns the changes of settings. If there are any, [`ExtendedCommand::command`] has no writes.
    pub fn settings(&self) -> &[SettingChange] {
        &self.settings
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
        let mut command = self.command.clone();
        for SettingChange { setting, prefix, value } in self.settings.iter().cloned() {
            command.writes.push(Write::Set { setting: Setting::from_id(setting)?, prefix, value });
        }
        Some(command)
    }

    /// Returns the cluster version that the command requires.
    pub fn cluster_version(&self) -> ClusterVersion {
        let settings = self.settings.iter().map(|change| ClusterVersion(change.setting.since()));
        settings.fold(self.command.cluster_version(), Ord::max)
    }

    /// Returns the encoded command.
    pub fn to_bytes(&self) -> Bytes {
        if self.settings.is_empty() {
            return self.command.to_bytes();
        }
        let mut out = Vec::new();
        let mut encoder = Encoder::new(&mut out);
        self.command.encode_head(VERSION, &mut encoder);
        encoder.count(self.settings.len());
        self.settings.iter().for_each(|change| change.encode(&mut encoder));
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
            Err(error) => Self::decode_settings(input.clone()).or(Err(error)),
        }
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
        Ok(Self { command, settings })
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
            return Self { command, settings: Vec::new() };
        };
        command.writes.clear();
        Self { command, settings }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SettingId;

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
            Some(crate::DeleteStep { range, through: crate::Revision(1), is_last: true });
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
