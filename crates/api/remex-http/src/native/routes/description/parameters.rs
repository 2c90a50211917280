//! [`Parameter`]: a value in the path, the query or a header. This file also has those that several operations share.

use remex_model::SettingId;
use serde_json::{Value, json};

/// The values of a parameter.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// `true` or `false`.
    Switch,
    /// An integer with this minimum.
    Number(u64),
    /// Text, with an example.
    Text(&'static str),
    /// Text that the server has returned.
    Opaque,
    /// Text that can occur several times, with an example.
    Texts(&'static str),
    /// One of these words.
    Choice(&'static [&'static str]),
}

use Kind::{Choice, Number, Opaque, Switch, Text, Texts};

/// The name of a parameter, its values and its meaning.
#[derive(Clone, Copy, Debug)]
pub(super) struct Parameter(pub(super) &'static str, pub(super) Kind, pub(super) &'static str);

impl Parameter {
    /// Returns the description of the parameter at a place: `path`, `query` or `header`.
    pub(super) fn at(self, place: &str) -> Value {
        let Self(name, _, description) = self;
        json!({ "name": name, "in": place, "description": description, "schema": self.schema() })
    }

    pub(super) fn schema(self) -> Value {
        match self.1 {
            Switch => json!({ "type": "boolean" }),
            Number(minimum) => json!({ "type": "integer", "format": "int64", "minimum": minimum }),
            Text(example) => json!({ "type": "string", "examples": [example] }),
            Opaque => json!({ "type": "string" }),
            Texts(example) => {
                json!({ "type": "array", "items": { "type": "string" }, "examples": [[example]] })
            }
            Choice(words) => json!({ "type": "string", "enum": words }),
        }
    }
}

/// Returns the description of the placeholder with this name in a path.
pub(super) fn in_path(name: &'static str) -> Value {
    let (example, description) = match name {
        "key" => ("app/config", "The key. Its slashes may be percent-encoded."),
        "lock" => ("jobs", "The name of the lock. Its slashes may be percent-encoded."),
        "lease" => ("2a", "The id of the lease: up to 16 hexadecimal digits."),
        "session" => ("c41d07a2be6f9135", "The id of the session."),
        "member" => ("n2", "The name or the id of the member."),
        "setting" => ("history-age", "The name of the setting."),
        "quota" => ("logs", "The name of the quota."),
        "job" => ("1", "The id of the backup job."),
        "user" => ("ada", "The name of the user."),
        "role" => ("app", "The name of the role."),
        "id" => ("3f9c1b7a52e08d64", "The id of the token, not its secret."),
        "check" => ("leader", "The name of the check."),
        "code" => ("no_leader", "The field `code` of an error."),
        _ => panic!("the placeholder {name} has no description"),
    };
    let mut parameter = Parameter(name, Text(example), description).at("path");
    parameter["required"] = true.into();
    parameter["schema"]["minLength"] = 1.into();
    if name == "setting" {
        parameter["schema"]["enum"] = SettingId::ALL.iter().map(|it| it.name()).collect();
    }
    parameter
}

pub(super) const NAME: Parameter = Parameter(
    "name",
    Opaque,
    "The key or the lock, if the path has `-` in its place. Proxies can change a path, but keep the query.",
);
pub(super) const PRETTY: Parameter = Parameter("pretty", Switch, "Indent the response.");
pub(super) const CONSISTENCY: Parameter = Parameter(
    "consistency",
    Choice(&["linearizable", "stale"]),
    "`stale` reads what this node has, without contacting the leader.",
);
pub(super) const LIMIT: Parameter =
    Parameter("limit", Number(1), "Maximum number of items in the page.");
pub(super) const SHOW_SECRETS: Parameter =
    Parameter("show_secrets", Switch, "Do not mask the values of decoded Secrets of Kubernetes.");
pub(super) const CURSOR: Parameter =
    Parameter("cursor", Opaque, "The field `next` of the previous page.");
pub(super) const PREFIX: Parameter =
    Parameter("prefix", Text("app/"), "Select the keys with this prefix.");

pub(super) const MESSAGE: Parameter = Parameter(
    "message",
    Text("rollout"),
    "The reason for the change, which the history shows. At most 1,024 bytes.",
);

pub(super) const IDEMPOTENCY_KEY: Parameter = Parameter(
    "Idempotency-Key",
    Opaque,
    "The cluster applies writes with the same text only once. In a session: `session=ID; request=NUMBER`.",
);

pub(super) const REVISION: Parameter =
    Parameter("Remex-Revision", Number(0), "The revision of the store that was read or written.");
pub(super) const REPLAYED: Parameter = Parameter(
    "Idempotency-Replayed",
    Switch,
    "The response belongs to an earlier request with the same `Idempotency-Key`.",
);
pub(super) const LINK: Parameter = Parameter("Link", Opaque, "The URL of the next page.");
pub(super) const LOCATION: Parameter = Parameter("Location", Opaque, "The path of the new object.");
