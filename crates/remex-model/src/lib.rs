//! Shared types of Remex: keys, values, revisions, reads and their responses, log records
//! ([`Command`], [`Batch`]), errors and limits.
//!
//! Every API (HTTP, dialects, the embedded store) reaches a node through the traits [`Service`] and
//! [`Admin`]. An API converts its request to the argument of one method, adds a [`Context`], and
//! converts the response. It never sees consensus, log or state.
//!
//! This crate imports no other crate of Remex.
//!
//! [`Limits`] are checked when a request arrives, never when a committed command is applied. Otherwise
//! nodes with different settings would apply different results.

mod admin;
mod admin_write;
pub mod audit;
pub mod auth;
mod batch;
mod codec;
mod command;
mod condition;
mod context;
mod error;
mod ids;
mod key;
mod lease;
mod limits;
mod membership;
mod metric;
mod name;
mod operation;
mod origin;
mod outcome;
pub mod quota;
mod service;
mod settings;
mod transaction;
mod transaction_check;
pub mod units;
mod value;
mod version;
mod watch;
mod write;

pub use admin::{
    Admin, ClusterView, DiskUsage, EngineUsage, HealthCheck, LogUsage, MemberAction, MemberRequest,
    MemberRole, MemberView, NodeInfo, NodeRole, NodeStatus, SnapshotSource,
};
pub use admin_write::AdminWrite;
pub use batch::{Batch, BatchBuilder, BatchTime, Proposal, ProposalId};
pub use codec::{DecodeError, Decoder, Encoder};
pub use command::{Command, DeleteStep, RequestKey, SessionRequest};
pub use condition::{Condition, Predicate};
pub use context::{Caller, Consistency, Context};
pub use error::{Effect, Error, ErrorCode, ErrorKind, Retry};
pub use ids::{ClusterId, Incarnation, Index, NodeId, Revision, Term};
pub use key::{Key, KeyRange};
pub use lease::{
    LEASES_MAX, Lease, LeasePage, ReadLeases, SESSION_ID_MIN, SESSIONS_MAX, is_lock_key, lock_key,
    lock_prefix, new_lease_id, new_session_id,
};
pub use limits::Limits;
pub use membership::{
    Member, MemberChange, Membership, MembershipChange, MembershipError, QuorumView, VotingRole,
    majority,
};
pub use metric::{Metric, MetricKind, MetricValue, Series};
pub use name::check_node_name;
pub use operation::{Get, GetResponse, Item, List, ListResponse, Order, ReadOptions};
pub use origin::Origin;
pub use outcome::{Failure, Outcome, Refusal, WriteResult, Written};
pub use service::{ResultFuture, Service};
pub use settings::{Setting, Settings, Unit};
pub use transaction::{
    Comparison, Field, Operation, OperationResult, Relation, Transaction, TransactionResult,
};
pub use value::{Record, Value};
pub use version::{ClusterVersion, SupportedVersions};
pub use watch::{Change, RevisionChanges, Watch, Watcher};
pub use write::Write;
