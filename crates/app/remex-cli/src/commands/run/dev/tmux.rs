//! Runs the cluster in a tmux session, one pane per node.

use std::io::{self, IsTerminal};
use std::process::{Command, Output, Stdio};

use super::banner;
use super::launch::{self, Cluster};
use super::layout::{Layout, Member};
use super::sample::Sample;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;

/// Size of the tmux session until a terminal attaches. Nine panes fit.
const SIZE: [&str; 4] = ["-x", "240", "-y", "72"];

/// Lets tmux print the process id of a new pane.
const PRINT_PROCESS_ID: [&str; 3] = ["-P", "-F", "#{pane_pid}"];

const ALTERNATIVES: &str =
    "use remex dev without --tmux, or --dry-run to print the commands for your own terminals";

/// A tmux session.
pub(super) struct Session {
    name: String,
}

impl Session {
    /// Returns the tmux session for a cluster. Its name contains the prefix of the node names, so that several
    /// clusters can run at the same time.
    pub(super) fn of(layout: &Layout) -> Self {
        Self { name: session_name(&layout.members[0].name) }
    }

    /// Checks that tmux is installed and that the tmux session does not exist.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if !tmux(&["has-session", "-t", &self.target()])?.status.success() {
            return Ok(());
        }
        let (name, attach, end) = (&self.name, self.attach(), self.end());
        let message = format!("there is a tmux session {name} already");
        Err(Failure::new(Exit::Failure, message)
            .remedy(format!("attach to the session ({attach}), or end it ({end})")))
    }

    /// Starts the nodes in the tmux session. Returns their process ids.
    pub(super) fn start(&self, cluster: &Cluster) -> Result<Vec<u32>, Failure> {
        let program = std::env::current_exe().map_err(failed)?.display().to_string();
        let command = |member: &Member| -> Vec<String> {
            let variables = launch::variables_of_all_nodes();
            let env = if variables.is_empty() { Vec::new() } else { vec!["env".to_owned()] };
            let mut arguments = launch::arguments(member, cluster);
            // The end of a tmux session closes the terminal and sends SIGHUP, which a node ignores. With
            // `--exit-with-parent`, the node stops when its terminal is closed.
            arguments.push("--exit-with-parent".to_owned());
            [env, variables, vec![program.clone()], arguments].concat()
        };
        let script = self.script(&cluster.layout, command);
        let script: Vec<&str> = script.iter().map(String::as_str).collect();
        let started = tmux(&script)?;
        if started.status.success() {
            let printed = String::from_utf8_lossy(&started.stdout);
            return Ok(printed.lines().filter_map(|line| line.parse().ok()).collect());
        }
        // tmux may have started some of the nodes before the error. `kill-session` stops them, and has no effect if
        // there is no session.
        tmux(&["kill-session", "-t", &self.target()])?;
        let why = String::from_utf8_lossy(&started.stderr);
        Err(Failure::new(Exit::Failure, format!("tmux cannot start the session: {}", why.trim()))
            .remedy(ALTERNATIVES))
    }

    /// Returns one command line of tmux for the whole session. With several command lines, a node that
    /// exits at once would close its pane before `remain-on-exit` is set.
    fn script(&self, layout: &Layout, command: impl Fn(&Member) -> Vec<String>) -> Vec<String> {
        let window = format!("{}:", self.target());
        let mut script: Vec<String> = Vec::new();
        let mut run = |words: &[&str], command: Vec<String>| {
            if !script.is_empty() {
                script.push(";".to_owned());
            }
            script.extend(words.iter().map(|word| (*word).to_owned()));
            script.extend(command.into_iter().map(escaped));
        };
        for (at, member) in layout.members.iter().enumerate() {
            if at == 0 {
                let new = ["new-session", "-d", "-s", &self.name, "-n", "remex"];
                run(&[&new[..], &SIZE, &PRINT_PROCESS_ID, &["--"]].concat(), command(member));
                for [option, value] in [
                    ["remain-on-exit", "on"],
                    ["pane-border-status", "top"],
                    ["pane-border-format", " #{pane_title}, pid #{pane_pid} "],
                ] {
                    run(&["set-option", "-w", "-t", &window, option, value], Vec::new());
                }
            } else {
                let split = ["split-window", "-t", &window];
                run(&[&split[..], &PRINT_PROCESS_ID, &["--"]].concat(), command(member));
            }
            run(&["select-pane", "-t", &window, "-T", &member.name], Vec::new());
            run(&["select-layout", "-t", &window, "tiled"], Vec::new());
        }
        script
    }

    /// Prints how to use the tmux session. Attaches to the session if the user runs `remex dev` in a terminal.
    pub(super) fn show(
        &self,
        cluster: &Cluster,
        process_ids: &[u32],
        sample: &Sample,
    ) -> Result<(), Failure> {
        let mut text = format!("The cluster runs in the tmux session {}:\n", self.name);
        for (at, member) in cluster.layout.members.iter().enumerate() {
            let url = cluster.directory.url(member.client_port);
            let process = process_ids.get(at).map(|id| format!("  pid {id}")).unwrap_or_default();
            text.push_str(&format!("  {}  {url}{process}\n", member.name));
        }
        text.push_str(&format!(
            "Data: {} (kept)\nConsole: {}/console/\nTo attach: {}\nTo stop the cluster: {}\n\
             In the session, Ctrl-C stops a node, Ctrl-b :respawn-pane starts it again, and Ctrl-b d \
             detaches.\n",
            cluster.directory.path,
            cluster.directory.url(cluster.layout.members[0].client_port),
            self.attach(),
            self.end(),
        ));
        text.push_str(&banner::next_commands(cluster, sample));
        output::write(text.as_bytes())?;
        if is_inside() || !io::stdin().is_terminal() || !output::is_terminal() {
            return Ok(());
        }
        let mut attach = Command::new("tmux");
        match attach.args(["attach-session", "-t", &self.target()]).status().map_err(failed)? {
            status if status.success() => Ok(()),
            _ => Err(Failure::new(Exit::Failure, "cannot attach to the tmux session").remedy(
                format!("the cluster is running; to see its logs, run: {}", self.attach()),
            )),
        }
    }

    /// Returns the session name for tmux commands. Without `=`, tmux would also find a session with a longer name.
    fn target(&self) -> String {
        format!("={}", self.name)
    }

    fn attach(&self) -> String {
        let verb = if is_inside() { "switch-client" } else { "attach" };
        format!("tmux {verb} -t {}", self.name)
    }

    fn end(&self) -> String {
        format!("tmux kill-session -t {}", self.name)
    }
}

/// Returns whether this process runs in a tmux session.
fn is_inside() -> bool {
    std::env::var_os("TMUX").is_some()
}

/// Returns the name of the tmux session for a cluster whose first node has this name.
fn session_name(node: &str) -> String {
    let prefix =
        node.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches(['-', '_', '.', ':']);
    // In names of sessions, tmux reserves `.` and `:`.
    match prefix.replace(['.', ':'], "-").as_str() {
        "" | "n" => "remex-dev".to_owned(),
        prefix => format!("remex-dev-{prefix}"),
    }
}

/// Escapes a semicolon at the end of a word, which would end a command of tmux.
fn escaped(word: String) -> String {
    match word.strip_suffix(';') {
        Some(rest) => format!("{rest}\\;"),
        None => word,
    }
}

fn tmux(arguments: &[&str]) -> Result<Output, Failure> {
    Command::new("tmux").args(arguments).stdin(Stdio::null()).output().map_err(failed)
}

fn failed(error: io::Error) -> Failure {
    let message = match error.kind() {
        io::ErrorKind::NotFound => "tmux is not installed, or not on the PATH".to_owned(),
        _ => format!("cannot run tmux: {error}"),
    };
    Failure::new(Exit::Failure, message).remedy(ALTERNATIVES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_name_depends_on_the_prefix_of_the_nodes() {
        assert_eq!(session_name("n1"), "remex-dev");
        assert_eq!(session_name("node-1"), "remex-dev-node");
        assert_eq!(session_name("a.b:3"), "remex-dev-a-b");
        assert_eq!(session_name("a2-1"), "remex-dev-a2");
        assert_eq!(session_name("1"), "remex-dev");
    }

    #[test]
    fn escaped_word_does_not_end_in_semicolon() {
        assert_eq!(escaped("a;".to_owned()), "a\\;");
        assert_eq!(escaped("a;b".to_owned()), "a;b");
    }
}
