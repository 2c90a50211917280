//! Recognizes a mistyped namespace, which would otherwise look like a namespace without objects or changes.

use std::collections::BTreeSet;

use remex_model::auth::Verb;
use remex_model::{Consistency, Error, ErrorCode, KeyRange, List, ReadHistory};
use remex_ops::Call;

use super::registry::{ObjectId, Registry};
use super::selection::Selection;

/// Maximum number of namespaces, and of their changes, among which a similar name is searched.
const COMPARED_MAX: usize = 5000;
/// Without a similar name, the error lists the namespaces if there are at most this many.
const LISTED_MAX: usize = 12;

impl Selection {
    /// Checks that the selected namespace, or an object in it, exists or has a stored change. The reads are stale.
    ///
    /// The check passes if it cannot tell: if the caller may not read all objects, or if the registry is empty.
    ///
    /// # Errors
    /// [`ErrorCode::KeyNotFound`] with a similar name. See also [`Call::list`].
    pub async fn check_namespace(&self, call: &Call) -> Result<(), Error> {
        let Some(name) = self.named_namespace() else { return Ok(()) };
        let registry = &self.registry;
        let call = &call.clone().with_follow_up(true);
        let permitted = call.permitted(Verb::Read, registry.range(), Consistency::Stale).await?;
        let own_key = KeyRange::single(&registry.key(&ObjectId::namespace(name)));
        if permitted != [registry.range()] || was_used(call, own_key).await? {
            return Ok(());
        }
        let first = call.list(list_keys(registry.range(), 1), Consistency::Stale).await?;
        if first.items.is_empty() {
            return Ok(());
        }
        // The objects of a namespace can be stored without it, for example after a partial import.
        let contents = Selection {
            registry: registry.clone(),
            namespace: Some(name.to_owned()),
            ..Selection::default()
        };
        for range in contents.ranges(call, &[first.revision]).await? {
            if was_used(call, range).await? {
                return Ok(());
            }
        }
        Err(describe_unknown(name, &list_namespaces(call, registry).await?))
    }

    /// Every cluster has the namespace `default`, and commands select it without being asked.
    fn named_namespace(&self) -> Option<&str> {
        let name = match &self.release {
            Some(release) => release.namespace.as_deref(),
            None if self.parts.is_empty() => self.namespace.as_deref(),
            None => self.parts.iter().find_map(|part| part.namespace.as_deref()),
        };
        name.filter(|name| *name != "default")
    }
}

fn list_keys(range: KeyRange, limit: usize) -> List {
    List { range, limit, keys_only: true, ..List::default() }
}

fn read_changes(range: KeyRange, limit: usize) -> ReadHistory {
    let mut read = ReadHistory::default();
    read.range = range;
    read.limit = limit;
    read.keys_only = true;
    read
}

/// Returns whether a range has a key, or may have a stored change.
async fn was_used(call: &Call, range: KeyRange) -> Result<bool, Error> {
    if !call.list(list_keys(range.clone(), 1), Consistency::Stale).await?.items.is_empty() {
        return Ok(true);
    }
    let page = call.history(read_changes(range, 1), Consistency::Stale).await?;
    Ok(!page.changes.is_empty() || page.next.is_some())
}

/// Includes the deleted namespaces, because these are the ones that a user wants to undo.
async fn list_namespaces(call: &Call, registry: &Registry) -> Result<BTreeSet<String>, Error> {
    let range = registry.range_of(&ObjectId::namespace("").resource, None);
    let current = call.list(list_keys(range.clone(), COMPARED_MAX), Consistency::Stale).await?;
    let past = call.history(read_changes(range, COMPARED_MAX), Consistency::Stale).await?;
    let mut keys = Vec::from_iter(current.items.into_iter().map(|item| item.key));
    keys.extend(past.changes.into_iter().map(|change| change.key));
    Ok(keys.iter().filter_map(|key| registry.parse(key)).map(|id| id.name).collect())
}

fn describe_unknown(name: &str, known: &BTreeSet<String>) -> Error {
    let advice = match find_similar(name, known) {
        Some(similar) => format!("; did you mean '{similar}'?"),
        None if known.is_empty() || known.len() > LISTED_MAX => String::new(),
        None => format!("; the namespaces are {}", Vec::from_iter(known.clone()).join(", ")),
    };
    let detail = format!("the namespace '{name}' does not exist, and has no stored change{advice}");
    Error::new(ErrorCode::KeyNotFound, detail)
        .hint("to list the namespaces: remex kube get namespaces")
}

/// Finds a name that differs in one place by at most two characters, or that begins with the typed one.
fn find_similar<'a>(typed: &str, known: &'a BTreeSet<String>) -> Option<&'a String> {
    let typed = typed.to_ascii_lowercase();
    let closest = known.iter().min_by_key(|name| count_differing(&typed, name))?;
    if count_differing(&typed, closest) <= (typed.len() / 2).min(2) {
        return Some(closest);
    }
    known.iter().find(|name| name.starts_with(&typed))
}

/// Returns the length of the longer text without the common start and the common end.
fn count_differing(one: &str, other: &str) -> usize {
    let start = one.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count();
    let end = one.bytes().rev().zip(other.bytes().rev()).take_while(|(a, b)| a == b).count();
    let common = (start + end).min(one.len()).min(other.len());
    one.len().max(other.len()) - common
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typing_error_or_start_of_a_name_gets_a_suggestion() {
        let known = BTreeSet::from(["db", "production", "shop", "shop-2"].map(str::to_owned));
        for (typed, expected) in [
            ("shpo", Some("shop")),
            ("Shop", Some("shop")),
            ("sop", Some("shop")),
            ("shop2", Some("shop")),
            ("prod", Some("production")),
            ("ci", None),
            ("billing", None),
        ] {
            assert_eq!(find_similar(typed, &known).map(String::as_str), expected, "{typed}");
        }
    }
}
