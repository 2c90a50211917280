//! `remex elect`: takes part in an election, or follows it.

use std::time::Duration;

use clap::Args;
use remex_client::{Lock, LockKey, Loss};
use remex_model::units;
use serde_json::json;

use super::lock::signals::Signals;
use super::lock::{REMOVED, holder_name, release, with_problem};
use crate::options::Globals;
use crate::requester::Requester;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};

/// Become the leader of a group of processes, or follow its leaders
#[derive(Debug, Args)]
#[command(after_help = "\
Waits until this process is the leader, prints its value, and leads until it gets SIGTERM or Ctrl-C.
At most one process at a time leads the election NAME.

With --observe, prints the value of the current leader, and then of each new leader.

With --timeout, the command ends after this time: with exit code 0 if it leads or observes, and with
exit code 4 if another process still leads.

Exit code 1 if the leadership is lost because the cluster does not confirm it. The process then exits
before another process can lead.
Output formats: value (default), ndjson (key, lease, fencing revision and value).

Examples:
  remex elect scheduler --value http://10.0.0.1:8080
  remex elect scheduler --observe
  remex elect scheduler --observe -o ndjson")]
pub(crate) struct Elect {
    /// The name of the election
    name: String,
    /// Text that other processes see while this process leads [default: host name and process id]
    #[arg(long, value_name = "V")]
    value: Option<String>,
    /// Time after which another process can lead if this process or its machine fails
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = units::positive_duration)]
    ttl: Duration,
    /// Print each leader, without becoming the leader
    #[arg(long, conflicts_with_all = ["value", "ttl"])]
    observe: bool,
}

impl Elect {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Ndjson])?;
        let requester = Requester::open_long(globals)?;
        if self.observe {
            return observe(&requester, &self.name, format).await;
        }
        let mut signals = Signals::listen()?;
        let value = self.value.unwrap_or_else(holder_name);
        let wait = requester.time_left(Duration::MAX);
        let lock = Lock { wait, ttl: self.ttl, value: value.clone() };
        let guard = signals.take_lock(&requester.client, &self.name, &lock).await?;
        let (key, lease) = (guard.key().to_owned(), guard.lease().to_owned());
        print(&LockKey { key, lease, revision: guard.revision(), value }, format)?;
        tokio::select! {
            _signal = signals.next() => {}
            () = requester.timed_out() => {}
            loss = guard.wait_for_loss(guard.ttl() / 3) => {
                if loss == Loss::Removed {
                    let message = format!("this process no longer leads, because {REMOVED}");
                    return Err(Failure::new(Exit::Failure, message));
                }
                let message =
                    with_problem("the cluster does not confirm that this process leads", &guard);
                return Err(Failure::new(Exit::Failure, message)
                    .hint(format!("check the cluster: {}", globals.suggest("status"))));
            }
        }
        release(guard, &requester).await;
        Ok(())
    }
}

/// Prints the current leader and all later ones, until `--timeout`.
async fn observe(requester: &Requester<'_>, name: &str, format: Format) -> Result<(), Failure> {
    // The first request fails if the cluster is not available. Later, the client waits for the cluster.
    let mut leader = requester.begin(|| requester.client.lock_state(name)).await?.holder;
    loop {
        if let Some(leader) = &leader {
            print(leader, format)?;
        }
        let after = leader.map_or(0, |leader| leader.revision);
        leader = tokio::select! {
            next = requester.client.next_holder(name, after) => Some(next?),
            () = requester.timed_out() => return Ok(()),
        };
    }
}

fn print(leader: &LockKey, format: Format) -> Result<(), Failure> {
    if format == Format::Value {
        return output::line(&output::on_a_line(&leader.value, usize::MAX));
    }
    let LockKey { key, lease, revision, value } = leader;
    output::json(&json!({ "key": key, "lease": lease, "revision": revision, "value": value }))
}
