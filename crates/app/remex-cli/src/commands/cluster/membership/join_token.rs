//! `remex cluster join-token`: creates a token with which a new node gets its certificate.

use std::time::Duration;

use clap::Args;
use remex_client::{Call, Method};
use remex_model::units;

use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Print a token with which a new node joins a cluster with TLS
#[derive(Debug, Args)]
#[command(after_help = "\
The new node needs no other file: it creates its key, gets its certificate, and joins. Until the
token expires, it admits any number of nodes, and every node can read all data. So keep the token
secret. One running member must have ca.key in its --tls directory.

A node that has lost its disk needs a valid token again. Start it with its usual command: it replaces
the stopped member of the same name.

Output formats: value (default): the token; json (the object of the API).

Examples:
  remex cluster join-token --cacert remex-tls/ca.crt > token
  remex cluster join-token --ttl 10m
  remex serve --name n4 --listen 10.0.0.4:7480 --peer-listen 10.0.0.4:7481 \\
      --join 10.0.0.1 --token-file token")]
pub(crate) struct JoinToken {
    /// Time after which the token expires; at most 7d
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = units::positive_duration)]
    ttl: Duration,
}

#[derive(serde::Deserialize)]
struct Created {
    token: String,
    expires: String,
}

impl JoinToken {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let call = Call::write(Method::POST, "/v1/cluster/join-tokens")
            .header("content-type", "application/json")
            .body(format!(r#"{{"ttl":"{}s"}}"#, self.ttl.as_secs()));
        let response = Requester::open(globals)?.send(&call).await?;
        if format == Format::Json {
            return output::document(&response.body);
        }
        let Created { token, expires } = response.json()?;
        output::line(&token)?;
        globals.note(&format!("The token expires at {expires}."));
        globals.note("On the new machine: remex serve --name NAME --join HOST --token-file FILE");
        Ok(())
    }
}
