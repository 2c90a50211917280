//! `remex tree`: draws keys as a tree of folders.

mod sizes;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use remex_client::{Browse, BrowsePage, ExactItem, Key, Moment};
use serde_json::json;

use super::browsing::Browsing;
use super::ls::{self, VALUE_CHARS_MAX};
use crate::commands::selection::{self, Selection};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format, on_a_line};

/// Number of lines that wait until the following lines show which of them end their folders.
const WAITING_LINES_MAX: usize = 10_000;

/// Show keys as a tree of folders
#[derive(Debug, Args)]
#[command(after_help = "\
Shows all keys that you may read, at one revision. A slash ends the name of a folder. The keys
below --depth are not read, so even a folder with millions of keys appears at once.

With --size, the node reads all keys, and only folders are shown. Their size is the length of their
keys and values, without the history.

Output formats: value (default, the drawing), ndjson (one key or folder per line), json (one object
of the API per page, or with --size their sum).

Examples:
  remex tree
  remex tree --depth 1
  remex tree --size -L 2
  remex tree app/ --keys --limit 50")]
pub(crate) struct Tree {
    /// Show only keys that start with this prefix
    prefix: Option<String>,
    /// The same as PREFIX
    #[arg(long = "prefix", value_name = "P", num_args = 0..=1, default_missing_value = selection::NO_VALUE)]
    prefix_option: Option<String>,
    /// Show only N levels
    #[arg(long, short = 'L', value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    depth: Option<u64>,
    /// Show the keys and bytes of each folder, the largest first
    #[arg(long)]
    size: bool,
    /// Show the keys at a revision, an age such as 10m, or a time
    #[arg(long, alias = "rev", value_name = "TIME", value_parser = crate::options::moment)]
    at: Option<Moment>,
    /// Do not show the values
    #[arg(long, alias = "keys-only")]
    keys: bool,
    /// Stop after N keys; a folder at --depth counts as one
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

impl Tree {
    pub(crate) async fn run(mut self, globals: &Globals) -> Result<(), Failure> {
        let offered = [Format::Value, Format::Table, Format::Ndjson, Format::Json];
        let format = output::choose(globals.output, &offered)?;
        let (Selection::Key(prefix) | Selection::Prefix(prefix)) =
            Selection::new(self.prefix.take(), self.prefix_option.take())?;
        if self.size {
            return sizes::show(&self, &prefix, format, globals).await;
        }
        let mut browse = Browse::folders(if self.depth.is_some() { "/" } else { "" });
        browse.depth = self.depth;
        let requester = Requester::open(globals)?;
        let mut pages = Browsing::new(&prefix, browse, self.at, self.keys, self.limit);
        let mut drawing = Drawing::new(&prefix);
        while let Some((page, response)) = pages.next(&requester).await? {
            let mut text = String::new();
            for (bytes, key, item) in in_order(&page) {
                match (format, item) {
                    (Format::Json, _) => {}
                    (Format::Ndjson, Some(item)) => text += &ls::lines(std::slice::from_ref(item)),
                    (Format::Ndjson, None) => {
                        text += &format!("{}\n", json!({ "prefix": key.to_string() }));
                    }
                    (Format::Value | Format::Table | Format::Yaml | Format::Name, _) => {
                        drawing.add(&bytes, item)
                    }
                }
                if drawing.waiting.len() > WAITING_LINES_MAX {
                    output::write(drawing.take(true).as_bytes())?;
                }
            }
            match format {
                Format::Json => output::document(&response.body)?,
                _ => output::write(text.as_bytes())?,
            }
        }
        if pages.count > 0 && matches!(format, Format::Value | Format::Table) {
            output::write(drawing.take(false).as_bytes())?;
        }
        if pages.has_more() {
            globals.note(&format!("stopped at --limit {}; there are more keys", pages.count));
        } else if pages.count == 0 {
            note_empty(&prefix, globals);
        }
        Ok(())
    }
}

fn note_empty(prefix: &str, globals: &Globals) {
    globals.note(&match prefix {
        "" => "there are no keys".to_owned(),
        prefix => format!("no key starts with '{prefix}'"),
    });
    selection::note_wildcard(prefix, "tree", globals);
}

fn bytes_of(key: &Key) -> Vec<u8> {
    match key {
        Key::Text(text) => text.clone().into_bytes(),
        Key::Bytes { base64 } => STANDARD.decode(base64).unwrap_or_default(),
    }
}

/// Returns the keys and folders of a page, sorted by their bytes. A folder has no item.
fn in_order(page: &BrowsePage) -> Vec<(Vec<u8>, &Key, Option<&ExactItem>)> {
    let keys = page.items.iter().map(|(item, _)| (&item.key, Some(item)));
    let names = keys.chain(page.folders.iter().map(|folder| (folder, None)));
    let mut entries: Vec<_> = names.map(|(key, item)| (bytes_of(key), key, item)).collect();
    entries.sort_by(|a, b| a.0.cmp(&b.0));
    entries
}

/// Turns sorted keys into lines.
#[derive(Debug)]
struct Drawing {
    /// The first line, until it is printed.
    title: Option<String>,
    /// Length of the folder that contains all keys.
    root_bytes: usize,
    /// The previous key without the root.
    previous: Vec<u8>,
    /// The level and the text of each line that is not printed yet.
    waiting: Vec<(usize, String)>,
    /// For each level of the last printed line: whether its entry is the last one of its folder.
    is_last: Vec<bool>,
}

impl Drawing {
    fn new(prefix: &str) -> Self {
        let root = &prefix[..prefix.rfind('/').map_or(0, |slash| slash + 1)];
        let title = Some(if root.is_empty() { ".".to_owned() } else { name(root.as_bytes()) });
        let (previous, waiting, is_last) = Default::default();
        Self { title, root_bytes: root.len(), previous, waiting, is_last }
    }

    /// Adds a key with its new folders. Without an item, the name is that of a folder whose keys are not shown.
    fn add(&mut self, key: &[u8], item: Option<&ExactItem>) {
        let path = key.get(self.root_bytes..).unwrap_or_default();
        let value = item.and_then(|item| item.value.as_ref());
        let value = value.map(|value| format!(" = {}", on_a_line(value.get(), VALUE_CHARS_MAX)));
        let mut end = 0;
        for (level, part) in path.split_inclusive(|byte| *byte == b'/').enumerate() {
            end += part.len();
            if !(part.ends_with(b"/") && self.previous.starts_with(&path[..end])) {
                self.waiting.push((level, name(part)));
            }
        }
        // A key can have the name of its folder, and then its value stands in the line of that folder.
        let line = if path.is_empty() {
            self.title.as_mut()
        } else {
            self.waiting.last_mut().map(|it| &mut it.1)
        };
        if let Some(line) = line {
            line.push_str(&value.unwrap_or_default());
        }
        self.previous = path.to_vec();
    }

    /// Returns the waiting lines. If more keys follow, no open folder counts as the last entry of its parent.
    fn take(&mut self, has_more: bool) -> String {
        let mut text = self.title.take().map_or(String::new(), |title| title + "\n");
        let open_levels =
            self.waiting.last().filter(|_| has_more).map_or(0, |(level, _)| level + 1);
        let (mut has_later, mut ends) = (vec![true; open_levels], Vec::new());
        for (level, _) in self.waiting.iter().rev() {
            has_later.resize(level + 1, false);
            ends.push(!std::mem::replace(&mut has_later[*level], true));
        }
        for ((level, line), is_last) in self.waiting.drain(..).zip(ends.into_iter().rev()) {
            self.is_last.truncate(level);
            text.extend(self.is_last.iter().map(|&is_last| if is_last { "    " } else { "│   " }));
            text.extend([if is_last { "└── " } else { "├── " }, &line, "\n"]);
            self.is_last.push(is_last);
        }
        text
    }
}

/// Returns a part of a key as text. A byte that is not UTF-8 looks like `\xff`.
fn name(bytes: &[u8]) -> String {
    let chunks = bytes.utf8_chunks();
    chunks
        .map(|it| on_a_line(it.valid(), usize::MAX) + &it.invalid().escape_ascii().to_string())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drawing_has_each_folder_once_and_continues_after_a_part() {
        let mut drawing = Drawing::new("app/");
        let item: ExactItem = serde_json::from_str(r#"{"key":"","value":1,"revision":2}"#).unwrap();
        for key in [&b"app/"[..], b"app/a", b"app/a/", b"app/a//\x1b", b"app/a/b/\xff", b"app/c/d"]
        {
            drawing.add(key, Some(&item));
        }
        let first = "app/ = 1\n├── a = 1\n├── a/ = 1\n│   ├── /\n│   │   └── \\u{1b} = 1\n\
                     │   └── b/\n│       └── \\xff = 1\n├── c/\n│   ├── d = 1\n";
        assert_eq!(drawing.take(true), first);
        drawing.add(b"app/c/e/", None);
        assert_eq!(drawing.take(false), "│   └── e/\n");
    }
}
