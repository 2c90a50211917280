//! `remex as etcd --check`: reports what will differ from etcd, and what would stop the start. It changes nothing.
//! `--prepare` does the same, and keeps the converted data.

use remex_daemon::check::{self, AdoptionCheck, Rehearse};
use remex_daemon::settings::{Flags, Layers, LogFormat, shown};
use remex_migrate::adopt::{Progress, Rehearsal};
use serde::Serialize;

use super::given::Given;
use super::plan;
use super::table::Support;
use crate::commands::run::imitate::serve_options::ServeOptions;
use crate::commands::transfer::counted;
use crate::options::Globals;
use crate::process::logs::Logs;
use crate::stop::until_stopped;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// What differs if an option is not given.
const DEFAULTS: [(&str, &str); 5] = [
    ("quota-backend-bytes", "There is no quota. In etcd, it is 2 GiB."),
    (
        "auto-compaction-retention",
        "The history is limited in age and size. etcd keeps it until a client compacts it.",
    ),
    ("election-timeout", "The timeout is 750 ms. In etcd, it is 1000 ms."),
    ("watch-progress-notify-interval", "The interval is 5 s. In etcd, it is 10 minutes."),
    ("log-format", "The log is text. Since 3.5, etcd writes JSON."),
];

#[derive(Debug, Default, Serialize)]
struct Report {
    valid: bool,
    /// Whether the directory has data of etcd, and the command line lacks `--adopt`.
    needs_adopt: bool,
    /// Whether `--prepare` has kept the converted data.
    prepared: bool,
    #[serde(skip)]
    wants_preparation: bool,
    data: Vec<String>,
    differences: Vec<String>,
    ignored: Vec<String>,
    notes: Vec<String>,
    problems: Vec<String>,
}

pub(super) fn run(given: Given, options: &ServeOptions, globals: &Globals) -> Result<(), Failure> {
    let format = options.globals.output.or(globals.output);
    let format = output::choose(format, &[Format::Value, Format::Json])?;
    let level = "warn".parse().map_err(Failure::usage)?;
    let logs = Logs::start(&level, LogFormat::Text, output::is_colored(globals.color));
    let report = Report::of(given, options);
    if let Ok((_, queue)) = logs {
        queue.flush();
    }
    match format {
        Format::Json => output::json(&report)?,
        _ => output::write(report.text().as_bytes())?,
    }
    if report.valid {
        return Ok(());
    }
    let problems = counted(report.problems.len() as u64, "problem");
    Err(Failure::new(Exit::CheckFailed, format!("the check has found {problems}")))
}

impl Report {
    fn of(given: Given, options: &ServeOptions) -> Self {
        let mut report = Self {
            differences: describe(&given, Support::Differs),
            ignored: describe(&given, Support::Ignored),
            notes: given.remarks.clone(),
            problems: given.refusals().collect(),
            wants_preparation: given.is_on("prepare") && !given.is_on("check"),
            ..Self::default()
        };
        let defaults = DEFAULTS.iter().filter(|(name, _)| given.get(name).is_none());
        report.differences.extend(defaults.map(|(name, text)| format!("without --{name}: {text}")));
        if let Err(problem) = report.check_start(given, options) {
            report.problems.push(problem.message);
        }
        Self { valid: report.problems.is_empty(), ..report }
    }

    /// Checks a start with `--adopt`, so that the unchanged command line of etcd shows what the swap will do.
    fn check_start(&mut self, mut given: Given, options: &ServeOptions) -> Result<(), Failure> {
        let adopts = plan::with_options(&given, &options.flags)
            .is_ok_and(|(.., adoption)| adoption.is_some());
        given.values.insert("adopt", "true".to_owned());
        let (plan, etcd, adoption) = plan::with_options(&given, &options.flags)?;
        (self.notes, self.needs_adopt) = (plan.remarks, adoption.is_some() && !adopts);
        let layers = Layers::read(Flags(plan.settings), options.config.as_deref())?;
        if self.wants_preparation && adoption.is_none() {
            return Err(Failure::usage(
                "--data-dir has no data of etcd to prepare; use the same --data-dir as etcd",
            ));
        }
        let keeps = self.wants_preparation && self.problems.is_empty();
        let kind = if keeps { Rehearsal::Prepare } else { Rehearsal::Check };
        let rehearsal =
            adoption.as_ref().map(|adoption| AdoptionCheck { adoption, kind, supervise });
        let findings = check::run(&layers, Some(etcd), rehearsal);
        self.prepared = findings.is_prepared;
        self.data = findings.data;
        self.notes.extend(findings.notes);
        let problems = findings.problems.iter();
        self.problems
            .extend(problems.map(|it| Failure::from(shown::redacted(&layers, it)).message));
        Ok(())
    }

    fn text(&self) -> String {
        let sections = [
            ("Options that differ from etcd", &self.differences),
            ("Ignored options", &self.ignored),
            ("Notes", &self.notes),
            ("Data", &self.data),
            ("Problems", &self.problems),
        ];
        let sections = sections.iter().filter(|(_, lines)| !lines.is_empty());
        let sections =
            sections.map(|(title, lines)| format!("{title}:\n  {}\n\n", lines.join("\n  ")));
        let verdict = match (self.valid, self.needs_adopt) {
            (true, true) => "Remex can start with this configuration if you add --adopt. ",
            (true, false) => "Remex can start with this configuration. ",
            (false, _) => "",
        };
        let effect = match (self.prepared, self.wants_preparation) {
            (true, _) => {
                "The data is prepared. Prepare the other members too, then stop etcd and start Remex."
            }
            (false, true) => "Nothing was prepared.",
            (false, false) => "Nothing was changed.",
        };
        format!("{}{verdict}{effect}\n", sections.collect::<String>())
    }
}

/// Runs a rehearsal with progress on standard error, until it ends or a signal cancels it.
fn supervise(rehearse: &Rehearse<'_>) -> Result<Vec<String>, remex_daemon::Failure> {
    let ended = until_stopped(|is_canceled| rehearse(Progress::new(output::note, is_canceled)));
    ended.map_err(|failure| remex_daemon::Failure::other(failure.message))?
}

/// Returns one line for all given options that share a row of the table.
fn describe(given: &Given, support: Support) -> Vec<String> {
    let mut rows: Vec<(Vec<String>, &str)> = Vec::new();
    for (name, row) in given.options(support) {
        match rows.iter_mut().find(|(_, text)| *text == row.text) {
            Some((names, _)) => names.push(name),
            None => rows.push((vec![name], row.text)),
        }
    }
    rows.iter().map(|(names, text)| format!("{}: {text}", names.join(", "))).collect()
}
