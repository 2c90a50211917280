//! Finds the public items of crates in the JSON output of rustdoc, also behind re-exports.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, ensure};
use serde_json::Value;

/// The version of rustdoc's JSON format that this module and its users understand.
const FORMAT_VERSION: u64 = 57;

/// The documentation of one crate.
#[derive(Debug)]
pub(super) struct Crate(Value);

impl Crate {
    pub(super) fn item(&self, id: &Value) -> &Value {
        &self.0["index"][id.to_string()]
    }

    /// Returns the path at which an item is defined. It can contain private modules.
    pub(super) fn definition(&self, id: &Value) -> Vec<&str> {
        list(&self.0["paths"][id.to_string()]["path"]).iter().map(text).collect()
    }

    fn defined_at(&self, path: &[&str]) -> Option<&Value> {
        let mut paths = self.0["paths"].as_object()?.iter();
        let (id, _) = paths.find(|(_, it)| list(&it["path"]) == path)?;
        self.0["index"].get(id)
    }
}

/// An item with all paths under which users can import it.
#[derive(Debug)]
pub(super) struct Export<'a> {
    pub(super) owner: &'a Crate,
    pub(super) item: &'a Value,
    pub(super) paths: Vec<String>,
}

/// Public items by the path of their definition.
pub(super) type Exports<'a> = BTreeMap<Vec<&'a str>, Export<'a>>;

/// Reads the documentation of all crates in a folder.
pub(super) fn read(folder: &Path) -> anyhow::Result<BTreeMap<String, Crate>> {
    let mut crates = BTreeMap::new();
    for entry in fs::read_dir(folder).with_context(|| format!("reading {}", folder.display()))? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()?.strip_suffix(".json"));
        let Some(name) = name else { continue };
        let json: Value = serde_json::from_slice(&fs::read(&path)?)?;
        let version = &json["format_version"];
        ensure!(version == FORMAT_VERSION, "rustdoc wrote format {version}, not {FORMAT_VERSION}");
        crates.insert(name.to_owned(), Crate(json));
    }
    Ok(crates)
}

/// Returns the public items of the crates `names`. Paths in earlier crates come first.
pub(super) fn find<'a>(crates: &'a BTreeMap<String, Crate>, names: &[String]) -> Exports<'a> {
    let mut exports = Exports::new();
    for (name, owner) in names.iter().filter_map(|name| crates.get_key_value(name)) {
        visit(crates, owner, owner.item(&owner.0["root"]), name, &mut exports);
    }
    exports
}

fn visit<'a>(
    crates: &'a BTreeMap<String, Crate>,
    owner: &'a Crate,
    item: &'a Value,
    path: &str,
    exports: &mut Exports<'a>,
) {
    let Some(members) = item["inner"]["module"]["items"].as_array() else {
        let export = Export { owner, item, paths: Vec::new() };
        exports.entry(owner.definition(&item["id"])).or_insert(export).paths.push(path.to_owned());
        return;
    };
    for member in members.iter().map(|id| owner.item(id)) {
        let named = member["inner"].get("use").unwrap_or(member);
        let path = match named["is_glob"].as_bool() {
            Some(true) => path.to_owned(),
            _ => format!("{path}::{}", text(&named["name"])),
        };
        let definition = owner.definition(&named["id"]);
        let defining = definition.first().and_then(|name| crates.get(*name));
        if let Some((owner, item)) = defining.and_then(|it| Some((it, it.defined_at(&definition)?)))
        {
            visit(crates, owner, item, &path, exports);
        } else {
            // Of an item of another library, only the name belongs to us.
            let export = Export { owner, item: &Value::Null, paths: Vec::new() };
            exports.entry(definition).or_insert(export).paths.push(path);
        }
    }
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Splits a serialized enum into the name of its variant and its content.
pub(super) fn variant(value: &Value) -> (&str, &Value) {
    let entry = value.as_object().and_then(|object| object.iter().next());
    entry.map_or((text(value), &Value::Null), |(name, content)| (name, content))
}
