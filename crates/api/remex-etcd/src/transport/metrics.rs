//! The metrics of RPCs, with the names and labels of etcd. As there, calls through the gateway count too.
//!
//! All labels come from the table of RPCs.

use remex_model::{Metric, MetricKind, MetricValue, NodeRole, Series};
use remex_server::MetricSource;

use super::table::{Function, RPCS, Rpc};
use crate::api::{Api, VERSION};
use crate::rpc_metrics::{Counter, RpcMetrics};
use crate::space;
use crate::status::Code;

impl MetricSource for Api {
    fn metrics(&self) -> Vec<Metric> {
        let RpcMetrics { calls, received_bytes, sent_bytes } = &*self.rpc_metrics;
        let (mut started, mut handled, mut durations) = (Vec::new(), Vec::new(), Vec::new());
        for (rpc, calls) in RPCS.iter().zip(calls) {
            let count = |code, counter: &Counter| Series {
                labels: labels(rpc, code),
                value: MetricValue::Number(counter.get()),
            };
            // A rate misses the first failures unless their series has been 0 before. RPCs that no client uses save these series.
            let is_used = calls.started.get() > 0.0;
            let codes = Code::ALL.into_iter().filter(|code| is_used || *code == Code::Ok);
            handled.extend(codes.map(|code| count(Some(code), &calls.handled[code as usize])));
            started.push(count(None, &calls.started));
            if is_used && !rpc.waits_for_clients {
                durations
                    .push(Series { labels: labels(rpc, None), value: calls.durations.value() });
            }
        }
        let version = Series {
            labels: vec![("server_version", VERSION.to_owned())],
            value: MetricValue::Number(1.0),
        };
        let is_learner = self.admin().status().role == NodeRole::Learner;
        let metric = |name, help, kind, series| Metric { name, help, kind, series };
        vec![
            metric(
                "grpc_server_started_total",
                "Calls that have begun.",
                MetricKind::Counter,
                started,
            ),
            metric(
                "grpc_server_handled_total",
                "Calls that have ended.",
                MetricKind::Counter,
                handled,
            ),
            metric(
                "grpc_server_handling_seconds",
                "Duration of calls.",
                MetricKind::Histogram,
                durations,
            ),
            Metric::counter(
                "etcd_network_client_grpc_received_bytes_total",
                "Size of the requests of etcd clients.",
                received_bytes.get(),
            ),
            Metric::counter(
                "etcd_network_client_grpc_sent_bytes_total",
                "Size of the responses to etcd clients.",
                sent_bytes.get(),
            ),
            Metric::gauge(
                "etcd_server_quota_backend_bytes",
                "The quota, or else the size at which the disk is full.",
                space::limit_bytes(self) as f64,
            ),
            metric(
                "etcd_server_version",
                "The version of etcd that this node reports.",
                MetricKind::Gauge,
                vec![version],
            ),
            Metric::gauge(
                "etcd_server_is_learner",
                "1 if this node is a learner.",
                is_learner.into(),
            ),
        ]
    }
}

/// Returns the labels in the order of etcd, because some programs search the text.
fn labels(rpc: &Rpc, code: Option<Code>) -> Vec<(&'static str, String)> {
    let (service, method) = rpc.path[1..].split_once('/').unwrap_or_default();
    let kind = match rpc.function {
        Function::Unary(_) => "unary",
        Function::Streaming(_) if rpc.streams_requests => "bidi_stream",
        Function::Streaming(_) => "server_stream",
    };
    let code =
        code.map(|code| if code == Code::Ok { "OK".to_owned() } else { format!("{code:?}") });
    let rest = [("grpc_method", method), ("grpc_service", service), ("grpc_type", kind)];
    code.map(|code| ("grpc_code", code))
        .into_iter()
        .chain(rest.map(|(name, value)| (name, value.to_owned())))
        .collect()
}
