//! The report of a node about itself, and its encoding:
//!
//! ```text
//! report   u64 wall clock in ms, u64 uptime in ms, u8 state, u64 term, u64 revision,
//!          u32 lags, each: u64 member, u64 entries
//!          u64 open second, u32 loads, each: u64 second, load
//!          u32 prefixes, each: bytes prefix, u32 reads, u32 writes
//!          u8 is testing its disks, u32 skipped checks, each: bytes name
//!          u32 findings, each: u8 is critical, u8 has a member, [bytes member], bytes code, check, title, detail, fix
//! load     u32 reads, writes, errors; u32 µs or 0: read p50, read p99, write p50, write p99, sync p99
//! ```
//!
//! Further bytes are ignored, so that later versions can add fields.

use std::collections::BTreeMap;

use bytes::Bytes;
use remex_model::monitor::{Finding, Load, MemberState};
use remex_model::{DecodeError, Decoder, Encoder, NodeId, Revision, Term};

use crate::shared::prefixes::PrefixCounts;
use crate::shared::traffic::TrafficReport;

/// The states that a node reports, in the order of their numbers. The first one stands for all others.
const STATES: [MemberState; 4] =
    [MemberState::Follower, MemberState::Leader, MemberState::Candidate, MemberState::Repairing];

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeReport {
    pub(super) wall_ms: u64,
    pub(super) uptime_ms: u64,
    pub(super) state: MemberState,
    pub(super) term: Term,
    pub(super) revision: Revision,
    /// The number of log entries that each member lacks. Only a leader knows them.
    pub(super) lags: BTreeMap<NodeId, u64>,
    pub(super) traffic: TrafficReport,
    /// Whether a later report will have the result of a disk test that is missing here.
    pub(super) is_testing: bool,
    /// The names of the checks that the node could not make.
    pub(super) skipped: Vec<String>,
    pub(super) findings: Vec<Finding>,
}

impl NodeReport {
    pub(crate) fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        let encoder = &mut Encoder::new(&mut out);
        encoder.u64(self.wall_ms);
        encoder.u64(self.uptime_ms);
        encoder.u8((0..).zip(STATES).find(|(_, state)| *state == self.state).map_or(0, |it| it.0));
        encoder.u64(self.term.get());
        encoder.u64(self.revision.get());
        encoder.count(self.lags.len());
        for (id, lag) in &self.lags {
            encoder.u64(id.get());
            encoder.u64(*lag);
        }
        encode_traffic(&self.traffic, encoder);
        encoder.bool(self.is_testing);
        encoder.count(self.skipped.len());
        self.skipped.iter().for_each(|name| encoder.bytes(name.as_bytes()));
        encoder.count(self.findings.len());
        for Finding { code, check, is_critical, member, title, detail, fix, .. } in &self.findings {
            encoder.bool(*is_critical);
            encoder.option(member.as_ref(), |encoder, name| encoder.bytes(name.as_bytes()));
            for text in [code, check, title, detail, fix] {
                encoder.bytes(text.as_bytes());
            }
        }
        out.into()
    }

    pub(crate) fn decode(payload: Bytes) -> Result<Self, DecodeError> {
        let decoder = &mut Decoder::new(payload);
        Ok(Self {
            wall_ms: decoder.u64("wall clock")?,
            uptime_ms: decoder.u64("uptime")?,
            state: *STATES.get(usize::from(decoder.u8("state")?)).unwrap_or(&MemberState::Follower),
            term: Term(decoder.u64("term")?),
            revision: Revision(decoder.u64("revision")?),
            lags: decoder.list(16, "lags", |it| Ok((NodeId(it.u64("member")?), it.u64("lag")?)))?,
            traffic: decode_traffic(decoder)?,
            is_testing: decoder.bool("is testing")?,
            skipped: decoder.list(4, "skipped checks", |it| it.text("check"))?,
            findings: decoder.list(22, "findings", decode_finding)?,
        })
    }
}

fn latencies(load: &mut Load) -> [&mut Option<u32>; 5] {
    let Load { read_p50_us, read_p99_us, write_p50_us, write_p99_us, sync_p99_us, .. } = load;
    [read_p50_us, read_p99_us, write_p50_us, write_p99_us, sync_p99_us]
}

fn encode_traffic(traffic: &TrafficReport, encoder: &mut Encoder<'_>) {
    encoder.u64(traffic.second);
    encoder.count(traffic.loads.len());
    for (second, mut load) in traffic.loads.iter().map(|(second, load)| (*second, *load)) {
        encoder.u64(second);
        [load.reads, load.writes, load.errors].into_iter().for_each(|count| encoder.u32(count));
        latencies(&mut load).into_iter().for_each(|us| encoder.u32(us.unwrap_or(0)));
    }
    encoder.count(traffic.prefixes.0.len());
    for (prefix, counts) in &traffic.prefixes.0 {
        encoder.bytes(prefix);
        counts.iter().for_each(|count| encoder.u32(*count));
    }
}

fn decode_traffic(decoder: &mut Decoder) -> Result<TrafficReport, DecodeError> {
    let second = decoder.u64("open second")?;
    let loads = decoder.list(40, "loads", |decoder| {
        let (second, mut load) = (decoder.u64("second")?, Load::default());
        for count in [&mut load.reads, &mut load.writes, &mut load.errors] {
            *count = decoder.u32("count")?;
        }
        for latency in latencies(&mut load) {
            *latency = Some(decoder.u32("latency")?).filter(|us| *us > 0);
        }
        Ok((second, load))
    })?;
    let prefixes = decoder.list(12, "prefixes", |it| {
        Ok((it.bytes("prefix")?.to_vec(), [it.u32("reads")?, it.u32("writes")?]))
    })?;
    Ok(TrafficReport { second, loads, prefixes: PrefixCounts(prefixes) })
}

fn decode_finding(decoder: &mut Decoder) -> Result<Finding, DecodeError> {
    let mut finding = Finding::default();
    finding.is_critical = decoder.bool("is critical")?;
    finding.member = decoder.option("member", Decoder::text)?;
    let Finding { code, check, title, detail, fix, .. } = &mut finding;
    for text in [code, check, title, detail, fix] {
        *text = decoder.text("finding")?;
    }
    Ok(finding)
}

#[cfg(test)]
mod tests {
    use super::super::checks::Check;
    use super::*;

    #[test]
    fn report_round_trips_with_later_fields_and_truncated_report_is_rejected() {
        let mut load = Load::default();
        (load.reads, load.errors, load.read_p99_us, load.sync_p99_us) = (1, 2, Some(3), Some(4));
        let prefixes = PrefixCounts([(vec![0xff], [5, 6])].into());
        let finding = Check::Clocks.finding("code", Some("n1"), "title", "detail", "fix");
        let report = NodeReport {
            wall_ms: 7,
            uptime_ms: 8,
            state: MemberState::Candidate,
            term: Term(9),
            revision: Revision(10),
            lags: [(NodeId(11), 12)].into(),
            traffic: TrafficReport { second: 14, loads: [(13, load)].into(), prefixes },
            is_testing: true,
            skipped: vec!["history".to_owned()],
            findings: vec![finding],
        };
        let bytes = report.encode();
        assert_eq!(NodeReport::decode([&bytes[..], b"more"].concat().into()).unwrap(), report);
        for end in 0..bytes.len() {
            assert!(NodeReport::decode(bytes.slice(..end)).is_err(), "cut at {end}");
        }
    }
}
