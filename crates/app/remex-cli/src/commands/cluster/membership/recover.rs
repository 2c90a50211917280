//! `remex cluster recover`: creates a new cluster from the data of one node, after a permanent loss of the quorum.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use remex::OpenError;
use remex::offline::{self, RespondingMember, Salvaged, Survivor};
use remex_input::resource::Exhausted;

use crate::commands::cluster::snapshot::restore::print_created;
use crate::commands::dry_run::{self, DryRun};
use crate::options::Globals;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Time limit for contacting the other members, all at the same time.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of lost keys that a salvage prints. Its report file has all.
const SHOWN_KEYS_MAX: usize = 200;

/// Create a new cluster from the data of one node, after the quorum was lost permanently
#[derive(Debug, Args)]
#[command(after_help = "\
Use this command only if more than half of the voters can never start again. First find the node
with the newest data: remex cluster compare DIR DIR...

Stop the node before the recovery. The data of this node becomes a cluster of one node with a new
cluster id. Writes that only the lost nodes had are lost. The directory `set-aside` keeps the
previous files. Other surviving nodes join the new cluster with empty data directories. Never
recover a second node.

With --salvage, the command also rescues the only node of a cluster whose files are damaged. It
saves what is readable, and lists the rest, also in the file `set-aside/losses`.

Prints what may be lost and asks for confirmation. Exit code 9 if the recovery was not confirmed or
is not needed: the node runs, it is the only voter, or other members still respond.
Output formats: value (default): the id of the new cluster; json.

Examples:
  remex cluster compare /var/lib/remex /mnt/n2/remex
  remex cluster recover --data-dir /var/lib/remex/data
  remex cluster recover --data-dir /var/lib/remex/data --yes
  remex cluster recover --data-dir /var/lib/remex/data --salvage --dry-run")]
pub(crate) struct Recover {
    /// Data directory of the node
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Recover the node even if it seems to need no recovery. The node must be stopped
    #[arg(long)]
    force: bool,
    /// Save what is readable of damaged files, and list what is not
    #[arg(long)]
    salvage: bool,
    #[command(flatten)]
    dry_run: DryRun,
}

impl Recover {
    pub(crate) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Value, Format::Json])?;
        let data_dir = shell::quoted(&self.data_dir.display().to_string());
        let inspected = self.inspect();
        let needs_salvage = match &inspected {
            // A lack of resources, such as space for temporary files, is no sign of damage.
            Ok(None) | Err(OpenError::Config(_)) => false,
            Err(OpenError::DataDir { source, .. }) if Exhausted::of(source).is_some() => false,
            // Without a salvage, the only voter would lose its whole log for one damaged entry.
            Ok(Some(it)) => it.damage.is_some() && (self.salvage || it.is_quorum(&[it.node])),
            Err(_) => self.salvage,
        };
        if needs_salvage
            && let Some(salvaged) = Salvaged::read(&self.data_dir).map_err(not_inspected)?
        {
            return self.install(Box::new(salvaged), &data_dir, format, globals).await;
        }
        match inspected.map_err(not_inspected)? {
            Some(survivor) => {
                self.check_others(&survivor, &data_dir).await?;
                consequences(&survivor).iter().for_each(|line| output::note_line(line));
                if !globals.yes && !self.dry_run.is_on {
                    ask(&survivor).await?;
                }
            }
            None if self.dry_run.is_on => {}
            None => output::note(
                "A previous recovery of this directory was interrupted and continues now.",
            ),
        }
        if self.dry_run.is_on {
            let action = format!("create a new cluster of one node from the data in {data_dir}");
            return dry_run::print(globals, &[action]);
        }
        let created = offline::recover(&self.data_dir)?;
        print_created(&created, &self.data_dir, format, globals)
    }

    fn inspect(&self) -> Result<Option<Survivor>, OpenError> {
        let Some(survivor) = offline::inspect(&self.data_dir)? else { return Ok(None) };
        offline::check_engine(&self.data_dir)?;
        Ok(Some(survivor))
    }

    async fn check_others(&self, survivor: &Survivor, data_dir: &str) -> Result<(), Failure> {
        if self.force {
            return Ok(());
        }
        let answering = offline::contact_members(survivor, CONTACT_TIMEOUT).await;
        check_lost(survivor, &answering, data_dir)?;
        check_lookups(survivor)
    }

    /// Shows the losses of a salvage, and completes it after a confirmation. `data_dir` is quoted for a shell.
    async fn install(
        &self,
        salvaged: Box<Salvaged>,
        data_dir: &str,
        format: Format,
        globals: &Globals,
    ) -> Result<(), Failure> {
        let survivor = salvaged.survivor().clone();
        self.check_others(&survivor, data_dir).await?;
        let Survivor { name, cluster, .. } = &survivor;
        output::note_line(&format!(
            "The files of {name} in cluster {cluster} are damaged. The result of a salvage:"
        ));
        for line in salvaged.report.describe(SHOWN_KEYS_MAX) {
            output::note_line(&format!("  {line}"));
        }
        if survivor.membership.len() > 1 {
            output::note_line("  LOST    acknowledged writes that only the other members have");
            output::note_line(&describe_salvaged_end(&survivor));
            output::note_line(&describe_others(&survivor));
        }
        if self.dry_run.is_on {
            let action =
                format!("create a new cluster of one node from the readable data in {data_dir}");
            return dry_run::print(globals, &[action]);
        }
        if !globals.yes {
            ask(&survivor).await?;
        }
        let is_locked = salvaged.report.is_locked();
        let (created, report) = salvaged.install()?;
        output::note_line(&format!(
            "The whole list is in {}, beside the damaged files.",
            report.display()
        ));
        print_created(&created, &self.data_dir, format, globals)?;
        if is_locked {
            output::note_line(&format!(
                "Once the node runs, get a token of root with: remex auth recover --data-dir {data_dir}"
            ));
        }
        Ok(())
    }
}

fn not_inspected(error: OpenError) -> Failure {
    match error {
        OpenError::Locked { .. } => {
            Failure::from(error).hint("stop the node only if `remex status` reports a lost quorum")
        }
        _ => error.into(),
    }
}

/// Returns an error if the node needs no recovery. `data_dir` is quoted for a shell.
fn check_lost(
    survivor: &Survivor,
    answering: &[RespondingMember],
    data_dir: &str,
) -> Result<(), Failure> {
    let Survivor { name, node, cluster, .. } = survivor;
    let refused = |message: String, hint: String| {
        let hint = format!("{hint}; to recover the node anyway, add --force");
        Err(Failure::new(Exit::Protected, format!("{message}; nothing was changed")).hint(hint))
    };
    let start = format!(
        "start the node with its usual command, such as: remex serve --name {name} --data-dir {data_dir}"
    );
    if survivor.is_quorum(&[*node]) && survivor.damage.is_none() {
        let message =
            format!("{name} is the only voter of cluster {cluster} and needs no recovery");
        return refused(message, start);
    }
    if let Some(other) = answering.iter().find(|other| other.cluster != *cluster) {
        let RespondingMember { member, cluster: its } = other;
        let message = format!(
            "{} at {} now belongs to the new cluster {its}: another node was recovered already",
            member.name, member.peer_address
        );
        let join = format!("remex serve --name {name} --join {}", member.peer_address);
        let hint = format!(
            "to join that cluster, move {data_dir} away, and start the node with its usual command \
             if that lists {}, or else with: {join}",
            member.name
        );
        return refused(message, hint);
    }
    let Some(first) = answering.first() else { return Ok(()) };
    let names: Vec<&str> = answering.iter().map(|other| other.member.name.as_str()).collect();
    let respond = if names.len() == 1 { "responds" } else { "respond" };
    let names = names.join(", ");
    let mut present: Vec<_> = answering.iter().map(|other| other.member.id).collect();
    present.push(*node);
    // The only voter gets here only with damage. A learner may have its data, but is no part of a quorum.
    if survivor.is_quorum(&present) && !survivor.is_quorum(&[*node]) {
        let message =
            format!("the quorum of cluster {cluster} is not lost: {names} still {respond}");
        // A member also responds while it waits for a quorum to repair its data.
        let hint = format!(
            "{start}; if it knows no other voter, add --join {}; if damaged data keeps the quorum \
             from returning, stop all nodes, and run: remex cluster compare {data_dir} DIR...",
            first.member.peer_address
        );
        return refused(message, hint);
    }
    let compare = format!("remex cluster compare {data_dir} DIR...");
    refused(
        format!(
            "{names} of cluster {cluster} still {respond} and may have newer writes than {name}"
        ),
        format!("stop {names}, then find the node with the newest data: {compare}"),
    )
}

/// Returns an error if failing name servers have prevented the contact with a member, which may be running.
fn check_lookups(survivor: &Survivor) -> Result<(), Failure> {
    for (member, _) in survivor.membership.members() {
        let Some(error) = remex_tls::dns::find_problem(&member.peer_address) else { continue };
        let message = format!("cannot find out whether {} still runs: {error}", member.name);
        if error.is_temporary() {
            let hint = "check the name servers in /etc/resolv.conf; to recover the node anyway, add --force";
            return Err(
                Failure::new(Exit::Protected, format!("{message}; nothing was changed")).hint(hint)
            );
        }
        // The name of a lost machine or container often vanishes with it.
        output::note_line(&format!("warning: {message}"));
    }
    Ok(())
}

async fn ask(survivor: &Survivor) -> Result<(), Failure> {
    let word = survivor.cluster.to_string();
    let question = format!("Type the id of the lost cluster ({word}) to continue: ");
    output::confirm(&question, &[&word], "nothing was changed").await
}

/// Returns lines about the data that the recovery keeps, and the data that it loses.
fn consequences(survivor: &Survivor) -> Vec<String> {
    let Survivor { name, node, cluster, commit, last_term, last, revision, .. } = survivor;
    let unconfirmed = match last.get().saturating_sub(commit.get()) {
        1 => "1 entry".to_owned(),
        count => format!("{count} entries"),
    };
    let mut lines = vec![
        format!(
            "The log of {name} ({node}) in cluster {cluster} ends with entry {last} of term {last_term}."
        ),
        format!("{name} has the store at revision {revision}. The recovery affects:"),
        format!("  kept  all entries up to {commit}, which are committed"),
        format!("  kept  {unconfirmed} after that, which may never have been acknowledged"),
        "  LOST  acknowledged writes that only the other members have".to_owned(),
    ];
    if let Some(damage) = &survivor.damage {
        lines.push(format!("  LOST  later writes of this node: {damage}"));
        lines.push("To keep the readable ones of these writes, add --salvage.".to_owned());
    }
    lines.push(describe_others(survivor));
    lines
}

/// Returns the position that `remex cluster compare` cannot read from damaged files.
fn describe_salvaged_end(survivor: &Survivor) -> String {
    let Survivor { name, last, last_term, .. } = survivor;
    format!(
        "Apart from these losses, {name} has all entries up to {last} of term {last_term}. Check \
         the other nodes with `remex cluster compare`: the highest last term is the newest, and \
         then the highest last entry."
    )
}

fn describe_others(survivor: &Survivor) -> String {
    let mut others: Vec<&str> = survivor
        .membership
        .members()
        .filter(|(member, _)| member.id != survivor.node)
        .map(|(member, _)| member.name.as_str())
        .collect();
    others.sort_unstable();
    let others = if others.is_empty() { "none".to_owned() } else { others.join(", ") };
    format!(
        "The other members ({others}) do not belong to the new cluster. Never start them with their \
         old data again: they would continue the old cluster beside the new one."
    )
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use remex_model::{ClusterId, Incarnation, Index, Member, Membership, NodeId, Revision, Term};

    use super::*;

    fn member(id: u64) -> Member {
        Member {
            id: NodeId(id),
            incarnation: Incarnation(id),
            name: format!("n{id}"),
            peer_address: format!("h{id}:7481"),
            client_url: String::new(),
            promote: true,
        }
    }

    /// Returns the data of node 1 in a cluster with this number of voters.
    fn survivor(voters: u64) -> Survivor {
        Survivor {
            name: "n1".to_owned(),
            node: NodeId(1),
            cluster: ClusterId(0xc1),
            membership: Arc::new(Membership::initial((1..=voters).map(member))),
            term: Term(7),
            commit: Index(90),
            last_term: Term(6),
            last: Index(95),
            revision: Revision(80),
            damage: None,
        }
    }

    #[test]
    fn consequences_list_kept_and_lost_writes() {
        let mut survivor = survivor(3);
        let text = consequences(&survivor).join("\n");
        for part in [
            "00000000000000c1",
            "entry 95 of term 6",
            "revision 80",
            "entries up to 90",
            "5 entries",
            "LOST",
            "n2, n3",
        ] {
            assert!(text.contains(part), "no {part:?} in {text}");
        }
        survivor.damage = Some("the log is gone".to_owned());
        assert!(consequences(&survivor).join("\n").contains("the log is gone"));
    }

    #[test]
    fn salvage_names_the_position_for_a_comparison() {
        assert!(describe_salvaged_end(&survivor(3)).contains("up to 95 of term 6"));
    }

    #[test]
    fn check_lost_refuses_node_that_needs_no_recovery() {
        let answers = |ids: &[u64], cluster| -> Vec<RespondingMember> {
            let answering =
                |&id| RespondingMember { member: member(id), cluster: ClusterId(cluster) };
            ids.iter().map(answering).collect()
        };
        let refused = |survivor: &Survivor, answering: &[RespondingMember], parts: &[&str]| {
            let failure = check_lost(survivor, answering, "/data").unwrap_err();
            assert_eq!(failure.exit, Exit::Protected);
            let text = format!("{} {}", failure.message, failure.hint.unwrap());
            for part in parts.iter().chain(&["--force", "nothing was changed"]) {
                assert!(text.contains(part), "no {part:?} in {text}");
            }
        };
        refused(&survivor(1), &[], &["only voter", "remex serve --name n1 --data-dir /data"]);
        refused(
            &survivor(3),
            &answers(&[2], 0xc1),
            &["not lost: n2 still responds;", "remex serve", "remex cluster compare"],
        );
        refused(
            &survivor(5),
            &answers(&[2, 4], 0xc1),
            &["not lost: n2, n4 still respond;", "remex serve", "--join h2:7481"],
        );
        refused(&survivor(5), &answers(&[2], 0xc1), &["n2", "remex cluster compare /data"]);
        refused(&survivor(3), &answers(&[2], 0xc2), &["recovered already", "--join h2:7481"]);
        assert_eq!(check_lost(&survivor(3), &[], "/data"), Ok(()));
        let damaged = Survivor { damage: Some("log".to_owned()), ..survivor(1) };
        refused(&damaged, &answers(&[2], 0xc1), &["stop n2", "remex cluster compare /data"]);
        assert_eq!(
            check_lost(&damaged, &[], "/data"),
            Ok(()),
            "the node cannot start with a damaged log"
        );
    }
}
