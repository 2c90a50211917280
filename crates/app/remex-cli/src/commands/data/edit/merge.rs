//! Combines two changes of a JSON value that concern different fields.

use std::collections::{HashMap, HashSet};

use remex_ops::json::{Content, Json, Pointer};

/// Returns a JSON patch that repeats the change from `old` to `mine` on `theirs`. Returns `None` if both have changed the same
/// field or the same array, or if a value is not JSON.
pub(super) fn patch(old: Option<&[u8]>, mine: &[u8], theirs: Option<&[u8]>) -> Option<String> {
    let [old, mine, theirs] = [old?, mine, theirs?].map(|bytes| Json::parse(bytes).ok());
    let mut operations = Vec::new();
    collect([Some(old?), Some(mine?), Some(theirs?)], "", &mut operations)?;
    Some(format!("[{}]", operations.join(",")))
}

fn collect(parts: [Option<Json<'_>>; 3], path: &str, operations: &mut Vec<String>) -> Option<()> {
    let [old, mine, theirs] = parts.map(|part| part.map(Json::compact));
    if mine == old || mine == theirs {
        return Some(());
    }
    if theirs == old {
        let path = serde_json::Value::from(path);
        operations.push(match mine {
            Some(value) => format!(r#"{{"op":"add","path":{path},"value":{value}}}"#),
            None => format!(r#"{{"op":"remove","path":{path}}}"#),
        });
        return Some(());
    }
    let [Some(Content::Object(old)), Some(Content::Object(mine)), Some(Content::Object(theirs))] =
        parts.map(|part| part.map(Json::open))
    else {
        return None;
    };
    let objects: [HashMap<&str, Json<'_>>; 3] =
        [&old, &mine, &theirs].map(|it| it.iter().map(|it| (&*it.name, it.value)).collect());
    let mut seen = HashSet::new();
    let mut names = mine.iter().chain(&old).map(|it| &*it.name).filter(|name| seen.insert(*name));
    names.try_for_each(|name| {
        let parts = objects.each_ref().map(|object| object.get(name).copied());
        collect(parts, &format!("{path}/{}", Pointer::escape(name)), operations)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_changes_of_different_fields_are_merged() {
        let old = br#"{"a":{"b/":1,"c":2},"d":[3]}"#;
        let merge =
            |mine: &str, theirs: &str| patch(Some(old), mine.as_bytes(), Some(theirs.as_bytes()));
        assert_eq!(
            merge(r#"{"a":{"b/":null,"c":2}}"#, r#"{"a":{"b/":1},"d":[3],"e":4}"#).as_deref(),
            Some(r#"[{"op":"add","path":"/a/b~1","value":null},{"op":"remove","path":"/d"}]"#)
        );
        assert_eq!(merge(r#"{"d":[3,4]}"#, r#"{"d":[5,3]}"#), None);
        assert_eq!(merge(r#"{"a":{"c":5},"d":[3]}"#, r#"{"d":[3]}"#), None);
    }
}
