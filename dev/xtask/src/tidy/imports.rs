//! Finds out which files of a crate import which, from the paths in their text.

use std::collections::BTreeMap;

use super::Tree;

/// The path of a module within its crate. It is empty for the root.
pub(super) type Module<'a> = Vec<&'a str>;

/// A path in one file to an item or a module in another file of the same crate.
pub(super) struct Import<'a> {
    pub(super) file: &'a str,
    pub(super) line: usize,
    pub(super) from: Module<'a>,
    /// The module that defines the item, even if the path leads through a re-export of a parent.
    pub(super) to: Module<'a>,
}

/// A path in a file, made absolute.
struct Mention<'a> {
    line: usize,
    is_use: bool,
    path: Vec<&'a str>,
}

/// Returns the imports between the files in `sources`, without those of tests.
pub(super) fn imports<'a>(tree: &'a Tree, sources: &str) -> Vec<Import<'a>> {
    let files: BTreeMap<_, _> = modules(tree, sources).collect();
    let mentions: BTreeMap<_, _> =
        files.iter().map(|(module, (_, text))| (module.clone(), mentions(module, text))).collect();
    let mut imports = Vec::new();
    for (from, (file, _)) in &files {
        for mention in &mentions[from] {
            let to = defining_module(&mentions, &mention.path);
            // Paths into other crates find no module below the one that contains them.
            if to != *from {
                imports.push(Import { file, line: mention.line, from: from.clone(), to });
            }
        }
    }
    imports
}

/// Returns the modules in `sources` with their files and texts, without tests.
pub(super) fn modules<'a>(
    tree: &'a Tree,
    sources: &str,
) -> impl Iterator<Item = (Module<'a>, (&'a str, &'a str))> {
    tree.files_ending(".rs").filter_map(move |(file, text)| {
        let names = file.strip_prefix(sources)?.strip_suffix(".rs")?.split('/');
        let module: Module<'_> =
            names.filter(|name| !["mod", "lib", "main"].contains(name)).collect();
        let text = text.split("#[cfg(test)]\nmod tests {").next()?;
        (!module.contains(&"tests")).then_some((module, (file, text)))
    })
}

fn defining_module<'a>(
    mentions: &BTreeMap<Module<'a>, Vec<Mention<'a>>>,
    path: &[&'a str],
) -> Module<'a> {
    let depth = (1..=path.len()).take_while(|&end| mentions.contains_key(&path[..end])).count();
    let (module, name) = (&path[..depth], path.get(depth));
    let is_export = |it: &&Mention<'_>| {
        let is_from_child = it.path.starts_with(module)
            && it.path.get(..=depth).is_some_and(|child| mentions.contains_key(child));
        it.is_use && is_from_child && it.path.last() == name
    };
    match mentions.get(module).into_iter().flatten().find(is_export) {
        Some(export) => defining_module(mentions, &export.path),
        None => module.to_vec(),
    }
}

fn mentions<'a>(module: &Module<'a>, text: &'a str) -> Vec<Mention<'a>> {
    let (mut found, mut rest) = (Vec::new(), text);
    while let Some(at) = rest.find("::") {
        rest = &rest[rest[..at].trim_end_matches(is_in_name).len()..];
        let before = &text[..text.len() - rest.len()];
        let in_line = before.rsplit('\n').next().unwrap_or_default();
        let paths = take_paths(&mut rest);
        if !in_line.contains("//") {
            let (line, is_use) = (before.matches('\n').count() + 1, in_line.ends_with("use "));
            let paths = paths.into_iter().map(|path| absolute(module, path));
            found.extend(paths.map(|path| Mention { line, is_use, path }));
        }
    }
    found
}

/// Removes a path from the start of `text`. For `a::{b, c::d}`, the result is `a::b` and `a::c::d`.
fn take_paths<'a>(text: &mut &'a str) -> Vec<Vec<&'a str>> {
    if text.starts_with('{') {
        let mut paths = Vec::new();
        while let Some(item) = text.strip_prefix(['{', ',']) {
            *text = item.trim_start();
            paths.extend(take_paths(text).into_iter().filter(|path| !path[0].is_empty()));
            *text = text.trim_start_matches(|sign| !matches!(sign, ',' | '}'));
        }
        *text = text.strip_prefix('}').unwrap_or(text);
        return paths;
    }
    let name;
    (name, *text) = text.split_at(text.len() - text.trim_start_matches(is_in_name).len());
    let Some(rest) = text.strip_prefix("::") else { return vec![vec![name]] };
    *text = rest;
    take_paths(text).into_iter().map(|path| [vec![name], path].concat()).collect()
}

fn absolute<'a>(module: &Module<'a>, path: Vec<&'a str>) -> Vec<&'a str> {
    let mut absolute = module.clone();
    for name in path {
        match name {
            "crate" => absolute.clear(),
            "super" => absolute.truncate(absolute.len().saturating_sub(1)),
            "self" => {}
            name => absolute.push(name),
        }
    }
    absolute
}

fn is_in_name(sign: char) -> bool {
    sign.is_alphanumeric() || sign == '_'
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the modules that the file `a/b.rs` with this text imports.
    fn imported(text: &str) -> Vec<String> {
        let tree = Tree::of(&[
            ("src/lib.rs", "pub use d::{Exported, open};"),
            ("src/a/mod.rs", ""),
            ("src/a/b.rs", text),
            ("src/a/c.rs", ""),
            ("src/d/mod.rs", "pub use self::e::Exported;\nfn open() { e::open() }"),
            ("src/d/e.rs", ""),
        ]);
        let imports = imports(&tree, "src/").into_iter().filter(|it| it.file == "src/a/b.rs");
        imports.map(|import| import.to.join("::")).collect()
    }

    #[test]
    fn paths_lead_to_defining_module() {
        assert_eq!(imported("use super::{Parent, c::{self, X as Y}};"), ["a", "a::c", "a::c"]);
        assert_eq!(imported("use crate::{\n    Exported,\n    open,\n};"), ["d::e", "d"]);
        assert_eq!(imported("fn f() { super::super::d::e::g::<u8>() }"), ["d::e"]);
    }

    #[test]
    fn comments_tests_and_other_crates_are_no_imports() {
        let text = "/// [`crate::d`]\nuse std::fmt;\n#[cfg(test)]\nmod tests {\n use crate::d;\n}";
        assert_eq!(imported(text), Vec::<String>::new());
    }
}
