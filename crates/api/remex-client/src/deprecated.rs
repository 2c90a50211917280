//! Names of the first release that have a newer name, or whose job a public field now does.

#![expect(deprecated, reason = "the deprecated methods return deprecated types")]

use serde::Deserialize;

use crate::{
    AddMember, Call, Client, Code, Consistency, Delete, DeletePrefix, Disk, Error, Get,
    HealthCheck, List, Put, Response, SavedSnapshot, Transfer,
};

/// See [`Response`].
#[deprecated(note = "use `Response`")]
pub type Answer = Response;

/// See [`HealthCheck`].
#[deprecated(note = "use `HealthCheck`")]
pub type Check = HealthCheck;

/// See [`SavedSnapshot`].
#[deprecated(note = "use `SavedSnapshot`")]
pub type Saved = SavedSnapshot;

/// The response to `GET /v1/status`.
#[deprecated(note = "use `Client::cluster`, or send `Call::read(\"/v1/status\")`")]
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Status {
    /// Role of the node, such as `leader` or `follower`.
    pub role: String,
    /// The newest term that the node knows.
    pub term: u64,
    /// Id of the leader, if the node knows one.
    pub leader: Option<String>,
    /// The last log entry that the node knows to be committed.
    pub commit_index: u64,
    /// The last log entry that the node has applied.
    pub applied_index: u64,
    /// Revision of the store on this node.
    pub revision: u64,
    /// Disk usage of the node.
    pub disk: Option<Disk>,
}

/// The response to `GET /version`.
#[deprecated(note = "use `Node::version`")]
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Version {
    /// Version of the program.
    pub version: String,
}

impl Client {
    /// Returns the status of the node that responds.
    ///
    /// # Errors
    /// See [`Client::send`].
    #[deprecated(note = "use `cluster`, or send `Call::read(\"/v1/status\")`")]
    pub async fn status(&self) -> Result<Status, Error> {
        self.send(&Call::read("/v1/status")).await?.json()
    }

    /// Returns the version of the node that responds.
    ///
    /// # Errors
    /// See [`Client::send`].
    #[deprecated(note = "use `node`")]
    pub async fn version(&self) -> Result<Version, Error> {
        self.send(&Call::read("/version")).await?.json()
    }
}

impl Code {
    /// See [`Code::BAD_RESPONSE`].
    #[deprecated(note = "use `BAD_RESPONSE`")]
    pub const BAD_ANSWER: Self = Self::BAD_RESPONSE;
}

impl PartialEq<str> for Code {
    fn eq(&self, other: &str) -> bool {
        *self == other
    }
}

impl Consistency {
    /// Returns the value of the query parameter `consistency`.
    #[deprecated(note = "match on the variants")]
    pub fn as_str(self) -> &'static str {
        self.parameter().unwrap_or("linearizable")
    }
}

impl AddMember {
    /// Returns the options to add the node at this peer address as a voter.
    #[deprecated(note = "set the field `peer_address`")]
    pub fn new(peer_address: impl Into<String>) -> Self {
        Self { peer_address: peer_address.into(), ..Self::default() }
    }
}

/// Gives options types the constructor `new`.
macro_rules! constructors {
    ($($options:ident),*) => {$(
        impl $options {
            /// Returns the default options.
            #[deprecated(note = "use `default`")]
            pub fn new() -> Self {
                Self::default()
            }
        }
    )*};
}

/// Defines methods that set fields of an options type.
macro_rules! setters {
    ($($options:ident::$name:ident($($argument:ident: $type:ty)?) { $($field:ident: $value:expr),+ })*) => {$(
        impl $options {
            #[doc = concat!("Sets `", stringify!($($field),+), "`.")]
            #[deprecated(note = "set the public field")]
            #[must_use]
            pub fn $name(mut self $(, $argument: $type)?) -> Self {
                $(self.$field = $value;)+
                self
            }
        }
    )*};
}

constructors!(Delete, DeletePrefix, Get, List, Put, Transfer);

setters! {
    AddMember::name(name: impl Into<String>) { name: Some(name.into()) }
    AddMember::learner() { learner: true }
    AddMember::force() { force: true }
    Delete::if_revision(revision: u64) { if_revision: Some(revision) }
    Delete::idempotency_key(key: impl Into<String>) { idempotency_key: Some(key.into()) }
    DeletePrefix::all() { all: true }
    DeletePrefix::dry_run() { dry_run: true }
    DeletePrefix::idempotency_key(key: impl Into<String>) { idempotency_key: Some(key.into()) }
    Get::consistency(consistency: Consistency) { consistency: consistency }
    Get::min_revision(revision: u64) { min_revision: Some(revision) }
    Get::at_revision(revision: u64) { revision: Some(revision) }
    Get::meta() { meta: true }
    List::limit(keys: usize) { limit: Some(keys) }
    List::cursor(cursor: impl Into<String>) { cursor: Some(cursor.into()) }
    List::keys_only() { keys_only: true }
    List::at_revision(revision: u64) { revision: Some(revision) }
    List::consistency(consistency: Consistency) { consistency: consistency }
    // Of these two conditions, the later one replaces the earlier one.
    Put::if_revision(revision: u64) { if_revision: Some(revision), if_absent: false }
    Put::if_absent() { if_absent: true, if_revision: None }
    Put::content_type(media_type: impl Into<String>) { content_type: Some(media_type.into()) }
    Put::idempotency_key(key: impl Into<String>) { idempotency_key: Some(key.into()) }
    Transfer::to(member: impl Into<String>) { to: Some(member.into()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_condition_of_a_put_replaces_the_earlier_one() {
        let absent = Put { if_absent: true, ..Put::default() };
        assert_eq!(Put::new().if_revision(7).if_absent(), absent);
        let revision = Put { if_revision: Some(7), ..Put::default() };
        assert_eq!(Put::new().if_absent().if_revision(7), revision);
    }
}
