//! Internal to Remex: the commands of the Raft log, their parts and their encoding.
//!
//! Programs use `remex-model`, which exports the released names. Everything else here can change in any release.
//!
//! Every write to the store is a [`Proposal`]: a sender, an idempotency key, and one [`Op`]. It passes these steps:
//!
//! | step | where | function |
//! |---|---|---|
//! | A released [`Command`] becomes a proposal. | the receiving node | [`Proposal::from_command`] |
//! | Permissions and limits are checked. | the receiving node | [`Op::authorize`], [`Proposal::admit`] |
//! | The cluster version is raised if necessary. | the receiving node | [`Proposal::since`] |
//! | The proposal is encoded. | the receiving node | [`Proposal::to_bytes`] |
//! | Encoded proposals become one log entry. | the leader | [`BatchBuilder`] |
//! | The proposal is decoded, authorized again, and applied by `remex-state`. | every node | [`Proposal::decode`] |
//! | The result, an [`Applied`], becomes a released [`Outcome`]. | the receiving node | [`Receipt::into_outcome`] |
//!
//! Begin reading with [`Op`] and its [`Footprint`]. CONTRIBUTING.md shows how to add a command.
//!
//! # Invariants
//!
//! - Bytes that a release has written keep their meaning, and the encoding of an operation never changes.
//! - Decoding never panics, and copies no key or value.
//! - Code that asks what a command touches reads [`Op::footprint`].
//! - Authorization depends only on its arguments, so all nodes agree.
//!
//! The crate also has the values that commands carry, such as keys, users, settings and the membership. It does no I/O.

mod admission;
pub mod auth;
pub mod backup;
mod codec;
mod command;
mod context;
mod deprecated;
mod error;
mod footprint;
mod ids;
mod kv;
mod log_time;
mod membership;
#[doc(hidden)]
pub mod mirror;
mod op;
mod proposal;
mod released;
mod settings;
mod walk;

pub use codec::{DecodeError, Decoder, Encoder};
pub use command::admin_write::AdminWrite;
pub use command::audit;
pub use command::batch::{Batch, BatchBuilder, BatchTime, EncodedProposal, ProposalId};
pub use command::check_mark::CheckMark;
pub use command::condition::{Condition, Predicate};
pub use command::delete_step::DeleteStep;
pub use command::guard::Guard;
pub use command::import::{Import, ImportedChange, ImportedLease};
pub use command::maintenance::{Alarm, AlarmKind, Maintenance, MaintenanceWrite};
pub use command::message::Message;
pub use command::origin::Origin;
pub use command::request_key::{RequestKey, SessionRequest};
pub use command::result::{Failure, WriteResult};
pub use command::setting_change::SettingChange;
pub use command::transaction::{
    Comparison, Field, Operation, OperationResult, Relation, Transaction, TransactionResult,
};
pub use command::update::{Base, Replacement, Update};
pub use command::write::Write;
pub use context::{Caller, Consistency, Context};
pub use error::{Effect, Error, ErrorCode, ErrorKind, Retry};
pub use footprint::{Action, Footprint, Keys, Put, Touch};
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
pub use op::{Applied, Declined, Irregular, Op};
pub use proposal::{Proposal, Receipt};
pub use released::{Command, ExtendedCommand, Outcome, Refusal, Written};
pub use settings::cluster::{Setting, Settings};
pub use settings::definitions::SettingId;
pub use settings::limits::Limits;
pub use settings::preferred_leaders::PreferredLeaders;
pub use settings::stored::ClusterSettings;
pub use settings::unit::Unit;
#[doc(hidden)]
pub use settings::value_rules;
pub use settings::{quota, units};
pub(crate) use walk::{Visit, Walk};
