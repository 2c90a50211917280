//! Prints the types in rustdoc's JSON as Rust. Unknown syntax becomes a compile error.

use serde_json::Value;

use super::exports::{Crate, Exports, list, text, variant};

const PRELUDE: &[&str] = &[
    "AsRef",
    "Box",
    "Clone",
    "Copy",
    "Default",
    "Eq",
    "Fn",
    "FnMut",
    "FnOnce",
    "From",
    "Future",
    "Into",
    "IntoIterator",
    "Iterator",
    "Option",
    "Ord",
    "PartialEq",
    "PartialOrd",
    "Send",
    "Sized",
    "String",
    "Sync",
    "TryFrom",
    "Unpin",
    "Vec",
];

/// Prints types as they appear in one item.
#[derive(Clone, Debug)]
pub(super) struct Syntax<'a> {
    pub(super) exports: &'a Exports<'a>,
    pub(super) owner: &'a Crate,
    /// The crate whose names are imported, followed by `::`.
    pub(super) scope: &'a str,
    /// Replaces `Self`.
    pub(super) own_type: String,
    /// Replaces elided lifetimes.
    pub(super) elided: Option<&'static str>,
    /// Whether all lifetimes are printed as `'static`.
    pub(super) is_static: bool,
}

impl Syntax<'_> {
    pub(super) fn of_type(&self, value: &Value) -> String {
        match variant(value) {
            ("resolved_path", path) => self.of_path(path),
            ("generic", name) if name == "Self" => self.own_type.clone(),
            ("primitive", name) if name == "never" => "!".to_owned(),
            ("generic" | "primitive", name) => text(name).to_owned(),
            ("tuple", types) => format!("({})", join(types, ", ", |it| self.of_type(it))),
            ("slice", element) => format!("[{}]", self.of_type(element)),
            ("array", it) => format!("[{}; {}]", self.of_type(&it["type"]), text(&it["len"])),
            ("impl_trait", bounds) => format!("impl {}", self.of_bounds(bounds)),
            ("borrowed_ref", it) => {
                let lifetime = self.lifetime(&it["lifetime"]).map(|name| format!("{name} "));
                let mutable = if it["is_mutable"] == true { "mut " } else { "" };
                let target = self.of_type(&it["type"]);
                let is_sum = target.contains(" + ") && it["type"].get("resolved_path").is_none();
                let target = if is_sum { format!("({target})") } else { target };
                format!("&{}{mutable}{target}", lifetime.unwrap_or_default())
            }
            ("dyn_trait", it) => {
                let traits = join(&it["traits"], " + ", |bound| self.of_trait(bound));
                let lifetime = it["lifetime"].as_str().and(self.lifetime(&it["lifetime"]));
                format!("dyn {traits}{}", lifetime.map(|it| format!(" + {it}")).unwrap_or_default())
            }
            ("function_pointer", it) => {
                let inner = Self { elided: None, ..self.clone() };
                let inputs = join(&it["sig"]["inputs"], ", ", |input| inner.of_type(&input[1]));
                format!("fn({inputs}){}", inner.of_output(&it["sig"]["output"]))
            }
            ("qualified_path", it) => {
                format!("{}::{}", self.of_type(&it["self_type"]), text(&it["name"]))
            }
            (other, _) => format!("compile_error!(\"unknown kind of type: {other}\")"),
        }
    }

    pub(super) fn of_output(&self, output: &Value) -> String {
        if output.is_null() { String::new() } else { format!(" -> {}", self.of_type(output)) }
    }

    /// Prints the name of a type or trait with its arguments.
    pub(super) fn of_path(&self, path: &Value) -> String {
        let definition = self.owner.definition(&path["id"]);
        let export = self.exports.get(&definition).filter(|export| !export.item.is_null());
        let name = export.map_or_else(|| foreign(&definition), |it| self.in_scope(&it.paths));
        name + &self.of_arguments(&path["args"])
    }

    /// Returns the shortest of the paths of an item.
    pub(super) fn in_scope(&self, paths: &[String]) -> String {
        let imported = paths.iter().filter_map(|path| path.strip_prefix(self.scope));
        let imported = imported.min_by_key(|path| path.len());
        imported.or(paths.first().map(String::as_str)).unwrap_or_default().to_owned()
    }

    /// Prints each generic parameter with its bounds.
    pub(super) fn of_parameters(&self, generics: &Value) -> Vec<String> {
        let parameter = |parameter: &Value| {
            let name = text(&parameter["name"]);
            match variant(&parameter["kind"]) {
                ("type", it) if it["is_synthetic"] == true => None,
                ("type", it) if !list(&it["bounds"]).is_empty() => {
                    Some(format!("{name}: {}", self.of_bounds(&it["bounds"])))
                }
                ("const", it) => Some(format!("const {name}: {}", self.of_type(&it["type"]))),
                _ => Some(name.to_owned()),
            }
        };
        list(&generics["params"]).iter().filter_map(parameter).collect()
    }

    /// Prints each predicate of the `where` clause.
    pub(super) fn of_predicates(&self, generics: &Value) -> Vec<String> {
        let predicate = |predicate: &Value| {
            let it = &predicate["bound_predicate"];
            format!("{}: {}", self.of_type(&it["type"]), self.of_bounds(&it["bounds"]))
        };
        list(&generics["where_predicates"]).iter().map(predicate).collect()
    }

    fn of_arguments(&self, arguments: &Value) -> String {
        match variant(arguments) {
            ("angle_bracketed", it) => {
                let argument = |argument| match variant(argument) {
                    ("lifetime", name) => self.lifetime(name).unwrap_or("'_").to_owned(),
                    ("const", it) => text(&it["expr"]).to_owned(),
                    (_, it) => self.of_type(it),
                };
                let constraint = |it: &Value| match variant(&it["binding"]) {
                    ("equality", to) => {
                        format!("{} = {}", text(&it["name"]), self.of_type(&to["type"]))
                    }
                    (_, bounds) => format!("{}: {}", text(&it["name"]), self.of_bounds(bounds)),
                };
                let all = list(&it["args"]).iter().map(argument);
                angled(
                    &all.chain(list(&it["constraints"]).iter().map(constraint)).collect::<Vec<_>>(),
                )
            }
            ("parenthesized", it) => {
                let inner = Self { elided: None, ..self.clone() };
                let inputs = join(&it["inputs"], ", ", |input| inner.of_type(input));
                format!("({inputs}){}", inner.of_output(&it["output"]))
            }
            _ => String::new(),
        }
    }

    fn of_bounds(&self, bounds: &Value) -> String {
        join(bounds, " + ", |bound| match variant(bound) {
            ("trait_bound", it) => self.of_trait(it),
            ("use", captured) => {
                format!("use<{}>", join(captured, ", ", |it| text(variant(it).1).to_owned()))
            }
            (_, lifetime) => self.lifetime(lifetime).unwrap_or("'_").to_owned(),
        })
    }

    fn of_trait(&self, bound: &Value) -> String {
        let lifetimes = join(&bound["generic_params"], ", ", |it| text(&it["name"]).to_owned());
        let binder = if lifetimes.is_empty() { lifetimes } else { format!("for<{lifetimes}> ") };
        let maybe = if bound["modifier"] == "maybe" { "?" } else { "" };
        format!("{binder}{maybe}{}", self.of_path(&bound["trait"]))
    }

    fn lifetime<'v>(&self, name: &'v Value) -> Option<&'v str> {
        if self.is_static {
            return Some("'static");
        }
        name.as_str().filter(|name| *name != "'_").or(self.elided)
    }
}

/// Returns the public path of an item of another library, given the path of its definition.
fn foreign(definition: &[&str]) -> String {
    match *definition {
        ["core" | "alloc" | "std", .., name] if PRELUDE.contains(&name) => name.to_owned(),
        ["core", "result", "Result"] => "Result".to_owned(),
        ["core" | "alloc" | "std", module, .., name] => format!("std::{module}::{name}"),
        ["serde_core", module, .., name] => format!("serde::{module}::{name}"),
        ["serde_json", .., "RawValue"] => "serde_json::value::RawValue".to_owned(),
        ["http", module, "Parts"] => format!("http::{module}::Parts"),
        // The functions of `remex-http` take types and traits of these crates.
        ["remex_server", .., name] => format!("remex_server::{name}"),
        ["remex_ops", "call", name] => format!("remex_ops::{name}"),
        ["remex_ops", module, .., name] => format!("remex_ops::{module}::{name}"),
        // Users can receive a type of an internal crate, but cannot name it.
        [library, ..] if library.starts_with("remex") => "_".to_owned(),
        ["futures_core", .., name] => format!("futures_util::{name}"),
        ["axum_core", module, .., name] => format!("axum::{module}::{name}"),
        ["tokio", module, .., name] => format!("tokio::{module}::{name}"),
        [library, .., name] => format!("{library}::{name}"),
        _ => "compile_error!(\"an item without a path\")".to_owned(),
    }
}

/// Prints a list in angle brackets, or nothing if it is empty.
pub(super) fn angled(items: &[String]) -> String {
    if items.is_empty() { String::new() } else { format!("<{}>", items.join(", ")) }
}

fn join(values: &Value, separator: &str, print: impl Fn(&Value) -> String) -> String {
    list(values).iter().map(print).collect::<Vec<_>>().join(separator)
}
