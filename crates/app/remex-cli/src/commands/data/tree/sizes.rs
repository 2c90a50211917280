//! `remex tree --size`: the keys and bytes of each folder, the largest first.

use std::cmp::Reverse;

use remex_client::{Call, Consistency, Error, Key};
use remex_model::ErrorCode;
use serde::{Deserialize, Serialize};

use super::{Drawing, Tree, bytes_of, name, note_empty};
use crate::commands::transfer::Progress;
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Limit of the names in memory. Sorting needs all folders at once.
const NAMES_BYTES_MAX: usize = 32 << 20;

/// A page of `GET /v1/sizes`, or the sum of all pages.
#[derive(Default, Deserialize, Serialize)]
struct Sizes {
    revision: u64,
    keys: u64,
    bytes: u64,
    folders: Vec<Folder>,
    #[serde(skip_serializing)]
    next: Option<String>,
}

#[derive(Deserialize, Serialize)]
struct Folder {
    prefix: Key,
    keys: u64,
    bytes: u64,
    #[serde(skip)]
    subfolders: Vec<Folder>,
}

pub(super) async fn show(
    tree: &Tree,
    prefix: &str,
    format: Format,
    globals: &Globals,
) -> Result<(), Failure> {
    let mut sizes = read(tree, prefix, globals).await?;
    let mut folders = Vec::new();
    flatten(sizes.folders, &mut folders);
    let limit = tree.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
    let has_more = folders.len() > limit;
    folders.truncate(limit);
    sizes.folders = folders;
    match format {
        Format::Json => output::json(&sizes)?,
        Format::Ndjson => {
            let lines =
                sizes.folders.iter().map(|folder| format!("{}\n", serde_json::json!(folder)));
            output::write(String::from_iter(lines).as_bytes())?;
        }
        _ if sizes.keys == 0 => {}
        _ => output::write(draw(&sizes, prefix).as_bytes())?,
    }
    if has_more {
        globals.note(&format!("stopped at --limit {limit}; there are more folders"));
    } else if sizes.keys == 0 {
        note_empty(prefix, globals);
    }
    Ok(())
}

/// Returns the sum of all pages, with each folder inside of its parent.
async fn read(tree: &Tree, prefix: &str, globals: &Globals) -> Result<Sizes, Failure> {
    let requester = Requester::open(globals)?;
    let progress = Progress::new(globals);
    progress.begin("Counting", None);
    let depth = tree.depth.unwrap_or(u64::MAX).to_string();
    let mut call =
        Call::read("/v1/sizes").query("prefix", prefix).query("depth", &depth).as_of(tree.at);
    if globals.consistency == Consistency::Stale {
        call = call.query("consistency", "stale");
    }
    let mut sum = Sizes::default();
    let mut names_bytes = 0;
    loop {
        let page: Sizes = requester.send(&call).await.map_err(explain)?.json()?;
        sum.revision = page.revision;
        sum.keys += page.keys;
        sum.bytes += page.bytes;
        progress.bar.set_position(sum.keys);
        for folder in page.folders {
            names_bytes += bytes_of(&folder.prefix).len();
            insert(&mut sum.folders, folder);
        }
        if names_bytes > NAMES_BYTES_MAX {
            return Err(Failure::new(Exit::Failure, "there are too many folders to sort")
                .hint("use a smaller --depth, or a longer prefix"));
        }
        let Some(cursor) = page.next else { return Ok(sum) };
        call = Call::read("/v1/sizes").query("cursor", &cursor);
    }
}

fn explain(error: Error) -> Failure {
    if error.code.as_str() == ErrorCode::NotFound.as_str() {
        return Failure::from(error).hint("--size needs nodes of release 0.6 or later");
    }
    error.into()
}

/// Folders arrive in the order of their names, so only the last one of each level can still grow.
fn insert(siblings: &mut Vec<Folder>, folder: Folder) {
    match siblings.last_mut() {
        Some(last) if last.prefix == folder.prefix => {
            last.keys += folder.keys;
            last.bytes += folder.bytes;
        }
        Some(last) if bytes_of(&folder.prefix).starts_with(&bytes_of(&last.prefix)) => {
            insert(&mut last.subfolders, folder);
        }
        _ => siblings.push(folder),
    }
}

/// Appends the largest folder first, and each folder before its subfolders.
fn flatten(mut siblings: Vec<Folder>, out: &mut Vec<Folder>) {
    siblings.sort_by_key(|folder| Reverse(folder.bytes));
    for mut folder in siblings {
        let subfolders = std::mem::take(&mut folder.subfolders);
        out.push(folder);
        flatten(subfolders, out);
    }
}

fn draw(sizes: &Sizes, prefix: &str) -> String {
    let mut drawing = Drawing::new(prefix);
    if drawing.root_bytes < prefix.len() {
        // The total is not that of the whole folder.
        drawing.title = Some(name(prefix.as_bytes()) + "*");
    }
    let width = sizes.keys.to_string().len().max("KEYS".len());
    let columns = |bytes, keys: u64| format!("{:>10}  {keys:>width$}  ", output::size(bytes));
    let mut figures = vec![columns(sizes.bytes, sizes.keys)];
    for folder in &sizes.folders {
        drawing.add(&bytes_of(&folder.prefix), None);
        figures.push(columns(folder.bytes, folder.keys));
    }
    let mut text = format!("{:>10}  {:>width$}  FOLDER\n", "SIZE", "KEYS");
    for (figures, line) in figures.iter().zip(drawing.take(false).lines()) {
        text.extend([figures, line, "\n"]);
    }
    text
}
