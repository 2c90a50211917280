//! Gives the fuzz targets in `dev/remex-fuzz` access to private parsers. This is no stable API.

use std::hint::black_box;

use prost::Message;

use crate::import::{DataSummary, EtcdMember, EtcdSnapshot};

/// Encodes what a member tells the others about its data.
pub fn summarize(member: &EtcdMember, state: &EtcdSnapshot) -> Vec<u8> {
    member.summarize(state).encode_to_vec()
}

/// Compares two results of [`summarize`].
pub fn compare(own: &[u8], other: &[u8]) -> Result<(), prost::DecodeError> {
    let own = DataSummary::decode(own)?;
    let other = DataSummary::decode(other)?;
    black_box(own.find_difference(&other));
    black_box(own.list_unchecked(&other));
    Ok(())
}
