//! Internal to Remex: the commands of the Raft log, their parts and their encoding.
//!
//! Programs use `remex-model`, which exports the released names. Everything else here can change in any release.

pub mod auth;
pub mod backup;
mod codec;
mod command;
mod context;
mod deprecated;
mod error;
mod ids;
mod kv;
mod log_time;
mod membership;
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
pub use context::{Caller, Consistency, Context};
pub use error::{Effect, Error, ErrorCode, ErrorKind, Retry};
pub use ids::{ClusterId, Incarnation, Index, NodeId, Revision, Term};
pub use kv::key::{Key, KeyRange};
pub use kv::lease::{
    LEASES_MAX, Lease, LeasePage, ReadLeases, SESSION_ID_MIN, SESSIONS_MAX, is_lock_key, lock_key,
    lock_prefix, new_lease_id, new_session_id,
};
pub use kv::read::{Get, GetResponse, Item, List, ListResponse, Order, ReadOptions};
pub use kv::value::{Record, Value};
pub use log_time::LogTime;
pub use membership::name::check_node_name;
pub use membership::version::{ClusterVersion, SupportedVersions};
pub use membership::{
    Member, MemberChange, Membership, MembershipChange, MembershipError, QuorumView, VotingRole,
    majority,
};
pub use settings::cluster::{Setting, Settings};
pub use settings::definitions::SettingId;
pub use settings::limits::Limits;
pub use settings::stored::ClusterSettings;
pub use settings::unit::Unit;
pub use settings::{quota, units};
