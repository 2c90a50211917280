//! [`Graph`]: which subschemas can apply to which parts of a value, and what each of them costs.
//!
//! The graph may overestimate, but must not miss anything that the library does. So it has the keywords of all drafts, and all
//! branches of `anyOf` and `if`.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::percent_decode_str;
use serde_json::Value;

use super::message::shorten;
use super::pattern::Patterns;
use super::shape::Anchors;

/// The time for the compilation grows with the square of this number.
const SUBSCHEMAS_MAX: usize = 4096;

/// The keywords of all drafts, except those that begin with `$`.
const KEYWORDS: &str = "additionalItems additionalProperties allOf anyOf const contains contentEncoding contentMediaType \
    contentSchema default definitions dependencies dependentRequired dependentSchemas deprecated description else enum examples \
    exclusiveMaximum exclusiveMinimum format id if items maxContains maxItems maxLength maxProperties maximum minContains minItems \
    minLength minProperties minimum multipleOf not oneOf pattern patternProperties prefixItems properties propertyNames readOnly \
    required then title type unevaluatedItems unevaluatedProperties uniqueItems writeOnly";

/// The position of a node in its graph.
pub(super) type NodeId = usize;

pub(super) struct Graph {
    pub(super) nodes: Vec<Node>,
    pub(super) pattern_bytes: usize,
    pub(super) unknown_keywords: BTreeSet<String>,
}

/// A subschema.
#[derive(Default)]
pub(super) struct Node {
    /// The subschemas for the value itself.
    pub(super) same_value: Vec<NodeId>,
    pub(super) properties: BTreeMap<String, NodeId>,
    /// The subschemas for the members that are not in `properties`.
    pub(super) other_members: Vec<NodeId>,
    pub(super) all_members: Vec<NodeId>,
    pub(super) names: Vec<NodeId>,
    /// Lists with one subschema for each of the first items.
    pub(super) first_items: Vec<Vec<NodeId>>,
    pub(super) all_items: Vec<NodeId>,
    /// The size of the lists with which each value is compared, such as `enum`.
    pub(super) list_bytes: usize,
    /// The states of the pattern for a string.
    pub(super) string_states: usize,
    /// The states of the patterns for the names of members.
    pub(super) name_states: usize,
    /// Whether the time for `format` grows with the square of the length.
    pub(super) has_slow_format: bool,
    pub(super) has_unique_items: bool,
    mentions_strings: bool,
}

impl Graph {
    pub(super) const ROOT: NodeId = 0;

    pub(super) fn new<'a>(document: &'a Value, anchors: &'a Anchors<'a>) -> Result<Self, String> {
        let mut builder = Builder {
            document,
            anchors,
            found: Vec::new(),
            ids: BTreeMap::new(),
            patterns: Patterns::default(),
        };
        builder.id_of(document);
        let mut nodes = Vec::new();
        let mut unknown_keywords = BTreeSet::new();
        while let Some(&subschema) = builder.found.get(nodes.len()) {
            if builder.found.len() > SUBSCHEMAS_MAX {
                return Err(format!("it has more than {SUBSCHEMAS_MAX} subschemas"));
            }
            let mut node = Node::default();
            for (keyword, argument) in subschema.as_object().into_iter().flatten() {
                builder.add_keyword(&mut node, keyword, argument)?;
                node.mentions_strings |= mentions_strings(keyword, argument);
                if !is_known(keyword) {
                    unknown_keywords.insert(shorten(keyword));
                }
            }
            nodes.push(node);
        }
        Ok(Self { nodes, pattern_bytes: builder.patterns.bytes, unknown_keywords })
    }

    /// The graph must have passed `check_references`, which bounds this recursion.
    pub(super) fn describes_strings(&self, id: NodeId) -> bool {
        let node = &self.nodes[id];
        node.mentions_strings || node.same_value.iter().any(|id| self.describes_strings(*id))
    }
}

struct Builder<'a> {
    document: &'a Value,
    anchors: &'a Anchors<'a>,
    /// The subschemas in the order of their ids.
    found: Vec<&'a Value>,
    /// The address identifies a subschema, however a reference spells its path.
    ids: BTreeMap<*const Value, NodeId>,
    patterns: Patterns,
}

impl<'a> Builder<'a> {
    fn add_keyword(
        &mut self,
        node: &mut Node,
        keyword: &str,
        argument: &'a Value,
    ) -> Result<(), String> {
        match (keyword, argument) {
            ("$ref", Value::String(reference)) => {
                let target = self.resolve(reference)?;
                node.same_value.push(self.id_of(target));
            }
            ("not" | "if" | "then" | "else", _) => node.same_value.push(self.id_of(argument)),
            ("allOf" | "anyOf" | "oneOf", Value::Array(list)) => {
                node.same_value.extend(self.ids_of(list))
            }
            ("dependencies" | "dependentSchemas", Value::Object(map)) => {
                node.same_value.extend(self.ids_of(map.values()));
                node.list_bytes += argument.to_string().len();
            }
            ("properties", Value::Object(map)) => {
                node.properties = map.keys().cloned().zip(self.ids_of(map.values())).collect();
            }
            ("patternProperties", Value::Object(map)) => {
                node.all_members = self.ids_of(map.values());
                for pattern in map.keys() {
                    node.name_states += self.patterns.add(pattern)?;
                }
            }
            ("additionalProperties" | "unevaluatedProperties", _) => {
                node.other_members.push(self.id_of(argument))
            }
            ("propertyNames", _) => node.names.push(self.id_of(argument)),
            ("items" | "prefixItems", Value::Array(list)) => {
                node.first_items.push(self.ids_of(list))
            }
            ("items" | "additionalItems" | "unevaluatedItems" | "contains", _) => {
                node.all_items.push(self.id_of(argument))
            }
            ("enum" | "const" | "required" | "dependentRequired", _) => {
                node.list_bytes += argument.to_string().len()
            }
            ("pattern", Value::String(pattern)) => {
                node.string_states = self.patterns.add(pattern)?
            }
            ("format", Value::String(format)) => {
                let slow =
                    ["regex", "idn-hostname", "idn-email", "iri", "iri-reference", "uri-template"];
                node.has_slow_format = slow.contains(&format.as_str());
            }
            ("uniqueItems", Value::Bool(true)) => node.has_unique_items = true,
            _ => {}
        }
        Ok(())
    }

    fn resolve(&self, reference: &str) -> Result<&'a Value, String> {
        let shown = shorten(reference);
        let Some(fragment) = reference.strip_prefix('#') else {
            return Err(format!(
                "the reference `{shown}` does not start with `#`, and Remex reads no files or URLs; copy its target into `$defs`"
            ));
        };
        let fragment = percent_decode_str(fragment).decode_utf8_lossy();
        if fragment.is_empty() || fragment.starts_with('/') {
            return self
                .document
                .pointer(&fragment)
                .ok_or_else(|| format!("the reference `{shown}` has no target"));
        }
        match self.anchors.get(&*fragment).map(Vec::as_slice) {
            Some(&[target]) => Ok(target),
            _ => Err(format!("the reference `{shown}` needs exactly one anchor with this name")),
        }
    }

    fn id_of(&mut self, subschema: &'a Value) -> NodeId {
        *self.ids.entry(subschema).or_insert_with(|| {
            self.found.push(subschema);
            self.found.len() - 1
        })
    }

    fn ids_of(&mut self, subschemas: impl IntoIterator<Item = &'a Value>) -> Vec<NodeId> {
        subschemas.into_iter().map(|subschema| self.id_of(subschema)).collect()
    }
}

fn mentions_strings(keyword: &str, argument: &Value) -> bool {
    match (keyword, argument) {
        ("type", Value::Array(types)) => types.iter().any(|name| name == "string"),
        ("type", name) => name == "string",
        ("enum", Value::Array(values)) => values.iter().any(Value::is_string),
        ("const", value) => value.is_string(),
        _ => ["pattern", "format", "minLength", "maxLength"].contains(&keyword),
    }
}

fn is_known(keyword: &str) -> bool {
    keyword.starts_with('$')
        || keyword.starts_with("x-")
        || KEYWORDS.split(' ').any(|known| known == keyword)
}
