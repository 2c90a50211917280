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

pub mod auth;
pub mod backup;
mod codec;
mod command;
mod deprecated;
mod error;
mod ids;
mod kv;
mod log_time;
mod membership;
mod ports;
mod reason;
mod settings;

pub use codec::{DecodeError, Decoder, Encoder};
pub use command::admin_write::AdminWrite;
pub use command::batch::{Batch, BatchBuilder, BatchTime, Proposal, ProposalId};
pub use command::condition::{Condition, Predicate};
pub use command::extended::ExtendedCommand;
pub use command::guard::Guard;
pub use command::import::{Import, ImportedChange, ImportedLease};
pub use command::maintenance::{Alarm, AlarmKind, Maintenance, MaintenanceWrite};
pub use command::origin::Origin;
pub use command::outcome::{Failure, Outcome, Refusal, WriteResult, Written};
pub use command::setting_change::SettingChange;
pub use command::transaction::{
    Comparison, Field, Operation, OperationResult, Relation, Transaction, TransactionResult,
};
pub use command::update::{Base, Update};
pub use command::write::Write;
pub use command::{Command, DeleteStep, RequestKey, SessionRequest, audit};
#[expect(deprecated, reason = "released names stay available")]
pub use deprecated::{BoxFuture, Check, MemberStep, Part, Proposed, Response, Test};
pub use error::{Effect, Error, ErrorCode, ErrorKind, Retry};
pub use ids::{ClusterId, Incarnation, Index, NodeId, Revision, Term};
pub use kv::history::{HistoryEnd, HistoryPage, HistoryPosition, PastChange, ReadHistory};
pub use kv::key::{Key, KeyRange};
pub use kv::lease::{
    LEASES_MAX, Lease, LeasePage, ReadLeases, SESSION_ID_MIN, SESSIONS_MAX, is_lock_key, lock_key,
    lock_prefix, new_lease_id, new_session_id,
};
pub use kv::read::{Get, GetResponse, Item, List, ListResponse, Order, ReadOptions};
pub use kv::scan::{Scan, ScanPage, Scanner};
pub use kv::value::{Record, Value};
pub use kv::watch::{Change, ExtendedChanges, RevisionChanges, Watch, Watcher};
pub use log_time::LogTime;
pub use membership::name::check_node_name;
pub use membership::version::{ClusterVersion, SupportedVersions};
pub use membership::{
    Member, MemberChange, Membership, MembershipChange, MembershipError, QuorumView, VotingRole,
    majority,
};
pub use ports::admin::{
    Admin, ClusterView, DiskUsage, EngineUsage, HealthCheck, LogUsage, MemberAction, MemberRequest,
    MemberRole, MemberView, NodeInfo, NodeRole, NodeStatus, SnapshotSource,
};
pub use ports::context::{Caller, Consistency, Context};
pub use ports::metric::{Metric, MetricKind, MetricValue, Series};
pub use ports::problem::ClusterProblem;
pub use ports::refusal::RefusalCause;
pub use ports::service::{ResultFuture, Service};
pub use ports::{monitor, padding};
pub use reason::{ExtendedError, Reason};
pub use remex_input::moment::Moment;
pub use settings::cluster::{Setting, Settings};
pub use settings::definitions::SettingId;
pub use settings::limits::Limits;
pub use settings::stored::ClusterSettings;
pub use settings::unit::Unit;
pub use settings::{quota, units};

/// The version of Remex. The crates have lower numbers, because programs depend on them with `version = "0.1"`.
pub const VERSION: &str = "0.4.0";
