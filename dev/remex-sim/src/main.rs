//! Command line of the simulator: runs many seeds, or replays one seed.

use std::io::{self, IsTerminal, Write as _};
use std::panic;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context as _, bail};
use clap::Parser;
use remex_sim::{Campaign, PlantedBug, Report, Summary, TraceOutput, run, running_seed};

/// The simulator allocates many short-lived messages, and mimalloc is faster at this than the
/// system allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Simulates clusters with random faults and checks that no invariant is violated.
#[derive(Debug, Parser)]
#[command(name = "remex-sim", after_help = EXAMPLES)]
struct Arguments {
    /// Replays this seed only.
    #[arg(conflicts_with_all = ["seeds", "first", "threads", "keep_going"])]
    seed: Option<u64>,
    /// Prints every event of the run.
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Number of seeds to run.
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// First seed to run.
    #[arg(long, default_value_t = 0)]
    first: u64,
    /// Number of seeds that run at the same time.
    #[arg(long, default_value_t = 2)]
    threads: usize,
    /// Prints each violation immediately, and continues with the next seed.
    #[arg(long)]
    keep_going: bool,
    /// Adds a known bug to every run; the simulator must find it.
    #[arg(long, value_name = "NAME", value_parser = parse_plant)]
    plant: Option<PlantedBug>,
}

const EXAMPLES: &str = "\
Examples:
  cargo xtask sim --seeds 2000            run 2,000 seeds, stop at the first violation
  cargo xtask sim --seeds 500 --first 10000 --keep-going
  cargo xtask sim 4711 --trace            run one seed and print all events
  cargo xtask sim --plant vote-not-synced";

fn parse_plant(name: &str) -> Result<PlantedBug, String> {
    PlantedBug::from_name(name).ok_or_else(|| {
        let names: Vec<String> = PlantedBug::all().map(|bug| bug.to_string()).collect();
        format!("unknown bug {name:?}; the known bugs are: {}", names.join(", "))
    })
}

fn main() -> anyhow::Result<ExitCode> {
    let arguments = Arguments::parse();
    if cfg!(panic = "abort") {
        report_panics(arguments.plant);
    }
    match arguments.seed {
        Some(seed) => run_one(seed, &arguments),
        None => run_many(&arguments),
    }
}

/// Prints the seed when a panic aborts the process. The caller of `run` cannot do it then.
fn report_panics(plant: Option<PlantedBug>) {
    let default = panic::take_hook();
    panic::set_hook(Box::new(move |info| {
        default(info);
        if let Some(seed) = running_seed() {
            let line =
                format!("VIOLATION in seed {seed}: panic\n{}\n", replay_command(seed, plant));
            // The process exits next, so an error here cannot be handled.
            drop(io::stdout().write_all(line.as_bytes()));
        }
        exit_with_failure();
    }));
}

#[expect(clippy::exit, reason = "a panic would abort the process, with another code")]
fn exit_with_failure() -> ! {
    std::process::exit(1)
}

fn replay_command(seed: u64, plant: Option<PlantedBug>) -> String {
    let plant = plant.map(|plant| format!(" --plant {plant}")).unwrap_or_default();
    format!("replay: cargo xtask sim {seed}{plant} --trace")
}

fn run_one(seed: u64, arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let lines = arguments.trace.then(|| Box::new(io::BufWriter::new(io::stdout())) as TraceOutput);
    let report = run(seed, arguments.plant, lines);
    let mut out = io::stdout().lock();
    if let Some(error) = &report.trace_error {
        bail!("the trace could not be written: {error}");
    }
    let (nodes, steps, operations) = (report.nodes, report.steps, report.operations);
    let (virtual_ms, hash) = (report.virtual_us / 1000, report.trace_hash);
    writeln!(out, "seed {seed}: {nodes} nodes, {steps} steps, {operations} operations checked")?;
    writeln!(out, "virtual time {virtual_ms} ms, trace hash {hash:016x}")?;
    writeln!(out, "{}", report.coverage)?;
    print_result(&mut out, Some(&report), arguments)
}

fn run_many(arguments: &Arguments) -> anyhow::Result<ExitCode> {
    let end = arguments
        .first
        .checked_add(arguments.seeds)
        .context("--first plus --seeds is larger than the largest seed")?;
    let seeds = arguments.first..end;
    let Arguments { threads, plant: bug, keep_going, .. } = *arguments;
    let campaign = Campaign { seeds, threads, bug, keep_going };
    let begun = Instant::now();
    let shows_progress = io::stderr().is_terminal();
    let summary = campaign.run(|report, so_far| {
        if keep_going && report.violation.is_some() {
            // If the output fails, the summary fails too and returns the error.
            drop(print_result(&mut io::stdout().lock(), Some(report), arguments));
        }
        if shows_progress && so_far.seeds.is_multiple_of(25) {
            let rate = per_second(so_far.steps, begun);
            let line = format!("\r{} of {} seeds, {rate} steps/s ", so_far.seeds, arguments.seeds);
            // Progress output is optional, so errors are ignored.
            drop(io::stderr().write_all(line.as_bytes()));
        }
    });
    let mut out = io::stdout().lock();
    summarize(&mut out, &summary, begun)?;
    if keep_going && summary.failures > 0 {
        writeln!(out, "{} seeds have a violation", summary.failures)?;
        return Ok(ExitCode::FAILURE);
    }
    print_result(&mut out, summary.failed.as_ref(), arguments)
}

fn summarize(out: &mut impl io::Write, summary: &Summary, begun: Instant) -> io::Result<()> {
    let seconds = begun.elapsed().as_secs_f64();
    let rate = per_second(summary.steps, begun);
    let (seeds, steps, operations) = (summary.seeds, summary.steps, summary.operations);
    writeln!(out, "\n{seeds} seeds in {seconds:.1} s: {steps} steps, {rate} steps/s")?;
    let hours = summary.virtual_us / 1_000_000;
    let (hours, minutes) = (hours / 3600, hours % 3600 / 60);
    let per_minute = per_second(summary.virtual_us, begun) / 60_000_000;
    writeln!(
        out,
        "{operations} operations checked; {hours} h {minutes} min of cluster time, {per_minute} h \
         a minute"
    )?;
    writeln!(out, "{} histories undecided by the linearizability check", summary.undecided)?;
    writeln!(out, "{}", summary.coverage)
}

fn per_second(count: u64, begun: Instant) -> u64 {
    let elapsed = begun.elapsed().as_micros().max(1);
    u64::try_from(u128::from(count) * 1_000_000 / elapsed).unwrap_or(u64::MAX)
}

fn print_result(
    out: &mut impl io::Write,
    report: Option<&Report>,
    arguments: &Arguments,
) -> anyhow::Result<ExitCode> {
    let failed = report.and_then(|report| Some((report.seed, report.violation.as_ref()?)));
    let Some((seed, violation)) = failed else {
        writeln!(out, "no violation")?;
        return Ok(ExitCode::SUCCESS);
    };
    writeln!(out, "VIOLATION in seed {seed}: {violation}")?;
    writeln!(out, "{}", replay_command(seed, arguments.plant))?;
    Ok(ExitCode::FAILURE)
}
