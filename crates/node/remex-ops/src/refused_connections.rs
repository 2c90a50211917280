//! Counts the connections that a port refuses, and decides which of them get a line in the log.
//!
//! A refused client usually retries at once, and a stranger can connect as often as it likes. So each address and reason
//! gets two lines in a minute, and the number of addresses and reasons is limited too.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use remex_model::{Metric, MetricKind, MetricValue, Series};

/// Time after which the same address and reason count as new.
const MEMORY: Duration = Duration::from_secs(60);

/// A refusal that is repeated after this time is no effect of a start or a restart.
const LASTING: Duration = Duration::from_secs(10);

/// Maximum number of remembered refusals.
const RECENT_MAX: usize = 64;

/// The share of one address in [`RECENT_MAX`], so that it cannot keep the others out of the log.
const RECENT_OF_ADDRESS_MAX: usize = 12;

/// A reason can contain text of the client, such as the name in its certificate.
const REASON_CHARS_MAX: usize = 500;

/// Why a connection was refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// TLS has failed or is missing, or the other end has no valid peer secret.
    Authentication,
    /// The other end speaks another protocol, or its handshake does not fit this node.
    Protocol,
    /// The port has too many connections.
    Limit,
    /// The other end has not completed its handshake in time.
    Timeout,
}

/// The values of the label `cause`, in the order of the variants.
const LABELS: [&str; 4] = ["authentication", "protocol", "limit", "timeout"];

/// The content of a line in the log.
#[derive(Debug, PartialEq, Eq)]
pub struct Line {
    /// The reason, shortened if necessary.
    pub reason: String,
    /// Whether this address is still refused for the reason of an earlier line.
    pub is_lasting: bool,
    /// Number of refusals without a line, from all addresses, since the previous line.
    pub omitted: u64,
}

/// The refused connections of one kind of port.
#[derive(Debug, Default)]
pub struct RefusedConnections(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    totals: [u64; LABELS.len()],
    omitted: u64,
    recent: Vec<Refusal>,
}

#[derive(Debug)]
struct Refusal {
    host: Option<IpAddr>,
    reason: String,
    since: Instant,
    has_second_line: bool,
}

impl RefusedConnections {
    /// Counts a refusal, and returns a line if the caller must log it. A Unix socket has no address.
    pub fn record(
        &self,
        cause: Cause,
        address: Option<SocketAddr>,
        reason: &str,
        now: Instant,
    ) -> Option<Line> {
        // Each connection comes from another port.
        let host = address.map(|address| address.ip());
        let reason: String = reason.chars().take(REASON_CHARS_MAX).collect();
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let State { totals, omitted, recent } = &mut *state;
        totals[cause as usize] += 1;

        recent.retain(|refusal| now < refusal.since + MEMORY);
        let of_host = recent.iter().filter(|refusal| refusal.host == host).count();
        let has_space = recent.len() < RECENT_MAX && of_host < RECENT_OF_ADDRESS_MAX;
        let same = recent.iter_mut().find(|it| it.host == host && it.reason == reason);
        let is_lasting = same.is_some();
        match same {
            Some(same) if !same.has_second_line && now >= same.since + LASTING => {
                same.has_second_line = true;
            }
            None if has_space => {
                let reason = reason.clone();
                recent.push(Refusal { host, reason, since: now, has_second_line: false });
            }
            Some(_) | None => {
                *omitted += 1;
                return None;
            }
        }
        Some(Line { reason, is_lasting, omitted: std::mem::take(omitted) })
    }

    /// Returns a counter with the label `cause`. Each series starts at 0, so that Prometheus sees its first increase.
    pub fn metric(&self, name: &'static str, help: &'static str) -> Metric {
        let totals = self.0.lock().unwrap_or_else(PoisonError::into_inner).totals;
        let series = LABELS.into_iter().zip(totals).map(|(cause, total)| Series {
            labels: vec![("cause", cause.to_owned())],
            value: MetricValue::Number(total as f64),
        });
        Metric { name, help, kind: MetricKind::Counter, series: series.collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(host: u8, port: u16) -> Option<SocketAddr> {
        Some(([192, 0, 2, host], port).into())
    }

    #[test]
    fn retries_get_two_lines_in_a_minute_and_are_all_counted() {
        let refused = RefusedConnections::default();
        let start = Instant::now();
        let lines = (0..65_u16).filter_map(|second| {
            let now = start + Duration::from_secs(second.into());
            let line = refused.record(Cause::Limit, address(1, second), "full", now)?;
            Some((second, line.is_lasting, line.omitted))
        });
        assert_eq!(lines.collect::<Vec<_>>(), [(0, false, 0), (10, true, 9), (60, false, 49)]);
        let metric = refused.metric("refused", "");
        let limit = metric.series.iter().find(|it| it.labels[0].1 == "limit").unwrap();
        assert_eq!(limit.value, MetricValue::Number(65.0));
    }

    #[test]
    fn one_address_cannot_hide_the_others_and_many_cannot_flood_the_log() {
        let refused = RefusedConnections::default();
        let now = Instant::now();
        let is_logged = |host, reason: u8| {
            refused.record(Cause::Protocol, address(host, 1), &reason.to_string(), now).is_some()
        };
        assert_eq!((0..200).filter(|&reason| is_logged(0, reason)).count(), RECENT_OF_ADDRESS_MAX);
        let others = (1..200).filter(|&host| is_logged(host, 0)).count();
        assert_eq!(others, RECENT_MAX - RECENT_OF_ADDRESS_MAX);
    }
}
