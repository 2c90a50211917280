//! [`Schemas`]: the named schemas of the document, in a form from which generators make simple classes.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::native::history::wire::KeyField;
use crate::native::wire::KeyBody;

const LOCATION: &str = "#/components/schemas/";

/// Schemas by their names. The name of a type `LeaseBody` is `Lease`.
#[derive(Debug, Default)]
pub(super) struct Schemas(BTreeMap<String, Value>);

impl Schemas {
    /// Adds the schemas of a type and its parts, and returns a reference to the type.
    pub(super) fn of<T: ToSchema>(&mut self) -> Value {
        let mut parts = Vec::new();
        T::schemas(&mut parts);
        for (name, schema) in parts {
            self.add(&name, json!(schema));
        }
        self.add(&T::name(), json!(T::schema()))
    }

    /// Adds a schema, and returns a reference to it.
    pub(super) fn add(&mut self, name: &str, mut schema: Value) -> Value {
        let name = name.trim_end_matches("Body");
        shorten_references(&mut schema);
        let other = self.0.insert(name.to_owned(), schema.clone());
        assert!(
            other.is_none_or(|it| it == schema),
            "two types are named {name}; use schema(as = …)"
        );
        json!({ "$ref": format!("{LOCATION}{name}") })
    }

    /// Returns the schemas to which a part of the document refers, directly or indirectly.
    pub(super) fn used_by(&self, part: &Value) -> Map<String, Value> {
        let (mut used, mut pending) = (Map::new(), vec![part.clone()]);
        while let Some(value) = pending.pop() {
            if let Some(name) = referenced(&value).filter(|name| !used.contains_key(*name)) {
                let schema = self.simplify(self.get(name));
                used.insert(name.to_owned(), schema.clone());
                pending.push(schema);
            }
            match value {
                Value::Array(items) => pending.extend(items),
                Value::Object(fields) => pending.extend(fields.into_values()),
                _ => {}
            }
        }
        used
    }

    fn get(&self, name: &str) -> &Value {
        // `utoipa` does not collect the type of a field with `serde(flatten)`.
        self.0.get(name).unwrap_or_else(|| panic!("add the type of {name} with `Schemas::of`"))
    }

    /// Resolves a reference. Merges the parts of a type with `serde(flatten)`, or the variants of an enum, into one object.
    fn simplify(&self, schema: &Value) -> Value {
        let mut simple = if let Some(name) = referenced(schema) {
            self.simplify(self.get(name))
        } else if let Some(parts) = schema["allOf"].as_array() {
            self.merge(parts)
        } else if let Some(variants) = tagged_variants(schema) {
            json!({ "type": "object", "properties": variants, "minProperties": 1, "maxProperties": 1 })
        } else {
            return schema.clone();
        };
        if let Some(description) = schema.get("description") {
            simple["description"] = description.clone();
        }
        simple
    }

    /// A flattened `Option` or enum is a choice of objects. A field is required if all of them have it.
    fn merge(&self, parts: &[Value]) -> Value {
        let (mut properties, mut required) = (Map::new(), Vec::new());
        for part in parts.iter().map(|part| self.simplify(part)) {
            let choices = part["oneOf"].as_array().cloned().unwrap_or_else(|| vec![part]);
            let choices: Vec<_> = choices.iter().map(|choice| self.simplify(choice)).collect();
            let needs = |choice: &Value| choice["required"].as_array().cloned().unwrap_or_default();
            let is_common = |name: &Value| choices.iter().all(|it| needs(it).contains(name));
            required.extend(needs(&choices[0]).into_iter().filter(is_common));
            for (name, field) in
                choices.iter().filter_map(|it| it["properties"].as_object()).flatten()
            {
                // The tag of an enum has another value in each variant.
                match properties.get_mut(name).and_then(|it: &mut Value| it.get_mut("enum")) {
                    Some(Value::Array(tags)) => tags.push(field["enum"][0].clone()),
                    _ => drop(properties.insert(name.clone(), field.clone())),
                }
            }
        }
        required.sort_by_key(Value::to_string);
        required.dedup();
        json!({ "type": "object", "properties": properties, "required": required })
    }
}

/// Responses show a key as requests do.
impl PartialSchema for KeyBody<'_> {
    fn schema() -> RefOr<Schema> {
        KeyField::schema()
    }
}

impl ToSchema for KeyBody<'_> {}

/// Returns the variants of an enum whose JSON has one field, the name of the variant.
fn tagged_variants(schema: &Value) -> Option<Map<String, Value>> {
    let only_field = |variant: &Value| {
        let fields = variant["properties"].as_object().filter(|it| it.len() == 1)?;
        fields.clone().into_iter().next()
    };
    schema["oneOf"].as_array()?.iter().map(only_field).collect()
}

fn referenced(schema: &Value) -> Option<&str> {
    schema["$ref"].as_str()?.strip_prefix(LOCATION)
}

fn shorten_references(value: &mut Value) {
    if let Some(Value::String(reference)) = value.get_mut("$ref") {
        reference.truncate(reference.trim_end_matches("Body").len());
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(shorten_references),
        Value::Object(fields) => fields.values_mut().for_each(shorten_references),
        _ => {}
    }
}
