//! [`Source`]: the whole input of an import, checked and sorted.

use std::io::{BufReader, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use remex_model::{Error, ErrorCode, Key, Limits, Value, Write};

use super::entry::{Content, Entry, invalid, located, quoted};
use super::files::{self, INCOMPLETE, Walk};
use super::foreign::{self, Findings};
use super::spool::{Sorted, Spool};
use super::{lines, utf8};

/// The format of a file to import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ImportFormat {
    /// One line of JSON for each key, as an export writes it. The objects may also be indented, or in a list.
    Ndjson,
    /// The output of `consul kv export`, or of Consul's `/v1/kv/?recurse`.
    Consul,
    /// The output of `etcdctl get -w json`.
    Etcd,
}

/// The options of an import.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ImportOptions {
    /// The prefix of all imported keys. It is put before the names of files, and before the keys of other sources unless
    /// all of them begin with it.
    pub prefix: Option<Key>,
    /// Whether to delete the keys with the prefix that the source does not have.
    pub prune: bool,
    /// Whether to check and count, but write nothing.
    pub dry_run: bool,
    /// `None` detects the format.
    pub format: Option<ImportFormat>,
    /// Whether to read the files and directories behind the symbolic links of a directory, wherever they are.
    pub follow_links: bool,
}

/// The keys of an import.
#[derive(Debug)]
pub struct Source {
    pub(super) entries: Sorted,
    pub(super) origin: Origin,
    /// The prefix under which to delete the other keys.
    pub(super) pruned: Option<Key>,
    /// Whether the prefix is a name such as `app`, although all keys begin with `app/`.
    pub(super) lacks_slash: bool,
    pub(super) warnings: Vec<String>,
}

/// Names the place of an entry in messages.
#[derive(Clone, Debug)]
pub(super) enum Origin {
    /// `unit` is what the numbers of the entries count.
    Stream {
        name: String,
        unit: &'static str,
    },
    Directory {
        root: PathBuf,
        prefix_bytes: usize,
    },
    Values {
        name: String,
    },
}

impl Origin {
    pub(super) fn place(&self, entry: &Entry) -> String {
        let key = quoted(&entry.key);
        match self {
            _ if entry.content == Content::Delete && entry.number == 0 => {
                format!("cannot delete {key}")
            }
            Self::Stream { name, unit } => format!("{name}, {unit} {}, key {key}", entry.number),
            Self::Values { name } => format!("{name}, key {key}"),
            Self::Directory { root, prefix_bytes } => {
                let name = String::from_utf8_lossy(&entry.key.as_bytes()[*prefix_bytes..]);
                root.join(&*name).display().to_string()
            }
        }
    }
}

/// Collects the entries of a stream.
struct Collector {
    spool: Spool,
    limits: Limits,
    prefix: Key,
    /// The first key with the prefix, and the first key without it.
    examples: [Option<Key>; 2],
    has_unknown_ttl: bool,
    lacks_slash: bool,
}

impl Source {
    /// Reads a stream to its end. Blocks, and calls `progress` with the number of keys so far.
    ///
    /// # Errors
    /// Fails if the input is invalid, or if pruning with it is not safe. The message has `name` and the line.
    pub fn read(
        name: &str,
        mut input: impl Read,
        options: &ImportOptions,
        mut progress: impl FnMut(u64),
    ) -> Result<Self, Error> {
        Self::collect(name, &mut input, options, Spool::default(), &mut |keys| {
            progress(keys);
            Ok(())
        })
    }

    /// `check` gets the number of keys so far.
    pub(super) fn collect(
        name: &str,
        input: &mut dyn Read,
        options: &ImportOptions,
        spool: Spool,
        check: &mut dyn FnMut(u64) -> Result<(), Error>,
    ) -> Result<Self, Error> {
        let pruned = options.pruned()?;
        let (start, input) = utf8::open(input).map_err(|it| files::unreadable(it.of(name)))?;
        let prefix = options.prefix.clone().unwrap_or_else(|| Key::from(""));
        let (limits, examples) = (Limits::default(), [None, None]);
        let lacks_slash = files::check_prefix(&prefix).is_err();
        let mut collector =
            Collector { spool, limits, prefix, examples, has_unknown_ttl: false, lacks_slash };
        let add =
            &mut |entry: Entry| collector.add(&entry).and_then(|()| check(collector.spool.len()));
        let input = BufReader::with_capacity(64 * 1024, input);
        let start = String::from_utf8_lossy(&start).replace([' ', '\t', '\r', '\n'], "");
        let format =
            options.format.map_or_else(|| detect(&start), Ok).map_err(|it| located(it, name))?;
        let (unit, findings) = match format {
            ImportFormat::Ndjson if is_listed_export(&start) => {
                ("line", lines::read_list(input, add))
            }
            ImportFormat::Ndjson => ("line", lines::read(input, add)),
            ImportFormat::Consul => ("line", foreign::read_consul(input, add)),
            ImportFormat::Etcd => ("entry", foreign::read_etcd(input, add)),
        };
        let Findings { is_cut, mut warnings } = findings.map_err(|mut error| {
            error.detail = format!("{name}, {}", error.detail);
            error
        })?;
        if is_cut {
            let detail = format!("{name} is an incomplete export: its last keys are missing");
            if pruned.is_some() {
                let hint = match format {
                    ImportFormat::Etcd => "run etcdctl get without --limit",
                    _ => {
                        r#"export again; if you have removed the last line on purpose, change "more":true to "count":0 in the line before it"#
                    }
                };
                let detail = format!("{detail}, so pruning would delete them");
                return Err(Error::new(ErrorCode::Conflict, detail).hint(hint));
            }
            warnings.push(detail);
        }
        warnings.extend(collector.warnings());
        let origin = Origin::Stream { name: name.to_owned(), unit };
        let (lacks_slash, entries) = (collector.lacks_slash, collector.finish(name)?);
        Self { entries, origin, pruned, lacks_slash, warnings }.unless_empty(name)
    }

    /// Reads all files below a directory. Blocks, and calls `progress` with the number of files so far.
    ///
    /// # Errors
    /// Fails if a file cannot be read or cannot be a key, or if pruning with this directory is not safe.
    pub fn directory(
        root: &Path,
        options: &ImportOptions,
        mut progress: impl FnMut(u64),
    ) -> Result<Self, Error> {
        let (pruned, name) = (options.pruned()?, root.display().to_string());
        let prefix = options.prefix.clone().unwrap_or_else(|| Key::from(""));
        files::check_prefix(&prefix)?;
        if root.join(INCOMPLETE).symlink_metadata().is_ok() {
            let detail = format!("an export into {name} has not ended, so files may be missing");
            return Err(Error::new(ErrorCode::Conflict, detail)
                .hint(format!("export again, or delete the file {INCOMPLETE} in the directory")));
        }
        let (mut walk, mut spool) = (Walk::new(root)?, Spool::default());
        walk.follows_links = options.follow_links;
        while let Some((key, kind)) = walk.next()? {
            let content = Content::File(walk.read(&key, kind)?);
            spool.push(&Entry { key, content, number: 0 })?;
            progress(spool.len());
        }
        let mut entries = spool.finish()?;
        entries.set_prefix(&prefix);
        let skipped = |path: PathBuf| {
            format!("names that begin with a dot are not imported, such as {}", path.display())
        };
        let mut warnings = Vec::from_iter(walk.skipped.map(skipped));
        warnings.extend(files::doubt_prefix(&prefix, b""));
        let origin =
            Origin::Directory { root: root.to_owned(), prefix_bytes: prefix.as_bytes().len() };
        Self { entries, origin, pruned, lacks_slash: false, warnings }.unless_empty(&name)
    }

    /// Takes the values of the document `name`, whose keys must be unique. The prefix is put before each key, also if
    /// the key begins with it. Blocks.
    ///
    /// # Errors
    /// Fails if the prefix has no separator, or if pruning with these values is not safe.
    pub fn values(
        name: &str,
        values: impl IntoIterator<Item = (Key, Value)>,
        options: &ImportOptions,
    ) -> Result<Self, Error> {
        let pruned = options.pruned()?;
        let prefix = options.prefix.clone().unwrap_or_else(|| Key::from(""));
        files::check_prefix(&prefix)?;
        let mut spool = Spool::default();
        for (key, value) in values {
            spool.push(&Entry { key, content: Content::without_lease(value), number: 0 })?;
        }
        let mut entries = spool.finish()?;
        entries.set_prefix(&prefix);
        let origin = Origin::Values { name: name.to_owned() };
        let warnings = Vec::from_iter(files::doubt_prefix(&prefix, b""));
        Self { entries, origin, pruned, lacks_slash: false, warnings }.unless_empty(name)
    }

    /// Returns what the user should know about the input.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    fn unless_empty(mut self, name: &str) -> Result<Self, Error> {
        if self.entries.len() == 0 {
            if self.pruned.is_some() {
                let detail =
                    format!("{name} has no keys, so pruning would delete all keys with the prefix");
                return Err(Error::new(ErrorCode::Conflict, detail).hint(
                    "check why the input is empty; to delete the keys, use: remex del --prefix P",
                ));
            }
            self.warnings.push(format!("{name} has no keys"));
        }
        Ok(self)
    }
}

impl ImportOptions {
    fn pruned(&self) -> Result<Option<Key>, Error> {
        if self.prune && self.prefix.is_none() {
            return Err(invalid("pruning needs a prefix")
                .hint("add a prefix; an empty prefix prunes the whole store"));
        }
        Ok(self.prefix.clone().filter(|_| self.prune))
    }
}

impl Collector {
    /// Checks the highest limits that a cluster can have. The target checks its own limits.
    fn add(&mut self, entry: &Entry) -> Result<(), Error> {
        self.limits.admit_key(&entry.key)?;
        if let Content::Value { value, lease, ttl_ms } = &entry.content {
            if value.bytes.len() > Limits::HUGE_VALUE_BYTES_MAX {
                return Err(Limits::value_too_large(
                    value.bytes.len(),
                    Limits::HUGE_VALUE_BYTES_MAX,
                ));
            }
            Write::grant_lease(*lease, Duration::from_millis(*ttl_ms))?;
            self.has_unknown_ttl |= *lease != 0 && *ttl_ms == 0;
        }
        let lacks_prefix = !entry.key.as_bytes().starts_with(self.prefix.as_bytes());
        self.examples[usize::from(lacks_prefix)].get_or_insert_with(|| entry.key.clone());
        self.lacks_slash &= entry.key.as_bytes().get(self.prefix.as_bytes().len()) == Some(&b'/');
        self.spool.push(entry)
    }

    fn warnings(&self) -> impl Iterator<Item = String> {
        let lease = "some keys have a lease without a time to live; unless this lease exists, they \
                     expire one hour after the import";
        let prefixed = self.examples[1].as_ref();
        let doubt = prefixed.and_then(|key| files::doubt_prefix(&self.prefix, key.as_bytes()));
        self.has_unknown_ttl.then(|| lease.to_owned()).into_iter().chain(doubt)
    }

    fn finish(self, name: &str) -> Result<Sorted, Error> {
        let mut entries = self.spool.finish()?;
        match self.examples {
            [_, None] => {}
            [None, Some(_)] => {
                files::check_prefix(&self.prefix)?;
                entries.set_prefix(&self.prefix);
            }
            [Some(with), Some(without)] => {
                let [prefix, with, without] = [self.prefix, with, without].map(|key| quoted(&key));
                let detail = format!(
                    "{name} has keys with the prefix {prefix}, such as {with}, and keys without it, such as {without}"
                );
                return Err(invalid(detail).hint(
                    "omit the prefix to import all keys, or export only the keys with this prefix",
                ));
            }
        }
        Ok(entries)
    }
}

/// `start` is the start of the input without white space.
fn detect(start: &str) -> Result<ImportFormat, Error> {
    // A JSON tool may have moved the fields `count` and `more` to the front.
    let mut fields = start.strip_prefix('{').unwrap_or_default().split(',');
    let first = fields.find(|it| !it.starts_with(r#""count":"#) && !it.starts_with(r#""more":"#));
    if first.is_some_and(|it| it.starts_with(r#""header":"#) || it.starts_with(r#""kvs":"#)) {
        Ok(ImportFormat::Etcd)
    } else if !start.starts_with('[') || is_listed_export(start) {
        Ok(ImportFormat::Ndjson)
    } else if start == "[]" || start.to_ascii_lowercase().contains(r#""flags":"#) {
        Ok(ImportFormat::Consul)
    } else {
        // Another list could have values that happen to be valid Base64.
        Err(invalid("the input is a list, but does not look like an export of Consul").hint(
            "use the output of consul kv export, or put each object on a line of its own with jq -c '.[]'",
        ))
    }
}

/// Returns whether the input is a list with fields that only Remex has.
fn is_listed_export(start: &str) -> bool {
    let fields = [r#""json":"#, r#""text":"#, r#""base64":"#];
    start.starts_with("[{") && fields.iter().any(|field| start.contains(field))
}
