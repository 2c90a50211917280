//! Reads a key.

use bytes::Bytes;

use crate::{Call, Client, Error, Response};

/// Consistency of a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The read returns every write that was acknowledged before the read began.
    #[default]
    Linearizable,
    /// The read returns the state of the node that responds, which may be old.
    Stale,
}

impl Consistency {
    /// Returns the value of the query parameter `consistency`. `None` for the default.
    pub(crate) fn parameter(self) -> Option<&'static str> {
        (self == Self::Stale).then_some("stale")
    }
}

/// Options for reading a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Get {
    /// Consistency of the read.
    pub consistency: Consistency,
    /// Wait until the node has applied the write with this revision.
    pub min_revision: Option<u64>,
    /// Read the value that the key had at this revision.
    pub revision: Option<u64>,
    /// Request a JSON object with value and metadata instead of the value alone. Only for [`Client::send`]:
    /// [`Client::get_with`] reads the metadata from the headers.
    pub meta: bool,
}

impl Get {
    /// Creates the call.
    ///
    /// # Errors
    /// Returns an error if the key is empty.
    pub fn call(self, key: &str) -> Result<Call, Error> {
        Ok(Call::read(Call::key_path(key)?)
            .query_option("consistency", self.consistency.parameter())
            .query_option("min_revision", self.min_revision)
            .query_option("rev", self.revision)
            .query_option("meta", self.meta.then_some("")))
    }
}

/// The value of a key with its metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The value, byte for byte.
    pub value: Bytes,
    /// `application/json`, `text/plain…` or `application/octet-stream`.
    pub content_type: String,
    /// Revision of the last write to the key, for [`crate::Put::if_revision`].
    pub revision: u64,
    /// Revision of the write that created the key.
    pub create_revision: u64,
    /// Number of writes to the key since its creation.
    pub version: u64,
    /// Lease of the key.
    pub lease: Option<String>,
}

impl Entry {
    /// Returns whether the value is JSON.
    pub fn is_json(&self) -> bool {
        self.content_type.starts_with("application/json")
    }

    pub(crate) fn from_response(response: &Response) -> Result<Self, Error> {
        let number = |name: &str| {
            response
                .number(name)
                .ok_or_else(|| response.not_understood(&format!("no header {name}")))
        };
        Ok(Self {
            revision: number("etag")?,
            create_revision: number("remex-create-revision")?,
            version: number("remex-version")?,
            lease: response.text("remex-lease").map(str::to_owned),
            content_type: response.content_type().to_owned(),
            value: response.body.clone(),
        })
    }
}

impl Client {
    /// Reads a key. Returns `None` if the key does not exist.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn get(&self, key: &str) -> Result<Option<Entry>, Error> {
        self.get_with(key, &Get::default()).await
    }

    /// Reads a key with options. Returns `None` if the key does not exist at the requested revision.
    ///
    /// # Errors
    /// See [`Client::send`].
    pub async fn get_with(&self, key: &str, get: &Get) -> Result<Option<Entry>, Error> {
        self.read_entry(&Get { meta: false, ..*get }.call(key)?).await
    }

    /// Sends the call of a [`Get`].
    pub(crate) async fn read_entry(&self, call: &Call) -> Result<Option<Entry>, Error> {
        match self.send(call).await {
            Ok(response) => Entry::from_response(&response).map(Some),
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error),
        }
    }
}
