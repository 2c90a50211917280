//! A batch: the commands that the leader puts into one log entry.
//!
//! Several commands share the cost of an entry: its header, its checksum, the work of the Raft library
//! and one copy for each peer. The leader copies encoded commands and never decodes them.
//!
//! Encoding (little-endian). Version 2 requires [`ClusterVersion::LEASES`]:
//!
//! ```text
//! u8  version = 1 or 2
//! u64 wall clock of the leader, in milliseconds since 1970
//! u64 monotonic clock of the leader in milliseconds, only in version 2
//! u32 number of commands, each: u64 run id, u64 sequence, u32 length, encoded command
//! ```
//!
//! An entry with an empty payload has no commands. Raft appends one at the start of each term.

use bytes::Bytes;

use crate::{ClusterVersion, DecodeError, Decoder, Encoder};

/// The clocks of the leader when it made a batch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BatchTime {
    /// The wall clock, in milliseconds since 1970.
    pub wall_ms: u64,
    /// The monotonic clock in milliseconds. Values of different leaders cannot be compared. Always 0 below
    /// [`ClusterVersion::LEASES`].
    pub steady_ms: u64,
}

/// Identifies a proposal. The process that made the proposal responds to its client when it applies the
/// command with this id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProposalId {
    /// Random number that identifies the process. Each start of a process draws a new one. It is unrelated to the
    /// sessions of clients.
    pub session: u64,
    /// Number of the proposal since the process started.
    pub sequence: u64,
}

// The released field keeps its name. Inner code calls it the run id, because a session belongs to a client.
impl ProposalId {
    #[doc(hidden)]
    pub const fn new(run_id: u64, sequence: u64) -> Self {
        Self { session: run_id, sequence }
    }

    #[doc(hidden)]
    pub const fn run_id(self) -> u64 {
        self.session
    }
}

/// A command that a node proposes for the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedProposal {
    /// Id of the proposal.
    pub id: ProposalId,
    /// The encoded command.
    pub command: Bytes,
}

impl EncodedProposal {
    /// Returns the size of the proposal in a batch, in bytes.
    pub fn encoded_bytes(&self) -> usize {
        20 + self.command.len()
    }

    /// Appends the encoded proposal.
    pub fn encode(&self, encoder: &mut Encoder<'_>) {
        encoder.u64(self.id.run_id());
        encoder.u64(self.id.sequence);
        encoder.bytes(&self.command);
    }

    /// Decodes one proposal.
    ///
    /// # Errors
    /// Returns an error if the input is incomplete.
    pub fn decode(decoder: &mut Decoder) -> Result<Self, DecodeError> {
        let run_id = decoder.u64("proposal session")?;
        let sequence = decoder.u64("proposal sequence")?;
        let command = decoder.bytes("command")?;
        Ok(Self { id: ProposalId::new(run_id, sequence), command })
    }
}

/// A decoded batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The time of the leader.
    pub time: BatchTime,
    /// The commands, in the order in which they are applied.
    pub commands: Vec<EncodedProposal>,
}

impl Batch {
    /// Decodes a batch. The commands share the memory of `input`.
    ///
    /// # Errors
    /// Returns an error if the input is not exactly one batch of a known version.
    pub fn decode(input: Bytes) -> Result<Self, DecodeError> {
        let mut decoder = Decoder::new(input);
        let time = Self::decode_time(&mut decoder)?;
        let commands = decoder.list(20, "number of commands", EncodedProposal::decode)?;
        decoder.finish()?;
        Ok(Self { time, commands })
    }

    fn decode_time(decoder: &mut Decoder) -> Result<BatchTime, DecodeError> {
        let version = decoder.version("batch version", &[1, 2])?;
        let wall_ms = decoder.u64("batch time")?;
        let steady_ms = if version == 1 { 0 } else { decoder.u64("monotonic clock")? };
        Ok(BatchTime { wall_ms, steady_ms })
    }

    /// Calls `visit` with the id of each proposal in an encoded batch. Does not copy or decode the commands.
    ///
    /// # Errors
    /// Returns an error at the first invalid field.
    pub fn visit_ids(input: Bytes, mut visit: impl FnMut(ProposalId)) -> Result<(), DecodeError> {
        let mut decoder = Decoder::new(input);
        Self::decode_time(&mut decoder)?;
        for _ in 0..decoder.u32("number of commands")? {
            let run_id = decoder.u64("proposal session")?;
            visit(ProposalId::new(run_id, decoder.u64("proposal sequence")?));
            decoder.skip_bytes("command")?;
        }
        Ok(())
    }
}

/// Encodes a batch, one command at a time.
#[derive(Debug)]
pub struct BatchBuilder {
    out: Vec<u8>,
    /// Position of the number of commands.
    count_at: usize,
    count: u32,
}

impl BatchBuilder {
    /// Maximum size of the fields before the first command of a batch.
    const HEADER_BYTES: usize = 21;

    /// Starts an empty batch with the leader's time. `commands_bytes` is the expected size of all
    /// encoded commands.
    pub fn new(cluster: ClusterVersion, time: BatchTime, commands_bytes: usize) -> Self {
        let mut out = Vec::with_capacity(Self::HEADER_BYTES + commands_bytes);
        let has_steady_clock = cluster >= ClusterVersion::LEASES;
        let mut encoder = Encoder::new(&mut out);
        encoder.u8(if has_steady_clock { 2 } else { 1 });
        encoder.u64(time.wall_ms);
        if has_steady_clock {
            encoder.u64(time.steady_ms);
        }
        let count_at = out.len();
        Encoder::new(&mut out).u32(0);
        Self { out, count_at, count: 0 }
    }

    /// Adds a command.
    pub fn push(&mut self, proposal: &EncodedProposal) {
        proposal.encode(&mut Encoder::new(&mut self.out));
        self.count += 1;
    }

    /// Returns the number of commands so far.
    #[deprecated(note = "count the calls of `push`")]
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Returns the size of the batch so far, in bytes.
    #[deprecated(note = "add up `Proposal::encoded_bytes`")]
    pub fn encoded_bytes(&self) -> usize {
        self.out.len()
    }

    /// Returns the encoded batch.
    pub fn finish(mut self) -> Vec<u8> {
        self.out[self.count_at..self.count_at + 4].copy_from_slice(&self.count.to_le_bytes());
        self.out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_decodes_to_its_commands_and_truncated_batch_is_rejected() {
        let proposal = |sequence, text: &'static str| EncodedProposal {
            id: ProposalId::new(9, sequence),
            command: Bytes::from_static(text.as_bytes()),
        };
        let commands = vec![proposal(1, "one"), proposal(2, "")];
        for (version, steady_ms) in [(ClusterVersion::FIRST, 0), (ClusterVersion::LEASES, 56)] {
            let time = BatchTime { wall_ms: 1234, steady_ms };
            let mut builder = BatchBuilder::new(version, time, 0);
            for command in &commands {
                builder.push(command);
            }
            let bytes = Bytes::from(builder.finish());
            let mut ids = Vec::new();
            assert_eq!(Batch::visit_ids(bytes.clone(), |id| ids.push(id.sequence)), Ok(()));
            assert_eq!(ids, [1, 2]);
            let commands = commands.clone();
            assert_eq!(Batch::decode(bytes.clone()), Ok(Batch { time, commands }));
            for end in 0..bytes.len() {
                assert!(Batch::decode(bytes.slice(..end)).is_err());
            }
        }
    }
}
