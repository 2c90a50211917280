//! Runs the Raft tests in the folder `transcripts` of this crate. Each test is a text file with commands and
//! their expected output.
//!
//! A line that starts with `> ` is a command, and the lines below are its output. `transcripts/README.md`
//! lists the commands. This updates the output after a change of the protocol:
//!
//! ```text
//! REMEX_GOLDEN=write cargo test --workspace transcripts
//! ```

mod describe;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use super::*;

#[test]
#[expect(clippy::disallowed_methods, reason = "the runner reads transcripts and may rewrite them")]
fn transcripts_print_the_expected_output() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("transcripts");
    let rewrite = std::env::var_os("REMEX_GOLDEN").is_some();
    let index = std::fs::read_to_string(folder.join("README.md")).unwrap();
    let files = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path());
    let mut different = Vec::new();
    for path in files.filter(|path| path.extension().is_some_and(|extension| extension == "txt")) {
        let name = path.file_name().unwrap().to_str().unwrap();
        assert!(index.contains(&format!("({name})")), "README.md does not list {name}");
        let text = std::fs::read_to_string(&path).unwrap();
        let actual = run(&text);
        if rewrite {
            std::fs::write(&path, actual).unwrap();
        } else if actual != text {
            different.push(format!("{name} prints:\n\n{actual}"));
        }
    }
    assert!(different.is_empty(), "{}", different.join("\n\n"));
}

/// Runs the commands in the text file of a test. Returns the file with the new output.
fn run(text: &str) -> String {
    let mut runner = Runner::default();
    let mut out = String::new();
    let mut follows_output = false;
    for line in text.lines() {
        let command = line.strip_prefix("> ");
        if command.is_none() && follows_output && !line.starts_with('#') {
            continue;
        }
        if follows_output {
            out.push('\n');
        }
        writeln!(out, "{line}").unwrap();
        for line in command.map(|command| runner.run(command)).unwrap_or_default() {
            writeln!(out, "{line}").unwrap();
        }
        follows_output = command.is_some();
    }
    out
}

#[derive(Default)]
struct Runner {
    cluster: Cluster,
    /// The last printed status of each node.
    shown: BTreeMap<NodeId, Vec<String>>,
}

impl Runner {
    /// Runs a command. Returns what happened, and the status of the nodes for which it changed.
    fn run(&mut self, line: &str) -> Vec<String> {
        let (is_quiet, line) = match line.strip_prefix("quiet ") {
            Some(line) => (true, line),
            None => (false, line),
        };
        let words: Vec<&str> = line.split(' ').collect();
        self.execute(words[0], &words[1..]);
        let mut lines = self.cluster.take_transcript();
        lines.retain(|line| !is_quiet || line.contains(" responds to "));
        if words[0] == "wait" {
            lines.retain(|line| !line.contains(": heartbeat"));
        }
        for (&id, node) in &self.cluster.nodes {
            let now = describe::status(id, node);
            let before = self.shown.insert(id, now.clone()).unwrap_or_default();
            lines.extend(now.into_iter().filter(|line| !before.contains(line)));
        }
        if words[0] == "cluster" {
            lines.retain(|line| !line.contains(": members"));
        }
        lines
    }

    fn execute(&mut self, command: &str, words: &[&str]) {
        let cluster = &mut self.cluster;
        let nodes = || words.iter().map(|word| node_id(word)).collect::<Vec<_>>();
        let node = |at: usize| node_id(words[at]).get();
        match command {
            "cluster" => {
                *cluster = Cluster::new(words[0].parse().unwrap());
                cluster.is_plain_raft = true;
                if let ["leader", leader] = words[1..] {
                    cluster.time_out(&[node_id(leader)]);
                }
                cluster.transcript = Some(Transcript::default());
            }
            "shortcuts" => cluster.is_plain_raft = false,
            "mute" => cluster.muted = nodes(),
            "start" => cluster.join(node(0)),
            "timeout" => cluster.time_out(&nodes()),
            "tick" | "wait" => {
                let all: Vec<NodeId> = cluster.nodes.keys().copied().collect();
                let some = if words.len() > 1 { nodes_of(&words[1..]) } else { all };
                for _ in 0..words[0].parse().unwrap() {
                    some.iter().for_each(|id| cluster.handle(id.get(), Event::Tick));
                }
            }
            "put" => cluster.put(node(0), words[1]),
            "read" => {
                cluster.sequence += 1;
                let sequence = cluster.sequence;
                cluster.handle(node(0), Event::Read { sequence, ttl_ticks: 60 });
            }
            "change" | "force" => {
                let steps = words[1..].chunks(2).map(step).collect();
                cluster.change_by(node(0), steps, command == "force");
            }
            "transfer" => {
                cluster.handle(node(0), Event::Transfer { to: Some(node_id(words[1])) });
            }
            "exit" => {
                cluster.partition = nodes();
                let (peer, others) = (node_id(words[0]), cluster.nodes.keys().copied());
                for other in others.filter(|&id| id != peer).collect::<Vec<_>>() {
                    cluster.handle(other.get(), Event::PeerExited { peer });
                }
            }
            "partition" => cluster.partition = nodes(),
            "heal" => {
                cluster.partition.clear();
                cluster.muted.clear();
            }
            "stall" => cluster.stalled = nodes().pop(),
            "slow" => cluster.slow = nodes(),
            "sync" => cluster.sync(node(0)),
            "trim" => cluster.trim(node(0), words[1].parse().unwrap()),
            "install" => cluster.install(node(0), node(1)),
            "restart" => cluster.restart(node(0)),
            "damage" => {
                let first = Index(words[1].parse().unwrap());
                let disk = &mut cluster.node_mut(node(0)).disk;
                disk.entries.retain(|entry| entry.index < first);
                disk.hard_state.commit = disk.hard_state.commit.min(Index(first.get() - 1));
                cluster.restart(node(0));
            }
            other => panic!("unknown command {other}"),
        }
    }
}

fn node_id(word: &str) -> NodeId {
    NodeId(word.strip_prefix('n').and_then(|number| number.parse().ok()).expect(word))
}

fn nodes_of(words: &[&str]) -> Vec<NodeId> {
    words.iter().map(|word| node_id(word)).collect()
}

fn step(words: &[&str]) -> MemberChange {
    let id = node_id(words[1]);
    match words[0] {
        "add" => MemberChange::Add(member(id.get())),
        "add-learner" => MemberChange::Add(Member { promote: false, ..member(id.get()) }),
        "promote" => MemberChange::Promote(id),
        "demote" => MemberChange::Demote(id),
        "remove" => MemberChange::Remove(id),
        other => panic!("unknown step {other}"),
    }
}

/// Sorts messages that leave at the same moment by their target. The Raft library sends them in the order
/// of a hash map.
pub(super) fn sort_messages(effects: &mut [Effect]) {
    let target = |effect: &Effect| match effect {
        Effect::Send { to, .. } => Some(*to),
        _ => None,
    };
    for messages in effects.chunk_by_mut(|a, b| target(a).is_some() && target(b).is_some()) {
        messages.sort_by_key(target);
    }
}

/// The output of a Raft test since its last command.
#[derive(Default)]
pub(super) struct Transcript {
    lines: Vec<String>,
    /// Writes that clients still wait for: the number of the write, its value, and the node of the
    /// client.
    writes: BTreeMap<u64, (String, NodeId)>,
}

impl Cluster {
    /// Adds an effect of the consensus core to the output of the test.
    pub(super) fn note(&mut self, id: NodeId, effect: &Effect) {
        let Some(mut transcript) = self.transcript.take() else { return };
        transcript.lines.extend(describe::effect(self, id, effect));
        let done = match effect {
            Effect::Apply { entries } => {
                entries.iter().flat_map(describe::commands).map(|(it, _)| (it, "written")).collect()
            }
            Effect::ProposalExpired { sequence, sent: true } => {
                vec![(*sequence, "timeout, the write may still be applied")]
            }
            Effect::ProposalExpired { sequence, sent: false } => {
                vec![(*sequence, "timeout, the write was not applied")]
            }
            _ => Vec::new(),
        };
        for (sequence, response) in done {
            if transcript.writes.get(&sequence).is_some_and(|(_, asked)| *asked == id) {
                let (value, _) = transcript.writes.remove(&sequence).unwrap();
                let name = describe::name(id);
                transcript.lines.push(format!("{name} responds to put {value}: {response}"));
            }
        }
        if let Effect::Apply { entries } = effect {
            let run_id = self.nodes[&id].core.config.run_id;
            let changes = entries.iter().filter_map(describe::change);
            for _ in changes.filter(|change| change.id.run_id() == run_id) {
                transcript
                    .lines
                    .push(format!("{} responds to change: applied", describe::name(id)));
            }
        }
        self.transcript = Some(transcript);
    }

    fn take_transcript(&mut self) -> Vec<String> {
        self.transcript.as_mut().map(|it| std::mem::take(&mut it.lines)).unwrap_or_default()
    }

    /// The election timeouts of these nodes end at the same moment.
    fn time_out(&mut self, ids: &[NodeId]) {
        for id in ids {
            loop {
                let core = &self.nodes[id].core;
                assert_ne!(core.leadership().role, Role::Leader, "{id} has no election timeout");
                if core.raft.raft.election_elapsed + 1 >= core.election_timeout() {
                    break;
                }
                self.handle(id.get(), Event::Tick);
            }
        }
        self.handle_all(ids.iter().map(|&id| (id, Event::Tick)).collect());
    }

    fn put(&mut self, id: u64, value: &str) {
        self.sequence += 1;
        let sequence = self.sequence;
        let transcript = self.transcript.as_mut().expect("a cluster was started");
        transcript.writes.insert(sequence, (value.to_owned(), NodeId(id)));
        let command =
            Proposal::from(Op::put(Key::from("k"), Value::raw(value.to_owned()))).to_bytes();
        self.handle(id, Event::Propose { sequence, command, ttl_ticks: 60 });
    }
}
