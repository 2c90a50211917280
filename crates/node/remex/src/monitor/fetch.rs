//! Fetches the reports of one member over a connection that stays open.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use remex_model::Member;
use tokio::sync::watch;

use super::report::NodeReport;
use crate::config::timeouts::{ALIVE, millis};
use crate::peers::protocol::connect::{Connection, connect};
use crate::peers::protocol::frame;
use crate::peers::protocol::request::PeerRequest;
use crate::peers::protocol::response::PeerResponse;
use crate::requests::context::NodeContext;
use crate::shared::clock::WallTime;
use crate::shared::traffic::SECONDS_KEPT;
use crate::unpoisoned::lock;

/// Log filters of users contain this name, so it does not follow the module.
const LOG_TARGET: &str = "remex::requests::monitor::fetch";

/// Maximum size of a report. The load of 15 minutes takes 36 kB.
const REPORT_BYTES_MAX: usize = 512 * 1024;

/// Pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// What the collector knows from the reports of one member.
#[derive(Debug, Default)]
pub(super) struct Source {
    /// The last report, with the load of all reports since the connection was opened.
    pub(super) report: NodeReport,
    /// When the last report arrived. `None` after a failure.
    pub(super) received_at: Option<Instant>,
    /// When the last attempt ended.
    pub(super) attempted_at: Option<Instant>,
    /// How far the clock of the member is ahead of the clock of this node.
    pub(super) clock_offset_ms: i64,
    /// Half of the round trip, which is the largest possible error of the offset.
    pub(super) clock_error_ms: u64,
    /// The number of a second of the member, minus the number of the same second on this node.
    pub(super) shift: Option<i128>,
}

impl Source {
    /// Returns the last report if it still describes the member.
    pub(super) fn recent(&self) -> Option<&NodeReport> {
        self.received_at.filter(|at| at.elapsed() < ALIVE).map(|_| &self.report)
    }

    /// Stores a report that was requested at `asked_at`. Unless it has all seconds, it continues the earlier ones.
    pub(super) fn store(&mut self, mut report: NodeReport, asked_at: Instant, is_whole: bool) {
        let now = Instant::now();
        self.clock_error_ms = millis((now - asked_at) / 2);
        let middle_ms = millis(WallTime::now().since_1970()).saturating_sub(self.clock_error_ms);
        self.clock_offset_ms = report.wall_ms.wrapping_sub(middle_ms).cast_signed();
        let loads = &mut report.traffic.loads;
        match is_whole {
            true => self.shift = None,
            false => loads.append(&mut self.report.traffic.loads),
        }
        while loads.len() > SECONDS_KEPT as usize {
            loads.pop_first();
        }
        (self.report, self.received_at, self.attempted_at) = (report, Some(now), Some(now));
    }
}

/// Fetches a report at once, and after each signal of `asks`. Never returns.
pub(super) async fn run(
    node: Arc<NodeContext>,
    member: Member,
    source: Arc<Mutex<Source>>,
    mut asks: watch::Receiver<()>,
) {
    loop {
        let Err(error) = fetch_reports(&node, &member, &source, &mut asks).await else { return };
        // The connections for Raft report an unreachable member.
        tracing::trace!(
            target: LOG_TARGET,
            member = member.name, reason = %error, "cannot fetch the report of a member"
        );
        {
            let mut source = lock(&source);
            (source.received_at, source.attempted_at) = (None, Some(Instant::now()));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn fetch_reports(
    node: &NodeContext,
    member: &Member,
    source: &Mutex<Source>,
    asks: &mut watch::Receiver<()>,
) -> io::Result<()> {
    let local = &node.local;
    let (address, name, limit) = (&member.peer_address, &member.name, local.timeouts.handshake);
    let Connection { mut stream, mut buffer, remote, .. } =
        connect(&local.security, address, Some(name), &local.handshake(), limit).await?;
    // An earlier release would log an unknown request.
    if !remote.is_observable || remote.node.id != member.id {
        return Err(io::Error::other(format!("{remote} has no reports of this member")));
    }
    let mut since = None;
    loop {
        let request = PeerRequest::Report { since: since.unwrap_or(0) };
        let asked_at = Instant::now();
        let exchange = frame::within(limit, async {
            frame::write(&mut stream, |out| request.encode(out)).await?;
            frame::read(&mut stream, &mut buffer, REPORT_BYTES_MAX).await
        });
        let Ok(PeerResponse::Report(bytes)) = PeerResponse::decode(exchange.await?) else {
            return Err(io::Error::other("the node responded without a report"));
        };
        let report = NodeReport::decode(bytes).map_err(io::Error::other)?;
        let is_whole = since.replace(report.traffic.second).is_none();
        lock(source).store(report, asked_at, is_whole);
        if asks.changed().await.is_err() {
            return Ok(());
        }
    }
}
