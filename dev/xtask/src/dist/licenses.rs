//! Collects the licenses of the libraries in the program, because most of them require their text in every copy.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use anyhow::Context;
use serde_json::Value;

use super::output;
use super::processor::Processor;
use crate::arm;
use crate::commands::root;

/// Parts of the names of files with a license or a copyright notice.
const FILE_NAMES: [&str; 4] = ["LICENSE", "COPYING", "COPYRIGHT", "NOTICE"];

/// Returns each license text once, after the list of the libraries that have it.
pub(super) fn collect(processor: Processor) -> anyhow::Result<String> {
    let tree = "tree --package=remex-cli --edges=normal,no-proc-macro --prefix=none";
    let linked = match processor {
        Processor::Native => ask_cargo(tree)?,
        Processor::EmulatedArm => ask_cargo(&format!("{tree} --target={}", arm::TARGET))?,
    };
    let metadata: Value = serde_json::from_str(&ask_cargo("metadata --format-version=1")?)?;
    let mut texts: BTreeMap<String, String> = BTreeMap::new();
    for package in metadata["packages"].as_array().context("cargo lists no packages")? {
        let field = |name: &str| package[name].as_str().unwrap_or_default();
        let (name, version) = (field("name"), format!("v{}", field("version")));
        let is_linked =
            linked.lines().any(|line| line.split(' ').take(2).eq([name, version.as_str()]));
        // The packages of this repository have no source.
        if !is_linked || package["source"].is_null() {
            continue;
        }
        let folder =
            Path::new(field("manifest_path")).parent().context("a package has no folder")?;
        let library = format!("{name} {version} ({}) {}\n", field("license"), field("repository"));
        for text in read_texts(folder)? {
            texts.entry(text).or_default().push_str(&library);
        }
    }
    let line = "=".repeat(80);
    let sections = texts.iter().map(|(text, users)| format!("{line}\n{users}{line}\n\n{text}\n"));
    Ok(sections.collect::<Vec<_>>().join("\n"))
}

fn ask_cargo(arguments: &str) -> anyhow::Result<String> {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(arguments.split(' ')).args(["--locked", "--all-features"]);
    output(cargo.current_dir(root()))
}

fn read_texts(folder: &Path) -> anyhow::Result<Vec<String>> {
    let mut texts = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("reading {}", folder.display()))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_uppercase();
        if FILE_NAMES.iter().any(|part| name.contains(*part)) && entry.path().is_file() {
            let bytes = fs::read(entry.path())?;
            texts.push(String::from_utf8_lossy(&bytes).trim_end().to_owned());
        }
    }
    if texts.is_empty() {
        texts.push("These libraries name their licenses, but contain no text of them.".to_owned());
    }
    Ok(texts)
}
