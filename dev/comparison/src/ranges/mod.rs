//! The parts that read wide ranges through etcd's API, where each response has the number of keys in its range.
//!
//! No range repeats, so a cache of counts cannot hide their cost. Every count is checked.

pub(crate) mod counts;
pub(crate) mod lists;
mod range;
