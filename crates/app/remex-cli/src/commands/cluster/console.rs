//! `remex console`: serves the web console on loopback, with the credentials of this command.

use clap::Args;
use remex_client::console::LocalConsole;
use remex_client::{Call, Client};
use serde_json::json;

use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Serve the web console on this machine, with your certificate and token
#[derive(Debug, Args)]
#[command(after_help = "\
For a cluster that a browser cannot reach by itself, such as one that requires client certificates.
The command prints a link, and passes the requests of the browser to the nodes until you press
Ctrl-C.

It listens only on 127.0.0.1, and refuses other web sites. The link has a new secret at each start,
and gives all your permissions. Paste it into the browser, because other users can see the
arguments of a command.

Output formats: value (default): the link; json.

Examples:
  remex console
  remex console --context prod
  remex console --port 8080    # for: ssh -L 8080:127.0.0.1:8080 HOST")]
pub(crate) struct Console {
    /// The port on 127.0.0.1 [default: any free port]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
}

impl Console {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let requester = Requester::open_long(globals)?;
        check_nodes(&requester).await?;
        let port = self.port.unwrap_or(0);
        let options = command_options(&requester.client, globals)?;
        let console = LocalConsole::bind(port, requester.client.clone(), &options).await;
        let console = console.map_err(|error| {
            Failure::new(Exit::Failure, format!("cannot listen on 127.0.0.1:{port}: {error}"))
                .hint("omit --port, to take any free port")
        })?;
        match format {
            Format::Json => output::json(&json!({ "url": console.link() }))?,
            _ => output::line(console.link())?,
        }
        globals.note("Paste this link into your browser, and keep it secret. Ctrl-C ends it.");
        tokio::select! {
            never = console.serve() => match never {},
            () = requester.timed_out() => Ok(()),
        }
    }
}

/// Fails now for what the browser would show only as a broken page: a wrong address, a refused certificate, or an old node.
async fn check_nodes(requester: &Requester<'_>) -> Result<(), Failure> {
    match requester.send(&Call::read("/console/")).await {
        Ok(_) => Ok(()),
        Err(error) if error.status == Some(404) => {
            let message = format!("{} has no console", error.problem.endpoint);
            Err(Failure::new(Exit::Failure, message).hint(
                "check that this is the client port of a current release of Remex: remex status",
            ))
        }
        Err(error) => Err(error.into()),
    }
}

/// Returns the options with which the commands on the pages reach this cluster.
fn command_options(client: &Client, globals: &Globals) -> Result<String, Failure> {
    if let Some(context) = &globals.target()?.context {
        return Ok(format!("--context {}", shell::quoted(context)));
    }
    let endpoints: Vec<_> = client.endpoints().map(ToString::to_string).collect();
    Ok(format!("-e {}{}", shell::quoted(&endpoints.join(",")), globals.tls_arguments()))
}
