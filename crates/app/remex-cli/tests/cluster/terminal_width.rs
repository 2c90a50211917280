//! Tables and help in a terminal of 80 columns.

use crate::cluster::{put, start};
use crate::terminal::Terminal;

#[test]
#[ignore = "needs tmux"]
fn tables_and_help_fit_the_terminal() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    put(node, &"folder/".repeat(20), &"some words ".repeat(20));
    let terminal = Terminal::start(cluster.directory(), "bash --norc", (80, 1000));
    terminal.type_line(&format!("export REMEX_ENDPOINTS={}", node.address()));
    let commands = [
        ("status", "DISK USED"),
        ("list", "VALUE"),
        ("history --prefix f", "CHANGE"),
        ("put -h | cat", "Examples:"),
        ("as etcd --help", "--data-dir"),
    ];
    for (number, (command, expected)) in commands.into_iter().enumerate() {
        terminal.type_line(&format!("clear; remex {command}; echo end {number}:$?"));
        terminal.wait_for(&format!("end {number}:0"));
        let screen = terminal.screen();
        // A warning ends with a command, which must stay on one line for copying.
        let fits = |line: &str| line.trim_end().chars().count() <= 80 || line.starts_with("! ");
        assert!(screen.contains(expected) && screen.lines().all(fits), "{screen}");
    }
}
