//! The value of the setting `preferred-leaders`.

use crate::NodeId;

/// Maximum length of the list.
const TEXT_BYTES_MAX: usize = 1000;

/// Names or ids of members, separated by commas. A name is not resolved when it is stored, so it still applies after the
/// member has got a new id in a replacement or a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PreferredLeaders(String);

impl PreferredLeaders {
    /// Parses the text of a user, and drops duplicates and the spaces around names.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(format!("it has more than {TEXT_BYTES_MAX} bytes"));
        }
        let mut names = Vec::new();
        for name in text.split(',').map(str::trim) {
            if !name.is_empty() && !names.contains(&name) {
                names.push(name);
            }
        }
        if names.is_empty() {
            return Err("it names no member".to_owned());
        }
        Ok(Self(names.join(",")))
    }

    /// Reads the text of a [`SettingChange`](crate::SettingChange).
    pub fn from_stored(text: &[u8]) -> Self {
        Self(String::from_utf8_lossy(text).into_owned())
    }

    /// Returns the stored text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the setting has no value.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the names and ids.
    pub fn entries(&self) -> impl Iterator<Item = &str> {
        self.0.split_terminator(',')
    }

    /// Returns whether an entry stands for the member with this id and name.
    pub fn matches(entry: &str, id: NodeId, name: &str) -> bool {
        // A short name such as `1` or `a` could also be parsed as the id of another member.
        entry == name || entry == id.to_string()
    }
}
