//! The fields of the messages of Kubernetes, from the generated file `schema.txt`.
//!
//! A line has the name of a message, and then each field as `NUMBER:NAME:TYPE`:
//!
//! - `NAME` is the name in JSON. It ends with `?` if JSON omits the field when it is empty. Without a name, the fields
//!   of this field appear in the enclosing object.
//! - `TYPE` is a [`Content`], after `*`, `[]` or `{}` for its [`Shape`].

use std::collections::HashMap;
use std::sync::LazyLock;

static MESSAGES: LazyLock<HashMap<&str, Vec<Field>>> = LazyLock::new(|| {
    let lines = include_str!("schema.txt").lines().filter(|line| !line.starts_with('#'));
    let parse = |line: &'static str| {
        let mut words = line.split(' ');
        Some((words.next()?, words.map(Field::parse).collect::<Option<_>>()?))
    };
    lines.map(|line| parse(line).expect("the generated table is valid")).collect()
});

/// The only field that all kinds have.
pub(super) const METADATA: Field = Field {
    number: 1,
    name: "metadata",
    omits_empty: true,
    shape: Shape::Optional,
    content: Content::Message("meta/v1.ObjectMeta"),
};

#[derive(Debug)]
pub(super) struct Field {
    pub(super) number: u64,
    pub(super) name: &'static str,
    pub(super) omits_empty: bool,
    pub(super) shape: Shape,
    pub(super) content: Content,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    /// An absent field is the same as zero.
    Single,
    /// An absent field is null, and zero does not count as empty.
    Optional,
    List,
    Map,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Bool,
    Int,
    String,
    Bytes,
    /// A list of strings as the value of a map.
    Strings,
    Time,
    MicroTime,
    Quantity,
    IntOrString,
    Json,
    Message(&'static str),
}

impl Field {
    fn parse(text: &'static str) -> Option<Self> {
        let mut parts = text.split(':');
        let (number, name, content) = (parts.next()?.parse().ok()?, parts.next()?, parts.next()?);
        let shapes =
            [("*", Shape::Optional), ("[]", Shape::List), ("{}", Shape::Map), ("", Shape::Single)];
        let (shape, content) =
            shapes.iter().find_map(|(mark, shape)| Some((*shape, content.strip_prefix(mark)?)))?;
        let content = match content {
            "bool" => Content::Bool,
            "int" => Content::Int,
            "string" => Content::String,
            "bytes" => Content::Bytes,
            "strings" => Content::Strings,
            "time" => Content::Time,
            "microtime" => Content::MicroTime,
            "quantity" => Content::Quantity,
            "int-or-string" => Content::IntOrString,
            "json" => Content::Json,
            message => Content::Message(message),
        };
        let (name, omits_empty) = (name.trim_end_matches('?'), name.ends_with('?'));
        Some(Self { number, name, omits_empty, shape, content })
    }
}

pub(super) fn find_message(name: &str) -> Option<&'static [Field]> {
    MESSAGES.get(name).map(Vec::as_slice)
}

pub(super) fn find_kind(api_version: &str, kind: &str) -> Option<&'static [Field]> {
    let (group, version) = api_version.split_once('/').unwrap_or(("core", api_version));
    let package = match group.strip_suffix(".k8s.io").unwrap_or(group) {
        "flowcontrol.apiserver" => "flowcontrol",
        "internal.apiserver" => "apiserverinternal",
        "rbac.authorization" => "rbac",
        package => package,
    };
    find_message(&format!("{package}/{version}.{kind}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_every_message_that_it_names() {
        let is_dangling = |field: &&Field| matches!(field.content, Content::Message(name) if find_message(name).is_none());
        let dangling = MESSAGES.values().flatten().find(is_dangling);
        assert!(dangling.is_none(), "{dangling:?}");
    }
}
