//! The command line of `raft-example`, a small key/value store in Go that Remex imitates.
//!
//! Every node starts as the leader of its own cluster. A node gives up a cluster without writes when a
//! `/join` request adds the node to another cluster.

use remex_model::check_node_name;

use crate::command_line::address::{Address, port};
use crate::command_line::{CommandLine, Machine, OptionNames, Plan, UsageError, usage_error};

/// The options of `raft-example`, which are all required.
const OPTIONS: [&str; 3] = ["--node-id", "--raft-port", "--http-port"];

const HELP: &str = "\
Usage of raft-example:
  --node-id ID
    \tname of this node (required)
  --raft-port PORT
    \tport for the other nodes, on localhost (required)
  --http-port PORT
    \tport for clients, on all addresses (required)
The data is stored in ./data/raftID.
For nodes on several machines add: --listen 0.0.0.0:PORT --advertise http://HOST:PORT
PORT is the port of --raft-port. HOST is a name or address that the other machines can reach.
";

pub(crate) const COMMAND_LINE: CommandLine = CommandLine {
    help: || HELP.to_owned(),
    plan,
    has_option: |name| OPTIONS.iter().any(|option| option.strip_prefix("--") == Some(name)),
    option_names: OptionNames::new(&[]),
    has_limits: false,
};

/// Reads the arguments as the program does: the value of an option is the next argument, even if that is
/// an option. The last value of an option counts.
fn plan(arguments: &[String], machine: &dyn Machine) -> Result<Plan, UsageError> {
    let value = |name: &str| {
        let option = arguments.windows(2).rfind(|pair| pair[0] == name);
        option
            .map(|pair| pair[1].as_str())
            .filter(|value| !value.is_empty())
            .ok_or_else(|| usage_error(format!("Missing required parameter: {name}")))
    };
    let [id, raft, http] = [value("--node-id")?, value("--raft-port")?, value("--http-port")?];
    let invalid = |name, text, why| usage_error(format!("{name}: '{text}' is invalid: {why}"));
    check_node_name(id).map_err(|why| invalid("--node-id", id, why))?;
    let raft = Address::localhost(port(raft).map_err(|why| invalid("--raft-port", raft, why))?);
    let http = Address::any(port(http).map_err(|why| invalid("--http-port", http, why))?);
    if raft.overlaps(&http) {
        return Err(usage_error("--raft-port and --http-port are the same: choose two ports"));
    }
    let mut plan = Plan::default();
    plan.set("name", id)
        .set("data-dir", format!("data/raft{id}"))
        .switch_on("single-port")
        .set("listen", raft.listen())
        .set("peer-advertise", raft.advertised(machine))
        .set("dialect", format!("raft-example={}", http.listen()));
    let is_option = |at: usize| OPTIONS.contains(&arguments[at].as_str());
    let ignored =
        (0..arguments.len()).filter(|&at| !is_option(at) && (at == 0 || !is_option(at - 1)));
    plan.note_ignored("raft-example", &ignored.map(|at| &arguments[at]).collect::<Vec<_>>());
    Ok(plan)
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
    fn e1_documented_line_gives_a_plan() {
        assert_eq!(
            native("--node-id node1 --raft-port 2222 --http-port 8222"),
            "--name node1 --data-dir data/raftnode1 --single-port --listen 127.0.0.1:2222 \
             --peer-advertise localhost:2222 --dialect raft-example=0.0.0.0:8222"
        );
    }

    #[test]
    fn e1_error_names_the_first_missing_option() {
        for (line, name) in [
            ("", "--node-id"),
            ("--http-port 1 --raft-port 2", "--node-id"),
            ("--node-id a --http-port 1", "--raft-port"),
            ("--node-id a --raft-port 2", "--http-port"),
            ("--node-id=a --raft-port 2 --http-port 1", "--node-id"),
            ("--raft-port 2 --http-port 1 --node-id", "--node-id"),
        ] {
            let failure = read(line).unwrap_err();
            assert_eq!(failure.message, format!("Missing required parameter: {name}"), "{line}");
            assert!(!failure.is_from_flag_package);
        }
    }

    #[test]
    fn e1_value_of_an_option_is_the_next_argument() {
        let failure = read("--node-id --raft-port 2222 --http-port 8222").unwrap();
        assert_eq!(failure.settings[0], ("name", "--raft-port".to_owned()));
        assert!(native("--node-id a --raft-port 1 --raft-port 2 --http-port 3").contains(":2 "));
    }

    #[test]
    fn invalid_values_are_reported_with_the_options_of_the_program() {
        for (line, want) in [
            (
                "--node-id a/b --raft-port 1 --http-port 2",
                "--node-id: 'a/b' is invalid: a node name must be",
            ),
            (
                "--node-id a --raft-port x --http-port 2",
                "--raft-port: 'x' is invalid: the port must be",
            ),
            (
                "--node-id a --raft-port 1 --http-port 65536",
                "--http-port: '65536' is invalid: the port must be",
            ),
            ("--node-id a --raft-port 1 --http-port 1", "choose two ports"),
        ] {
            let failure = read(line).unwrap_err();
            assert!(failure.message.contains(want), "{}", failure.message);
        }
    }

    #[test]
    fn ignored_arguments_are_reported() {
        let plan = read("x --node-id a --raft-port 1 --http-port 2 --verbose").unwrap();
        assert_eq!(plan.remarks, ["raft-example ignores these arguments: x --verbose"]);
    }
}
