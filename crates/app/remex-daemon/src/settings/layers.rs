//! Finds the text of each setting: in the options, the environment variables, the settings file, the cluster file, or
//! the default.

use std::collections::BTreeMap;
use std::env;
use std::path::Path;

use remex_input::hint::NodeOption::{self, Name};
use remex_input::path::{expand_home, starts_with_home};
use remex_input::text;
use remex_input::variable::as_meant;

use super::definitions::{
    ALL, CLUSTER_FILE, EXPECT, FIRST_START, JOIN, NAME, PEER_LISTEN, SINGLE_PORT, WAIT, find,
};
use super::flags::Flags;
use super::parsers::Invalid;
use super::parsers::{Parser, Switch};
use super::setting::Setting;
use super::{cluster_file, file};
use crate::failure::Failure;

/// The variable that contains a join token. A token is never an argument, because other users can read arguments.
pub const JOIN_TOKEN_VARIABLE: &str = "REMEX_JOIN_TOKEN";

/// Environment variables that are not settings of a server.
const OTHER_VARIABLES: [&str; 8] = [
    "REMEX_ADOPT",
    "REMEX_CONFIG",
    "REMEX_CONTEXT",
    "REMEX_ENDPOINTS",
    "REMEX_BASIC_AUTH",
    "REMEX_LOCK_KEY",
    "REMEX_LOCK_REVISION",
    "REMEX_OUTPUT",
];

/// All settings that the user has given: as options, as environment variables, or in files.
#[derive(Debug, Default)]
pub struct Layers {
    flags: Flags,
    variables: BTreeMap<String, String>,
    file: BTreeMap<String, String>,
    /// Path of the settings file. Empty if the node has no settings file.
    path: String,
    cluster: BTreeMap<&'static str, String>,
    /// Path of the cluster file. Empty if the node has no cluster file.
    cluster_path: String,
}

impl Layers {
    /// Reads the environment variables, the settings file at `path`, and the cluster file.
    pub fn read(flags: Flags, path: Option<&Path>) -> Result<Self, Failure> {
        let variables = env::vars_os().filter_map(|(name, value)| {
            Some((name.into_string().ok()?, value.into_string().ok()?))
        });
        let mut layers = Self::new(flags, variables);
        if let Some(path) = path {
            let invalid = |why: String| Failure::usage(format!("--config: {why}"));
            let path = expand_home(path).map_err(invalid)?;
            layers.path = path.display().to_string();
            let text = text::read_or_empty(&path, file::BYTES_MAX)
                .map_err(|error| invalid(error.to_string()))?;
            layers.file = file::parse(&text)
                .map_err(|error| Failure::usage(format!("{}: {error}", layers.path)))?;
        }
        layers.read_cluster_file()?;
        Ok(layers)
    }

    fn new(flags: Flags, variables: impl Iterator<Item = (String, String)>) -> Self {
        let variables = variables.filter(|(name, _)| name.starts_with("REMEX_"));
        let variables = variables.map(|(name, text)| (name, as_meant(&text).to_owned())).collect();
        Self { flags, variables, ..Self::default() }
    }

    /// Reads the settings of this node from the cluster file, if one is given.
    fn read_cluster_file(&mut self) -> Result<(), Failure> {
        let Some((path, origin)) = self.text(&CLUSTER_FILE) else { return Ok(()) };
        let Some((name, _)) = self.text(&NAME) else {
            return Err(Failure::usage(format!(
                "{origin}: {path} lists several nodes, and {Name} does not select one of them"
            ))
            .remedy(format!("add {Name} with the node_id of this node")));
        };
        let file = self.value(&CLUSTER_FILE)?;
        let path = file.display().to_string();
        let text = cluster_file::load(&file)
            .map_err(|error| Failure::usage(format!("{origin}: {error}")))?;
        let mut cluster = cluster_file::read(&text, &name)
            .map_err(|error| Failure::usage(format!("{origin}: {path}: {error}")))?;
        // `expect` is the number of nodes in the `join` list. If the user gives another list, the number from the
        // cluster file does not apply.
        if self.is_given(JOIN.name) || self.is_given(WAIT.name) {
            cluster.retain(|name, _| ![JOIN.name, EXPECT.name].contains(name));
        }
        // With `--first-start`, a majority of the nodes can create the cluster. The setting `expect` of the cluster
        // file would require all nodes.
        if self.is_on(&FIRST_START)? {
            cluster.remove(EXPECT.name);
        }
        if self.is_given(PEER_LISTEN.name) {
            cluster.remove(SINGLE_PORT.name);
        }
        (self.cluster, self.cluster_path) = (cluster, path);
        Ok(())
    }

    /// Returns the paths of the settings file and the cluster file.
    pub fn files(&self) -> Vec<&str> {
        let files = [self.path.as_str(), self.cluster_path.as_str()];
        files.into_iter().filter(|file| !file.is_empty()).collect()
    }

    /// Returns the warnings about settings that probably do not have the intended effect.
    pub fn warnings(&self) -> Vec<String> {
        let paths = ALL.iter().filter(|it| matches!(it.parser.placeholder(), Some("DIR" | "FILE")));
        let literal =
            paths.filter_map(|setting| self.given(setting)).filter_map(|(text, origin)| {
                let path = Path::new(text);
                (starts_with_home(path) && path.symlink_metadata().is_ok()).then(|| {
                format!(
                    "{origin}: using ./{text}, because it exists; to use the home directory, stop \
                     the node and move it there"
                )
            })
            });
        literal.chain(self.unknown_variables()).collect()
    }

    /// Returns a warning for every variable that starts with `REMEX_` and is not a setting. Its name is
    /// probably misspelled.
    fn unknown_variables(&self) -> Vec<String> {
        let is_known = |name: &str| {
            OTHER_VARIABLES.contains(&name)
                || name == JOIN_TOKEN_VARIABLE
                || ALL.iter().any(|setting| setting.variable() == name)
        };
        let unknown = self.variables.keys().filter(|name| !is_known(name));
        unknown
            .map(|name| match file::similar(name.trim_start_matches("REMEX_")) {
                Some(similar) => {
                    let similar = similar.variable();
                    format!("the variable {name} is not a setting; did you mean {similar}?")
                }
                None => format!("the variable {name} is not a setting and has no effect"),
            })
            .collect()
    }

    /// Returns the value of a setting as the user has written it, and its source for error messages. An empty
    /// environment variable counts as not set, which is usual in scripts and containers.
    pub(super) fn given(&self, setting: &Setting) -> Option<(&str, String)> {
        let name = setting.name;
        if let Some((_, text)) = self.flags.0.iter().find(|(flag, _)| *flag == name) {
            return Some((text, NodeOption::render_setting(name)));
        }
        let variable = setting.variable();
        if let Some(text) = self.variables.get(&variable).filter(|text| !text.is_empty()) {
            return Some((text, variable));
        }
        if let Some(text) = self.file.get(name) {
            return Some((text, format!("{name} in {}", self.path)));
        }
        let text = self.cluster.get(name)?;
        Some((text, format!("{name} in {}", self.cluster_path)))
    }

    /// Returns whether the user has given this setting, as an option, as an environment variable, or in a file.
    pub fn is_given(&self, name: &str) -> bool {
        find(name).is_some_and(|setting| self.given(setting).is_some())
    }

    pub(super) fn is_from_variable(&self, name: &str) -> bool {
        find(name)
            .is_some_and(|it| self.given(it).is_some_and(|(_, origin)| origin == it.variable()))
    }

    /// Returns the variable of a setting, if that variable is empty and the setting has no other value.
    pub(super) fn empty_variable(&self, setting: &Setting) -> Option<String> {
        let variable = setting.variable();
        (self.variables.contains_key(&variable) && self.given(setting).is_none())
            .then_some(variable)
    }

    pub(super) fn has_variable(&self, variable: &str) -> bool {
        self.variables.get(variable).is_some_and(|text| !text.is_empty())
    }

    /// Returns the value of a setting or its default as text, and the source of the value for error messages.
    fn text(&self, setting: &Setting) -> Option<(String, String)> {
        let origin = || format!("{} (default value)", NodeOption::render_setting(setting.name));
        let default = || Some((setting.default_text()?, origin()));
        self.given(setting).map(|(text, origin)| (text.to_owned(), origin)).or_else(default)
    }

    /// Parses the text of a setting. The error names the source of the text.
    fn parse_with<T>(
        &self,
        setting: &Setting,
        parse: impl FnOnce(&str) -> Result<T, Invalid>,
    ) -> Result<Option<T>, Failure> {
        let Some((text, origin)) = self.text(setting) else { return Ok(None) };
        let invalid = |error| match error {
            Invalid::Text(why) => Failure::usage(format!("{origin}: '{text}' is invalid: {why}")),
            // A service manager does not restart a node after a usage error.
            Invalid::Unresolved(why) => Failure::other(format!("{origin}: '{text}': {why}")),
        };
        parse(&text).map(Some).map_err(invalid)
    }

    /// Parses a setting. Returns `None` if the user has not given it and there is no default.
    pub(super) fn optional<P: Parser + 'static>(
        &self,
        setting: &Setting<P>,
    ) -> Result<Option<P::Value>, Failure> {
        self.parse_with(setting, |text| setting.parser.parse(text))
    }

    /// Parses a setting that is given or has a default.
    pub(super) fn value<P: Parser + 'static>(
        &self,
        setting: &Setting<P>,
    ) -> Result<P::Value, Failure> {
        Ok(self.optional(setting)?.expect("the setting is given or has a default"))
    }

    /// Returns the failures of all settings, also of a setting that the other settings make unnecessary.
    pub(crate) fn invalid(&self) -> impl Iterator<Item = Failure> {
        ALL.iter().filter_map(|it| self.parse_with(it, |text| it.parser.check(text)).err())
    }

    pub(super) fn is_on(&self, setting: &Setting<Switch>) -> Result<bool, Failure> {
        Ok(self.optional(setting)?.unwrap_or(false))
    }
}

#[cfg(test)]
mod tests {
    use super::super::definitions::{LISTEN, REQUEST_TIMEOUT};
    use super::*;
    use crate::failure::FailureKind;

    fn layers(flags: &[(&'static str, &str)], variables: &[(&str, &str)], file: &str) -> Layers {
        let flags = flags.iter().map(|&(name, text)| (name, text.to_owned())).collect();
        let variables = variables.iter().map(|&(name, text)| (name.to_owned(), text.to_owned()));
        let mut layers = Layers::new(Flags(flags), variables);
        layers.file = file::parse(file).unwrap();
        layers.path = "remex.toml".to_owned();
        layers
    }

    #[test]
    fn text_prefers_options_to_variables_to_file_to_default() {
        let (flags, variables) = ([("listen", "a:1")], [("REMEX_LISTEN", "b:1")]);
        let file = "listen = 'c:1'";
        let text = |layers: &Layers| layers.text(&LISTEN).unwrap().0;
        assert_eq!(text(&layers(&flags, &variables, file)), "a:1");
        assert_eq!(text(&layers(&[], &variables, file)), "b:1");
        assert_eq!(text(&layers(&[], &[("REMEX_LISTEN", "")], file)), "c:1");
        assert_eq!(text(&layers(&[], &[], "")), "127.0.0.1:7480");
        assert_eq!(layers(&[], &[], "").text(&JOIN), None);
    }

    #[test]
    fn cluster_file_supplies_only_missing_settings() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("cluster.json");
        let line = |n: u16| {
            format!(
                r#"{{"node_id":"n{n}","rpc_url":"localhost:{}","api_url":"localhost:{}"}}"#,
                6665 + n,
                7776 + n
            )
        };
        let lines: Vec<String> = (1..=3).map(line).collect();
        std::fs::write(&path, format!("[{}]", lines.join(","))).unwrap();
        let path = path.to_str().unwrap();
        let read = |more: &[(&'static str, &str)]| {
            let flags = [&[("cluster-file", path)], more].concat();
            let mut layers = layers(&flags, &[], "");
            layers.read_cluster_file().map(|()| layers)
        };
        let text = |layers: &Layers, name| layers.text(find(name).unwrap()).map(|(text, _)| text);

        let n2 = read(&[("name", "n2"), ("listen", "0.0.0.0:1")]).unwrap();
        assert_eq!(text(&n2, "listen").unwrap(), "0.0.0.0:1", "the flag wins");
        assert_eq!(text(&n2, "peer-listen").unwrap(), "localhost:6667");
        assert_eq!(text(&n2, "expect").unwrap(), "3");
        let first = read(&[("name", "n2"), ("first-start", "true")]).unwrap();
        assert_eq!(text(&first, "expect"), None, "first-start replaces expect");
        let (_, origin) = n2.text(&PEER_LISTEN).unwrap();
        assert_eq!(origin, format!("peer-listen in {path}"));

        let waiting = read(&[("name", "n2"), ("wait", "true")]).unwrap();
        assert_eq!((text(&waiting, "join"), text(&waiting, "expect")), (None, None));
        let other = read(&[("name", "n2"), ("join", "a:1")]).unwrap();
        assert_eq!(text(&other, "expect"), None, "expect belongs to the list of the file");

        let failure = read(&[]).unwrap_err();
        assert_eq!(failure.kind, FailureKind::Usage);
        assert!(failure.message.contains("add --name"), "{}", failure.message);
        let failure = read(&[("name", "n4")]).unwrap_err();
        assert!(failure.message.contains("no node n4") && failure.message.contains(path));
        let gone = layers(&[("cluster-file", "nowhere"), ("name", "n1")], &[], "")
            .read_cluster_file()
            .unwrap_err();
        assert!(gone.message.contains("cannot read nowhere"), "{}", gone.message);
    }

    #[test]
    fn unknown_variables_suggests_similar_setting() {
        let variables = [
            ("REMEX_LISTN", "a:1"),
            ("REMEX_DATADIR", "x"),
            ("REMEX_ENDPOINTS", "x"),
            ("REMEX_LISTEN", "a:1"),
            ("REMEX_QQQQQQQQ", ""),
        ];
        assert_eq!(
            layers(&[], &variables, "").unknown_variables(),
            [
                "the variable REMEX_DATADIR is not a setting; did you mean REMEX_DATA_DIR?",
                "the variable REMEX_LISTN is not a setting; did you mean REMEX_LISTEN?",
                "the variable REMEX_QQQQQQQQ is not a setting and has no effect",
            ]
        );
    }

    #[test]
    fn value_error_names_place_and_text() {
        let read = |layers: &Layers| layers.value(&REQUEST_TIMEOUT).unwrap_err();
        let failure = read(&layers(&[("request-timeout", "5")], &[], ""));
        assert_eq!(failure.kind, FailureKind::Usage);
        assert!(
            failure.message.starts_with("--request-timeout: '5' is invalid: a time needs a unit")
        );
        let failure = read(&layers(&[], &[("REMEX_REQUEST_TIMEOUT", "x")], ""));
        assert!(failure.message.starts_with("REMEX_REQUEST_TIMEOUT: 'x' "));
        let failure = read(&layers(&[], &[], "request-timeout = 5"));
        assert!(failure.message.starts_with("request-timeout in remex.toml: '5' "));
    }
}
