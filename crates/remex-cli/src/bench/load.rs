//! The clients of a benchmark. Each one sends one request after the other.

use std::convert::Infallible;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until, timeout};

use super::arrivals::Arrivals;
use super::connection::Connection;
use super::failed::{Failed, check_response};
use super::plan::{Plan, RequestWriter};
use super::recorder::Recorder;
use super::report::Report;
use super::servers::ServerUsage;
use super::watchers::Watcher;

/// Interval of updates of the progress bar.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// The state that all clients of a benchmark share.
#[derive(Debug)]
struct Run {
    plan: Plan,
    /// Begin and end of the measured part of the benchmark.
    measured: Range<Instant>,
    /// The due times of requests, for an open loop.
    arrivals: Option<Arc<Arrivals>>,
    recorder: Mutex<Recorder>,
    /// The first rejected request. The server would reject all other requests too, so it ends the benchmark.
    rejected: OnceLock<Failed>,
}

/// Runs a benchmark.
pub(crate) async fn run(plan: Plan, show_progress: bool) -> Report {
    let (start, warmup) = (Instant::now(), plan.warmup);
    let begin = start + plan.warmup;
    let end = begin + plan.duration;
    let clock = plan.rate.map(|rate| Arrivals::begin(rate, start, end));
    let run = Arc::new(Run {
        measured: begin..end,
        arrivals: clock.as_ref().map(|(arrivals, _)| Arc::clone(arrivals)),
        recorder: Mutex::new(Recorder::new(begin)),
        rejected: OnceLock::new(),
        plan,
    });
    let mut clients = JoinSet::new();
    for number in 0..run.plan.clients {
        clients.spawn(client(Arc::clone(&run), number));
    }
    let mut background = JoinSet::new();
    for number in 0..run.plan.watchers {
        background.spawn(watcher(Arc::clone(&run), number));
    }
    if show_progress {
        background.spawn(print_progress(Arc::clone(&run), start));
    }
    let endpoints = run.plan.endpoints.clone();
    let usage_before = tokio::spawn(async move {
        sleep(warmup).await;
        ServerUsage::read(&endpoints).await
    });
    while let Some(ended) = clients.join_next().await {
        ended.expect("a client does not panic");
    }
    // A rejected request can end the benchmark before the measurement has begun.
    let usage = match usage_before.is_finished() {
        true => usage_before.await.ok().flatten().zip(ServerUsage::read(&run.plan.endpoints).await),
        false => None,
    };
    background.shutdown().await;
    let rejected = run.rejected.get().cloned();
    let backlog = clock.map(|(arrivals, thread)| {
        // If a request was rejected, the benchmark ends early and does not wait for the thread that sets the due times.
        if rejected.is_none() {
            thread.join().expect("the thread does not panic");
        }
        arrivals.backlog()
    });
    run.recorder().end_gap(end);
    Report::new(&run.plan, &run.recorder(), usage, backlog, rejected)
}

impl Run {
    fn recorder(&self) -> MutexGuard<'_, Recorder> {
        self.recorder.lock().expect("no client panics while it holds the lock")
    }

    /// Waits until the next request is due. Returns `None` at the end of the run.
    async fn next(&self) -> Option<Instant> {
        if self.rejected.get().is_some() {
            return None;
        }
        match &self.arrivals {
            Some(arrivals) => arrivals.next().await,
            None => Some(Instant::now()).filter(|now| *now < self.measured.end),
        }
    }

    /// Returns whether a request belongs to the measurement. It belongs to the measurement if it ends in the
    /// measured time, so that the rate is correct even during an overload. In an open loop, requests that were due
    /// in the measured time also count, so that late responses are included.
    fn is_measured(&self, begin: Instant, end: Instant) -> bool {
        self.measured.contains(&end) || self.arrivals.is_some() && self.measured.contains(&begin)
    }
}

async fn client(run: Arc<Run>, number: usize) {
    let plan = &run.plan;
    let mut random = fastrand::Rng::new();
    let mut endpoints = plan.endpoints.iter().cycle().skip(number % plan.endpoints.len());
    let mut endpoint = endpoints.next().expect("there is at least one endpoint");
    let mut writer = RequestWriter::new(plan, endpoint, &mut random);
    let mut connection: Option<Connection> = None;
    while let Some(begin) = run.next().await {
        let is_read = plan.draw_read(&mut random);
        let request = writer.request(plan, is_read, random.u64(0..plan.keys));
        let sent = Instant::now();
        let exchange = exchange(&mut connection, endpoint, request);
        let result = timeout(plan.timeout, exchange).await.unwrap_or_else(|_elapsed| {
            let detail = format!("no response within {:?}", plan.timeout);
            Err(Failed::without_response("timeout", detail))
        });
        let end = Instant::now();
        let is_measured = run.is_measured(begin, end);
        match result {
            Ok(found) if is_measured => run.recorder().succeeded(is_read, found, begin, end),
            Ok(_) => {}
            Err(failed) if failed.hint.is_some() => {
                // Several clients of the benchmark can get a rejection. Only the first one is reported.
                run.rejected.set(failed).ok();
                run.arrivals.iter().for_each(|arrivals| arrivals.stop());
                return;
            }
            Err(failed) => {
                if is_measured {
                    run.recorder().failed(failed.code, failed.detail, end - sent);
                }
                if !failed.has_response {
                    // After a failure without a response, the client opens a new connection to the next endpoint. On
                    // the old connection, a late response could be taken for that of the next request.
                    connection = None;
                    endpoint = endpoints.next().expect("the iterator repeats the endpoints");
                    writer = RequestWriter::new(plan, endpoint, &mut random);
                }
                if end + failed.pause >= run.measured.end {
                    // The server would delay an earlier retry, and the delay would count as latency.
                    return sleep_until(run.measured.end.into()).await;
                }
                sleep(failed.pause).await;
            }
        }
    }
}

/// Counts the events of one watch until the task is canceled.
async fn watcher(run: Arc<Run>, number: usize) {
    let (endpoint, begin) =
        (&run.plan.endpoints[number % run.plan.endpoints.len()], Instant::now());
    let count_events = async || -> io::Result<Infallible> {
        let mut watcher = Watcher::open(endpoint, &run.plan.prefix).await?;
        loop {
            watcher.next_put().await?;
            run.recorder().events += u64::from(run.measured.contains(&Instant::now()));
        }
    };
    let Err(error) = count_events().await;
    let detail = format!("a watch on {endpoint} failed: {error}");
    run.recorder().failed("watch_failed".to_owned(), detail, begin.elapsed());
}

/// Sends a request, and connects first if necessary. Returns whether the key exists.
async fn exchange(
    slot: &mut Option<Connection>,
    endpoint: &remex_client::Endpoint,
    request: &[u8],
) -> Result<bool, Failed> {
    let mut connection = match slot.take() {
        Some(connection) => connection,
        None => Connection::open(endpoint).await.map_err(|error| {
            let detail = format!("cannot reach {endpoint}: {error}");
            Failed::without_response("unreachable", detail)
        })?,
    };
    let (head, body) = connection.exchange(request).await.map_err(|error| {
        let detail = format!("the connection to {endpoint} was lost: {error}");
        Failed::without_response("connection_lost", detail)
    })?;
    let result = check_response(head, body);
    if !head.closes {
        *slot = Some(connection);
    }
    result
}

/// Shows the progress on standard error until the task is canceled.
async fn print_progress(run: Arc<Run>, start: Instant) {
    let total = run.plan.warmup + run.plan.duration;
    let style = ProgressStyle::with_template("{bar:30} {msg}").expect("the template is valid");
    let total_ms = u64::try_from(total.as_millis()).unwrap_or(u64::MAX);
    let bar = ProgressBar::new(total_ms).with_style(style);
    loop {
        sleep(PROGRESS_INTERVAL).await;
        let (done, failed) = {
            let recorder = run.recorder();
            (recorder.count(), recorder.errors.values().sum::<u64>())
        };
        let measured = Instant::now().saturating_duration_since(run.measured.start).as_secs_f64();
        bar.set_message(if measured > 0.0 {
            #[expect(clippy::cast_precision_loss, reason = "the rate is rounded")]
            let rate = done as f64 / measured;
            format!("{rate:.0}/s, {failed} errors")
        } else {
            "warming up".to_owned()
        });
        bar.set_position(u64::try_from(start.elapsed().as_millis()).unwrap_or(u64::MAX));
    }
}
