//! The command line of `raft`, a key/value store in Go that Remex imitates.
//!
//! A node reads the addresses of its peers from a cluster file (`--join-mode=cluster-file`), or in Kubernetes from the
//! labels of the pod (`--join-mode=k8s`). The documentation of the store `raft` calls some options required, and also
//! gives defaults for them. Remex requires these options. The environment variables of the container image of `raft`
//! replace missing options.

mod config_file;
mod flags;
mod pod;

use std::path::{Path, PathBuf};

use remex_input::lookup;
use remex_input::path::expand_home;
use remex_input::text;
use remex_model::check_node_name;

use self::flags::PROGRAM;
use crate::command_line::address::{Address, port};
use crate::command_line::go_flags::Arguments;
use crate::command_line::{CommandLine, Machine, OptionNames, Plan, UsageError, usage_error};

pub(crate) const COMMAND_LINE: CommandLine = CommandLine {
    help: || PROGRAM.help() + VARIABLES,
    plan,
    has_option: |name| PROGRAM.has(name),
    option_names: OptionNames::new(&[]),
    has_limits: false,
};

const VARIABLES: &str = "\
Environment variables replace missing flags: NODE_ID for -id, CLUSTER_CONFIG_PATH for
-cluster-config-path, RUNNING_IN_K8S_ENV for -join-mode=k8s.
";

/// Maximum size of the configuration file, and of the labels of a pod.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

fn plan(arguments: &[String], machine: &dyn Machine) -> Result<Plan, UsageError> {
    let mut plan = Plan::default();
    let options = Options::read(arguments, machine, &mut plan)?;
    let id = options.required("id")?;
    check_node_name(&id).map_err(|why| options.invalid("id", &id, &why))?;
    let (api, rpc) = (options.port("api-port")?, options.port("rpc-port")?);
    if api == rpc {
        let [api, rpc] = ["api-port", "rpc-port"].map(|name| options.shown(name));
        return Err(usage_error(format!("{api} and {rpc} are the same: choose two ports")));
    }
    plan.set("name", &id);
    set_folders(&mut plan, &options)?;
    plan.set("listen", Address::any(api).listen()).set("peer-listen", Address::any(rpc).listen());
    let in_pod = machine.variable("RUNNING_IN_K8S_ENV").is_some();
    let usual = if in_pod { "k8s" } else { "cluster-file" };
    match options.arguments.given("join-mode").unwrap_or(usual) {
        "cluster-file" => {
            let path = options.path("cluster-config-path")?;
            plan.set("cluster-file", path).switch_on("first-start");
        }
        "k8s" => {
            let folder = options.optional("cluster-config-path");
            let folder = folder.unwrap_or_else(|| "/etc/podinfo".to_owned());
            pod::set_peers(&mut plan, Path::new(&folder), &id, (api, rpc))?;
        }
        other => {
            return Err(options.invalid(
                "join-mode",
                other,
                "the mode must be cluster-file or k8s",
            ));
        }
    }
    set_times(&mut plan, &options)?;
    Ok(plan)
}

/// The options of the imitated store `raft`, from the command line or from the configuration file.
struct Options<'a> {
    arguments: Arguments,
    /// The path of the configuration file. If it is given, all other command line options have no effect.
    file: Option<String>,
    machine: &'a dyn Machine,
}

impl<'a> Options<'a> {
    fn read(
        arguments: &[String],
        machine: &'a dyn Machine,
        plan: &mut Plan,
    ) -> Result<Self, UsageError> {
        let arguments = PROGRAM.read(arguments)?;
        plan.note_ignored("raft", &arguments.rest);
        let Some(file) = arguments.given("config-file").filter(|file| !file.is_empty()) else {
            return Ok(Self { arguments, file: None, machine });
        };
        let ignored = arguments.names().filter(|name| *name != "config-file");
        let ignored: Vec<String> = ignored.map(|name| format!("--{name}")).collect();
        plan.note_ignored("raft with --config-file", &ignored);
        Ok(Self { arguments: config_file::read(file, plan)?, file: Some(file.to_owned()), machine })
    }

    /// Returns the value of an option, or that of its environment variable.
    fn optional(&self, name: &str) -> Option<String> {
        let given = self.arguments.given(name).filter(|text| !text.is_empty()).map(str::to_owned);
        given.or_else(|| self.machine.variable(variable(name)?))
    }

    fn required(&self, name: &str) -> Result<String, UsageError> {
        self.optional(name).ok_or_else(|| {
            let variable = variable(name).map(|it| format!(" (or the environment variable {it})"));
            let variable = variable.unwrap_or_default();
            usage_error(match &self.file {
                None => format!("Missing required flag: --{name}{variable}"),
                Some(file) => format!("{file} has no {}{variable}", config_file::key(name)),
            })
        })
    }

    fn path(&self, name: &str) -> Result<String, UsageError> {
        let text = self.required(name)?;
        let path = expand_home(Path::new(&text)).map_err(|why| self.invalid(name, &text, &why))?;
        Ok(path.display().to_string())
    }

    fn port(&self, name: &str) -> Result<u16, UsageError> {
        let text = self.required(name)?;
        port(&text).map_err(|why| self.invalid(name, &text, &why))
    }

    /// Returns the numeric value of an option, which must be at least 1.
    fn number(&self, name: &str) -> Result<u64, UsageError> {
        let text = self.arguments.get(name);
        let number = text.parse().ok().filter(|number| *number > 0);
        number.ok_or_else(|| self.invalid(name, text, "the value must be at least 1"))
    }

    /// Returns the name of an option as the user writes it: a flag, or a key of the configuration file.
    fn shown(&self, name: &str) -> String {
        match &self.file {
            None => format!("--{name}"),
            Some(file) => format!("{} in {file}", config_file::key(name)),
        }
    }

    fn invalid(&self, name: &str, text: &str, why: &str) -> UsageError {
        usage_error(format!("{}: '{text}' is invalid: {why}", self.shown(name)))
    }
}

/// Reads the text file that `option` names.
fn read_file(path: &Path, option: &str) -> Result<String, UsageError> {
    let text = expand_home(path)
        .and_then(|path| text::read(&path, FILE_BYTES_MAX).map_err(|error| error.to_string()));
    text.map_err(|why| usage_error(format!("{option}: {why}")))
}

/// Returns the environment variable that replaces a missing option.
fn variable(name: &str) -> Option<&'static str> {
    match name {
        "id" => Some("NODE_ID"),
        "cluster-config-path" => Some("CLUSTER_CONFIG_PATH"),
        _ => None,
    }
}

/// Sets the directories of the node. `--log-metadata-path` and `--raft-state-path` can also name a file in the
/// directory.
fn set_folders(plan: &mut Plan, options: &Options<'_>) -> Result<(), UsageError> {
    let log = options.path("log-entry-path")?;
    let metadata = folder(&options.path("log-metadata-path")?);
    let state = folder(&options.path("raft-state-path")?);
    let snapshots = options.path("snapshot-path")?;
    plan.set("data-dir", state.display().to_string());
    for (setting, path, name) in
        [("log-dir", &log, "log-entry-path"), ("snapshot-dir", &snapshots, "snapshot-path")]
    {
        if lies_in(Path::new(path), &state) {
            let (name, state) = (options.shown(name), state.display());
            let reason = format!("the node uses its own directory in {state}");
            plan.remarks.push(format!("{name} has no effect: {reason}"));
        } else {
            plan.set(setting, path);
        }
    }
    let name = options.shown("log-metadata-path");
    plan.remarks.push(format!("{name} is not used: the log needs no other file"));
    // Remex creates the directory of `--log-metadata-path`, but stores nothing there. It creates no directory inside of
    // a data directory, which must be empty at the first start.
    if ![&state, Path::new(&log), Path::new(&snapshots)].iter().any(|own| lies_in(&metadata, own)) {
        plan.folders.push(metadata);
    }
    Ok(())
}

/// Returns whether a path is a directory or lies in it.
fn lies_in(path: &Path, folder: &Path) -> bool {
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    absolute(path).starts_with(absolute(folder))
}

/// Returns the directory of a path: the path itself, or the parent of a file.
fn folder(path: &str) -> PathBuf {
    let path = Path::new(path);
    // The node reports a path that cannot be examined. In its parent, it would start without its data.
    let names_file = path.extension().is_some() && !lookup::is_dir(path).unwrap_or(true);
    match path.parent().filter(|_| names_file) {
        Some(parent) if parent.as_os_str().is_empty() => PathBuf::from("."),
        parent => parent.unwrap_or(path).to_owned(),
    }
}

/// Sets the timeouts from the options of the imitated store `raft`, which are in milliseconds.
fn set_times(plan: &mut Plan, options: &Options<'_>) -> Result<(), UsageError> {
    let interval = options.arguments.given("heartbeat-interval");
    let heartbeat = options.arguments.given("heartbeat");
    if interval.is_some() && heartbeat.is_some() && interval != heartbeat {
        let [one, other] = ["heartbeat", "heartbeat-interval"].map(|name| options.shown(name));
        return Err(usage_error(format!(
            "{one} and {other} have different values; omit one of these options"
        )));
    }
    let heartbeat = if interval.is_some() { "heartbeat-interval" } else { "heartbeat" };
    let heartbeat_ms = options.number(heartbeat)?;
    let election_ms = options.number("election-timeout")?;
    let rpc_ms = options.number("rpc-timeout")?;
    let [heartbeat, election, rpc] =
        [heartbeat, "election-timeout", "rpc-timeout"].map(|name| options.shown(name));
    if heartbeat_ms.saturating_mul(3) > election_ms {
        return Err(usage_error(format!(
            "{heartbeat} ({heartbeat_ms} ms) must be at most a third of {election} ({election_ms} ms), \
             or a late heartbeat starts an election"
        )));
    }
    if rpc_ms <= heartbeat_ms {
        return Err(usage_error(format!(
            "{rpc} ({rpc_ms} ms) must be longer than {heartbeat} ({heartbeat_ms} ms)"
        )));
    }
    let ms = |number: u64| format!("{number}ms");
    plan.set("election-timeout", ms(election_ms))
        .set("heartbeat", ms(heartbeat_ms))
        .set("peer-timeout", ms(rpc_ms))
        .set("request-timeout", ms(options.number("api-timeout")?))
        .set("forward-timeout", ms(options.number("api-fwd-timeout")?))
        .set("connect-retries", options.number("max-conn-retry-attempts")?.to_string());
    Ok(())
}

#[cfg(test)]
mod tests;
