//! The clients of a benchmark. Each one sends one request after the other.

use std::convert::Infallible;
use std::io;
use std::ops::Range;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use futures_util::future::LocalBoxFuture;
use indicatif::{ProgressBar, ProgressStyle};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};

use super::arrivals::Arrivals;
use super::client::{Client, in_time};
use super::failed::{Failed, RECONNECT_PAUSE};
use super::fill::fill;
use super::grpc::{Connections, GrpcWatcher};
use super::heartbeat::Heartbeats;
use super::plan::{Operation, Plan, Protocol, Values};
use super::recorder::{Recorder, record};
use super::report::Report;
use super::servers::{ServerUsage, has_debug_node};
use super::watchers::{Event, Watcher, parse_put};

/// Interval of the checks whether the watchers have received the last heartbeats.
const DELIVERY_INTERVAL: Duration = Duration::from_millis(10);

/// Interval of updates of the progress bar.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// The state that all clients of a benchmark share.
#[derive(Debug)]
struct Run {
    plan: Plan,
    values: Values,
    connections: Connections,
    heartbeats: Option<Heartbeats>,
    /// Begin and end of the measured part of the benchmark.
    measured: Range<Instant>,
    /// The due times of requests, for an open loop.
    arrivals: Option<Arc<Arrivals>>,
    recorder: Mutex<Recorder>,
    /// The first rejected request. The server would reject all other requests too, so it ends the benchmark.
    rejected: OnceLock<Failed>,
}

/// Runs a benchmark. Fails if the keys cannot be written first, or if the server rejects a request.
pub fn run(plan: Plan, show_progress: bool) -> LocalBoxFuture<'static, Result<Report, Failed>> {
    // An `async fn` would be compiled as part of the crate that calls it.
    Box::pin(run_plan(plan, show_progress))
}

async fn run_plan(plan: Plan, show_progress: bool) -> Result<Report, Failed> {
    let (values, connections) = (Values::new(plan.value_bytes), Connections::new(&plan));
    let heartbeats =
        (plan.operation == Operation::Heartbeat).then(|| Heartbeats::new(plan.keys, plan.watchers));
    if plan.fill {
        let on_written = |keys, revision| {
            if let Some(heartbeats) = &heartbeats {
                heartbeats.note_created(keys, revision);
            }
        };
        fill(&plan, &connections, &values, show_progress, on_written).await?;
    }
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
        heartbeats,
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
    if let Some(rejected) = run.rejected.get() {
        return Err(rejected.clone());
    }
    let usage = match usage_before.is_finished() {
        true => usage_before.await.ok().flatten().zip(ServerUsage::read(&run.plan.endpoints).await),
        false => None,
    };
    run.wait_for_deliveries().await;
    background.shutdown().await;
    let has_debug_node = has_debug_node(&run.plan.endpoints).await;
    let mut recorder = run.recorder();
    if let Some((arrivals, thread)) = clock {
        thread.join().expect("the thread does not panic");
        arrivals.unsent().for_each(|due| record(&mut recorder.unsent, end - due));
    }
    recorder.end_gap(end);
    Ok(Report::new(&run.plan, &recorder, usage, has_debug_node, run.heartbeats.as_ref()))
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

    /// Sends the next request of a client. Returns whether the keys of a read exist.
    async fn send(
        &self,
        sender: &mut Sender<'_>,
        is_read: bool,
        due: Instant,
    ) -> Result<bool, Failed> {
        let (Self { plan, values, .. }, Sender { client, random, .. }) = (self, &mut *sender);
        if let Some(heartbeats) = &self.heartbeats {
            heartbeats.update(client, due, values.draw()).await?;
        } else if plan.operation == Operation::List {
            let first = random.u64(0..=plan.keys - plan.list_keys);
            let bytes = client.list(first..first + plan.list_keys).await?;
            return Ok(bytes as u64 >= plan.listing_bytes());
        } else if plan.operation == Operation::Cas {
            let swap = sender.client.swap(sender.number as u64, sender.revision, values.draw());
            sender.revision = swap.await?.revision;
        } else if is_read {
            return client.get(random.u64(0..plan.keys)).await;
        } else {
            client.put(random.u64(0..plan.keys), values.draw()).await?;
        }
        Ok(true)
    }

    /// Gives the watchers the time limit of a request to receive the last heartbeats.
    async fn wait_for_deliveries(&self) {
        let begin = Instant::now();
        let is_missing = || self.heartbeats.as_ref().is_some_and(|it| it.missing() > 0);
        while is_missing() && begin.elapsed() < self.plan.timeout {
            sleep(DELIVERY_INTERVAL).await;
        }
    }
}

/// The state of one client.
#[derive(Debug)]
struct Sender<'a> {
    client: Client<'a>,
    number: usize,
    random: fastrand::Rng,
    /// The revision that the key of this client had after its last compare-and-swap.
    revision: u64,
}

async fn client(run: Arc<Run>, number: usize) {
    let plan = &run.plan;
    let client = Client::new(plan, &run.connections, number);
    let mut sender = Sender { client, number, random: fastrand::Rng::new(), revision: 0 };
    while let Some(begin) = run.next().await {
        let is_read = plan.draw_read(&mut sender.random);
        let sent = Instant::now();
        // Pinned here, so that `in_time` does not copy the future.
        let result = in_time(plan, pin!(run.send(&mut sender, is_read, begin))).await;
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
                } else if end < run.measured.start {
                    run.recorder().warmup_error = Some(failed.detail);
                }
                if !failed.has_response {
                    sender.client.use_next_node();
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

/// Counts the events of one watcher until the task is canceled. After a failure, a watcher of heartbeats continues on the next
/// node, as the API server does.
async fn watcher(run: Arc<Run>, number: usize) {
    for position in number.. {
        let begin = Instant::now();
        let Err(error) = watch(&run, number, position).await;
        let endpoint = run.plan.endpoint(position);
        let detail = format!("a watch on {endpoint} failed: {error}");
        run.recorder().failed("watch_failed".to_owned(), detail, begin.elapsed());
        if run.heartbeats.is_none() {
            return;
        }
        sleep(RECONNECT_PAUSE).await;
    }
}

/// Counts the events of one watch. `position` selects its node.
async fn watch(run: &Run, number: usize, position: usize) -> io::Result<Infallible> {
    let count = |events| {
        if run.measured.contains(&Instant::now()) {
            run.recorder().events += events;
        }
    };
    let from = run.heartbeats.as_ref().map(|it| it.next_revision(number));
    let receive = |event: Event<'_>| {
        let Some(due) = run.heartbeats.as_ref().and_then(|it| it.receive(number, event)) else {
            return;
        };
        let now = Instant::now();
        if run.is_measured(due, now) {
            record(&mut run.recorder().deliveries, now - due);
        }
    };
    if run.plan.protocol == Protocol::Grpc {
        let mut watcher = GrpcWatcher::open(&run.plan, &run.connections, position, from).await?;
        loop {
            count(watcher.next_events(receive).await?);
        }
    }
    let mut watcher = Watcher::open(run.plan.endpoint(position), &run.plan, from).await?;
    loop {
        let line = watcher.next_put().await?;
        if let Some(event) = from.and_then(|_| parse_put(line)) {
            receive(event);
        }
        count(1);
    }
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
