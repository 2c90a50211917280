//! Lets background work share a slow disk with requests (decision 028).
//!
//! The *foreground* is the work that clients wait for: syncs of the log, and reads of single keys. It reports its latency to the
//! [`Pacer`] of the node. Background work reads and writes in *pieces*, and asks the pacer before each one.
//!
//! Every pause is short, and none waits for another thread. So pacing cannot stop any work.

mod advice;
mod paced_file;
mod paced_reader;
mod pacer;
mod steps;

pub(crate) use self::advice::will_need;
pub use self::paced_file::PacedFile;
pub use self::paced_reader::PacedReader;
pub use self::pacer::Pacer;
pub(crate) use self::pacer::SMALL_PIECE_BYTES;
pub(crate) use self::steps::Steps;
