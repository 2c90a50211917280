//! Limits the text of a schema, including the parts that no reference reaches, because the library reads them too.
//!
//! A reference can turn any object into a subschema, so this module treats all objects alike.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::message::shorten;

/// The library needs several frames of the stack for each level.
const LEVELS_MAX: usize = 40;
/// The library stores the whole path and the id with each subschema.
const PATH_BYTES_MAX: usize = 512;
/// The library translates a pattern in a time that grows with the square of its length.
const PATTERN_BYTES_MAX: usize = 1024;
const ALL_PATTERN_BYTES_MAX: usize = 8 * 1024;

/// The objects that have each name as their anchor.
pub(super) type Anchors<'a> = BTreeMap<&'a str, Vec<&'a Value>>;

#[derive(Default)]
struct Shape<'a> {
    anchors: Anchors<'a>,
    pattern_bytes: usize,
}

#[derive(Clone, Copy, Default)]
struct Place {
    level: usize,
    path_bytes: usize,
    /// Whether an inner object with an id encloses this place, which changes the meaning of `#` in a reference.
    has_own_base: bool,
}

/// Checks the limits, and returns the anchors of the schema.
pub(super) fn check(document: &Value) -> Result<Anchors<'_>, String> {
    let mut shape = Shape::default();
    shape.visit(document, Place::default())?;
    Ok(shape.anchors)
}

impl<'a> Shape<'a> {
    fn visit(&mut self, value: &'a Value, mut place: Place) -> Result<(), String> {
        if place.level > LEVELS_MAX || place.path_bytes > PATH_BYTES_MAX {
            return Err(format!(
                "a path in it has more than {LEVELS_MAX} levels or {PATH_BYTES_MAX} bytes; move inner parts to `$defs`"
            ));
        }
        let is_root = place.level == 0;
        place.level += 1;
        if let Value::Array(items) = value {
            return items.iter().try_for_each(|item| self.visit(item, place));
        }
        let Value::Object(object) = value else { return Ok(()) };
        let text = |keyword| object.get(keyword).and_then(Value::as_str);
        // The drafts before 2019 write an anchor as the fragment of an id.
        for id in ["$id", "id"].into_iter().filter_map(text) {
            let (base, anchor) = id.split_once('#').unwrap_or((id, ""));
            if anchor.contains('%') && !anchor.starts_with('/') {
                return Err(format!("the anchor `{}` must not contain `%`", shorten(anchor)));
            }
            place.has_own_base |= !is_root && !base.is_empty();
            place.path_bytes += base.len();
            self.anchors.entry(anchor).or_default().push(value);
        }
        if let Some(anchor) = text("$anchor") {
            self.anchors.entry(anchor).or_default().push(value);
        }
        if place.has_own_base && text("$ref").is_some() {
            return Err(
                "a part with its own `$id` contains `$ref`; remove the inner `$id`".to_owned()
            );
        }
        if ["$dynamicRef", "$recursiveRef", "$dynamicAnchor"]
            .into_iter()
            .any(|it| text(it).is_some())
        {
            return Err(
                "dynamic references and `$recursiveRef` are not supported; use `$ref`".to_owned()
            );
        }
        self.count_patterns(object)?;
        for (name, member) in object {
            self.visit(member, Place { path_bytes: place.path_bytes + name.len(), ..place })?;
        }
        Ok(())
    }

    fn count_patterns(&mut self, object: &Map<String, Value>) -> Result<(), String> {
        let for_names = object.get("patternProperties").and_then(Value::as_object);
        let for_names = for_names.into_iter().flat_map(Map::keys).map(String::as_str);
        for pattern in for_names.chain(object.get("pattern").and_then(Value::as_str)) {
            self.pattern_bytes += pattern.len();
            if pattern.len() > PATTERN_BYTES_MAX || self.pattern_bytes > ALL_PATTERN_BYTES_MAX {
                return Err(format!(
                    "a pattern can have {PATTERN_BYTES_MAX} bytes, and all patterns together {ALL_PATTERN_BYTES_MAX}"
                ));
            }
        }
        Ok(())
    }
}
