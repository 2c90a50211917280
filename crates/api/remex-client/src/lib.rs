//! A client of the native HTTP API of Remex.
//!
//! A [`Client`] has one or more endpoints. Every node answers every request, so one reachable endpoint is
//! enough. The client keeps connections open, prefers the endpoint of the leader, and retries
//! where a retry is safe.
//!
//! Each operation has an options type ([`Get`], [`Put`], [`Delete`], [`DeletePrefix`], [`List`],
//! [`Batch`], [`Transaction`]), which creates a [`Call`]. [`Client::send`] sends a call and returns the
//! [`Response`]. The other methods of [`Client`] do both steps and return typed results.
//!
//! **The client sends a write again only in two cases**:
//! - The write was certainly not applied: the client sent nothing, or the server responded with
//!   `outcome: not_applied`.
//! - The write has an idempotency key, so that the server applies it only once. Unless the caller sets
//!   a key, each [`Client::send`] of a write gets the next request number of a client session.
//!
//! If the client cannot know whether a write was applied, the caller gets an [`Error`] with [`Outcome::Unknown`]. Reads
//! are always retried.
//!
//! ```no_run
//! # async fn example() -> Result<(), remex_client::Error> {
//! use remex_client::{Client, Put};
//!
//! let client = Client::connect("127.0.0.1:7480,127.0.0.1:7490")?;
//! let written = client.put("app/config", r#"{"replicas": 3}"#, &Put::default()).await?;
//! let entry = client.get("app/config").await?.expect("the key was just written");
//! assert_eq!(entry.revision, written.revision);
//! // Compare and set: fails if another client has written the key since.
//! client.put_if_revision("app/config", r#"{"replicas": 5}"#, entry.revision).await?;
//! # Ok(())
//! # }
//! ```
//!
//! [`Client::watch`] returns the changes of keys in order. The watch continues on another node if its node fails:
//!
//! ```no_run
//! # async fn example(client: remex_client::Client) -> Result<(), remex_client::Error> {
//! use remex_client::Watch;
//!
//! let mut changes = client.watch(Watch::prefix("app/")).await?;
//! loop {
//!     let event = changes.next().await?;
//!     for change in event.changes {
//!         println!("{} {:?} {}", event.revision, change.kind, change.key);
//!     }
//! }
//! # }
//! ```
//!
//! With [`Client::cache`], an application can start from its last known values while the cluster is unreachable.
//!
//! For a cluster with TLS, see [`Endpoint::with_tls`]. For a token that is rotated, see [`Client::with_token_file`].

mod access;
mod attempt;
mod backups;
mod batch;
mod browse;
mod cache;
mod call;
mod client;
#[doc(hidden)]
pub mod console;
mod copy;
mod delete;
mod deprecated;
mod diff;
mod endpoint;
mod error;
mod exact;
mod export;
mod forget;
mod get;
mod history;
mod kept_lease;
mod kube;
mod lease;
mod list;
mod lock;
mod lookup;
mod members;
mod monitor;
mod names;
mod nodes;
mod patch;
mod pool;
mod put;
mod response;
mod retry;
mod revert;
mod session;
mod settings;
mod snapshot;
pub mod tailfeather;
mod token;
mod transaction;
mod typed;
mod watch;

pub use backups::{BackupFile, BackupJob, BackupSchedule, Backups, NewBackupSchedule};
pub use batch::{Batch, BatchResult};
pub use browse::{Browse, BrowsePage, Excerpt};
pub use cache::{Cache, CachedValues};
pub use call::{Call, shell_quoted};
pub use client::{Client, Options};
pub use copy::{Copied, CopiedKey, CopyKeys};
pub use delete::{Delete, DeletePrefix, Deleted};
#[expect(deprecated, reason = "released names stay available")]
pub use deprecated::{Answer, Check, Saved, Status, Version};
pub use diff::{
    ChangeType, Diff, DiffDetail, DiffPage, Digest, FieldChange, HistoryEnd, Hunk, KeyDifference,
    ObjectDifference, PathChange,
};
pub use endpoint::{Endpoint, EndpointError};
pub use error::{Code, Error, HealthCheck, Outcome, Problem};
pub use exact::{ExactItem, ExactPage, ExactValue};
pub use export::{Export, ExportStream, Import, Imported};
pub use forget::Forgotten;
pub use get::{Consistency, Entry, Get};
pub use history::{History, HistoryPage, PastChange};
pub use http::Method;
pub use kept_lease::KeptLease;
pub use kube::{
    KubeChange, KubeChanges, KubeDiffPage, KubeFolded, KubeGet, KubeLogEntry, KubeLogPage,
    KubeObject, KubeObjectPage, KubeObjects,
};
pub use lease::{GrantLease, KeyLease, Lease, LeasePage};
pub use list::{Item, Key, List, Page, Pages};
pub use lock::{Lock, LockGuard, LockKey, LockState, Loss};
pub use members::{AddMember, ChangeMember, Leader, Members, Transfer};
pub use monitor::{
    CheckResult, ClusterEvent, ClusterEvents, Diagnosis, Finding, LiveCluster, LiveMember, Load,
    MemberLoad, PrefixLoad, Sample,
};
pub use nodes::{CertificateExpiry, Cluster, Disk, Member, Node, Quorum};
pub use patch::{Patch, PatchResult};
pub use put::{Condition, Put, PutResult};
pub use remex_input::moment::Moment;
pub use remex_tls::ClientTls;
#[doc(hidden)]
pub use remex_tls::dns;
pub use response::Response;
pub use revert::{Revert, Reverted};
pub use settings::SettingAction;
pub use snapshot::{SavedSnapshot, Snapshot};
pub use token::Token;
pub use transaction::{
    Field, Keys, OperationResult, Operations, Relation, Transaction, TransactionResult,
};
pub use typed::json;
pub use watch::{Change, ChangeKind, Watch, WatchEvent, WatchStream};

/// Compiles the programs in the manual as documentation tests. `cargo package` copies the page into the crate.
#[cfg(doctest)]
#[doc = include_str!(concat!("../", env!("CARGO_PKG_README")))]
struct Manual;
