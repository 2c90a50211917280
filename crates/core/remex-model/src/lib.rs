//! Shared types of Remex: keys, values, revisions, reads and their responses, writes
//! ([`Command`], [`Outcome`]), errors and limits.
//!
//! Every API (HTTP, dialects, the embedded store) reaches a node through the traits [`Service`] and
//! [`Admin`]. An API converts its request to the argument of one method, adds a [`Context`], and
//! converts the response. It never sees consensus, log or state.
//!
//! The parts of a command are defined in `remex-command`. This crate exports those that programs may use.
//!
//! [`Limits`] are checked when a request arrives, never when a committed command is applied. Otherwise
//! nodes with different settings would apply different results.

pub mod auth;
pub mod backup;
mod deprecated;
#[doc(hidden)]
pub mod expendable;
mod ports;
mod reads;
mod reason;

#[expect(deprecated, reason = "released names stay available")]
pub use deprecated::{BoxFuture, Check, MemberStep, Part, Proposed, Response, Test};
pub use ports::admin::{
    Admin, ClusterView, EngineUsage, LogUsage, MemberAction, MemberRequest, MemberRole, MemberView,
    NodeInfo, NodeRole, NodeStatus,
};
#[doc(hidden)]
pub use ports::container;
pub use ports::disk_usage::DiskUsage;
pub use ports::forecast::Forecast;
pub use ports::health::HealthCheck;
pub use ports::metric::{Metric, MetricKind, MetricValue, Series};
pub use ports::problem::ClusterProblem;
pub use ports::refusal::RefusalCause;
#[doc(hidden)]
pub use ports::round_trips::RoundTrips;
pub use ports::service::{ResultFuture, Service};
pub use ports::snapshot::SnapshotSource;
pub use ports::{monitor, padding};
pub use reads::history::{HistoryEnd, HistoryPage, HistoryPosition, PastChange, ReadHistory};
pub use reads::scan::{Rank, Scan, ScanFilter, ScanPage, Scanner};
pub use reads::watch::{Change, ExtendedChanges, RevisionChanges, Watch, Watcher};
pub use reason::{ExtendedError, Reason};
pub use remex_command::{
    AdminWrite, Alarm, AlarmKind, Base, Batch, BatchBuilder, BatchTime, Caller, ClusterId,
    ClusterSettings, ClusterVersion, Command, Comparison, Condition, Consistency, Context,
    DecodeError, Decoder, DeleteStep, Effect, EncodedProposal as Proposal, Encoder, Error,
    ErrorCode, ErrorKind, ExtendedCommand, Failure, Field, Get, GetResponse, Guard, Import,
    ImportedChange, ImportedLease, Incarnation, Index, Item, Key, KeyRange, LEASES_MAX, Lease,
    LeasePage, Limits, List, ListResponse, LogTime, Maintenance, MaintenanceWrite, Member,
    MemberChange, Membership, MembershipChange, MembershipError, Message, NodeId, Operation,
    OperationResult, Order, Origin, Outcome, Predicate, ProposalId, QuorumView, ReadLeases,
    ReadOptions, Record, Refusal, Relation, RequestKey, Retry, Revision, SESSION_ID_MIN,
    SESSIONS_MAX, SessionRequest, Setting, SettingChange, SettingId, Settings, SupportedVersions,
    Term, Transaction, TransactionResult, Unit, Update, Value, VotingRole, Write, WriteResult,
    Written, audit, check_node_name, is_lock_key, lock_key, lock_prefix, majority, new_lease_id,
    new_session_id, quota, units,
};
#[doc(hidden)]
pub use remex_command::{PreferredLeaders, mirror, value_rules};
pub use remex_input::moment::Moment;

/// The version of Remex. The crates have lower numbers, because programs depend on them with `version = "0.1"`.
pub const VERSION: &str = "0.7.0";
