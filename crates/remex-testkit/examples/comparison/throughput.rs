//! Measures the rates, latencies and costs of requests on three nodes. `remex bench` generates the load for both systems.

use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};

use crate::Arguments;
use crate::process::{memory_mb, processor_time, thread_switches};
use crate::systems::{Dialect, Etcd, System, remex};

const HEADING: &str = "\
| load | seconds | per second | times etcd's rate | p99, ms | longest gap, ms | thread switches | CPU, µs | memory, MB |
|---|---|---|---|---|---|---|---|---|";

const NODES: usize = 3;

/// Time before each measurement, in which the clients connect.
const WARMUP: Duration = Duration::from_secs(1);

/// The arguments of `remex bench`, and the measured seconds of each row. etcd always gets gRPC.
const CASES: [(&str, u64); 11] = [
    ("put --clients 128 --protocol grpc", 5),
    ("put --clients 512 --protocol grpc", 5),
    ("put --clients 1 --protocol grpc", 2),
    ("get --clients 128 --protocol grpc", 3),
    ("get --clients 512 --protocol grpc", 3),
    ("get --clients 1 --protocol grpc", 2),
    ("cas --clients 128 --protocol grpc", 5),
    ("put --clients 1 --watchers 1000 --protocol grpc", 3),
    ("put --clients 128 --protocol http", 5),
    ("get --clients 128 --protocol http", 3),
    ("put --clients 128 --protocol grpc", 30),
];

/// The result of one case in one round.
#[derive(Clone, Copy, Debug)]
struct Figures {
    /// Requests, or events if the case has watchers.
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
    let (program, mut of_remex, mut of_etcd) = (&arguments.remex, Vec::new(), Vec::new());
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}: measuring Remex for about 80 s");
        of_remex.push(measure_cases(program, &remex(program, NODES)?, keys)?);
        if let Some(etcd) = &arguments.etcd {
            eprintln!("round {round} of {rounds}: measuring etcd for about 80 s");
            of_etcd.push(measure_cases(program, &Etcd::start(etcd, NODES)?, keys)?);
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
    let (load, seconds) = CASES[case];
    let cells = [
        cell(0, |it| it.per_second),
        ratio,
        cell(1, |it| it.p99_ms),
        cell(0, |it| it.gap_ms),
        cell(2, |it| it.switches),
        cell(0, |it| it.processor_us),
        cell(0, |it| it.memory_mb),
    ];
    println!("| `{load}` | {seconds} | {} |", cells.join(" | "));
}

fn measure_cases(program: &Path, system: &dyn System, keys: usize) -> anyhow::Result<Vec<Figures>> {
    let endpoints: Vec<String> = system.addresses().iter().map(ToString::to_string).collect();
    let bench = |load: &str, seconds: u64| {
        let load = match system.dialect() {
            Dialect::Remex => load.to_owned(),
            Dialect::Etcd => load.replace("http", "grpc"),
        };
        let (warmup, endpoints) = (WARMUP.as_secs(), endpoints.join(","));
        let line = format!(
            "bench {load} --duration {seconds}s --warmup {warmup}s --keys {keys} -e {endpoints} -o json"
        );
        let mut command = Command::new(program);
        command.args(line.split(' ')).stdout(Stdio::piped());
        command
    };
    ensure!(
        bench("get --fill --protocol grpc", 1).stderr(Stdio::inherit()).output()?.status.success(),
        "cannot write the keys"
    );
    let measure = |(load, seconds)| measure_load(system, bench(load, seconds), seconds);
    CASES.into_iter().map(measure).collect()
}

fn measure_load(system: &dyn System, mut bench: Command, seconds: u64) -> anyhow::Result<Figures> {
    let processes: Option<Vec<u32>> = (0..NODES).map(|node| system.process_id(node)).collect();
    let processes = processes.context("all nodes run")?;
    let usage_after = |time: Duration| {
        thread::sleep(time);
        processes.iter().try_fold((0, Duration::ZERO), |(switches, time), &process| {
            anyhow::Ok((switches + thread_switches(process)?, time + processor_time(process)?))
        })
    };
    let running = bench.spawn()?;
    let (before, after) = (usage_after(WARMUP), usage_after(Duration::from_secs(seconds)));
    let (output, before, after) = (running.wait_with_output()?, before?, after?);
    ensure!(output.status.success(), "{bench:?} failed");
    let report: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    ensure!(report["errors"] == serde_json::json!({}), "requests failed: {}", report["errors"]);
    let figure = |pointer: &str| {
        report
            .pointer(pointer)
            .and_then(|it| it.as_f64())
            .with_context(|| format!("the report has no {pointer}"))
    };
    let requests = figure("/ops")?;
    let memory = processes.iter().map(|&process| memory_mb(process, "VmHWM"));
    Ok(Figures {
        per_second: figure("/events_per_s").or_else(|_| figure("/ops_per_s"))?,
        p99_ms: figure("/latency_ms/p99")?,
        gap_ms: figure("/gap_max_ms")?,
        switches: after.0.saturating_sub(before.0) as f64 / requests,
        processor_us: (after.1 - before.1).as_secs_f64() * 1e6 / requests,
        memory_mb: memory.collect::<anyhow::Result<Vec<_>>>()?.into_iter().fold(0, u64::max) as f64,
    })
}
