//! Collects the examples and the documented programs of a release into one file, each in a module.

use crate::tidy::{PUBLIC_CRATES, Tree};

/// Omits the programs that are a module of `frozen`, under any name.
pub(super) fn collect(tree: &Tree, frozen: &str) -> String {
    let mut modules = vec!["// Written by `cargo xtask freeze programs`.\n".to_owned()];
    for (path, text) in tree.files() {
        let in_group = path.strip_prefix("crates/").and_then(|it| it.split_once('/'));
        let name = in_group.map_or(path, |it| it.1).rsplit_once('.').map_or(path, |it| it.0);
        let name = name.to_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        for (number, program) in (1..).zip(programs(path, text)) {
            let body = format!("{{\n{program}}}\n");
            if !frozen.contains(&body) {
                modules.push(format!("mod {name}_{number} {body}"));
            }
        }
    }
    modules.join("\n")
}

fn programs(path: &str, text: &str) -> Vec<String> {
    let is_public = |name| name == "remex-cli" || PUBLIC_CRATES.contains(&name);
    match path.split('/').collect::<Vec<_>>()[..] {
        ["crates", _, name, "examples", _] if is_public(name) => {
            // All programs become one executable, which can have only one allocator.
            vec![text.replace("#[global_allocator]\n", "")]
        }
        ["crates", _, name, "src", ..] if is_public(name) => {
            let comments = text.lines().map(str::trim_start);
            let comments =
                comments.filter_map(|it| it.strip_prefix("//!").or(it.strip_prefix("///")));
            let lines = comments.map(|line| line.strip_prefix(' ').unwrap_or(line));
            code_blocks(lines, |language| matches!(language, "" | "no_run" | "rust"))
        }
        _ if path.ends_with(".md") => code_blocks(text.lines(), |language| language == "rust"),
        _ => Vec::new(),
    }
}

/// Returns the code blocks as rustdoc compiles them: with their hidden lines, and in a function.
fn code_blocks<'a>(
    mut lines: impl Iterator<Item = &'a str>,
    is_rust: impl Fn(&str) -> bool,
) -> Vec<String> {
    let mut blocks = Vec::new();
    while let Some(info) = lines.find_map(|line| line.strip_prefix("```")) {
        let block = lines.by_ref().take_while(|line| !line.starts_with("```"));
        let code: String =
            block.flat_map(|it| [it.strip_prefix("# ").unwrap_or(it), "\n"]).collect();
        if !is_rust(info.split(',').next().unwrap_or_default()) {
            continue;
        }
        let main = "async fn main() -> Result<(), Box<dyn std::error::Error>>";
        blocks.push(if code.contains("fn ") {
            code
        } else {
            format!("{main} {{\n{code}Ok(())\n}}\n")
        });
    }
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_rust_of_public_crates_and_documents_is_collected() {
        let comment = "/// ```text\n/// a\n/// ```\n/// ```\n/// # fn b() {}\n/// ```\n";
        let tree = Tree::of(&[
            ("README.md", "```console\n$ c\n```\n```rust,ignore\nd().await?;\n```\n"),
            ("crates/core/remex-log/examples/e.rs", "fn e() {}\n"),
            ("crates/node/remex/examples/f.rs", "fn f() {}\n"),
            ("crates/node/remex/src/lib.rs", comment),
            ("crates/node/remex/examples/frozen.rs", "fn g() {}\n"),
        ]);
        let collected = collect(&tree, "mod earlier_name_1 {\nfn g() {}\n}\n");
        let modules: Vec<&str> = collected.split("\n\n").skip(1).collect();
        assert_eq!(modules.len(), 3, "{collected}");
        assert!(modules[0].starts_with("mod readme_1 {\nasync fn main()"), "{collected}");
        assert_eq!(modules[1], "mod remex_examples_f_1 {\nfn f() {}\n}");
        assert_eq!(modules[2], "mod remex_src_lib_1 {\nfn b() {}\n}\n");
    }
}
