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
use super::failed::Failed;
use super::grpc::{Connections, GrpcClient, GrpcWatcher};
use super::native::NativeClient;
use super::plan::{Plan, Protocol, Values};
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
    values: Values,
    connections: Connections,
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
    let (values, connections) = (Values::new(plan.value_bytes), Connections::new(&plan));
    let (start, warmup) = (Instant::now(), plan.warmup);
    let begin = start + plan.warmup;
    let end = begin + plan.duration;
    let clock = plan.rate.map(|rate| Arrivals::begin(rate, start, end));
    let run = Arc::new(Run {
        measured: begin..end,
        arrivals: clock.as_ref().map(|(arrivals, _)| Arc::clone(arrivals)),
        recorder: Mutex::new(Recorder::new(begin)),
        rejected: OnceLock::new(),
        values,
        connections,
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

#[derive(Debug)]
enum Client<'a> {
    Native(NativeClient<'a>),
    Grpc(GrpcClient<'a>),
}

impl Client<'_> {
    async fn request(&mut self, key: u64, value: Option<&str>) -> Result<bool, Failed> {
        match self {
            Self::Native(client) => client.request(key, value).await,
            Self::Grpc(client) => client.request(key, value).await,
        }
    }

    fn use_next_node(&mut self) {
        match self {
            Self::Native(client) => client.use_next_node(),
            Self::Grpc(client) => client.use_next_node(),
        }
    }
}

async fn client(run: Arc<Run>, number: usize) {
    let plan = &run.plan;
    let mut random = fastrand::Rng::new();
    let mut client = match plan.protocol {
        Protocol::Http => Client::Native(NativeClient::new(plan, number)),
        Protocol::Grpc => Client::Grpc(GrpcClient::new(plan, &run.connections, number)),
    };
    while let Some(begin) = run.next().await {
        let is_read = plan.draw_read(&mut random);
        let sent = Instant::now();
        let exchange =
            client.request(random.u64(0..plan.keys), (!is_read).then(|| run.values.draw()));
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
                    client.use_next_node();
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
    let count = |events| {
        if run.measured.contains(&Instant::now()) {
            run.recorder().events += events;
        }
    };
    let count_events = async || -> io::Result<Infallible> {
        if run.plan.protocol == Protocol::Grpc {
            let mut watcher = GrpcWatcher::open(&run.plan, &run.connections, number).await?;
            loop {
                count(watcher.next_events().await?);
            }
        }
        let mut watcher = Watcher::open(endpoint, &run.plan.prefix).await?;
        loop {
            watcher.next_put().await?;
            count(1);
        }
    };
    let Err(error) = count_events().await;
    let detail = format!("a watch on {endpoint} failed: {error}");
    run.recorder().failed("watch_failed".to_owned(), detail, begin.elapsed());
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
