//! Recognizes the log entry with which a member of etcd publishes its name and its client URLs at each start.
//!
//! Before etcd 3.6, this entry is a request of the old API v2, whose keys form a tree. etcd keeps its members in the
//! folder `/0` of that tree, and the keys of users in `/1`. So this module also recognizes writes to those keys.

use bytes::Bytes;
use prost::Message;

use super::description::{Description, Published, parse_id};

/// The fields that matter here, from both formats of an entry. An entry does not say which format it has, but this type
/// decodes either: the API v3 uses the tags 2 to 4 for messages, which are valid bytes too.
#[derive(Clone, Message)]
pub(super) struct Request {
    /// With `path` and `value`, the request of the API v2.
    #[prost(bytes = "bytes", tag = 2)]
    pub(super) method: Bytes,
    #[prost(bytes = "bytes", tag = 3)]
    pub(super) path: Bytes,
    #[prost(bytes = "bytes", tag = 4)]
    pub(super) value: Bytes,
    /// The entry of etcd 3.6.
    #[prost(message, optional, tag = 1301)]
    pub(super) publication: Option<Publication>,
}

/// What the member with this id has published.
#[derive(Clone, Message)]
pub(super) struct Publication {
    #[prost(uint64, tag = 1)]
    pub(super) id: u64,
    #[prost(message, required, tag = 2)]
    pub(super) published: Published,
}

/// Returns whether an entry writes a key of a user through the API v2.
pub(super) fn writes_old_key(data: &Bytes) -> bool {
    let Ok(request) = Request::decode(data.clone()) else { return false };
    let is_write = matches!(&request.method[..], b"PUT" | b"POST");
    is_write && request.path.starts_with(b"/1/")
}

impl Publication {
    /// Returns `None` for the data of any other entry.
    pub(super) fn of(data: &Bytes) -> Option<Self> {
        let request = Request::decode(data.clone()).ok()?;
        if request.method != "PUT" {
            return request.publication;
        }
        // The old form is `PUT /0/members/ID/attributes`, with JSON as its value.
        let path = str::from_utf8(&request.path).ok()?;
        let id = path.strip_prefix("/0/members/")?.strip_suffix("/attributes")?;
        let id = parse_id(id)?;
        let attributes = serde_json::from_slice(&request.value).ok()?;
        Some(Self { id, published: Description::of(&attributes).published })
    }
}
