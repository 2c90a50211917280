//! The value and the source of each setting, without secrets.

use std::path::Path;

use remex::offline;
use serde::Serialize;

use super::definitions::{ALL, KEY, NAME, PEER_LISTEN, PEER_SECRET_FILE, TOKEN_FILE};
use super::layers::{JOIN_TOKEN_VARIABLE, Layers};
use super::server::Server;
use super::setting::{Group, Setting};
use crate::failure::Failure;

/// One setting of a node.
#[derive(Debug, Serialize)]
pub struct Shown {
    /// The option without dashes.
    pub name: &'static str,
    /// `None` if the setting has no value.
    pub value: Option<String>,
    /// The option, the variable, the path of the file, or `default`.
    pub source: String,
}

/// Returns all settings. `server` is `None` if they are invalid.
pub fn all(layers: &Layers, server: Option<&Server>) -> Vec<Shown> {
    let shown = |setting: &&Setting| {
        let name = setting.name;
        let Some((text, origin)) = layers.given(setting) else {
            let value = server.and_then(|server| derived_default(setting, server));
            let value = value.or_else(|| setting.default_text());
            let value = value.or_else(|| setting.is_switch().then(|| "false".to_owned()));
            return (setting.group != Group::Hidden).then(|| Shown {
                name,
                value,
                source: "default".to_owned(),
            });
        };
        let source = origin.strip_prefix(&format!("{name} in ")).unwrap_or(&origin).to_owned();
        Some(Shown { name, value: Some(without_secret(name, text)), source })
    };
    let token = layers.has_variable(JOIN_TOKEN_VARIABLE).then(|| Shown {
        name: "join-token",
        value: Some("(hidden)".to_owned()),
        source: JOIN_TOKEN_VARIABLE.to_owned(),
    });
    ALL.iter().filter_map(shown).chain(token).collect()
}

/// Returns a default that depends on other settings, on the machine, or on the data directory.
fn derived_default(setting: &Setting, server: &Server) -> Option<String> {
    let node = &server.node;
    if setting.name == NAME.name {
        return Some(offline::node_name(&node.data_dir).unwrap_or_else(|| node.node_name()));
    }
    if setting.name == PEER_LISTEN.name {
        return Some(node.peer_listen.to_string());
    }
    let (_, limit) =
        node.limits.fitted().as_settings().find(|(id, _)| id.name() == setting.name)?;
    Some(setting.parser.format(limit))
}

/// No setting contains a secret. But a user may have written one in place of its path, or into a URL.
fn without_secret(name: &str, text: &str) -> String {
    #[expect(clippy::disallowed_methods, reason = "in doubt, the text stays hidden")]
    let exists = || remex_input::path::expand_home(Path::new(text)).is_ok_and(|path| path.exists());
    if [TOKEN_FILE.name, PEER_SECRET_FILE.name, KEY.name].contains(&name) && !exists() {
        return "(hidden, because no such file exists)".to_owned();
    }
    match text.split_once('@') {
        Some((user, _)) if user.contains(':') => {
            "(hidden, because it may contain a password)".to_owned()
        }
        _ => text.to_owned(),
    }
}

/// Removes the values that [`all`] hides from the message of a failure.
pub fn redacted(layers: &Layers, failure: &Failure) -> Failure {
    let given = ALL.iter().filter_map(|setting| Some((setting.name, layers.given(setting)?.0)));
    let hidden =
        given.filter(|(name, text)| !text.is_empty() && without_secret(name, text) != *text);
    let message = hidden.fold(failure.message.clone(), |message, (name, text)| {
        let parts = text.split(',').map(str::trim).filter(|part| part.contains('@'));
        let hidden = format!("(the value of {name})");
        [text]
            .into_iter()
            .chain(parts)
            .fold(message, |message, part| replace_word(&message, part, &hidden))
    });
    Failure::new(failure.kind, message)
}

/// Replaces a text where it is not a part of a longer word, because a file can have a name such as `key`.
fn replace_word(message: &str, word: &str, replacement: &str) -> String {
    let is_inside = |next: Option<char>| next.is_some_and(|it| it.is_alphanumeric() || it == '-');
    let (mut done, mut rest) = (String::new(), message);
    while let Some((before, after)) = rest.split_once(word) {
        done.push_str(before);
        let is_part = is_inside(done.chars().next_back()) || is_inside(after.chars().next());
        done.push_str(if is_part { word } else { replacement });
        rest = after;
    }
    done + rest
}
