//! Shows why this node refuses clients: as findings, in `remex status`, and in the metric that the alerts use.
//!
//! A cause is active while its state lasts, such as an alarm, or shortly after it has refused a request. A new cause needs a
//! row in [`definitions`], and either a line in [`lasting`] or a call of `Service::record_refusal`.

mod definitions;
pub(crate) mod lasting;

use std::time::Instant;

use remex_input::shell::quoted;
use remex_model::monitor::Finding;
use remex_model::{Metric, MetricKind, MetricValue, Series};

use self::definitions::{Advice, DEFINITIONS, Definition, MEMBER, URL};
use crate::monitor::Monitor;
use crate::monitor::checks::{Check, critical_if};
use crate::shared::refusals::RECENT;
use crate::unpoisoned::read;

/// Returns all definitions. Those with an active cause come with a sentence about it.
fn examine(monitor: &Monitor) -> impl Iterator<Item = (&'static Definition, Option<String>)> {
    let (mut lasting, now) = (lasting::causes(monitor), Instant::now());
    DEFINITIONS.iter().map(move |definition| {
        let recent = monitor.node.requests.limits.refusals.recent(definition.cause, now);
        let recent =
            recent.filter(|_| !lasting::has_ended(&monitor.node, definition.cause)).map(|detail| {
                format!("A request was refused in the last {} s: {detail}.", RECENT.as_secs())
            });
        let sentences = lasting.remove(&definition.cause).into_iter().chain(recent);
        (definition, sentences.reduce(|state, request| format!("{state} {request}")))
    })
}

/// Returns the findings as root sees them.
pub(crate) fn findings(monitor: &Monitor) -> Vec<Finding> {
    let own = monitor.node.local.member();
    let findings = examine(monitor).filter_map(|(definition, cause)| {
        let (Advice { title, is_local, step, fix }, cause) = (definition.advice.as_ref()?, cause?);
        let finding = Check::Clients.finding(
            definition.code,
            is_local.then_some(own.name.as_str()),
            title.replace(MEMBER, &own.name),
            format!("{cause} {step}").trim_start(),
            fix.replace(URL, &quoted(&own.client_url)),
        );
        Some(critical_if(definition.is_critical, finding))
    });
    findings.collect()
}

/// Returns a finding as every user may see it. The cause of a refusal can name other users and their prefixes.
pub(crate) fn redact(mut finding: Finding) -> Finding {
    if finding.check == Check::Clients.name() {
        let definition = DEFINITIONS.iter().find(|it| it.code == finding.code);
        let advice = definition.and_then(|it| it.advice.as_ref());
        advice.map_or("", |it| it.step).clone_into(&mut finding.detail);
    }
    finding
}

/// Returns the gauge with all causes. Like other metrics, it waits for the lock of the state.
pub(super) fn metric(monitor: &Monitor) -> Metric {
    if let Some(replica) = monitor.node.requests.ready_replica() {
        monitor.reached_limits.update(&read(&replica.state));
    }
    let series = examine(monitor).map(|(definition, cause)| {
        let severity = if definition.is_critical { "critical" } else { "warning" };
        Series {
            labels: vec![("cause", definition.code.to_owned()), ("severity", severity.to_owned())],
            value: MetricValue::Number(f64::from(cause.is_some())),
        }
    });
    Metric {
        name: "remex_refusing",
        help: "1 if this node refuses some clients for this cause, or has done so in the last minute.",
        kind: MetricKind::Gauge,
        series: series.collect(),
    }
}
