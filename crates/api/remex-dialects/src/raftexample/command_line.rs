//! The command line of `raftexample`.
//!
//! `--cluster` lists all nodes. The name of a node is its number in that list, from 1. Without `--join`,
//! the listed nodes create a cluster. With `--join`, the node waits until another node adds it.

use crate::command_line::address::{Address, port};
use crate::command_line::go_flags::{Kind, Program, flag};
use crate::command_line::{CommandLine, Machine, OptionNames, Plan, UsageError, usage_error};

static PROGRAM: Program = Program {
    usage: "Usage of raftexample:",
    flags: &[
        flag("cluster", Kind::Text, "http://127.0.0.1:9021", "comma separated cluster peers"),
        flag("id", Kind::Int, "1", "node ID"),
        flag("join", Kind::Switch, "false", "join an existing cluster"),
        flag("port", Kind::Int, "9121", "key-value server port"),
    ],
};

pub(crate) const COMMAND_LINE: CommandLine = CommandLine {
    help: || PROGRAM.help(),
    plan,
    has_option: |name| PROGRAM.has(name),
    option_names: OptionNames::new(&[]),
    has_limits: false,
};

fn plan(arguments: &[String], machine: &dyn Machine) -> Result<Plan, UsageError> {
    let read = PROGRAM.read(arguments)?;
    let urls = read.get("cluster");
    let peer =
        |url| peer(url).map_err(|why| usage_error(format!("-cluster: '{url}' is invalid: {why}")));
    let peers: Vec<Address> = urls.split(',').map(peer).collect::<Result<_, _>>()?;
    let id = read.get("id");
    let own = id.parse::<usize>().ok().and_then(|id| peers.get(id.checked_sub(1)?));
    let own = own.ok_or_else(|| {
        let count = peers.len();
        usage_error(format!("-id {id} is not one of the {count} nodes in -cluster {urls}"))
    })?;
    let http = read.get("port");
    let http =
        port(http).map_err(|why| usage_error(format!("-port: '{http}' is invalid: {why}")))?;
    let http = Address::any(http);
    if own.overlaps(&http) {
        let message = format!("-port and the port of node {id} in -cluster are the same");
        return Err(usage_error(format!("{message}: choose two ports")));
    }

    let mut plan = Plan::default();
    plan.set("name", id)
        .set("data-dir", format!("raftexample-{id}"))
        .set("snapshot-dir", format!("raftexample-{id}-snap"));
    if read.is_on("join") {
        plan.switch_on("wait");
    } else if peers.len() > 1 {
        let peers: Vec<String> = peers.iter().map(|peer| peer.advertised(machine)).collect();
        plan.set("join", peers.join(",")).switch_on("first-start");
    }
    plan.switch_on("single-port")
        .set("listen", own.listen())
        .set("peer-advertise", own.advertised(machine))
        .set("dialect", format!("raftexample={}", http.listen()));
    plan.note_ignored("raftexample", &read.rest);
    Ok(plan)
}

/// Reads a URL in `-cluster`.
fn peer(url: &str) -> Result<Address, String> {
    if url.starts_with("https://") {
        return Err("TLS is not supported yet; write http:// instead of https://".to_owned());
    }
    let address = url.strip_prefix("http://").ok_or("a URL must be http://HOST:PORT")?;
    let address: Address = address.strip_suffix('/').unwrap_or(address).parse()?;
    if address.is_any() {
        return Err("the other nodes cannot connect to this address".to_owned());
    }
    Ok(address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::{FakeMachine, RunMode, arguments};

    const THREE: &str = "http://127.0.0.1:12379,http://127.0.0.1:22379,http://127.0.0.1:32379";

    fn read(line: &str) -> Result<Plan, UsageError> {
        plan(&arguments(line), &FakeMachine::default())
    }

    fn native(line: &str) -> String {
        read(line).unwrap().arguments()
    }

    #[test]
    fn r8_defaults_create_a_cluster_of_one_node() {
        assert_eq!(
            native(""),
            "--name 1 --data-dir raftexample-1 --snapshot-dir raftexample-1-snap --single-port \
             --listen 127.0.0.1:9021 --peer-advertise 127.0.0.1:9021 \
             --dialect raftexample=0.0.0.0:9121"
        );
        assert_eq!(read("").unwrap().run_mode, RunMode::Serve);
    }

    #[test]
    fn r9_every_line_of_the_procfile_gives_a_plan() {
        assert_eq!(
            native(&format!("--id 2 --cluster {THREE} --port 22380")),
            "--name 2 --data-dir raftexample-2 --snapshot-dir raftexample-2-snap \
             --join 127.0.0.1:12379,127.0.0.1:22379,127.0.0.1:32379 --first-start --single-port \
             --listen 127.0.0.1:22379 --peer-advertise 127.0.0.1:22379 \
             --dialect raftexample=0.0.0.0:22380"
        );
    }

    #[test]
    fn r8_node_with_join_waits_until_it_is_added() {
        let line = format!("-id=4 -cluster={THREE},http://127.0.0.1:42379 -port=42380 -join");
        let native = native(&line);
        assert!(native.contains("--wait --single-port --listen 127.0.0.1:42379"), "{native}");
        assert!(!native.contains("--join"), "{native}");
    }

    #[test]
    fn r8_id_must_be_in_the_cluster_list() {
        for id in ["0", "4", "-1"] {
            let failure = read(&format!("--id {id} --cluster {THREE}")).unwrap_err();
            let want = format!("-id {id} is not one of the 3 nodes");
            assert!(failure.message.starts_with(&want), "{}", failure.message);
            assert!(!failure.is_from_flag_package);
        }
    }

    #[test]
    fn invalid_values_are_reported_with_the_options_of_the_program() {
        for (line, want) in [
            ("--cluster 127.0.0.1:1", "-cluster: '127.0.0.1:1' is invalid: a URL must be"),
            ("--cluster https://a:1", "TLS"),
            ("--cluster http://a", "the port is missing"),
            ("--cluster http://0.0.0.0:1", "cannot connect to"),
            ("--cluster http://a:1,", "'' is invalid: a URL must be"),
            ("--port 70000", "-port: '70000' is invalid: the port must be"),
            ("--port 9021", "choose two"),
        ] {
            let failure = read(line).unwrap_err();
            assert!(failure.message.contains(want), "{line}: {}", failure.message);
        }
        assert!(read("--prot 1").unwrap_err().is_from_flag_package);
        assert_eq!(read("x y").unwrap().remarks.len(), 1);
    }
}
