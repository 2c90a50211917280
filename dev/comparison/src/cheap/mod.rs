//! A light load on cheap machines, during the events that cause the most background work.

mod machines;
mod members;

use std::process::Command;
use std::thread;
use std::time::Instant;

use anyhow::{Context, ensure};

use self::machines::{CLIENTS, Machines, host};
use self::members::{Members, leader, term};
use crate::cluster::{NODES, Store, Target};
use crate::process::output;
use crate::report::Report;
use crate::run::Run;
use crate::usage::Usage;

const ALL: [usize; NODES] = [0, 1, 2];
const KEYS: u64 = 80_000;
const PUTS_PER_SECOND: u64 = 300;

pub(crate) fn measure(run: &mut Run) {
    let has = |program| output(Command::new(program).arg("--version")).is_ok();
    if !(rustix::process::geteuid().is_root() && has("qemu-storage-daemon") && has("nbdfuse")) {
        return run.note(Target::Grpc, "this part needs root, `qemu-storage-daemon` and `nbdfuse`");
    }
    for store in run.stores() {
        run.attempt(&format!("{store:?}"), |run| Events { run, store, errors: 0 }.measure());
    }
}

struct Events<'a> {
    run: &'a mut Run,
    store: Store,
    errors: u64,
}

impl Events<'_> {
    fn measure(mut self) -> anyhow::Result<()> {
        let mut members = Members::create(self.run, self.store)?;
        members.start(&ALL)?;
        self.bench(&ALL, "get --fill --duration 1ms --timeout 60s")?;
        members.processes = Default::default();
        ALL.iter().try_for_each(|member| members.machines.limit(*member))?;

        let begin = Instant::now();
        members.start(&ALL)?;
        self.record("start.seconds", begin.elapsed().as_secs_f64());
        let first_term = term(0)?;
        self.during("cold", &ALL, 30, || Ok(()))?;
        self.during("steady", &ALL, 90, || Ok(()))?;
        self.during("backup", &ALL, 45, || members.back_up(leader()?))?;

        let mut order = ALL;
        order.rotate_left(leader()?);
        let [others @ .., absent] = order;
        members.processes[absent] = None;
        self.during("absence", &others, 60, || Ok(()))?;
        self.during("return", &others, 30, || members.start(&[absent]))?;
        self.record("elections", term(0)? - first_term);
        self.record("errors", self.errors as f64);
        Ok(())
    }

    /// Repeats a load of `seconds` until the event has ended, and records the worst one.
    fn during(
        &mut self,
        name: &str,
        members: &[usize],
        seconds: u64,
        event: impl FnOnce() -> anyhow::Result<()> + Send,
    ) -> anyhow::Result<()> {
        let duration_ms = self.run.time(seconds).as_millis();
        let load = format!(
            "put --clients 256 --rate {PUTS_PER_SECOND} --duration {duration_ms}ms --timeout 5s"
        );
        let mut reports = Vec::new();
        let took = thread::scope(|scope| {
            let begin = Instant::now();
            let event = scope.spawn(move || event().map(|()| begin.elapsed()));
            while reports.is_empty() || !event.is_finished() {
                reports.push(self.bench(members, &load)?);
            }
            event.join().ok().context("the event has panicked")?
        })?;
        self.record(&format!("{name}.seconds"), took.as_secs_f64());
        for quantile in ["p50", "p99"] {
            let mut worst: f64 = 0.0;
            for report in &reports {
                worst = worst.max(report.figure(&format!("/latency_ms/{quantile}"))?);
            }
            self.record(&format!("{name}.{quantile}"), worst);
        }
        self.errors += reports.iter().flat_map(Report::errors).map(|(_, count)| count).sum::<u64>();
        Ok(())
    }

    fn bench(&self, members: &[usize], load: &str) -> anyhow::Result<Report> {
        let endpoints =
            Vec::from_iter(members.iter().map(|it| format!("{}:2379", host(*it)))).join(",");
        let keys = self.run.scale(KEYS);
        let line = format!(
            "bench {load} --keys {keys} --value-bytes 4096 --protocol grpc --warmup 0ms -o json -e {endpoints}"
        );
        // Failed requests change the exit code, but they are a result.
        let ended = Machines::command(CLIENTS, &self.run.remex).args(line.split(' ')).output()?;
        crate::wait::check_interrupt()?;
        let stderr = String::from_utf8_lossy(&ended.stderr).into_owned();
        ensure!(!ended.stdout.is_empty(), "`remex {line}`: {stderr}");
        Ok(Report { json: serde_json::from_slice(&ended.stdout)?, stderr, usage: Usage::default() })
    }

    fn record(&mut self, figure: &str, value: f64) {
        self.run.record(&format!("cheap-machines.{figure}"), self.store.grpc(), value);
    }
}
