//! Writes Rust code that uses every public item of a release, one item in each line.
//!
//! | item | its use |
//! |---|---|
//! | function | a function with the same signature that calls it |
//! | struct, enum | a `match` with all fields and variants, and a wildcard only where it is required |
//! | trait | an implementation of the required methods, and one of all methods |
//! | implemented trait | a `where` clause |
//! | re-export | a `use` |

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::Value;

use super::exports::{self, Export, list, text, variant};
use super::syntax::{Syntax, angled};
use crate::tidy::PUBLIC_CRATES;

/// Of the traits that the compiler implements, programs may rely on these.
const AUTO_TRAITS: &[&str] = &["Send", "Sync", "Unpin"];

/// Returns the code for the crates whose documentation is in `folder`.
pub(super) fn uses(folder: &Path) -> anyhow::Result<String> {
    let crates = exports::read(folder)?;
    let names: Vec<String> = PUBLIC_CRATES.iter().map(|name| name.replace('-', "_")).collect();
    let exports = exports::find(&crates, &names);
    let mut lines = vec!["// Written by `cargo xtask freeze api`.".to_owned()];
    for name in names.iter().filter(|name| crates.contains_key(*name)) {
        let scope = &format!("{name}::");
        lines.push(format!("uses! {{ {name};"));
        for export in exports.values() {
            let syntax = Syntax {
                exports: &exports,
                owner: export.owner,
                scope,
                own_type: "Self".to_owned(),
                elided: None,
                is_static: false,
            };
            let paths = export.paths.iter().filter(|path| path.starts_with(scope));
            if !export.item.is_null() && export.paths[0].starts_with(scope) {
                lines.extend(use_item(&syntax, export));
                lines.extend(paths.skip(1).map(|path| format!("use {path};")));
            } else {
                lines.extend(paths.map(|path| format!("use {path};")));
            }
        }
        lines.push("}".to_owned());
    }
    Ok(lines.join("\n") + "\n")
}

/// Removes the uses that `frozen` has for the same crate. In another crate, the same line means another item.
pub(super) fn omit_frozen(all: &str, frozen: &str) -> String {
    let frozen: BTreeSet<_> = assign_to_crates(frozen).collect();
    let mut new = String::new();
    for (owner, line) in assign_to_crates(all) {
        if owner.is_none() || !frozen.contains(&(owner, line)) {
            new.extend([line, "\n"]);
        }
    }
    new
}

/// Returns each line with the crate whose item it uses. The lines around the uses have no crate.
fn assign_to_crates(code: &str) -> impl Iterator<Item = (Option<&str>, &str)> {
    let mut owner = None;
    code.lines().map(move |line| {
        if let Some(name) = line.strip_prefix("uses! { ") {
            owner = Some(name);
            return (None, line);
        }
        if line == "}" {
            owner = None;
        }
        (owner, line)
    })
}

fn use_item(syntax: &Syntax<'_>, export: &Export<'_>) -> Vec<String> {
    let name = syntax.in_scope(&export.paths);
    let (kind, it) = variant(&export.item["inner"]);
    let parameters = angled(&syntax.of_parameters(&it["generics"]));
    let arguments = list(&it["generics"]["params"]).iter().map(|it| text(&it["name"]).to_owned());
    let own_type = format!("{name}{}", angled(&arguments.collect::<Vec<_>>()));
    let syntax = &Syntax { own_type, ..syntax.clone() };
    let matching = |arms| format!("(it: {}) {{ match it {{ {arms}}} }}", syntax.own_type);
    let own = match kind {
        "function" => return vec![call(syntax, &name, it, &Value::Null)],
        "trait" => return implementations(syntax, &name, it),
        "constant" | "static" => return vec![constant(syntax, &name, it)],
        "type_alias" => {
            let target = syntax.of_type(&it["type"]);
            format!("(it: {}) -> {target} {{ it }}", syntax.own_type)
        }
        "struct" => matching(arm(syntax, &name, export.item)),
        "enum" => matching(arms_of_enum(syntax, &name, export.item)),
        _ => return vec![format!("use {};", export.paths[0])],
    };
    let mut lines = vec![format!("fn f{parameters}{own}")];
    let blocks = list(&it["impls"]).iter().map(|id| &syntax.owner.item(id)["inner"]["impl"]);
    let (inherent, traits): (Vec<_>, Vec<_>) = blocks.partition(|block| block["trait"].is_null());
    lines.extend(implemented_traits(syntax, &traits));
    lines.extend(inherent.iter().flat_map(|block| use_members(syntax, &name, block)));
    lines
}

fn is_non_exhaustive(item: &Value) -> bool {
    list(&item["attrs"]).iter().any(|attribute| attribute == "non_exhaustive")
}

/// Returns the names and types of the public fields, and whether there are private fields.
fn fields(syntax: &Syntax<'_>, kind: &Value) -> (Vec<(String, String)>, bool) {
    let (_, it) = variant(kind);
    let ids = list(it.get("fields").unwrap_or(it));
    let public = ids.iter().filter(|id| !id.is_null()).map(|id| syntax.owner.item(id));
    let field =
        |it: &Value| (text(&it["name"]).to_owned(), syntax.of_type(&it["inner"]["struct_field"]));
    let public: Vec<_> = public.map(field).collect();
    let has_private = public.len() < ids.len() || it["has_stripped_fields"] == true;
    (public, has_private)
}

/// Returns an arm of a `match` that binds every public field and checks its type.
fn arm(syntax: &Syntax<'_>, name: &str, item: &Value) -> String {
    let (fields, has_private) = fields(syntax, &variant(&item["inner"]).1["kind"]);
    let (mut pattern, mut checks) = (Vec::new(), String::new());
    for (field, of_type) in fields {
        let is_number = field.starts_with(|first: char| first.is_ascii_digit());
        let variable = if is_number { format!("_{field}") } else { field.clone() };
        checks += &format!("let _: {of_type} = {variable}; ");
        pattern.push(if is_number { format!("{field}: {variable}") } else { field });
    }
    if has_private || is_non_exhaustive(item) {
        pattern.push("..".to_owned());
    }
    let pattern =
        if pattern.is_empty() { String::new() } else { format!(" {{ {} }}", pattern.join(", ")) };
    format!("{name}{pattern} => {{ {checks}}} ")
}

fn arms_of_enum(syntax: &Syntax<'_>, name: &str, item: &Value) -> String {
    let variants = list(&item["inner"]["enum"]["variants"]).iter().map(|id| syntax.owner.item(id));
    let arms = variants.map(|it| arm(syntax, &format!("{name}::{}", text(&it["name"])), it));
    arms.chain(is_non_exhaustive(item).then(|| "_ => {} ".to_owned())).collect()
}

/// Requires the traits that a type implements, except those with type parameters.
fn implemented_traits(syntax: &Syntax<'_>, blocks: &[&Value]) -> Vec<String> {
    let syntax = Syntax { is_static: true, ..syntax.clone() };
    let mut bounds = BTreeMap::<String, Vec<String>>::new();
    for block in blocks {
        let (name, of_type) = (syntax.of_path(&block["trait"]), syntax.of_type(&block["for"]));
        let mut parameters = list(&block["generics"]["params"]).iter();
        let is_promised = block["blanket_impl"].is_null()
            && block["is_negative"] == false
            && parameters.all(|parameter| parameter["kind"].get("lifetime").is_some())
            && (block["is_synthetic"] == false || AUTO_TRAITS.contains(&name.as_str()))
            // The derive macros also implement unstable traits.
            && !name.ends_with("StructuralPartialEq")
            && !name.ends_with("TrivialClone")
            && !name.ends_with("<_>")
            // Programs cannot name the inner types to which a released type converts.
            && of_type != "_";
        if is_promised {
            bounds.entry(of_type).or_default().push(name);
        }
    }
    let line = |(of_type, traits): (String, Vec<String>)| {
        format!("fn f() where {of_type}: {} {{}}", traits.join(" + "))
    };
    bounds.into_iter().map(line).collect()
}

fn use_members(syntax: &Syntax<'_>, name: &str, block: &Value) -> Vec<String> {
    let syntax = &Syntax { own_type: syntax.of_type(&block["for"]), ..syntax.clone() };
    let member = |id| {
        let member = syntax.owner.item(id);
        let path = format!("{name}::{}", text(&member["name"]));
        match variant(&member["inner"]) {
            ("function", it) => call(syntax, &path, it, &block["generics"]),
            (_, it) => constant(syntax, &path, it),
        }
    };
    list(&block["items"]).iter().map(member).collect()
}

fn constant(syntax: &Syntax<'_>, path: &str, it: &Value) -> String {
    format!("const _: &{} = &{path};", syntax.of_type(&it["type"]))
}

/// Returns a function that calls the function at `path`. `outer` has the generics of its `impl`.
fn call(syntax: &Syntax<'_>, path: &str, function: &Value, outer: &Value) -> String {
    let inputs = list(&function["sig"]["inputs"]);
    // Without `self`, the lifetime of the result must have a name.
    let receiver = inputs.first().filter(|input| input[0] == "self");
    let receiver = receiver.and_then(|input| input[1].get("borrowed_ref"));
    let elided = receiver.is_some_and(|it| it["lifetime"].is_null()).then_some("'s");
    // In `impl Context<'_>`, `Self` has a lifetime that no argument provides.
    let syntax = &Syntax { own_type: syntax.own_type.replace("'_", "'static"), ..syntax.clone() };
    let borrowing = Syntax { elided, ..syntax.clone() };
    let output = borrowing.of_output(&function["sig"]["output"]);
    let lifetime = elided.filter(|lifetime| output.contains(lifetime));

    let generics = [outer, &function["generics"]];
    let mut parameters: Vec<_> = generics.iter().flat_map(|it| syntax.of_parameters(it)).collect();
    parameters.extend(lifetime.map(str::to_owned));
    parameters.sort_by_key(|parameter| !parameter.starts_with('\''));
    let predicates: Vec<_> = generics.iter().flat_map(|it| syntax.of_predicates(it)).collect();

    let names: Vec<_> = ('a'..='z').take(inputs.len()).map(String::from).collect();
    let input = |(name, input): (&String, &Value)| {
        let syntax = if name == "a" && lifetime.is_some() { &borrowing } else { syntax };
        format!("{name}: {}", syntax.of_type(&input[1]))
    };
    let inputs: Vec<_> = names.iter().zip(inputs).map(input).collect();
    let header = &function["header"];
    let (keyword, suffix) = match (header["is_async"] == true, header["is_const"] == true) {
        (true, _) => ("async ", ".await"),
        (_, true) => ("const ", ""),
        _ => ("", ""),
    };
    let (parameters, inputs, names) = (angled(&parameters), inputs.join(", "), names.join(", "));
    let bounds = where_clause(&predicates);
    format!("{keyword}fn f{parameters}({inputs}){output}{bounds} {{ {path}({names}){suffix} }}")
}

fn where_clause(predicates: &[String]) -> String {
    if predicates.is_empty() { String::new() } else { format!(" where {}", predicates.join(", ")) }
}

fn implementations(syntax: &Syntax<'_>, name: &str, it: &Value) -> Vec<String> {
    let syntax = Syntax { own_type: "Self".to_owned(), ..syntax.clone() };
    let method = |item: &Value| {
        let it = &item["inner"]["function"];
        let input = |input: &Value| {
            format!(
                "{}: {}",
                if input[0] == "self" { "self" } else { "_" },
                syntax.of_type(&input[1])
            )
        };
        format!(
            "fn {}{}({}){}{} {{ loop {{}} }} ",
            text(&item["name"]),
            angled(&syntax.of_parameters(&it["generics"])),
            list(&it["sig"]["inputs"]).iter().map(input).collect::<Vec<_>>().join(", "),
            syntax.of_output(&it["sig"]["output"]),
            where_clause(&syntax.of_predicates(&it["generics"])),
        )
    };
    let all = list(&it["items"]).iter().map(|id| syntax.owner.item(id));
    let required = all.clone().filter(|item| item["inner"]["function"]["has_body"] == false);
    let mut bodies: Vec<String> = vec![required.map(method).collect(), all.map(method).collect()];
    bodies.dedup();
    let line =
        |body| format!("fn f() {{ #[derive(Debug)] struct S; impl {name} for S {{ {body}}} }}");
    bodies.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn use_is_omitted_only_if_the_same_crate_has_frozen_it() {
        let frozen = "// head\nuses! { a;\nold\n}\nuses! { b;\nother\n}\n";
        let all = "// head\nuses! { a;\nold\nnew\n}\nuses! { b;\nold\nother\n}\n";
        assert_eq!(omit_frozen(all, frozen), "// head\nuses! { a;\nnew\n}\nuses! { b;\nold\n}\n");
    }
}
