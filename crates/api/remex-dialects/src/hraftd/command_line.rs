//! The command line of `hraftd`.
//!
//! A node without `-join` creates a cluster. A node with `-join` sends a request to join to that member,
//! again and again until it is a member. hraftd sends the request once.

use remex_model::check_node_name;

use crate::command_line::address::Address;
use crate::command_line::go_flags::{Kind, Program, flag};
use crate::command_line::{
    CommandLine, JoinRequest, Machine, OptionNames, Plan, RunMode, UsageError, usage_error,
};

static PROGRAM: Program = Program {
    usage: "Usage: hraftd [options] <raft-data-path>",
    flags: &[
        flag("haddr", Kind::Text, "localhost:11000", "Set the HTTP bind address"),
        flag("id", Kind::Text, "", "Node ID. If not set, same as Raft bind address"),
        flag("inmem", Kind::Switch, "false", "Has no effect: Remex stores all data on disk"),
        flag("join", Kind::Text, "", "Set join address, if any"),
        flag("raddr", Kind::Text, "localhost:12000", "Set Raft bind address"),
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
    let path = read.rest.first().filter(|path| !path.is_empty());
    let path = path.ok_or_else(|| usage_error("No Raft storage directory specified"))?;
    let address = |name| {
        let text = read.get(name);
        text.parse::<Address>()
            .map_err(|why| usage_error(format!("-{name}: '{text}' is invalid: {why}")))
    };
    let (raft, http) = (address("raddr")?, address("haddr")?);
    if raft.overlaps(&http) {
        return Err(usage_error("-raddr and -haddr are the same port: choose two ports"));
    }
    let id = read.given("id").filter(|id| !id.is_empty()).unwrap_or(read.get("raddr"));
    check_node_name(id).map_err(|why| usage_error(format!("-id: '{id}' is invalid: {why}")))?;

    let mut plan = Plan::default();
    plan.set("name", id).set("data-dir", path);
    let join = read.get("join");
    if !join.is_empty() {
        plan.switch_on("wait");
        let request = join_request(join, &raft.advertised(machine), id)?;
        plan.run_mode = RunMode::ServeAndJoin(request);
    }
    plan.switch_on("single-port")
        .set("listen", raft.listen())
        .set("peer-advertise", raft.advertised(machine))
        .set("dialect", format!("hraftd={}", http.listen()));
    if read.is_on("inmem") {
        plan.remarks.push("-inmem has no effect: Remex stores all data on disk".to_owned());
    }
    plan.note_ignored("hraftd", &read.rest[1..]);
    Ok(plan)
}

/// Returns the request that hraftd sends to the member `join`.
fn join_request(join: &str, address: &str, id: &str) -> Result<JoinRequest, UsageError> {
    // Without a host, Go connects to this machine.
    let host = if join.starts_with(':') { "localhost" } else { "" };
    let node = format!("{host}{join}").parse();
    let node = node.map_err(|error| usage_error(format!("-join: {error}")))?;
    let body = serde_json::json!({ "addr": address, "id": id }).to_string();
    Ok(JoinRequest { node, path: "/join", body })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::{FakeMachine, arguments};

    fn read(line: &str) -> Result<Plan, UsageError> {
        plan(&arguments(line), &FakeMachine::default())
    }

    fn native(line: &str) -> String {
        read(line).unwrap().arguments()
    }

    #[test]
    fn h14_only_the_data_path_is_required() {
        assert_eq!(
            native("./node0"),
            "--name localhost:12000 --data-dir ./node0 --single-port --listen 127.0.0.1:12000 \
             --peer-advertise localhost:12000 --dialect hraftd=127.0.0.1:11000"
        );
        assert_eq!(read("./node0").unwrap().run_mode, RunMode::Serve);
    }

    #[test]
    fn h14_join_sends_the_request_of_hraftd() {
        let line = "-id node1 -haddr localhost:11001 -raddr localhost:12001 -join :11000 /tmp/n1";
        let plan = read(line).unwrap();
        assert_eq!(
            native(line),
            "--name node1 --data-dir /tmp/n1 --wait --single-port --listen 127.0.0.1:12001 \
             --peer-advertise localhost:12001 --dialect hraftd=127.0.0.1:11001"
        );
        let request = JoinRequest {
            node: "localhost:11000".parse().unwrap(),
            path: "/join",
            body: r#"{"addr":"localhost:12001","id":"node1"}"#.to_owned(),
        };
        assert_eq!(plan.run_mode, RunMode::ServeAndJoin(request));
    }

    #[test]
    fn h14_address_without_a_host_means_all_addresses() {
        let native = native("-haddr :11000 -raddr :12000 -id=n --inmem d");
        assert!(native.contains("--listen 0.0.0.0:12000 --peer-advertise MACHINE:12000"));
        assert!(native.ends_with("--dialect hraftd=0.0.0.0:11000"), "{native}");
    }

    #[test]
    fn h14_invalid_arguments_have_the_messages_of_hraftd() {
        for (line, is_from_flag_package, want) in [
            ("", false, "No Raft storage directory specified"),
            ("-id x", false, "No Raft storage directory specified"),
            ("-nope d", true, "Usage: hraftd [options]"),
            ("-haddr nowhere d", false, "-haddr: 'nowhere' is invalid: the port is missing"),
            ("-haddr :12000 d", false, "choose two"),
            ("-id a/b d", false, "-id: 'a/b' is invalid: a node name must be"),
            ("-join ftp://a d", false, "-join: "),
        ] {
            let failure = read(line).unwrap_err();
            assert_eq!(failure.is_from_flag_package, is_from_flag_package, "{line}");
            assert!(failure.message.contains(want), "{line}: {}", failure.message);
        }
    }

    #[test]
    fn h14_ignored_arguments_are_reported() {
        let plan = read("-inmem d -id late").unwrap();
        assert_eq!(plan.remarks.len(), 2, "{:?}", plan.remarks);
        assert!(plan.remarks[0].starts_with("-inmem has no effect"));
        assert!(plan.remarks[1].ends_with(": -id late"));
    }
}
