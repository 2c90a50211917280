//! [`Leaf`]: splits a document into its values, and joins values into a document.

use std::collections::BTreeMap;

use crate::error::{Error, shown};
use crate::json::Style;
use crate::limits::{self, Budget, DEPTH_MAX};
use crate::node::{Node, Table};
use crate::read::{Purpose, decode, read};
use crate::{Format, env, json, properties, toml, yaml};

/// Limit of all paths together, each of which repeats the names of its tables.
const PATHS_BYTES_MAX: usize = 32 << 20;

/// A value of a document. A list is one leaf, so that a shorter list replaces all items of a longer one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    /// The names that lead to the value, joined by `/`. A slash in a name is `%2F`, and the empty name is `%`.
    pub path: String,
    /// The text of a string, or else JSON.
    pub value: Vec<u8>,
    /// Distinguishes the number 5432 from the string.
    pub is_json: bool,
}

/// Returns the leaves of a file in any usual encoding. Their paths are unique.
///
/// # Errors
/// Fails if the file is invalid or ambiguous, has no names at its top, or exceeds a limit.
pub fn split(format: Format, file: &[u8]) -> Result<Vec<Leaf>, Error> {
    limits::check_size(format, file)?;
    let mut splitter = Splitter { format, leaves: Vec::new(), paths_bytes: 0 };
    match read(format, &decode(format, file)?, Purpose::Split)? {
        Node::Null => {}
        Node::Table(table) => splitter.add_table("", table)?,
        _ => {
            return Err(Error::new(
                "the document is a list or a single value, so it has no names for keys",
            )
            .or_hint("check the format, or store the whole file as one key"));
        }
    }
    Ok(splitter.leaves)
}

struct Splitter {
    format: Format,
    leaves: Vec<Leaf>,
    paths_bytes: usize,
}

impl Splitter {
    fn add_table(&mut self, folder: &str, table: Table) -> Result<(), Error> {
        for (name, node) in table {
            let mut path = folder.to_owned();
            for part in name.split(|c| c == '.' && self.format == Format::Properties) {
                path.extend([&escape(part), "/"]);
            }
            path.pop();
            self.paths_bytes += path.len();
            if self.paths_bytes > PATHS_BYTES_MAX {
                return Err(limits::too_large(&format!("{} MiB of keys", PATHS_BYTES_MAX >> 20)));
            }
            match node {
                Node::Table(table) if !table.is_empty() => self.add_table(&(path + "/"), table)?,
                Node::Text(text) => {
                    self.leaves.push(Leaf { path, value: text.into(), is_json: false })
                }
                other => {
                    let value = json::write(&other, Style::Leaf).into();
                    self.leaves.push(Leaf { path, value, is_json: true });
                }
            }
        }
        Ok(())
    }
}

/// Returns a name as one part of a path. A `%` changes only where [`unescape`] would misread it.
fn escape(name: &str) -> String {
    match name {
        "" => "%".to_owned(),
        "%" => "%25".to_owned(),
        _ => name.replace("%25", "%2525").replace("%2F", "%252F").replace('/', "%2F"),
    }
}

fn unescape(part: &str) -> String {
    if part == "%" { String::new() } else { part.replace("%2F", "/").replace("%25", "%") }
}

/// Returns the document with these leaves, in the order of their names. Ignores slashes at the start of a path, and
/// empty leaves that only mark a folder, as in Consul.
///
/// # Errors
/// Fails if the format cannot express a leaf. The message names its path.
pub fn join(format: Format, leaves: &[Leaf]) -> Result<String, Error> {
    let mut named = Named::new();
    for leaf in leaves.iter().filter(|leaf| !leaf.is_folder()) {
        if let Some(other) = named.insert(leaf.names(format)?, leaf) {
            let problem = format!("has the same name in {format} as {}", shown(&other.path));
            return Err(Error::of_key(&leaf.path, problem));
        }
    }
    Ok(match format {
        Format::Env => lines(format, named, env::line)?,
        Format::Properties => lines(format, named, properties::line)?,
        Format::Json => json::write(&Node::Table(tree(format, named)?), Style::Document) + "\n",
        Format::Yaml => yaml::write(&Node::Table(tree(format, named)?)),
        Format::Toml => toml::write(&tree(format, named)?),
    })
}

/// Leaves by the names that lead to them in the document. In a format without tables, this is one name.
type Named<'a> = BTreeMap<Vec<String>, &'a Leaf>;

fn lines(
    format: Format,
    named: Named<'_>,
    line: fn(&str, &str) -> String,
) -> Result<String, Error> {
    let mut out = String::new();
    for (names, leaf) in named {
        let text = match leaf.node()? {
            Node::Text(text) | Node::Bare(text) => text,
            other => json::write(&other, Style::Compact),
        };
        if format == Format::Env && text.contains('\0') {
            return Err(Error::of_key(&leaf.path, "has a zero byte, which no variable can have"));
        }
        out.push_str(&line(&names.concat(), &text));
    }
    Ok(out)
}

fn tree(format: Format, named: Named<'_>) -> Result<Table, Error> {
    let mut root = Table::new();
    let mut budget = Budget::default();
    let mut named = named.into_iter().peekable();
    while let Some((mut names, leaf)) = named.next() {
        let node = leaf.node()?;
        budget.add(node.count())?;
        if format == Format::Toml && node.has_null() {
            return Err(Error::of_key(&leaf.path, "has a null, which TOML cannot express"));
        }
        // The content of a folder follows it directly. An empty table may get entries, such as those of another layer.
        if let Some((next_names, next)) = named.peek()
            && next_names.starts_with(&names)
            && node != Node::Table(Table::new())
        {
            let problem = format!("has a value, and is also the folder of {}", shown(&next.path));
            return Err(Error::of_key(&leaf.path, problem));
        }
        let name = names.pop().unwrap_or_default();
        let mut table = &mut root;
        for folder in names {
            budget.add(usize::from(!table.contains_key(&folder)))?;
            table = match table.entry(folder).or_insert(Node::Table(Table::new())) {
                Node::Table(inner) => inner,
                _ => unreachable!("a value that is also a folder was refused"),
            };
        }
        table.insert(name, node);
    }
    Ok(root)
}

impl Leaf {
    fn is_folder(&self) -> bool {
        self.value.is_empty() && (self.path.is_empty() || self.path.ends_with('/'))
    }

    fn names(&self, format: Format) -> Result<Vec<String>, Error> {
        let path = self.path.trim_start_matches('/');
        if path.is_empty() {
            return Err(Error::new("a key is equal to the prefix, so its value has no name")
                .or_hint("use the folder of the key as the prefix"));
        }
        let names: Vec<String> = path.split('/').map(unescape).collect();
        match format {
            Format::Env => Ok(vec![env::name(path)]),
            Format::Properties => Ok(vec![names.join(".")]),
            _ if names.len() > DEPTH_MAX => {
                Err(Error::of_key(path, format!("has more than {DEPTH_MAX} levels")))
            }
            Format::Json | Format::Yaml | Format::Toml => Ok(names),
        }
    }

    fn node(&self) -> Result<Node, Error> {
        let Ok(text) = str::from_utf8(&self.value) else {
            return Err(Error::of_key(&self.path, "has bytes that are not text"));
        };
        if !self.is_json {
            return Ok(Node::Text(text.to_owned()));
        }
        json::read(text, Style::Leaf).map_err(|error| {
            Error::of_key(&self.path, format!("has JSON that cannot be joined: {error}"))
        })
    }
}
