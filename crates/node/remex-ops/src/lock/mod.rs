//! Locks and elections, with the same keys as the locks of etcd.
//!
//! To take the lock `jobs`, a client creates the key `jobs/LEASE`, where LEASE is the hexadecimal id of its lease. The key is
//! attached to the lease, so the lock is released when the lease ends. The key with the lowest create revision holds the lock.
//! Its create revision is the *fencing revision*, which is higher than that of every earlier holder.
//!
//! An election is a lock whose keys have values. The value of the holder names the elected leader.
//!
//! - `name`: the keys that belong to a lock.
//! - `queue`: reads these keys in their order.
//! - `wait`: waits for the next holder, or for the loss of a lock.
//! - `acquire`: takes a lock on behalf of a client.
//! - `release`: gives it up.

mod acquire;
mod name;
mod queue;
mod release;
#[cfg(test)]
mod tests;
mod wait;

pub use acquire::{Acquisition, Lease, Request, acquire};
pub use name::LockName;
pub use queue::{LockKey, Queue, QueueReader};
pub use release::{Release, release};
pub use wait::{holder, wait_for_holder, wait_for_loss};
