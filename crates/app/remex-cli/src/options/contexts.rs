//! The file with the contexts of a user. A context names the nodes of a cluster, and the files with the credentials for it.

use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};

use remex_client::Endpoint;
use remex_input::lookup::{self, Inaccessible};
use remex_input::path::expand_home;
use remex_input::suggest::closest;
use remex_input::text::{self, Cause};
use serde::Deserialize;

use crate::terminal::exit::{Exit, Failure};
use crate::terminal::shell;

/// Maximum size of the file.
const BYTES_MAX: u64 = 1024 * 1024;

const HEADER: &str =
    "# The contexts of Remex. You can edit this file, but `remex context` drops your comments.\n";

/// The contents of the file.
#[derive(Debug, Default, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Contexts {
    /// The context of commands that name no cluster.
    pub(crate) current: Option<String>,
    #[serde(rename = "contexts")]
    pub(crate) all: BTreeMap<String, Context>,
}

/// The nodes of a cluster, and the paths of the credentials for it.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table with `endpoints`")]
pub(crate) struct Context {
    #[serde(alias = "endpoint")]
    pub(crate) endpoints: Nodes,
    pub(crate) token_file: Option<String>,
    pub(crate) cacert: Option<String>,
    pub(crate) cert: Option<String>,
    pub(crate) key: Option<String>,
}

/// The endpoints of a context, without credentials.
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(try_from = "Urls")]
pub(crate) struct Nodes(pub(crate) Vec<Endpoint>);

#[derive(Deserialize)]
#[serde(untagged, expecting = "the endpoints must be a URL in quotes, or a list of such URLs")]
enum Urls {
    Text(String),
    List(Vec<String>),
}

impl TryFrom<Urls> for Nodes {
    type Error = remex_client::EndpointError;

    fn try_from(urls: Urls) -> Result<Self, Self::Error> {
        let text = match urls {
            Urls::Text(text) => text,
            Urls::List(list) => list.join(","),
        };
        Endpoint::parse_list(&text).map(Self)
    }
}

impl Context {
    pub(crate) fn urls(&self) -> Vec<String> {
        self.endpoints.0.iter().map(ToString::to_string).collect()
    }

    /// Returns the paths with their names in the file, which are also the names of their options.
    pub(crate) fn files(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let Self { endpoints: _, token_file, cacert, cert, key } = self;
        let files = [("token-file", token_file), ("cacert", cacert), ("cert", cert), ("key", key)];
        files.into_iter().filter_map(|(name, file)| Some((name, file.as_deref()?)))
    }

    /// Makes hand-written paths independent of the working directory.
    fn resolved(mut self, folder: &Path) -> Self {
        let files = [&mut self.token_file, &mut self.cacert, &mut self.cert, &mut self.key];
        for file in files.into_iter().flatten() {
            let path = expand_home(Path::new(file)).unwrap_or_else(|_| file.as_str().into());
            *file = folder.join(path).display().to_string();
        }
        self
    }
}

/// Returns the path of the file. `None` for a user without a home directory.
pub(crate) fn path() -> Option<PathBuf> {
    // The XDG specification requires that a relative path is ignored.
    let folder = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
    let folder = folder.filter(|folder| folder.is_absolute());
    let home = || std::env::home_dir().filter(|home| home.is_absolute());
    Some(folder.or_else(|| Some(home()?.join(".config")))?.join("remex/config.toml"))
}

/// A service often inherits a home directory that it cannot enter. The contexts in it are not its own.
fn is_home_of_another_user(error: &Inaccessible, file: &Path) -> bool {
    let is_folder_of_remex = file.parent() == Some(error.path());
    // The file is `HOME/.config/remex/config.toml`.
    let home = file.ancestors().nth(3).unwrap_or(file);
    let user = rustix::process::geteuid().as_raw();
    let is_own_home = home.metadata().is_ok_and(|home| home.uid() == user);
    error.is_denied() && !is_folder_of_remex && !is_own_home
}

impl Contexts {
    /// Reads the file. A missing file has no contexts.
    pub(crate) fn read() -> Result<Self, Failure> {
        let Some(path) = path() else { return Ok(Self::default()) };
        match lookup::exists(&path) {
            Ok(true) => {}
            Ok(false) => return Ok(Self::default()),
            Err(error) if is_home_of_another_user(&error, &path) => return Ok(Self::default()),
            // Without the selected context, the command would go to another cluster.
            Err(error) => {
                return Err(
                    Failure::usage(error).hint("until then, name the nodes with --endpoint")
                );
            }
        }
        let text = match text::read_or_empty(&path, BYTES_MAX) {
            Err(error) if matches!(error.cause(), Cause::Io(_)) => {
                return Err(Failure::from(error)
                    .hint("check the owner of the file, or name the nodes with --endpoint"));
            }
            result => result?,
        };
        Self::parse(&text).map_err(|(line, cause)| {
            Failure::usage(format!("{}, line {line}: {cause}", path.display())).hint(
                "correct this line or delete the file; until then, name the nodes with --endpoint",
            )
        })
    }

    /// Returns the number of the line and the cause if the text is invalid.
    fn parse(text: &str) -> Result<Self, (usize, String)> {
        toml::from_str(text).map_err(|error| {
            let start = error.span().map_or(0, |span| span.start);
            let line = 1 + text.bytes().take(start).filter(|byte| *byte == b'\n').count();
            (line, format!("{}{}", error.message(), text::explain_syntax(text, line)))
        })
    }

    /// Returns the context with this name, with absolute paths.
    pub(crate) fn find(&self, name: &str) -> Result<Context, Failure> {
        if let Some(context) = self.all.get(name) {
            let folder = path().and_then(|path| Some(path.parent()?.to_owned()));
            return Ok(context.clone().resolved(&folder.unwrap_or_default()));
        }
        let hint = match closest(name, self.all.keys().map(|name| (name.as_str(), name))) {
            Some(similar) => format!("did you mean '{similar}'?"),
            None if self.all.is_empty() => {
                format!("to add it: remex context add {} -e URL", shell::quoted(name))
            }
            None => "list the contexts: remex context ls".to_owned(),
        };
        Err(Failure::new(Exit::NotFound, format!("the context '{name}' does not exist")).hint(hint))
    }

    /// Changes the file. Other processes see either the old or the new contents, and wait with their own changes.
    pub(crate) fn update<T>(
        change: impl Fn(&mut Self) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        // A refused change must not create the folder.
        change(&mut Self::read()?)?;
        let path = path().ok_or_else(|| {
            Failure::usage("this user has no home directory for the file of the contexts")
                .hint("set HOME or XDG_CONFIG_HOME")
        })?;
        // The file may be a link into a repository with the settings of the user.
        let path = path.canonicalize().unwrap_or(path);
        let failed = |error: io::Error| {
            Failure::new(
                Exit::Failure,
                format!("cannot write {}: {}", path.display(), error.kind()),
            )
            .hint("check the permissions and the free space of its folder, or set XDG_CONFIG_HOME")
        };
        let folder = path.parent().unwrap_or(&path);
        DirBuilder::new().recursive(true).mode(0o700).create(folder).map_err(failed)?;
        let lock = File::open(folder).map_err(failed)?;
        // Some network file systems cannot lock a folder. The file still stays valid there.
        lock.lock().ok();
        let mut contexts = Self::read()?;
        let result = change(&mut contexts)?;
        // A temporary file has the mode 0600.
        let mut file = tempfile::NamedTempFile::new_in(folder).map_err(failed)?;
        file.write_all(contexts.text().as_bytes()).map_err(failed)?;
        file.as_file().sync_all().map_err(failed)?;
        file.persist(&path).map_err(|error| failed(error.error))?;
        lock.sync_all().map_err(failed)?;
        Ok(result)
    }

    fn text(&self) -> String {
        let mut text = HEADER.to_owned();
        text.extend(self.current.iter().map(|name| format!("current = {}\n", string(name))));
        for (name, context) in &self.all {
            let is_bare = |it: char| it.is_ascii_alphanumeric() || "-_".contains(it);
            let is_bare = !name.is_empty() && name.chars().all(is_bare);
            let name = if is_bare { name.clone() } else { string(name) };
            let urls: Vec<String> = context.urls().iter().map(|url| string(url)).collect();
            text.push_str(&format!("\n[contexts.{name}]\nendpoints = [{}]\n", urls.join(", ")));
            text.extend(context.files().map(|(name, file)| format!("{name} = {}\n", string(file))));
        }
        text
    }
}

/// Returns a string of TOML. It has the escapes of JSON, and also needs one for DEL.
fn string(text: &str) -> String {
    serde_json::Value::from(text).to_string().replace('\u{7f}', "\\u007f")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_keeps_any_names_and_paths() {
        let text = "current = 'a.b'\n[contexts.'a.b']\nendpoint = 'h:1, https://i'\n\
                    token-file = \"/\\\"ü\\\\\\n\\u007f\"\n[contexts.c]\nendpoints = ['h']";
        let contexts = Contexts::parse(text).unwrap();
        assert_eq!(contexts.all["a.b"].urls(), ["http://h:1", "https://i:7480"]);
        let again = Contexts::parse(&contexts.text()).unwrap();
        assert_eq!(again.text(), contexts.text());
        assert_eq!(again.all["a.b"].token_file.as_deref(), Some("/\"ü\\\n\u{7f}"));
    }

    #[test]
    fn error_has_the_line_and_no_secret() {
        for (rest, line, cause) in [
            ("endpoints = ", 3, ""),
            ("endpoints = “h”", 3, "typographic"),
            ("endpoints = 7480", 3, "a URL in quotes"),
            ("endpoints = ['ftp://h']", 3, "is not an endpoint"),
            ("endpoints = 'h'\ntoken = 'rmx_secret'", 4, "`token-file`"),
            ("cacert = 'ca.crt'", 2, "`endpoints`"),
        ] {
            let error = Contexts::parse(&format!("\n[contexts.a]\n{rest}\n")).unwrap_err();
            assert!(error.0 == line && error.1.contains(cause), "{rest}: {error:?}");
            assert!(!error.1.contains("secret"), "{error:?}");
        }
    }
}
