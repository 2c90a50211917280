//! The Remex node as a library: a Rust program runs a member of a replicated key/value store in its own
//! process. The node needs a data directory and one port.
//!
//! ```
//! # #[tokio::main]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir()?;
//! # let directory = directory.path();
//! use remex::Store;
//!
//! let store = Store::builder(directory).name("n1").listen("127.0.0.1:0").open().await?;
//! store.put("greeting", "hello").await?;
//! let entry = store.get("greeting").await?.expect("the key was set");
//! assert_eq!(entry.text(), Some("hello"));
//!
//! // Compare-and-set: this write fails if another client has changed the key since.
//! store.put_if_revision("greeting", "hi", entry.revision).await?;
//! // Typed values are stored as JSON.
//! store.put_json("limits", &[10, 20]).await?;
//! assert_eq!(store.get_json("limits").await?, Some([10, 20]));
//!
//! // All changes in order, starting with any revision.
//! let mut changes = store.changes(remex::Revision(0));
//! let first = changes.next().await.expect("the store is open")?;
//! assert_eq!(first.changes[0].key().as_text(), Some("greeting"));
//!
//! // Any member of the cluster can add another node.
//! # let other_directory = tempfile::tempdir()?;
//! # let other_directory = other_directory.path();
//! let other = Store::builder(other_directory).name("n2").wait().open().await?;
//! store.join(other.peer_address().to_string()).await?;
//! assert_eq!(other.get("greeting").await?.expect("the key is replicated").text(), Some("hi"));
//!
//! other.close().await?;
//! store.close().await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Store::builder`] takes the data directory, [`Builder::open`] starts the node, and the [`Store`] reads and
//! writes. Every node accepts every request and forwards writes to the leader. `docs/how-to/embedding.md` is the
//! manual.
//!
//! # More examples
//!
//! A transaction that returns the owner of a key:
//!
//! ```no_run
//! use remex::{Error, Operations, Store, Transaction};
//!
//! async fn leader(store: &Store, me: &str) -> Result<String, Error> {
//!     let transaction = Transaction::new()
//!         .if_absent("leader")
//!         .then(Operations::new().put("leader", me))
//!         .otherwise(Operations::new().get("leader"));
//!     let result = store.transaction(transaction).await?;
//!     let owner = result.results[0].entries().first().and_then(|entry| entry.text());
//!     Ok(owner.unwrap_or(me).to_owned())
//! }
//! ```
//!
//! Atomic changes to a part of a JSON value. `?` converts their [`ExtendedError`] into an [`Error`]:
//!
//! ```no_run
//! use remex::{Error, Patch, Store};
//!
//! async fn scale_up(store: &Store) -> Result<(), Error> {
//!     store.patch("app/config", Patch::merge(r#"{"debug": null}"#)).await?;
//!     let replicas = store.increment("app/config", "/replicas", 1).await?;
//!     let port = store.get_path("app/config", "/servers/0/port").await?;
//!     println!("{replicas} replicas on the port {port:?}");
//!     Ok(())
//! }
//! ```
//!
//! The history of the last hour:
//!
//! ```no_run
//! use std::time::Duration;
//!
//! use remex::{Error, Moment, Store};
//!
//! async fn print_last_hour(store: &Store) -> Result<(), Error> {
//!     let start = Moment::Ago(Duration::from_secs(3600));
//!     let mut history = store.history("app/config").from(start);
//!     while let Some(change) = history.next().await? {
//!         println!("revision {} by {:?}", change.revision, change.user);
//!     }
//!     let mut differences = store.diff_prefix("app/").from(start);
//!     while let Some(key) = differences.next().await? {
//!         println!("{:?}: {}", key.key, key.difference.summary);
//!     }
//!     Ok(())
//! }
//! ```
//!
//! # Rules
//!
//! - A [`Store`] is a handle. Clones are cheap and use the same node. The first [`Store::close`] stops the node
//!   for all clones. Dropping the last clone stops the node like a crash. Neither loses an acknowledged write.
//! - Every call has a deadline. [`Builder::timeout`] sets it for all calls and [`Store::with_timeout`] for the
//!   calls of one handle. Only [`ChangeStream::next`] and [`Store::failed`] wait without a deadline.
//! - The error of a write tells whether the write may have been applied ([`Error::effect`]).
//! - A process can run several nodes. They share some limits and caches, such as those for open files and compiled
//!   schemas: see "Global state" in `docs/how-to/embedding.md`.
//! - Log events go to `tracing`. The crate contains no HTTP and no command line.
//!
//! A server that has its own API uses the [`Node`] directly, through the interfaces [`Node::service`] and
//! [`Node::admin`].
//!
//! # Threads
//!
//! The driver thread runs the Raft implementation and applies committed entries. A background thread writes
//! the state to disk. Connections and requests are tasks of the tokio runtime in which [`Node::open`] was
//! called. A write passes through these stages: request handler, queue of the driver, Raft, log and peers,
//! state machine, response.

pub mod backup;
mod config;
mod disk;
mod error;
#[doc(hidden)]
pub mod fuzzing;
mod membership;
mod monitor;
mod node;
pub mod offline;
mod peers;
mod replica;
mod requests;
mod shared;
mod store;
mod unpoisoned;

pub use config::commit::{COMMIT, set_program_commit};
pub use config::security::{ClientPort, Protection, Security, SecurityOptions};
pub use config::settings::{Config, host_name};
pub use error::OpenError;
pub use node::handle::Node;
pub use peers::protocol::enroll::enroll;
pub use peers::protocol::port::PeerPort;
/// The types that [`Node::service`] and [`Node::admin`] use.
pub use remex_model as model;
pub use remex_model::{
    ClusterView, Effect, Error, ErrorCode, Field, HistoryEnd, Key, KeyRange, Lease, Limits,
    MemberRole, MemberView, Moment, NodeId, NodeInfo, NodeRole, NodeStatus, PastChange, Relation,
    Retry, Revision, Setting, Settings, Value,
};
pub use remex_model::{ExtendedError, Reason, VERSION};
pub use remex_ops::browse::{Browse, Excerpt};
pub use remex_ops::diff::{
    ChangeType, Detail as DiffDetail, Difference, Digest, Hunk, KeyDifference, PathChange,
};
pub use remex_ops::export::Export;
pub use remex_ops::forget::Forgotten;
pub use remex_ops::import::{ImportCounts, ImportFormat, ImportOptions, ImportSummary};
pub use remex_ops::revert::{Revert, Reverted};
pub use remex_replica::Fatal;
pub use remex_state::SpaceOptions;
/// Certificates, join tokens and the peer secret.
pub use remex_tls as tls;
pub use requests::users::new_token;
#[expect(deprecated, reason = "released names stay available")]
pub use store::deprecated::{Changed, Changes};
pub use store::{
    Applied, Batch, BatchReceipt, BrowsePage, BrowsePages, Builder, Change, ChangeSet,
    ChangeStream, Differences, Entry, History, KeptLease, Listing, Lock, LockGuard, Operations,
    Pages, Receipt, Status, Store, Transaction, TransactionResult, json,
};
pub use store::{Patch, PatchReceipt};

/// Compiles the programs in the manual as documentation tests. `cargo package` copies the page into the crate.
#[cfg(doctest)]
#[doc = include_str!(concat!("../", env!("CARGO_PKG_README")))]
struct Manual;
