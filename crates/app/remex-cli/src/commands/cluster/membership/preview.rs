//! `--dry-run` of the changes of a member and of the leader.

use remex_client::{Call, Member};
use remex_model::KeyRange;
use remex_model::auth::{Need, Verb};
use serde::Deserialize;

use crate::commands::dry_run;
use crate::commands::dry_run::rules::Access;
use crate::commands::transfer::counted;
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};

/// What happens to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Remove,
    Promote,
    Demote,
}

/// The cluster as the responding node sees it.
#[derive(Debug, Deserialize)]
struct View {
    members: Vec<Member>,
    #[serde(default)]
    problems: Vec<Problem>,
}

/// The reason why a member cannot take log entries.
#[derive(Debug, Deserialize)]
struct Problem {
    member: Option<String>,
    code: String,
    detail: String,
    hint: String,
}

impl View {
    async fn read(session: &Session<'_>, need: Need<'_>) -> Result<Self, Failure> {
        Access::read(session).await?.check(need)?;
        Ok(session.send(&Call::read("/v1/cluster")).await?.json()?)
    }

    fn find(&self, name: &str, session: &Session<'_>) -> Result<&Member, Failure> {
        let is_named = |it: &&Member| it.name == name || it.id.eq_ignore_ascii_case(name);
        let message = match self.members.iter().filter(is_named).collect::<Vec<_>>()[..] {
            [member] => return Ok(member),
            [] => format!("the cluster has no member {name}"),
            _ => format!("several members have the name {name}: use the id of one of them"),
        };
        let members = session.globals.suggest("cluster members");
        Err(Failure::new(Exit::NotFound, message).hint(format!("list the members: {members}")))
    }

    fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.role == "voter")
    }

    fn problem(&self, member: &Member) -> Option<&Problem> {
        self.problems.iter().find(|problem| problem.member.as_ref() == Some(&member.id))
    }

    /// Returns the consequence of taking the vote from a voter, or fails like the leader.
    fn without_vote(&self, leaving: &Member, is_forced: bool) -> Result<String, Failure> {
        let voters: Vec<&Member> = self.voters().filter(|it| it.id != leaving.id).collect();
        if voters.is_empty() {
            let message = format!("{} is the only voter", leaving.name);
            return Err(
                Failure::new(Exit::Protected, message).hint("add or promote another member first")
            );
        }
        // Voters with a full disk count unless a healthy voter leaves, so that the operator can replace them.
        let is_obstacle = |it: &&Problem| it.code != "disk_full" || self.problem(leaving).is_none();
        let problems = voters.iter().filter_map(|voter| self.problem(voter)).filter(is_obstacle);
        let problems: Vec<&str> = problems.map(|problem| problem.detail.as_str()).collect();
        let (working, needed) = (voters.len() - problems.len(), voters.len() / 2 + 1);
        let voters = counted(voters.len() as u64, "voter");
        let lost =
            format!("only {working} of {voters} could take writes, and a quorum needs {needed}");
        match working.checked_sub(needed) {
            Some(0) => Ok(format!("leave {voters}, and the next failure would stop all writes")),
            Some(margin) => Ok(format!("leave {voters}, of which {margin} more could fail")),
            None if is_forced => Ok(format!("stop all writes: {lost}")),
            None => Err(Failure::new(Exit::Protected, format!("{lost}; {}", problems.join("; ")))
                .hint("repair these members, or remove them first; --force changes the membership anyway")),
        }
    }
}

/// Prints what a change of a member would do.
pub(super) async fn change(
    session: &Session<'_>,
    action: Action,
    name: &str,
    is_forced: bool,
) -> Result<(), Failure> {
    let view = View::read(session, Need::Root).await?;
    let member = view.find(name, session)?;
    let Member { name, id, role, .. } = member;
    let is_voter = role == "voter";
    let mut actions = vec![match action {
        Action::Remove => format!("remove the {role} {name} ({id}) permanently, and stop its node"),
        Action::Promote if !is_voter => format!("make {name} a voter once it has caught up"),
        Action::Demote if is_voter => format!("make {name} a learner"),
        Action::Promote | Action::Demote => format!("keep {name} a {role}"),
    }];
    if is_voter && action != Action::Promote {
        actions.push(view.without_vote(member, is_forced)?);
        if member.leader {
            actions.insert(0, format!("transfer leadership from {name} to another voter"));
        }
    }
    dry_run::print(session.globals, &actions)
}

/// Prints what a transfer of leadership would do.
pub(super) async fn transfer(session: &Session<'_>, to: Option<&str>) -> Result<(), Failure> {
    let view = View::read(session, Need::Range(Verb::Admin, &KeyRange::all())).await?;
    let refused =
        |message: String, hint: &str| Err(Failure::new(Exit::Failure, message).hint(hint));
    let candidates = match to.map(|name| view.find(name, session)).transpose()? {
        Some(Member { name, leader: true, .. }) => {
            return dry_run::print(session.globals, &[format!("keep {name} the leader")]);
        }
        Some(Member { name, role, .. }) if role != "voter" => {
            let promote = session.globals.suggest(&format!("cluster promote {name}"));
            let message = format!("{name} is a learner, so it cannot become the leader");
            return refused(message, &format!("promote this member first: {promote}"));
        }
        Some(member) => vec![member],
        None => view.voters().filter(|voter| !voter.leader).collect(),
    };
    let fit = candidates.iter().filter(|member| view.problem(member).is_none());
    let fit: Vec<&str> = fit.map(|member| member.name.as_str()).collect();
    if !fit.is_empty() {
        let action = format!("transfer leadership to {}", fit.join(" or "));
        return dry_run::print(session.globals, &[action]);
    }
    match candidates.iter().find_map(|member| Some((&member.name, view.problem(member)?))) {
        Some((name, it)) => {
            refused(format!("{name} cannot become the leader: {}", it.detail), &it.hint)
        }
        None => refused(
            "the cluster has no other voter".to_owned(),
            "add or promote another member first",
        ),
    }
}
