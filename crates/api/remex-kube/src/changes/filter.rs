//! [`Filter`]: decides which changes a person sees, and describes them.

use std::sync::Arc;

use remex_model::{Key, PastChange, Record};
use remex_ops::diff::ChangedKey;
use serde_json::Value;

use super::Verb;
use super::facts::{Facts, Sides};
use super::fold::Clue;
use super::{LogEntry, ObjectChange, manager};
use crate::{Object, ObjectDifference, ObjectId, Selection, View};

/// A change of only one of these annotations is hidden like a change of the status.
const STATUS_ANNOTATIONS: [&str; 2] = [
    // Older controllers renew their leadership in a ConfigMap or in Endpoints.
    "/metadata/annotations/control-plane.alpha.kubernetes.io~1leader",
    // The controller numbers each rollout, which would always be the last change of a Deployment.
    "/metadata/annotations/deployment.kubernetes.io~1revision",
];

type Compare = fn(Option<&Object>, Option<&Object>, View) -> ObjectDifference;

/// Its methods decode objects, so they belong on a thread that may block.
#[derive(Debug)]
pub(super) struct Filter {
    pub(super) selection: Selection,
    pub(super) view: View,
}

impl Filter {
    /// Returns the entry of the log for a change, unless it is hidden or not selected.
    pub(super) fn describe_entry(&self, past: PastChange) -> Option<LogEntry> {
        self.describe_any(past).filter(|entry| entry.is_selected)
    }

    /// Like [`Filter::describe_entry`], but also for an object that is not selected.
    pub(super) fn describe_any(&self, past: PastChange) -> Option<LogEntry> {
        let PastChange { revision, key, record, previous, time_ms, user, .. } = past;
        // The replaced value is no longer stored, so the change is before the end of the history.
        if previous.is_none() && record.as_ref().is_none_or(|record| record.version > 1) {
            return None;
        }
        let (mut change, objects) =
            self.describe(&key, [&previous, &record], ObjectDifference::without_hunks)?;
        let [old, new] = objects.each_ref().map(|side| side.as_ref().map(Object::json));
        let sides = Sides {
            verb: change.verb,
            old: old.unwrap_or(&Value::Null),
            new: new.unwrap_or(&Value::Null),
        };
        if change.verb == Verb::Changed && sides.begins_deletion() {
            change.difference.summary = "deletion requested".to_owned();
        }
        let fields = &change.difference.fields;
        let pointers = fields.iter().map(|field| field.pointer.as_str());
        let manager = new.and_then(|new| manager::find(old, new, pointers));
        Some(LogEntry {
            revision,
            time_ms,
            user,
            manager: manager.map(str::to_owned),
            folded: None,
            is_selected: self.selects(&change.id, &objects),
            facts: Arc::new(Facts::of(sides)),
            clue: Arc::new(Clue::of(&change.id, sides, fields, manager)),
            change,
        })
    }

    /// Returns how an object differs, with the lines of its YAML, unless the difference is hidden.
    pub(super) fn describe_key(
        &self,
        ChangedKey { key, old, new }: &ChangedKey,
    ) -> Option<ObjectChange> {
        let (change, objects) = self.describe(key, [old, new], ObjectDifference::between)?;
        self.selects(&change.id, &objects).then_some(change)
    }

    pub(super) fn shows(&self, ChangedKey { key, old, new }: &ChangedKey) -> bool {
        old.is_some() != new.is_some()
            || self.describe(key, [old, new], ObjectDifference::without_hunks).is_some()
    }

    /// One matching side is enough, so that the change that removes a label is selected too.
    fn selects(&self, id: &ObjectId, sides: &[Option<Object>; 2]) -> bool {
        self.selection.contains(id)
            && sides.iter().flatten().any(|object| self.selection.matches(id, object.json()))
    }

    fn describe(
        &self,
        key: &Key,
        records: [&Option<Record>; 2],
        compare: Compare,
    ) -> Option<(ObjectChange, [Option<Object>; 2])> {
        let id = self.selection.registry.parse(key)?;
        let values = records.map(|record| record.as_ref().map(|record| &record.value.bytes[..]));
        if let [Some(old), Some(new)] = values
            && !self.view.status
            && Object::differ_only_in_status(old, new)
        {
            return None;
        }
        let [old, new] = values.map(|value| value.and_then(Object::decode));
        let verb = match (&old, &new) {
            (None, None) => return None,
            (None, Some(_)) => Verb::Created,
            (Some(_), Some(_)) => Verb::Changed,
            (Some(_), None) => Verb::Deleted,
        };
        let difference = compare(old.as_ref(), new.as_ref(), self.view);
        let is_status = match &difference.fields[..] {
            [only] => STATUS_ANNOTATIONS.contains(&only.pointer.as_str()),
            _ => false,
        };
        let is_hidden = difference.is_empty() || is_status && !self.view.status;
        (!is_hidden).then(|| (ObjectChange { key: key.clone(), id, verb, difference }, [old, new]))
    }
}

#[cfg(test)]
mod tests {
    use remex_model::{Revision, Value};
    use serde_json::json;

    use super::*;

    fn deployment(rollout: &str, image: &str) -> Record {
        let metadata = json!({"annotations": {"deployment.kubernetes.io/revision": rollout}});
        let object = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": image});
        let (create_revision, mod_revision) = (Revision(2), Revision(2));
        let value = Value::json(object.to_string());
        Record { create_revision, mod_revision, version: 1, lease: 0, owner: 0, time_ms: 0, value }
    }

    #[test]
    fn number_of_a_rollout_counts_as_status() {
        for (image, status, is_shown) in
            [("a", false, false), ("a", true, true), ("b", false, true)]
        {
            let view = View { status, ..View::default() };
            let filter = Filter { selection: Selection::default(), view };
            let key = Key::new("/registry/deployments/shop/web".to_owned());
            let (old, new) = (Some(deployment("1", "a")), Some(deployment("2", image)));
            assert_eq!(filter.shows(&ChangedKey { key, old, new }), is_shown, "{image} {status}");
        }
    }
}
