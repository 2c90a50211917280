//! `remex cluster add|remove|promote|demote|transfer`: changes of the membership and the leader.

use std::time::Duration;

use clap::Args;
use remex_client::{
    AddMember, Call, ChangeMember, Leader, Member, Outcome, Response, Transfer as TransferOptions,
};

use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::requester::{self, NodeAddress, Requester, request_timeout};
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};

/// Time limit of a membership change, if `--timeout` is not given. A node responds within 30 seconds.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(35);

/// Add a node to the cluster
#[derive(Debug, Args)]
#[command(after_help = "\
The node must run with --wait, or be the only node of a cluster without any write. The node joins as
a learner, which receives all writes but does not vote. Once the node has caught up, it becomes a
voter. Adding a member again changes nothing.

Output formats: value (default): name, id and role; json (the object of the API).

Examples:
  remex cluster add 10.0.0.4:7481
  remex cluster add http://10.0.0.4:7480
  remex cluster add 10.0.0.4:7481 --name n4
  remex cluster add 10.0.0.9:7481 --learner")]
pub(crate) struct Add {
    /// Peer address of the node (HOST:PORT), or its URL for clients (http://HOST:PORT)
    peer_addr: String,
    /// Refuse the node if it has another name
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Keep the node a learner
    #[arg(long)]
    learner: bool,
    /// Add the node even if too few voters could take writes for a quorum
    #[arg(long)]
    force: bool,
}

impl Add {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let requester = Requester::open(globals)?;
        let peer_address = match NodeAddress::parse(&self.peer_addr)? {
            NodeAddress::Client(node) => {
                requester.look_up(&node).await;
                requester::peer_address(
                    &requester.secured(node),
                    requester.time_left(request_timeout()),
                )
                .await?
            }
            NodeAddress::Peer(address) => address,
        };
        let add =
            AddMember { peer_address, name: self.name, learner: self.learner, force: self.force };
        let member = send(&requester, &add.call()).await?;
        if let Some(member) = member.filter(|member| member.role == "learner" && !self.learner) {
            globals.note(&format!(
                "{} is a learner and becomes a voter once it has caught up: remex cluster members",
                member.name
            ));
        }
        Ok(())
    }
}

// The arguments of `remove`, `promote` and `demote`. This is no doc comment, because clap would print a doc comment
// instead of the help of these commands.
#[derive(Debug, Args)]
pub(crate) struct Change {
    /// Name or id of the member
    #[arg(id = "member", value_name = "NAME")]
    name: String,
    /// Change the member even if too few voters could take writes for a quorum
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

/// What happens to a member.
#[derive(Clone, Copy, Debug)]
pub(super) enum Action {
    Remove,
    Promote,
    Demote,
}

impl Change {
    pub(super) async fn run(self, action: Action, globals: &Globals) -> Result<(), Failure> {
        let change = match action {
            Action::Remove => ChangeMember::remove(self.name),
            Action::Promote => ChangeMember::promote(self.name),
            Action::Demote => ChangeMember::demote(self.name),
        };
        let change = if self.force { change.force() } else { change };
        let requester = Requester::open(globals)?;
        let call = change.call();
        if self.dry_run.is_on {
            return dry_run::ask(&requester, call, Failure::from).await?.print(globals, &[]);
        }
        let Some(Member { name, pending, .. }) = send(&requester, &call).await? else {
            return Ok(());
        };
        let state = match (action, pending) {
            (Action::Remove, true) => "was removed from the cluster before its node had started",
            (Action::Remove, false) => "is no longer a member of the cluster, so its node stops",
            (Action::Promote, true) => "becomes a voter once its node has joined and caught up",
            (Action::Promote, false) | (Action::Demote, _) => return Ok(()),
        };
        globals.note(&format!("{name} {state}"));
        Ok(())
    }
}

/// Transfer leadership to another voter
#[derive(Debug, Args)]
#[command(after_help = "\
Without NAME, a preferred leader takes over, or else the voter with the shortest round trip to a
majority. The command returns once the new leader is elected. Requests in progress finish, and new
requests wait for the new leader.

If the setting preferred-leaders names only other voters, the leadership returns to one of them
after 10 s or more. To move it permanently, change that setting.

Output formats: value (default): name and term; json (the object of the API).

Examples:
  remex cluster transfer
  remex cluster transfer n2")]
pub(crate) struct Transfer {
    /// Name or id of the voter
    #[arg(id = "member", value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Transfer {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let (requester, call) =
            (Requester::open(globals)?, TransferOptions { to: self.name }.call());
        if self.dry_run.is_on {
            return dry_run::ask(&requester, call, Failure::from).await?.print(globals, &[]);
        }
        let response = request(&requester, &call).await?;
        if response.json::<serde_json::Value>().is_ok_and(|body| body["temporary"] == true) {
            let unset = globals.suggest("settings preferred-leaders --unset");
            globals.note(&format!(
                "the leadership will return to a preferred leader; to prevent that: {unset}"
            ));
        }
        if format == Format::Json {
            return output::document(&response.body);
        }
        let Leader { leader, name, term } = response.json()?;
        let name = output::on_a_line(&name.unwrap_or(leader), 80);
        output::line(&format!("{name} is now the leader, in term {term}"))
    }
}

/// Sends a membership change and prints the changed member. Returns the member, unless the output is JSON.
async fn send(requester: &Requester<'_>, call: &Call) -> Result<Option<Member>, Failure> {
    let format = output::choose(requester.globals.output, &[Format::Value, Format::Json])?;
    let response = request(requester, call).await?;
    if format == Format::Json {
        return output::document(&response.body).map(|()| None);
    }
    let member: Member = response.json()?;
    let name = output::on_a_line(&member.name, 80);
    output::line(&format!("{name} {} {}", member.id, member.role))?;
    Ok(Some(member))
}

async fn request(requester: &Requester<'_>, call: &Call) -> Result<Response, Failure> {
    requester.send_within(call, CHANGE_TIMEOUT).await.map_err(|error| {
        let is_unknown = error.status.is_none() && error.outcome == Outcome::Unknown;
        let failure = Failure::from(error);
        if !is_unknown {
            return failure;
        }
        let members = requester.globals.suggest("cluster members");
        failure
            .hint(format!("the membership change may have been applied; to check, run: {members}"))
    })
}
