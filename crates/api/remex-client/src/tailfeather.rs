//! A client of TailFeather's API, with the operations and the rules of TailFeather's own client.
//! The crate `remex-dialects` exports the same type.
//!
//! - The client asks all known nodes for their view of the cluster. The view with the highest commit index
//!   names the leader.
//! - Requests go to the leader. The client follows redirects.
//! - The client retries a failed request up to three times. It retries a write only if the write was
//!   certainly not applied, unlike TailFeather's client.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::{
    Call, Client, Code, Endpoint, EndpointError, Error, Method, Options, Outcome, Response,
};

/// Pauses before the retries. Together they are longer than an election.
const PAUSES: [Duration; 3] =
    [Duration::from_millis(300), Duration::from_millis(600), Duration::from_millis(1_200)];

/// Maximum number of redirects that one attempt follows.
const REDIRECTS_MAX: usize = 5;

/// A client of one cluster by the API of TailFeather. For programs that used TailFeather's own client;
/// new programs can use [`Client`].
#[derive(Debug)]
pub struct TailFeatherClient {
    nodes: Mutex<Nodes>,
}

#[derive(Debug)]
struct Nodes {
    known: Vec<Client>,
    /// The node that served the last request.
    leader: Option<Client>,
}

/// An operation of a batch.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Operation<'a, T> {
    r#type: &'static str,
    key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a T>,
}

/// The fields of a response that the client uses.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Body {
    missing: bool,
    value: serde_json::Value,
    error: Option<String>,
}

/// The cluster as a node sees it.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Flock {
    current_leader: Option<String>,
    commit_index: u64,
    all_voting_nodes: Vec<Node>,
    promotable_nodes: Vec<Node>,
    non_voting_nodes: Vec<Node>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    name: String,
    /// The URL for clients; `None` if it is not known.
    uri: Option<String>,
}

impl Flock {
    /// Returns the URL of the leader, if it is known.
    fn leader(&self) -> Option<&str> {
        let leader = self.current_leader.as_ref()?;
        self.nodes().find(|node| node.name == *leader)?.uri.as_deref()
    }

    /// Returns all members.
    fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.all_voting_nodes.iter().chain(&self.promotable_nodes).chain(&self.non_voting_nodes)
    }
}

impl TailFeatherClient {
    /// Returns a client that knows the nodes at these URLs. It connects with the first request.
    ///
    /// # Errors
    /// Returns an error if there is no URL, or a URL is invalid.
    pub fn new<S: AsRef<str>>(urls: impl IntoIterator<Item = S>) -> Result<Self, Error> {
        let known: Vec<Client> =
            urls.into_iter().map(|url| node(url.as_ref())).collect::<Result<_, _>>()?;
        if known.is_empty() {
            return Err(Error::bad_request("a client needs at least one URL"));
        }
        Ok(Self { nodes: Mutex::new(Nodes { known, leader: None }) })
    }

    /// Sets a key.
    ///
    /// # Errors
    /// Returns an error if the value cannot be converted to JSON, exceeds a limit, or no leader accepts it in time.
    pub async fn set<T: Serialize>(&self, key: &str, value: &T) -> Result<(), Error> {
        self.write(Operation { r#type: "Add", key, value: Some(value) }).await
    }

    /// Reads a key from the leader. Returns `None` if the key does not exist.
    ///
    /// # Errors
    /// Returns an error if no leader responds in time.
    pub async fn get(&self, key: &str) -> Result<Option<serde_json::Value>, Error> {
        let call = Call::read("/tailfeather/key-val/read");
        let body: Body =
            self.send(&call.query("key", key).query("mode", "leader")).await?.json()?;
        Ok((!body.missing).then_some(body.value))
    }

    /// Removes a key, if it exists.
    ///
    /// # Errors
    /// Returns an error if no leader accepts the request in time.
    pub async fn remove(&self, key: &str) -> Result<(), Error> {
        self.write(Operation::<()> { r#type: "Del", key, value: None }).await
    }

    async fn write<T: Serialize>(&self, operation: Operation<'_, T>) -> Result<(), Error> {
        let body = serde_json::to_vec(&[operation]).map_err(|error| {
            Error::bad_request(format!("the value cannot be converted to JSON: {error}"))
                .caused_by(error)
        })?;
        let call = Call::write(Method::POST, "/tailfeather/key-val/batch");
        self.send(&call.header("content-type", "application/json").body(body)).await.map(drop)
    }

    /// Sends a request to the leader. Retries if that is safe and can help.
    async fn send(&self, call: &Call) -> Result<Response, Error> {
        let mut pauses = PAUSES.into_iter();
        loop {
            let error = match self.attempt(call).await {
                Ok(response) => return Ok(response),
                Err(error) => error,
            };
            self.lock().leader = None;
            match pauses.next() {
                Some(pause) if is_transient(&error) && call.may_repeat(error.outcome) => {
                    sleep(pause).await;
                }
                _ => return Err(error),
            }
        }
    }

    /// Sends a request to the leader once, and follows redirects.
    async fn attempt(&self, call: &Call) -> Result<Response, Error> {
        let mut node = self.leader().await?;
        let mut call = call.clone();
        for _ in 0..REDIRECTS_MAX {
            let response = node.once(&call).await?;
            let Some((url, path)) = redirect(&response) else {
                let response = check(&call, response)?;
                self.lock().leader = Some(node);
                return Ok(response);
            };
            node = self.known(&url)?;
            call = call.at(path);
        }
        let detail = format!("redirected more than {REDIRECTS_MAX} times");
        Err(Error::new(Code::BAD_RESPONSE, Outcome::NotApplied, detail))
    }

    /// Returns the leader, or a node that may know the leader.
    async fn leader(&self) -> Result<Client, Error> {
        let known = {
            let nodes = self.lock();
            if let Some(leader) = &nodes.leader {
                return Ok(leader.clone());
            }
            nodes.known.clone()
        };
        let requests: JoinSet<_> = known.into_iter().map(view).collect();
        let (mut views, mut failure) = (Vec::new(), None);
        for result in requests.join_all().await {
            match result {
                Ok(view) => views.push(view),
                Err(error) => failure = Some(error),
            }
        }
        let Some((node, flock)) = newest(views) else {
            return Err(failure.expect("a client knows at least one node"));
        };
        for url in flock.nodes().filter_map(|node| node.uri.as_deref()) {
            self.known(url)?;
        }
        flock.leader().map_or(Ok(node), |url| self.known(url))
    }

    /// Returns the node at a URL, and remembers the node.
    fn known(&self, url: &str) -> Result<Client, Error> {
        let node = node(url)?;
        let mut nodes = self.lock();
        if let Some(known) = nodes.known.iter().find(|known| known.endpoints().eq(node.endpoints()))
        {
            return Ok(known.clone());
        }
        nodes.known.push(node.clone());
        Ok(node)
    }

    fn lock(&self) -> MutexGuard<'_, Nodes> {
        // The list of nodes is valid even after a panic, so a poisoned lock can be used.
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns a client of one node, which does not retry.
fn node(url: &str) -> Result<Client, Error> {
    let endpoint: Endpoint = url
        .parse()
        .map_err(|error: EndpointError| Error::bad_request(error.to_string()).caused_by(error))?;
    Client::new(vec![endpoint], Options { retries: 0, ..Options::default() })
}

/// Asks a node for its view of the cluster.
async fn view(node: Client) -> Result<(Client, Flock), Error> {
    let call = Call::read("/tailfeather/admin/flock");
    let flock = check(&call, node.once(&call).await?)?.json()?;
    Ok((node, flock))
}

/// Returns the view with the highest commit index. Prefers a view that names the leader.
fn newest<T>(views: Vec<(T, Flock)>) -> Option<(T, Flock)> {
    views.into_iter().max_by_key(|(_, flock)| (flock.commit_index, flock.leader().is_some()))
}

/// Returns the node and the path of a redirect.
fn redirect(response: &Response) -> Option<(String, String)> {
    if !matches!(response.status, 302 | 307 | 308) {
        return None;
    }
    let location = response.headers.get("location")?.to_str().ok()?.strip_prefix("http://")?;
    let (node, path) = location.split_at(location.find('/')?);
    Some((node.to_owned(), path.to_owned()))
}

/// Returns an error for a response that reports a failure. A missing key is not a failure.
fn check(call: &Call, response: Response) -> Result<Response, Error> {
    let body: Body = serde_json::from_slice(&response.body).unwrap_or_default();
    let code = match response.status {
        200..300 => return Ok(response),
        404 if body.missing => return Ok(response),
        400 => "bad_request",
        403 => "denied",
        404 => "not_found",
        412 => "no_leader",
        429 => "overloaded",
        504 => "timeout",
        _ => "internal",
    };
    let outcome = match response.status {
        400..500 => Outcome::NotApplied,
        _ => call.outcome_after_sending(),
    };
    let detail = body.error.unwrap_or_else(|| {
        format!("{} responded with HTTP status {}", response.endpoint, response.status)
    });
    let mut error = Error::new(Code::from_server(code.to_owned()), outcome, detail);
    error.status = Some(response.status);
    error.problem.endpoint = response.endpoint;
    Err(error)
}

/// Returns whether a retry can succeed.
fn is_transient(error: &Error) -> bool {
    [Code::UNREACHABLE, Code::CONNECTION_LOST, Code::TIMEOUT].contains(&error.code)
        || error.status.is_some_and(|status| matches!(status, 412 | 429 | 500..))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flock(leader: Option<&str>, commit_index: u64) -> Flock {
        let json = serde_json::json!({
            "CurrentLeader": leader, "CommitIndex": commit_index,
            "AllVotingNodes": [{"Name": "One", "Uri": "http://one:1"}],
        });
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn newest_view_has_the_highest_commit_index_and_a_leader() {
        let views = vec![
            ("old", flock(Some("One"), 7)),
            ("without a leader", flock(None, 9)),
            ("new", flock(Some("One"), 9)),
            ("older", flock(None, 1)),
        ];
        assert_eq!(newest(views).unwrap().0, "new");
        assert!(newest::<()>(Vec::new()).is_none());
    }

    #[test]
    fn leader_without_a_url_is_unknown() {
        for (leader, url) in [
            ("\"One\"", Some("http://one:1")),
            ("\"Two\"", None),
            ("\"Three\"", None),
            ("null", None),
        ] {
            let text = format!(
                r#"{{"CurrentLeader":{leader},"CommitIndex":1,
                "AllVotingNodes":[{{"Name":"One","Uri":"http://one:1","More":1}}],
                "PromotableNodes":[{{"Name":"Two","Uri":null}}]}}"#
            );
            let flock: Flock = serde_json::from_str(&text).unwrap();
            assert_eq!(flock.leader(), url, "{leader}");
        }
    }
}
