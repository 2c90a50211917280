//! Measures the rates, latencies and costs of requests on three nodes.

mod load;
mod protocols;

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};

use self::load::{Load, Sample};
use self::protocols::Operation;
use crate::Arguments;
use crate::process::{memory_mb, processor_time, thread_switches};
use crate::systems::{Etcd, System, remex};

const HEADING: &str = "\
| operation | clients | seconds | per second | times etcd's rate | p99, ms | longest gap, ms | thread switches | CPU, µs | memory, MB |
|---|---|---|---|---|---|---|---|---|---|";

const NODES: usize = 3;

/// Time before each measurement, in which the clients connect.
const WARMUP: Duration = Duration::from_secs(1);

/// The operation, the number of clients, and the measured seconds of each row.
const CASES: [(Operation, usize, u64); 7] = [
    (Operation::Put, 128, 5),
    (Operation::Put, 512, 5),
    (Operation::Put, 1, 2),
    (Operation::Get, 128, 3),
    (Operation::Get, 512, 3),
    (Operation::Get, 1, 2),
    (Operation::Put, 128, 60),
];

/// The result of one case in one round.
#[derive(Clone, Copy, Debug)]
struct Figures {
    per_second: f64,
    p99_ms: f64,
    /// Longest time in which no client got a response.
    gap_ms: f64,
    /// Voluntary thread switches of all nodes for one request.
    switches: f64,
    /// Processor time of all nodes for one request.
    processor_us: f64,
    /// The most memory that a node has used since its start.
    memory_mb: f64,
}

/// Prints one row for each case. Each round has new clusters, and the systems take turns.
#[expect(clippy::print_stderr, reason = "a run takes minutes, so it shows its progress")]
pub(crate) fn measure(arguments: Arguments) -> anyhow::Result<()> {
    let (rounds, keys) = (arguments.rounds.unwrap_or(3), arguments.keys.unwrap_or(100_000));
    ensure!(rounds > 0 && keys > 0, "--rounds and --keys must be at least 1");
    let (mut of_remex, mut of_etcd) = (Vec::new(), Vec::new());
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}: measuring Remex for about 90 s");
        of_remex.push(measure_cases(&remex(&arguments.remex, NODES)?, keys)?);
        if let Some(etcd) = &arguments.etcd {
            eprintln!("round {round} of {rounds}: measuring etcd for about 90 s");
            of_etcd.push(measure_cases(&Etcd::start(etcd, NODES)?, keys)?);
        }
    }
    println!(
        "Medians of {rounds} rounds with {keys} keys. The figures of etcd are in parentheses."
    );
    println!("\n{HEADING}");
    for case in 0..CASES.len() {
        print_row(case, &of_remex, &of_etcd);
    }
    Ok(())
}

fn print_row(case: usize, of_remex: &[Vec<Figures>], of_etcd: &[Vec<Figures>]) {
    let medians = |figure: fn(&Figures) -> f64| {
        [of_remex, of_etcd].map(|rounds| {
            let mut values: Vec<f64> = rounds.iter().map(|round| figure(&round[case])).collect();
            values.sort_by(f64::total_cmp);
            values.get(values.len() / 2).copied()
        })
    };
    let cell = |digits: usize, figure| match medians(figure) {
        [Some(remex), Some(etcd)] => format!("{remex:.digits$} ({etcd:.digits$})"),
        [remex, _] => format!("{:.digits$}", remex.unwrap_or_default()),
    };
    let ratio = match medians(|it| it.per_second) {
        [Some(remex), Some(etcd)] => format!("{:.1}", remex / etcd),
        _ => String::new(),
    };
    let (operation, clients, seconds) = CASES[case];
    let name = if operation == Operation::Put { "put" } else { "linearizable get" };
    let cells = [
        cell(0, |it| it.per_second),
        ratio,
        cell(1, |it| it.p99_ms),
        cell(0, |it| it.gap_ms),
        cell(2, |it| it.switches),
        cell(0, |it| it.processor_us),
        cell(0, |it| it.memory_mb),
    ];
    println!("| {name} | {clients} | {seconds} | {} |", cells.join(" | "));
}

fn measure_cases(system: &dyn System, keys: usize) -> anyhow::Result<Vec<Figures>> {
    let dialect = system.dialect();
    dialect.fill(system.addresses()[0], keys)?;
    let measure = |(operation, clients, seconds)| {
        let begin = Instant::now() + WARMUP;
        let measured = begin..begin + Duration::from_secs(seconds);
        measure_load(system, &Load { dialect, operation, clients, keys, measured })
    };
    CASES.into_iter().map(measure).collect()
}

fn measure_load(system: &dyn System, load: &Load) -> anyhow::Result<Figures> {
    let processes: Option<Vec<u32>> = (0..NODES).map(|node| system.process_id(node)).collect();
    let (processes, addresses) = (processes.context("all nodes run")?, system.addresses());
    let (begin, end) = (load.measured.start, load.measured.end);
    let usage_at = |time: Instant| {
        thread::sleep(time.saturating_duration_since(Instant::now()));
        processes.iter().try_fold((0, Duration::ZERO), |(switches, time), &process| {
            anyhow::Ok((switches + thread_switches(process)?, time + processor_time(process)?))
        })
    };
    let (before, after, samples) = thread::scope(|scope| {
        let clients = scope.spawn(|| load.run(&addresses));
        (usage_at(begin), usage_at(end), clients.join())
    });
    let mut samples: Vec<Sample> = samples.map_err(|_panic| anyhow!("the clients panicked"))??;
    ensure!(!samples.is_empty(), "no request ended during the measurement");
    let (before, after, requests) = (before?, after?, samples.len() as f64);
    let mut ends: Vec<Instant> = samples.iter().map(|it| it.end).chain([begin, end]).collect();
    ends.sort_unstable();
    let gap = ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
    samples.sort_unstable_by_key(|sample| sample.latency);
    let memory = processes.iter().map(|&process| memory_mb(process, "VmHWM"));
    Ok(Figures {
        per_second: requests / (end - begin).as_secs_f64(),
        p99_ms: samples[samples.len() * 99 / 100].latency.as_secs_f64() * 1e3,
        gap_ms: gap.as_secs_f64() * 1e3,
        switches: after.0.saturating_sub(before.0) as f64 / requests,
        processor_us: (after.1 - before.1).as_secs_f64() * 1e6 / requests,
        memory_mb: memory.collect::<anyhow::Result<Vec<_>>>()?.into_iter().fold(0, u64::max) as f64,
    })
}
