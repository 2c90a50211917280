//! CPU time, thread switches and kind of build of the tested servers, from their metrics.

use std::time::Duration;

use futures_util::future::join_all;
use remex_client::Endpoint;

use super::connection::Connection;

/// Time limit for the metrics of one node.
const TIMEOUT: Duration = Duration::from_secs(1);

/// What the server processes have used since their start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ServerUsage {
    pub(crate) cpu_seconds: f64,
    pub(crate) thread_switches: f64,
}

impl ServerUsage {
    /// Returns the sum over all endpoints. Returns `None` if a node has not sent its metrics.
    pub(crate) async fn read(endpoints: &[Endpoint]) -> Option<Self> {
        let mut total = Self::default();
        for endpoint in endpoints {
            let text = tokio::time::timeout(TIMEOUT, metrics(endpoint)).await.ok()??;
            total.cpu_seconds += value(&text, "process_cpu_seconds_total")?;
            total.thread_switches += value(&text, "remex_thread_switches_total")?;
        }
        Some(total)
    }
}

/// Returns whether a node that sends its metrics runs a debug build.
pub(crate) async fn has_debug_node(endpoints: &[Endpoint]) -> bool {
    let requests =
        endpoints.iter().map(|endpoint| tokio::time::timeout(TIMEOUT, metrics(endpoint)));
    let is_debug =
        |line: &str| line.starts_with("remex_build_info{") && line.contains(r#"build="debug""#);
    join_all(requests).await.iter().flatten().flatten().any(|text| text.lines().any(is_debug))
}

async fn metrics(endpoint: &Endpoint) -> Option<String> {
    let request =
        format!("GET /metrics HTTP/1.1\r\n{}\r\n", super::connection::common_headers(endpoint));
    let mut connection = Connection::open(endpoint).await.ok()?;
    let head = connection.exchange(request.as_bytes(), true).await.ok()?;
    (head.status == 200).then(|| String::from_utf8_lossy(connection.body()).into_owned())
}

/// Returns the value of a metric without labels.
fn value(text: &str, name: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::value;

    #[test]
    fn metric_is_found_by_its_whole_name() {
        let text = "# HELP a_total x\na_total_more 1\na_total 2.5\n";
        assert_eq!(value(text, "a_total"), Some(2.5));
        assert_eq!(value(text, "a"), None);
    }
}
