//! `cargo xtask throughput`: measures Remex beside etcd, and writes the tables and the charts of docs/performance.md.
//!
//! Each part starts new clusters on this machine, and `remex bench` sends most of the loads. If a
//! step fails, the run continues without its figures, and the page names the failure. The program needs Linux.

#![expect(clippy::print_stdout, clippy::print_stderr, reason = "it shows its progress and results")]

mod chart;
mod cheap;
mod cluster;
mod distance;
mod failover;
mod grpc;
mod heartbeats;
mod kubernetes;
mod loads;
mod process;
mod proxy;
mod ranges;
mod renewals;
mod report;
mod results;
mod rounds;
mod run;
mod slow_disk;
mod soak;
mod sustained;
mod tables;
mod usage;
mod wait;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;
use std::{env, fs};

use anyhow::{Context, bail, ensure};

use cluster::ETCD_OPTIONS;
use process::{field, output, size_mb};
use results::Results;
use run::Run;

const USAGE: &str = "usage: cargo xtask throughput [OPTIONS]
  --etcd PATH        etcd [default: 3.7, which `dev/acceptance/install etcd` builds; without it, only Remex is measured]
  --program PATH     remex [default: build it with --release]
  --api-server PATH  kube-apiserver [default: that of `dev/acceptance/install kubernetes`]
  --only PART,...    run these parts, and keep the other results if the programs are the same;
                     `--only distance` needs no other results, and writes only its table and chart
  --quick            test the command with few keys; its figures mean nothing
  --size PERCENT     use this share of the keys, objects and rates [default: 100; with --quick, 1]
  --page FILE        where to write the tables, and the charts beside them
                     [default: docs/performance.md; with --quick or --size, without etcd or if
                     parts lack results, in target/comparison]
The data is in TMPDIR [default: /var/tmp], and needs 20 GB. The parts are:";

/// Has the results as JSON, and the page of a run that is not for the documentation.
const SCRATCH: &str = "target/comparison";

type Part = (&'static str, fn(&mut Run));

const PARTS: [Part; 14] = [
    ("sustained-large", sustained::large_values),
    ("sustained-small", sustained::small_values),
    ("heartbeats", heartbeats::measure),
    ("small-values", loads::small_values),
    ("large-values", loads::large_values),
    ("slow-disk", loads::slow_disk),
    ("lists", ranges::lists::measure),
    ("counts", ranges::counts::measure),
    ("renewals", renewals::measure),
    ("kubernetes", kubernetes::idle::measure),
    ("kubernetes-objects", kubernetes::objects::measure),
    ("failover", failover::measure),
    (distance::PART, distance::measure),
    ("cheap-machines", cheap::measure),
];

/// Also accepts the names of subjects that have no part of their own.
fn part_name(name: &str) -> String {
    match name {
        "memory" | "sizes" => "sustained-small",
        "listing" => "large-values",
        other => other,
    }
    .to_owned()
}

#[derive(Debug, Default)]
struct Options {
    program: Option<PathBuf>,
    etcd: Option<PathBuf>,
    api_server: Option<PathBuf>,
    page: Option<PathBuf>,
    only: Option<Vec<String>>,
    is_quick: bool,
    size_percent: Option<u64>,
}

impl Options {
    fn read(mut arguments: impl Iterator<Item = String>) -> anyhow::Result<Self> {
        let mut options = Self::default();
        while let Some(flag) = arguments.next() {
            let mut value = || arguments.next().with_context(|| format!("{flag} needs a value"));
            match flag.as_str() {
                "--program" => options.program = Some(value()?.into()),
                "--etcd" => options.etcd = Some(value()?.into()),
                "--api-server" => options.api_server = Some(value()?.into()),
                "--page" => options.page = Some(value()?.into()),
                "--only" => options.only = Some(value()?.split(',').map(part_name).collect()),
                "--size" => options.size_percent = Some(parse_size(&value()?)?),
                "--quick" => options.is_quick = true,
                _ => bail!("unknown option {flag}\n{}", usage()),
            }
        }
        for name in options.only.iter().flatten() {
            ensure!(PARTS.iter().any(|part| part.0 == name), "unknown part {name}\n{}", usage());
        }
        Ok(options)
    }

    fn size_percent(&self) -> u64 {
        self.size_percent.unwrap_or(if self.is_quick { 1 } else { 100 })
    }

    /// This part names its own setup on the page, so it can be newer than the other figures.
    fn is_only_distance(&self) -> bool {
        self.only.as_ref().is_some_and(|parts| parts == &[distance::PART])
    }

    /// Returns the first words of the page if the loads are not those that its tables name.
    fn warning(&self) -> Option<String> {
        if self.is_quick {
            return Some("**Quick run: the figures mean nothing.** ".to_owned());
        }
        match self.size_percent() {
            100 => None,
            percent => Some(format!("**The loads have only {percent}% of their stated size.** ")),
        }
    }
}

fn parse_size(text: &str) -> anyhow::Result<u64> {
    match text.parse() {
        Ok(percent @ 1..=100) => Ok(percent),
        _ => bail!("--size needs a whole number from 1 to 100, not {text}"),
    }
}

fn usage() -> String {
    format!("{USAGE}\n  {}", PARTS.map(|(name, _)| name).join(", "))
}

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    match &arguments[..] {
        [first, rest @ ..] if first == soak::COMMAND => return soak::run(rest),
        [first, directory] if first == slow_disk::PROBE => {
            return slow_disk::print_sync_times(Path::new(directory));
        }
        all if all.iter().any(|it| it == "--help" || it == "-h") => {
            println!("{}", usage());
            return Ok(());
        }
        _ => {}
    }
    let options = Options::read(arguments.into_iter())?;
    wait::catch_signals()?;
    let mut run = prepare(&options)?;
    let is_reduced = options.warning().is_some();
    let file = Path::new(SCRATCH).join(if is_reduced { "quick.json" } else { "results.json" });
    if options.only.is_some() {
        run.results.resume(&file);
    }
    let is_chosen =
        |part: &&Part| options.only.iter().all(|only| only.iter().any(|it| it == part.0));
    let is_whole = PARTS.iter().all(|part| is_chosen(&part) || run.results.has_part(part.0));
    let is_for_docs = (is_whole || options.is_only_distance()) && !is_reduced && run.etcd.is_some();
    let folder = Path::new(if is_for_docs { "docs" } else { SCRATCH });
    let page = options.page.clone().unwrap_or_else(|| folder.join("performance.md"));
    fs::create_dir_all(SCRATCH)?;
    let opened = fs::OpenOptions::new().create(true).append(true).open(&page);
    opened.with_context(|| format!("opening {}", page.display()))?;
    run.show(&run.results.setup);
    let parts: Vec<&Part> = PARTS.iter().filter(is_chosen).collect();
    for (number, (name, measure)) in parts.iter().enumerate() {
        run.show(&format!("part {} of {}: {name}", number + 1, parts.len()));
        run.results.begin_part(name);
        measure(&mut run);
        wait::check_interrupt()?;

        run.attempt("writing the results", |run| save(&run.results, &options, &file, &page));
    }
    blocks(&run.results, &options).iter().for_each(|(_, text)| println!("\n{text}"));
    run.show(&format!("wrote {} with its charts, and {}", page.display(), file.display()));
    let failures = run.results.failures().join(", ");
    ensure!(failures.is_empty(), "these parts have failed; repeat them with --only: {failures}");
    Ok(())
}

fn prepare(options: &Options) -> anyhow::Result<Run> {
    let remex =
        options.program.clone().context("--program PATH is missing: cargo xtask sets it")?;
    // dev/acceptance/install puts both programs there.
    let home = || env::home_dir().unwrap_or_default().join(".cache");
    let cache = env::var_os("XDG_CACHE_HOME").map_or_else(home, PathBuf::from);
    let installed = |path| cache.join("remex-acceptance").join(path);
    let etcd = options.etcd.clone().or(Some(installed("etcd-3.7/etcd")).filter(|it| it.is_file()));
    let api_server = options.api_server.clone();
    let api_server = api_server.unwrap_or_else(|| installed("kubernetes/conda/bin/kube-apiserver"));
    // `/tmp` is often in memory, where a sync takes no time.
    let parent = env::var_os("TMPDIR").unwrap_or_else(|| "/var/tmp".into());
    let directory = tempfile::Builder::new().prefix("remex-comparison-").tempdir_in(parent)?;
    let setup = describe(&remex, etcd.as_deref(), directory.path(), options)?;
    let results = Results::new(setup, format!("{:?}", fs::metadata(&remex)?.modified()?));
    Ok(Run {
        remex,
        etcd,
        api_server,
        is_quick: options.is_quick,
        size_percent: options.size_percent(),
        directory,
        begin: Instant::now(),
        results,
    })
}

/// Names the programs, their settings and the machine.
fn describe(
    remex: &Path,
    etcd: Option<&Path>,
    data: &Path,
    options: &Options,
) -> anyhow::Result<String> {
    let version = |program: &Path| {
        let text = output(Command::new(program).arg("--version"))?;
        let mut words = text.split_whitespace();
        let version = words.find(|word| word.starts_with(|first: char| first.is_ascii_digit()));
        anyhow::Ok(version.unwrap_or("of an unknown version").to_owned())
    };
    let etcd = etcd.map(version).transpose()?.map(|it| format!(" and etcd {it}"));
    let settings = etcd
        .as_ref()
        .map(|_| format!("\nRemex has its default settings, and etcd runs with `{ETCD_OPTIONS}`."));
    let file_system = output(Command::new("df").arg("--output=fstype").arg(data))?;
    Ok(format!(
        "{}Remex {}{} on {} cores ({}) with {:.0} GB of memory, {} and Linux {}.{}",
        options.warning().unwrap_or_default(),
        version(remex)?,
        etcd.unwrap_or_default(),
        std::thread::available_parallelism()?,
        field("/proc/cpuinfo", "model name").unwrap_or_else(|_| env::consts::ARCH.to_owned()),
        size_mb("/proc/meminfo", "MemTotal")? / 1e3,
        file_system.lines().last().unwrap_or_default(),
        output(Command::new("uname").arg("-r"))?.split('-').next().unwrap_or_default(),
        settings.unwrap_or_default(),
    ))
}

/// Returns the name and the text of each block that this run writes.
fn blocks(results: &Results, options: &Options) -> Vec<(&'static str, String)> {
    let mut blocks = tables::blocks(results).to_vec();
    if options.is_only_distance() {
        blocks.retain(|(name, _)| *name == distance::PART);
    }
    blocks
}

fn save(results: &Results, options: &Options, file: &Path, page: &Path) -> anyhow::Result<()> {
    fs::write(file, serde_json::to_vec_pretty(results)?)?;
    let mut text = fs::read_to_string(page)?;
    for (name, block) in blocks(results, options) {
        text = tables::insert(&text, name, &block);
    }
    fs::write(page, text)?;
    if !options.is_only_distance() {
        fs::write(page.with_extension("svg"), chart::draw(results))?;
    }
    Ok(fs::write(page.with_file_name(distance::chart::FILE), distance::chart::draw(results))?)
}
