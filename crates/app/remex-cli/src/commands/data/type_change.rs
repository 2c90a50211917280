//! Tells a person that `remex put` has changed the type of a value, as `54x2` does to a port.

use std::io::{self, IsTerminal};
use std::time::Duration;

use remex_client::{ExactItem, Get, PutResult};
use serde::de::IgnoredAny;
use tokio::time::timeout;

use crate::commands::warnings;
use crate::requester::Requester;

/// The put has succeeded, so its advice must not hold up the command.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// The type that a value has in a joined document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Type {
    Text,
    Number,
    Boolean,
    List,
    Object,
}

impl Type {
    /// Returns `None` for `null` and for a word such as YAML's `no`, which have no certain type.
    fn of(value: &[u8], is_json: bool) -> Option<Self> {
        if !is_json {
            return Some(Self::Text);
        }
        if remex_document::bare_word(value).is_some() {
            return None;
        }
        match value.trim_ascii_start().first()? {
            b'n' => None,
            b'"' => Some(Self::Text),
            b't' | b'f' => Some(Self::Boolean),
            b'[' => Some(Self::List),
            b'{' => Some(Self::Object),
            _ => Some(Self::Number),
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Text => "text",
            Self::Number => "a number",
            Self::Boolean => "a boolean",
            Self::List => "a list",
            Self::Object => "an object",
        }
    }
}

/// Compares a value that was put without `--raw` with the previous value of its key.
pub(super) async fn warn(requester: &Requester<'_>, put: &PutResult, value: &[u8]) {
    // Scripts do not pay for the second request.
    if put.version <= 1 || requester.globals.quiet || !io::stderr().is_terminal() {
        return;
    }
    let is_json = serde_json::from_slice::<IgnoredAny>(value).is_ok();
    let Some(new) = Type::of(value, is_json) else { return };
    let Some(old) = read_replaced(requester, put).await else { return };
    if old != new {
        let advice =
            if old == Type::Text { "; to store text, repeat the command with --raw" } else { "" };
        warnings::print(&[format!(
            "`{}` was {}, and is now {}{advice}",
            put.key,
            old.name(),
            new.name()
        )]);
    }
}

/// Asking the put for the replaced value would make it fail for a user who may only write.
async fn read_replaced(requester: &Requester<'_>, put: &PutResult) -> Option<Type> {
    let get = Get { revision: put.revision.checked_sub(1), meta: true, ..Get::default() };
    let call = get.call(&put.key).ok()?;
    let response = timeout(READ_TIMEOUT, requester.send(&call)).await.ok()?.ok()?;
    let value = response.json::<ExactItem>().ok()?.exact_value()?;
    Type::of(value.bytes(), value.is_json())
}
