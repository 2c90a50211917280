//! How two versions of an object differ, by field and by line of YAML.
//!
//! Masks are applied before the comparison, so no part of a difference can contain a masked value.

use remex_ops::diff::{self, ChangeType, Detail, Hunk, KeyDifference, PathChange};
use remex_ops::json::{Pointer, TreeBudget};
use serde_json::Value;

use crate::object::{LAST_APPLIED, Object, State, View};
use crate::yaml::to_yaml;

/// Number of fields that a summary names.
const SUMMARY_FIELDS: usize = 2;
/// A summary names more fields if they are images.
const SUMMARY_IMAGES_MAX: usize = 4;
/// The ends of the pointers of an image, in a container and in common custom resources.
const IMAGE_FIELDS: [&str; 4] = ["/image", "/imageName", "/image/tag", "/image/repository"];
/// An item of a list with a longer name is identified by its index.
const ITEM_NAME_BYTES_MAX: usize = 64;

/// How two versions of an object differ in a [`View`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectDifference {
    /// A name such as `Deployment`. `None` if both sides are encrypted or damaged.
    pub kind: Option<String>,
    /// `created`, `deleted`, or the images and the first fields, such as `spec.replicas: 2 → 3`.
    pub summary: String,
    /// The changed fields, with `metadata` and `status` last. Empty unless both sides are decoded.
    pub fields: Vec<FieldChange>,
    /// The changed lines of the YAML.
    pub hunks: Vec<Hunk>,
    /// Whether values of a Secret are replaced.
    pub is_masked: bool,
    /// Whether changes are omitted or shortened, because they are too large.
    pub is_truncated: bool,
    is_visible: bool,
}

/// A changed field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldChange {
    /// The place for people, such as `spec.containers[web].image`.
    pub path: String,
    /// The place as a JSON Pointer.
    pub pointer: String,
    /// The old value as compact JSON. `None` if the field is added.
    pub old: Option<String>,
    /// The new value as compact JSON. `None` if the field is removed.
    pub new: Option<String>,
}

impl ObjectDifference {
    /// Compares two versions. `None` stands for an object that does not exist.
    pub fn between(old: Option<&Object>, new: Option<&Object>, view: View) -> Self {
        let shown = show_sides(old, new, view);
        let mut difference = Self::compare_fields(old, new, &shown, view);
        if difference.is_visible {
            let [old, new] = shown.map(|side| side.as_ref().map(to_yaml));
            let (hunks, is_truncated) = diff::between_lines(old.as_deref(), new.as_deref());
            difference.hunks = hunks;
            difference.is_truncated |= is_truncated;
        }
        difference
    }

    /// Like [`ObjectDifference::between`], but cheaper.
    pub fn without_hunks(old: Option<&Object>, new: Option<&Object>, view: View) -> Self {
        Self::compare_fields(old, new, &show_sides(old, new, view), view)
    }

    /// Compares the values of any key as objects. Returns `None` if the difference of their bytes serves better.
    pub fn of_key(key: &KeyDifference, view: View) -> Option<Self> {
        let sides = key.values().map(|value| value.map(|it| Object::decode(&it.bytes).ok_or(it)));
        let is_binary = matches!(key.difference.detail, Detail::Bytes { .. });
        let are_all_objects = sides.iter().flatten().all(Result::is_ok);
        if !sides
            .iter()
            .flatten()
            .flatten()
            .any(|it| are_all_objects || is_binary || it.is_masked(view))
        {
            return None;
        }
        let [old, new] =
            sides.map(|side| Some(side?.unwrap_or_else(|it| Object::describe_foreign(&it.bytes))));
        let mut difference = Self::between(old.as_ref(), new.as_ref(), view);
        if old.is_none() && key.change == ChangeType::Changed {
            difference.summary = "changed (the previous version is no longer stored)".to_owned();
        }
        Some(difference)
    }

    /// Returns whether nothing has changed that the view shows.
    pub fn is_empty(&self) -> bool {
        !self.is_visible
    }

    /// Returns the approximate size.
    pub fn memory_bytes(&self) -> usize {
        let fields = self
            .fields
            .iter()
            .flat_map(|it| it.old.iter().chain(&it.new).chain([&it.path, &it.pointer]));
        let lines = self.hunks.iter().flat_map(|hunk| &hunk.lines);
        let texts = fields.chain(lines).chain(&self.kind).chain([&self.summary]);
        size_of::<Self>() + texts.map(|text| size_of::<String>() + text.len()).sum::<usize>()
    }

    fn compare_fields(
        old: Option<&Object>,
        new: Option<&Object>,
        shown: &[Option<Value>; 2],
        view: View,
    ) -> Self {
        let sides = || new.into_iter().chain(old);
        let undecoded = sides().map(Object::state).find(|state| *state != State::Decoded);
        let mut difference = Self {
            kind: sides().find_map(Object::kind).map(str::to_owned),
            is_masked: sides().any(|object| object.is_masked(view)),
            is_visible: if undecoded.is_some() { old != new } else { shown[0] != shown[1] },
            ..Self::default()
        };
        let remark = undecoded.map(|state| format!(" ({})", state.as_str())).unwrap_or_default();
        difference.summary = match shown {
            _ if old == new => format!("unchanged{remark}"),
            [None, _] => format!("created{remark}"),
            [_, None] => format!("deleted{remark}"),
            _ if undecoded.is_some() => format!("changed{remark}"),
            _ if difference.is_empty() && view.status => "only managedFields changed".to_owned(),
            _ if difference.is_empty() => "only status or managedFields changed".to_owned(),
            [Some(old), Some(new)] => {
                (difference.fields, difference.is_truncated) = list_fields(old, new, view);
                summarize(&difference.fields)
            }
        };
        difference
    }
}

fn show_sides(old: Option<&Object>, new: Option<&Object>, view: View) -> [Option<Value>; 2] {
    [
        old.map(|it| it.show_beside(new, "before", view)),
        new.map(|it| it.show_beside(old, "after", view)),
    ]
}

/// Also returns whether the list is truncated.
fn list_fields(old: &Value, new: &Value, view: View) -> (Vec<FieldChange>, bool) {
    let [before, after] = [old, new].map(|it| remex_model::Value::json(it.to_string()));
    let difference = diff::between(Some(&before), Some(&after));
    let Detail::Json(changes) = difference.detail else { return (Vec::new(), true) };
    let convert = |change: PathChange| {
        let path = format_path(&change, new);
        FieldChange { path, pointer: change.path, old: change.old, new: change.new }
    };
    let mut fields = Vec::from_iter(changes.into_iter().map(convert));
    // This annotation only repeats the other changes.
    if fields.len() > 1 && !view.managed_fields {
        let copy = format!("metadata.annotations[{LAST_APPLIED}]");
        fields.retain(|field| field.path != copy);
    }
    let last = ["/metadata/", "/status/", "/metadata/generation", "/metadata/managedFields"];
    fields.sort_by_key(|field| last.iter().rposition(|start| field.pointer.starts_with(start)));
    (fields, difference.is_truncated)
}

/// Converts the pointer of a change to a path in which the items of lists have their names.
fn format_path(change: &PathChange, object: &Value) -> String {
    let removed = change.old.as_ref().filter(|_| change.new.is_none());
    let removed = removed.map(|old| parse_part(old));
    let (mut path, mut place) = (String::new(), object);
    let mut tokens = change.path.split('/').skip(1).peekable();
    while let Some(token) = tokens.next() {
        let token = Pointer::unescape(token);
        if let (Value::Array(_), Ok(index)) = (place, token.parse::<usize>()) {
            place = removed.as_ref().filter(|_| tokens.peek().is_none()).unwrap_or(&place[index]);
            let name = place[if path.ends_with("conditions") { "type" } else { "name" }].as_str();
            let name = name.filter(|name| (1..=ITEM_NAME_BYTES_MAX).contains(&name.len()));
            path.extend(["[", name.unwrap_or(&token), "]"]);
        } else {
            place = &place[&token];
            let is_word = token.chars().all(|it| it.is_alphanumeric() || matches!(it, '-' | '_'));
            match is_word && !token.is_empty() {
                true => path.extend([if path.is_empty() { "" } else { "." }, &token]),
                false => path.extend(["[", &token, "]"]),
            }
        }
    }
    path
}

/// Parses one side of a change. It is `null` if it was shortened, or if the budget refuses it.
fn parse_part(json: &str) -> Value {
    TreeBudget::default().parse_json(json.as_bytes()).unwrap_or_default()
}

/// Names the images first, because they are what a rollout is about.
fn summarize(fields: &[FieldChange]) -> String {
    let mut parts = Vec::new();
    let mut others = Vec::new();
    for field in fields {
        match summarize_image(field) {
            Some(image) if parts.len() < SUMMARY_IMAGES_MAX => parts.push(image),
            _ => others.push(field),
        }
    }
    for field in others.into_iter().take(SUMMARY_FIELDS.saturating_sub(parts.len())) {
        parts.push(diff::summarize_path(&field.path, field.old.as_deref(), field.new.as_deref()));
    }
    if fields.len() > parts.len() {
        parts.push(format!("and {} more", fields.len() - parts.len()));
    }
    parts.join(", ")
}

/// Describes a changed image, or the image of an added or removed container.
fn summarize_image(field: &FieldChange) -> Option<String> {
    let FieldChange { path, pointer, old, new } = field;
    if IMAGE_FIELDS.iter().any(|end| pointer.ends_with(end)) {
        return Some(diff::summarize_path(path, old.as_deref(), new.as_deref()));
    }
    let (list, _index) = pointer.rsplit_once('/')?;
    if !list.ends_with("/containers") && !list.ends_with("/initContainers") {
        return None;
    }
    let [old, new] = [old, new].map(|container| {
        let container = parse_part(container.as_ref()?);
        container.get("image").map(Value::to_string)
    });
    (old != new)
        .then(|| diff::summarize_path(&format!("{path}.image"), old.as_deref(), new.as_deref()))
}
