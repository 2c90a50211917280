//! `cargo xtask soak`: runs three nodes for an hour under a mixed load, and kills one of them every five minutes.
//!
//! The run fails if a write is lost ([`ledger`]), or if memory, disk, open files or p99 still grow after the history is
//! full ([`record`]). It has clients of its own, because `remex bench` does not report single writes. A killed process
//! loses nothing in the page cache, so a missing sync is left to `cargo xtask crash`.

mod chart;
mod client;
mod kills;
mod ledger;
mod load;
mod record;
mod session;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, bail, ensure};

use crate::cluster::{Store, Target};
use crate::process::output;
use crate::run::Run;
use crate::{SCRATCH, tables, wait};
use client::VALUE_BYTES;
use record::Record;
use session::Session;

pub(crate) const COMMAND: &str = "soak";

const USAGE: &str = "usage: cargo xtask soak [OPTIONS]
  --duration TIME    duration of the load, such as 90s or 8h [default: 1h]
  --kill-every TIME  time between two kills [default: 5m]
  --rate N           puts per second [default: measure the sustained rate, and take half]
  --program PATH     remex [default: build it with --release]
  --quick            test the command with few keys and a small history; its figures mean
                     nothing [default times: 20s and 5s]
  --draw FILE        run nothing, but judge and draw the samples.json of an earlier run
Samples, picture and logs stay in a new folder in target/comparison. A complete run of one
hour also updates docs/performance.md. The data is in TMPDIR [default: /var/tmp], and needs 15 GB.";

const KEYS: u64 = 100_000;
const HOUR: Duration = Duration::from_secs(3600);
const PAGE: &str = "docs/performance.md";
const PICTURE: &str = "soak.svg";

#[derive(Debug)]
struct Options {
    run: crate::Options,
    duration: Duration,
    kill_interval: Duration,
    rate: Option<f64>,
    samples: Option<PathBuf>,
}

impl Options {
    fn read(arguments: &[String]) -> anyhow::Result<Self> {
        let is_quick = arguments.iter().any(|it| it == "--quick");
        let mut options = Self {
            run: crate::Options { is_quick, ..crate::Options::default() },
            duration: if is_quick { Duration::from_secs(20) } else { HOUR },
            kill_interval: Duration::from_secs(if is_quick { 5 } else { 300 }),
            rate: None,
            samples: None,
        };
        let mut arguments = arguments.iter();
        while let Some(flag) = arguments.next() {
            let mut value = || arguments.next().with_context(|| format!("{flag} needs a value"));
            match flag.as_str() {
                "--duration" => options.duration = parse_time(value()?)?,
                "--kill-every" => options.kill_interval = parse_time(value()?)?,
                "--rate" => {
                    let text = value()?;
                    let rate = parse_count(text)
                        .with_context(|| format!("--rate {text} is not a whole number above 0"))?;
                    options.rate = Some(rate.into());
                }
                "--program" => options.run.program = Some(value()?.into()),
                "--draw" => options.samples = Some(value()?.into()),
                "--quick" => {}
                _ => bail!("unknown option {flag}\n{USAGE}"),
            }
        }
        ensure!(
            options.duration >= 2 * options.kill_interval,
            "{:?} are too short to kill a leader and a follower: raise --duration, or lower --kill-every",
            options.duration
        );
        Ok(options)
    }
}

fn parse_count(text: &str) -> Option<u32> {
    text.parse().ok().filter(|count| *count > 0)
}

fn parse_time(text: &str) -> anyhow::Result<Duration> {
    let time = [('s', 1), ('m', 60), ('h', 3600)].into_iter().find_map(|(unit, seconds)| {
        Some(Duration::from_secs(seconds) * parse_count(text.strip_suffix(unit)?)?)
    });
    time.with_context(|| format!("{text} is not a time above 0, such as 90s, 5m or 1h"))
}

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    if arguments.iter().any(|it| it == "--help" || it == "-h") {
        println!("{USAGE}");
        return Ok(());
    }
    let options = Options::read(arguments)?;
    let (record, folder) = match &options.samples {
        Some(file) => {
            let read = || anyhow::Ok(serde_json::from_slice(&fs::read(file)?)?);
            let record =
                read().with_context(|| format!("reading the samples in {}", file.display()))?;
            (record, file.with_file_name(""))
        }
        None => measure(&options)?,
    };
    println!("\n{}", record.summarize());
    write(&folder.join(PICTURE), &chart::draw(&record))?;
    println!("wrote {}", folder.join(PICTURE).display());
    let failures: String = record.failures().iter().map(|it| format!("\n- {it}")).collect();
    if record.is_complete && record.seconds == HOUR.as_secs_f64() && !record.is_quick {
        publish(&record, &failures)?;
    }
    ensure!(failures.is_empty(), "the run has failed; its logs are beside the picture:{failures}");
    Ok(())
}

/// Returns the record of a new run, and the folder that keeps it.
fn measure(options: &Options) -> anyhow::Result<(Record, PathBuf)> {
    wait::catch_signals()?;
    let run = crate::prepare(&options.run)?;
    let setup = crate::describe(&run.remex, None, run.directory.path(), &options.run)?;
    run.show(&setup);
    let (rate, sustained_rate) = match options.rate {
        Some(rate) => (rate, None),
        None => measure_rate(&run).map(|rate| (rate / 2.0, Some(rate)))?,
    };
    let (seconds, keys) = (options.duration.as_secs_f64(), usize::try_from(run.scale(KEYS))?);
    let mut record = Record { setup, seconds, keys, rate, sustained_rate, ..Record::default() };
    let mut cluster = run.start(Store::Remex, None)?;
    if run.is_quick {
        record.is_quick = true;
        let line = format!("settings history-bytes 10MiB -e {}", cluster.addresses()[0]);
        output(Command::new(&run.remex).args(line.split(' ')))?;
    }
    let folder = Path::new(SCRATCH).join(output(Command::new("date").arg("+soak-%F-%H%M%S"))?);
    fs::create_dir_all(&folder).with_context(|| format!("creating {}", folder.display()))?;
    run.show(&format!(
        "{rate:.0} puts per second for {seconds} s; samples in {}",
        folder.display()
    ));
    Session { run: &run, cluster: &mut cluster, record: &mut record, folder: &folder }
        .run(options.kill_interval);
    let nodes = cluster.processes.nodes().iter();
    let logs: Vec<_> = nodes.map(|it| (format!("{}.log", it.name()), it.logs().stderr())).collect();
    // If the nodes have filled the disk, this makes space for the results.
    drop(cluster);
    save(&record, &folder)?;
    for (name, log) in logs {
        write(&folder.join(name), &log?)?;
    }
    Ok((record, folder))
}

/// Returns the overwrites per second of 64 clients in the second of two minutes, on a cluster of their own.
fn measure_rate(run: &Run) -> anyhow::Result<f64> {
    let time = run.time(60);
    run.show(&format!("measuring the sustained rate for {:?}", 2 * time));
    let cluster = run.start(Store::Remex, None)?;
    let keys = format!("--keys {} --value-bytes {VALUE_BYTES}", run.scale(KEYS));
    run.fill(&cluster, &keys)?;
    let report =
        run.bench(&cluster, Target::Grpc, &format!("put --clients 64 {keys}"), time, time)?;
    report.problems().iter().for_each(|problem| run.show(problem));
    report.check().context("measuring the sustained rate; --rate skips this step")?;
    report.figure("/ops_per_s")
}

fn save(record: &Record, folder: &Path) -> anyhow::Result<()> {
    write(&folder.join("samples.json"), &serde_json::to_string(record)?)
}

fn publish(record: &Record, failures: &str) -> anyhow::Result<()> {
    let mut block = format!("![Memory, disk, open files and p99 over one hour]({PICTURE})\n\n");
    block += &record.summarize();
    if !failures.is_empty() {
        block += &format!("\n**The run has failed:**\n{failures}\n");
    }
    let page = fs::read_to_string(PAGE).with_context(|| format!("reading {PAGE}"))?;
    write(&Path::new(PAGE).with_file_name(PICTURE), &chart::draw(record))?;
    write(Path::new(PAGE), &tables::insert(&page, COMMAND, &block))?;
    println!("wrote {PAGE} with its picture");
    Ok(())
}

/// Replaces a file in one step, so that a killed run leaves its last samples.
fn write(file: &Path, text: &str) -> anyhow::Result<()> {
    let temporary = file.with_extension("new");
    let result = fs::write(&temporary, text).and_then(|()| fs::rename(&temporary, file));
    result.with_context(|| format!("writing {}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_need_units_and_time_for_two_kills() {
        let read =
            |line: &str| Options::read(&line.split(' ').map(str::to_owned).collect::<Vec<_>>());
        let options = read("--duration 2m --quick").unwrap();
        assert_eq!((options.duration.as_secs(), options.kill_interval.as_secs()), (120, 5));
        for line in ["--duration 600", "--duration 9m", "--kill-every 0s", "--rate 0", "--rate"] {
            assert!(read(line).is_err(), "{line}");
        }
    }
}
