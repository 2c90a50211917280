//! Further forms of a difference: objects of Kubernetes by field, and other JSON by line.

use remex_kube::{ObjectDifference, View};
use remex_model::{Error, Value};
use remex_ops::diff::{self, Detail, Hunk, KeyDifference};

use crate::native::query::Query;
use crate::pretty;

/// The parameters `show_secrets` and `lines`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Forms {
    view: View,
    has_lines: bool,
}

/// A difference with its further forms.
#[derive(Debug)]
pub(crate) struct Readable {
    pub(crate) stored: KeyDifference,
    pub(super) object: Option<ObjectDifference>,
    /// The changed lines of indented JSON. `None` if they are too large, because the paths are then more useful.
    pub(super) lines: Option<Vec<Hunk>>,
}

impl Forms {
    pub(crate) fn parse(query: &Query<'_>) -> Result<Self, Error> {
        Ok(Self {
            view: View::of_kubectl(query.flag("show_secrets")?),
            has_lines: query.flag("lines")?,
        })
    }

    /// Omits the last differences if they take too long or are too large, like [`diff::describe`].
    pub(crate) async fn add_to(
        self,
        differences: Vec<KeyDifference>,
    ) -> Result<Vec<Readable>, Error> {
        diff::describe_with(differences, move |it| self.compare(it), Readable::added_bytes).await
    }

    fn compare(self, stored: KeyDifference) -> Readable {
        let object = ObjectDifference::of_key(&stored, self.view);
        let is_plain_json = object.is_none() && matches!(stored.difference.detail, Detail::Json(_));
        let lines = if self.has_lines && is_plain_json { compare_indented(&stored) } else { None };
        Readable { stored, object, lines }
    }
}

fn compare_indented(stored: &KeyDifference) -> Option<Vec<Hunk>> {
    let indent = |value: &Value| String::from_utf8(pretty::indent(&value.bytes)).ok();
    let [old, new] = stored.values().map(|value| value.and_then(indent));
    let (hunks, is_truncated) = diff::between_lines(old.as_deref(), new.as_deref());
    (!is_truncated).then_some(hunks)
}

impl Readable {
    fn added_bytes(&self) -> usize {
        let lines = self.lines.iter().flatten().flat_map(|hunk| &hunk.lines);
        lines.map(|line| size_of::<String>() + line.len()).sum::<usize>()
            + self.object.as_ref().map_or(0, ObjectDifference::memory_bytes)
    }
}
