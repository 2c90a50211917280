//! Lists keys as folders, and searches keys and values.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

use crate::{Call, Client, Error, ExactItem, Key, List};

/// What a listing shows of the keys with its prefix. The default shows all keys that the user may read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Browse {
    /// A key that has this text after the prefix belongs to a folder, whose name ends with the delimiter. Empty for no folders.
    pub delimiter: String,
    /// The name of a folder ends with this occurrence of the delimiter after the prefix. `None` is the first one.
    pub depth: Option<u64>,
    /// Only keys and folders whose names contain this text are shown, regardless of case.
    pub text: String,
    /// Whether a key is also shown if its value contains the text.
    pub in_values: bool,
    /// Whether the values of Secrets of Kubernetes are searched too.
    pub show_secrets: bool,
}

impl Browse {
    /// Shows the keys and folders directly below the prefix.
    pub fn folders(delimiter: impl Into<String>) -> Self {
        Self { delimiter: delimiter.into(), ..Self::default() }
    }

    /// Shows the keys whose names contain a text.
    pub fn search(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }

    /// Searches the values too.
    #[must_use]
    pub fn with_values(self) -> Self {
        Self { in_values: true, ..self }
    }

    /// Creates the call for one page.
    pub fn call(&self, prefix: &str, list: &List) -> Call {
        (list.call(prefix).query("q", &self.text))
            .query_option("values", self.in_values.then_some(""))
            .query_option("show_secrets", self.show_secrets.then_some(""))
            .query_option("delimiter", Some(&self.delimiter).filter(|it| !it.is_empty()))
            .query_option("depth", self.depth)
    }
}

/// One page of keys and folders. The work of a node for a page is bounded, so it can be empty although more pages follow.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct BrowsePage {
    /// Revision at which all pages are read.
    pub revision: u64,
    /// The keys outside of the folders, each with the place of the text if its value was searched and contains it.
    /// For an object of Kubernetes that is stored as protobuf, this is the place in its YAML.
    #[serde(deserialize_with = "with_excerpts")]
    pub items: Vec<(ExactItem, Option<Excerpt>)>,
    /// The full names of the folders.
    #[serde(rename = "prefixes")]
    pub folders: Vec<Key>,
    /// The [`List::cursor`] of the next page. `None` on the last page.
    pub next: Option<String>,
}

/// The first place in a value that has the text of a search. Bytes that are not UTF-8 appear as U+FFFD.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct Excerpt {
    /// Number of the line, from 1.
    pub line: usize,
    /// Number of the character in the line, from 1.
    pub column: usize,
    /// Up to 40 characters of the line before the text.
    pub before: String,
    /// The text as the value spells it.
    pub text: String,
    /// Up to 40 characters of the line after the text.
    pub after: String,
}

/// Parses each item twice, because `flatten` cannot keep the text of a value.
fn with_excerpts<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<(ExactItem, Option<Excerpt>)>, D::Error> {
    #[derive(Deserialize)]
    struct Found {
        r#match: Option<Excerpt>,
        object: Option<Box<Self>>,
    }
    let parse = |item: &RawValue| -> serde_json::Result<_> {
        let found: Found = serde_json::from_str(item.get())?;
        let decoded = found.object.and_then(|object| object.r#match);
        Ok((serde_json::from_str(item.get())?, decoded.or(found.r#match)))
    };
    let items = Vec::<Box<RawValue>>::deserialize(deserializer)?;
    items.iter().map(|item| parse(item).map_err(D::Error::custom)).collect()
}

impl Client {
    /// Reads one page of the folders under a prefix, or of a search. [`List::limit`] counts keys and folders. A user who may
    /// read only some of the keys sees these.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn browse(
        &self,
        prefix: &str,
        browse: &Browse,
        list: &List,
    ) -> Result<BrowsePage, Error> {
        self.send(&browse.call(prefix, list)).await?.json()
    }
}
