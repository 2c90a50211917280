//! What the definition of a setting consists of.

use super::parsers::{AnyParser, Invalid, Parser, Syntax};

/// The heading under which `remex serve --help` lists a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Group {
    Node,
    Cluster,
    Security,
    Mirror,
    Limits,
    Tuning,
    /// Neither the help nor the reference lists these settings. Only tests change them, to need less data.
    Hidden,
}

impl Group {
    pub(super) fn heading(self) -> &'static str {
        match self {
            Self::Node => "Node",
            Self::Cluster => "Cluster",
            Self::Security => "Security",
            Self::Mirror => "Mirror of etcd",
            Self::Limits => "Limits",
            Self::Tuning => "Logs and tuning",
            Self::Hidden => "",
        }
    }
}

/// What applies if the user does not give a setting.
#[derive(Clone, Copy)]
enum Fallback {
    /// The setting has no value.
    Absent,
    /// The setting has no value, and the text tells the user what the node does instead.
    Described(&'static str),
    Text(&'static str),
    /// A number in the unit of the parser.
    Number(fn() -> u64),
}

/// The definition of a setting of a node. Without `P`, it is a setting with a value of any type.
#[expect(missing_debug_implementations, reason = "its parser consists of functions")]
pub struct Setting<P: ?Sized = dyn AnyParser> {
    /// The option without dashes, which is also the key in the settings file.
    pub name: &'static str,
    pub(super) group: Group,
    help: &'static str,
    fallback: Fallback,
    /// Whether each node needs its own value if several nodes run on one machine.
    pub is_per_node: bool,
    /// Markdown that the reference adds to the help.
    pub(super) details: &'static str,
    pub(super) parser: P,
}

impl<P: Parser> Setting<P> {
    /// Defines a setting without a default. In `help`, `{max}` stands for the end of the range of the parser.
    pub(super) const fn new(
        group: Group,
        name: &'static str,
        parser: P,
        help: &'static str,
    ) -> Self {
        let is_per_node =
            matches!(group, Group::Node | Group::Cluster | Group::Security | Group::Mirror);
        Self { name, group, help, fallback: Fallback::Absent, is_per_node, details: "", parser }
    }

    /// Sets the default, as a user would write it.
    pub(super) const fn default(mut self, text: &'static str) -> Self {
        self.fallback = Fallback::Text(text);
        self
    }

    /// Takes the default from the library that uses the value: a count, bytes or milliseconds.
    pub(super) const fn default_from(mut self, number: fn() -> u64) -> Self {
        self.fallback = Fallback::Number(number);
        self
    }

    /// Describes what the node does if the setting has no value.
    pub(super) const fn otherwise(mut self, description: &'static str) -> Self {
        self.fallback = Fallback::Described(description);
        self
    }

    /// Overrides [`Setting::is_per_node`], which otherwise follows from the group.
    pub(super) const fn per_node(mut self, is_per_node: bool) -> Self {
        self.is_per_node = is_per_node;
        self
    }

    pub(super) const fn details(mut self, markdown: &'static str) -> Self {
        self.details = markdown;
        self
    }
}

impl Setting {
    /// Returns the reason why the text is not a value of the setting.
    pub fn check(&self, text: &str) -> Result<(), String> {
        self.parser.check(text).map_err(|(Invalid::Text(why) | Invalid::Unresolved(why))| why)
    }
}

impl<P: Syntax + ?Sized> Setting<P> {
    /// Returns whether the option has no value on the command line.
    pub fn is_switch(&self) -> bool {
        self.parser.placeholder().is_none()
    }

    /// Returns whether the option can be repeated. The value is then a comma-separated list.
    pub fn is_list(&self) -> bool {
        self.parser.is_list()
    }

    /// Returns the name of the environment variable.
    pub fn variable(&self) -> String {
        format!("REMEX_{}", self.name.replace('-', "_").to_ascii_uppercase())
    }

    /// Returns the default as a text for the parser.
    pub(super) fn default_text(&self) -> Option<String> {
        match self.fallback {
            Fallback::Absent | Fallback::Described(_) => None,
            Fallback::Text(text) => Some(text.to_owned()),
            Fallback::Number(number) => Some(self.parser.format(number())),
        }
    }

    /// Returns the default, or the description of what the node does without a value.
    pub(super) fn shown_default(&self) -> Option<String> {
        match self.fallback {
            Fallback::Described(description) => Some(description.to_owned()),
            Fallback::Absent | Fallback::Text(_) | Fallback::Number(_) => self.default_text(),
        }
    }

    pub(super) fn help(&self) -> String {
        match self.parser.range() {
            Some(range) => self.help.replace("{max}", &self.parser.format(*range.end())),
            None => self.help.to_owned(),
        }
    }
}
