//! `remex top` in a terminal of 80 columns and 24 lines.

use remex_testkit::wait;

use crate::cluster::{run_on, start};
use crate::terminal::Terminal;

#[test]
#[ignore = "needs tmux"]
fn top_shows_the_load_survives_its_node_and_restores_the_terminal() {
    let mut cluster = start(3);
    let endpoints: Vec<_> = cluster.nodes().iter().map(|it| it.address().to_string()).collect();
    let terminal = Terminal::start(cluster.directory(), "bash --norc", (80, 24));
    terminal.type_line(&format!("remex top -e {}; echo exit code $?", endpoints.join(",")));
    terminal.wait_for("can lose 1 more");

    // U+202E would reverse the rest of the line.
    wait::until("the busy prefix", || {
        run_on(&cluster.nodes()[1], &["put", "busy\u{202e}/key", "1"]);
        terminal.find(r"busy\u{202e}/")
    });
    for text in ["leader", "follower", "LAG", "writes/s", "p99"] {
        terminal.wait_for(text);
    }

    cluster.node(0).kill().unwrap();
    terminal.wait_for("can lose none");
    terminal.wait_for("Run `remex doctor`");
    terminal.type_line("q");
    terminal.wait_for("exit code 0");
    assert!(!terminal.screen().contains("BUSIEST"), "{}", terminal.screen());
}

#[test]
fn top_without_a_terminal_names_a_command_for_scripts() {
    let output = super::run(&["top"]);
    assert_eq!(output.code, Some(2));
    assert!(output.stderr.contains("remex status -o json"), "{output:?}");
}
