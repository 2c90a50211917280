//! Checks the rules of `core/shortcuts.rs` by exploring all runs of small scenarios on the real [`Core`](crate::Core).
//!
//! A scenario has a scripted start and a budget of inputs, such as one write, one read and one crash. The search tries every
//! order of these inputs, and of the messages and syncs that they cause. A message may stay pending forever, so this includes
//! every loss. Three properties must hold after each step:
//!
//! 1. All nodes apply the same entries.
//! 2. An applied entry is never lost: if all nodes crashed now, none could win an election without it.
//! 3. A read includes every entry that any node had applied before the read began.
//!
//! # Bounds
//!
//! This is no proof for longer runs than those in [`scenarios`]. Each scenario also limits which links work, and which disks
//! are slow. The model leaves these to the simulator:
//!
//! - progress, and all timeouts except those of elections, heartbeats and retries
//! - snapshots, repairs, partly synced writes, and members of earlier releases
//! - messages that the network duplicates, and full windows or queues

mod host;
mod properties;
mod scenarios;
mod search;
mod transitions;

use self::properties::Violation;
use self::scenarios::Scenario;
use self::search::explore;
use crate::CoreBug;

#[expect(clippy::print_stdout, reason = "`--nocapture` shows the size of each search")]
fn assert_safe(scenarios: &[Scenario]) {
    for scenario in scenarios {
        match explore(scenario, None) {
            Ok(states) => println!("{}: {states} states", scenario.name),
            Err(counterexample) => panic!("{}:\n{counterexample}", scenario.name),
        }
    }
}

#[expect(clippy::print_stdout, reason = "`--nocapture` shows the counterexample")]
fn find(bug: CoreBug, scenario: &Scenario) -> Violation {
    let counterexample = explore(scenario, Some(bug)).expect_err("the search finds the bug");
    println!("{bug:?}, {}:\n{counterexample}", scenario.name);
    counterexample.violation
}

#[test]
fn shortcuts_are_safe_in_small_scenarios() {
    assert_safe(scenarios::SMALL);
}

#[test]
#[ignore = "slow"]
fn shortcuts_are_safe_in_larger_scenarios() {
    assert_safe(scenarios::LARGER);
}

#[test]
fn read_at_the_commit_index_of_the_leader_is_stale() {
    for scenario in [scenarios::READS_AT_LEADER, scenarios::READ_AT_FOLLOWER] {
        let violation = find(CoreBug::ReadAtLeaderCommit, &scenario);
        assert!(matches!(violation, Violation::StaleRead { .. }));
    }
}

#[test]
fn announcement_before_the_sync_loses_an_entry() {
    let violation = find(CoreBug::AnnouncedBeforeSync, &scenarios::CRASHES);
    assert!(matches!(violation, Violation::LostEntry { .. }));
}

#[test]
fn early_commit_of_an_older_term_applies_another_entry() {
    let violation = find(CoreBug::OldTermCommittedEarly, &scenarios::OLD_ENTRY);
    assert!(matches!(violation, Violation::DifferentEntries { .. }));
}

#[test]
fn shortcut_during_a_change_loses_an_entry() {
    let violation = find(CoreBug::ShortcutDuringChange, &scenarios::FIVE_TO_THREE);
    assert!(matches!(violation, Violation::LostEntry { .. }));
}

#[test]
fn read_that_relies_on_an_old_report_is_stale() {
    let violation = find(CoreBug::OldReportBelieved, &scenarios::SYNC_AFTER_REPORT);
    assert!(matches!(violation, Violation::StaleRead { .. }));
}
