//! The released types for a whole command and its result, which programs and APIs use.
//!
//! They are inputs and outputs only. The node converts them in its implementation of `Service`, and no lower layer sees them.
//! Their methods convert to a [`Proposal`](crate::Proposal), so there is one codec, one footprint and one admission.
//!
//! The types are frozen, so they express newer things with older variants. For example, the result of a backup is that of a
//! changed setting. This module and the codec define these substitutes. Two of them reach the state: a retry gets its stored
//! results in the released form, and an abort is checked like a renewal of the lease 0.

mod command;
mod convert;
mod outcome;
#[cfg(test)]
mod tests;

pub use command::Command;
pub use convert::ExtendedCommand;
pub use outcome::{Outcome, Refusal, Written};
