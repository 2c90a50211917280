//! Recognizes the log entry with which a member of etcd publishes its name and its client URLs, and other entries
//! of the API v2.

use bytes::Bytes;
use prost::Message;

use super::description::{Description, Published, parse_id};

/// Before etcd 3.6, the entry is a request of the API v2. Other entries use its tags for messages, which also are bytes.
#[derive(Clone, Message)]
pub(super) struct Request {
    #[prost(bytes = "bytes", tag = 2)]
    pub(super) method: Bytes,
    #[prost(bytes = "bytes", tag = 3)]
    pub(super) path: Bytes,
    #[prost(bytes = "bytes", tag = 4)]
    pub(super) value: Bytes,
    #[prost(message, optional, tag = 1301)]
    pub(super) publication: Option<Publication>,
}

#[derive(Clone, Message)]
pub(super) struct Publication {
    #[prost(uint64, tag = 1)]
    pub(super) id: u64,
    #[prost(message, required, tag = 2)]
    pub(super) published: Published,
}

/// Returns whether an entry writes a key of a user through the API v2. These keys are in the folder `/1`.
pub(super) fn writes_old_key(data: &Bytes) -> bool {
    let Ok(request) = Request::decode(data.clone()) else { return false };
    matches!(&request.method[..], b"PUT" | b"POST") && request.path.starts_with(b"/1/")
}

impl Publication {
    /// Returns `None` for the data of any other entry.
    pub(super) fn of(data: &Bytes) -> Option<Self> {
        let request = Request::decode(data.clone()).ok()?;
        if request.method != "PUT" {
            return request.publication;
        }
        let path = str::from_utf8(&request.path).ok()?;
        let id = parse_id(path.strip_prefix("/0/members/")?.strip_suffix("/attributes")?)?;
        let published = Description::of(&serde_json::from_slice(&request.value).ok()?).published;
        Some(Self { id, published })
    }
}
