//! The setting `preferred-leaders`, and the round trips in `remex status`.

use remex_testkit::cluster::Cluster;
use remex_testkit::wait;

use crate::cluster::edit_and_run::shell;
use crate::cluster::{restart_all, start};

/// Runs a command of `remex`, and returns all its output.
fn remex(cluster: &Cluster, command: &str) -> String {
    String::from_utf8(shell(cluster, &format!("remex {command} 2>&1")).stdout).unwrap()
}

#[test]
fn setting_is_checked_stored_and_audited() {
    let mut cluster = start(1);
    remex(&cluster, "settings preferred-leaders ' n1, n1,'");
    restart_all(&mut cluster);
    for (command, expected) in [
        ("settings preferred-leaders n1,n9", "no member `n9`"),
        ("settings preferred-leaders ,", "names no member"),
        ("settings preferred-leaders n1 --prefix a/", "cannot have a value for a prefix"),
        ("settings preferred-leaders --unset --dry-run", "from n1 to none"),
        ("settings", r#""preferred-leaders":"n1""#),
        ("audit", "set preferred-leaders to n1"),
        ("settings preferred-leaders --unset", ""),
        ("settings preferred-leaders", "has no value"),
    ] {
        let output = remex(&cluster, command);
        assert!(output.contains(expected), "{command}: {output}");
    }
}

#[test]
fn leadership_returns_to_the_preferred_voter_until_it_is_demoted() {
    let cluster = start(3);
    let prints =
        |command: &str, text: &str| wait::until(text, || remex(&cluster, command).contains(text));
    prints("status -o table", "n2: round trip");
    prints("cluster transfer n1", "n1 is now the leader");
    prints("settings preferred-leaders n2", r#""value":"n2""#);
    prints("cluster transfer n3", "will return to a preferred leader");
    prints("status -o table", "leader   n2");
    prints("cluster demote n2 --yes", "learner");
    prints("doctor", "The preferred leader n2 is not a voter");
    prints("settings preferred-leaders n2", "n2 is a learner");
}
