//! Runs the simulator without bugs, and checks that it finds all known bugs.

use remex_replica::Bug;
use remex_sim::{Campaign, PlantedBug, Summary, run};

/// The allocator of the simulator's program, which is faster than that of the system.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const THREADS: usize = 2;

/// Number of seeds in which the simulator must find a known bug.
const SEEDS_MAX: u64 = 1_000;

/// A watch reaches a gap in the revisions in about one of 300 seeds, and this is one of them.
const WATCH_IN_GAP_SEED: u64 = 454;

/// In this seed, a crash damages a partly received snapshot. Only one of several hundred seeds has that.
const DAMAGED_SNAPSHOT_SEED: u64 = 467;

/// Seeds that reveal the bugs whose search is slow. They only shorten the search: if a change of the simulator outdates
/// one, `cargo sim --plant NAME --seeds 1000` prints another.
const REVEALING_SEEDS: &[(&str, u64)] = &[
    ("read-without-quorum", 10),
    ("expired-told-not-applied", 9),
    ("requests-left-out", 17),
    ("old-disk-admitted", 36),
    ("false-mark-believed", 12),
    ("wiped-keeps-id", 8),
    ("repaired-keeps-id", 18),
    ("rejoined-too-early", 36),
    ("sessions-left-out", 49),
    ("settings-left-out", 10),
    ("compaction-mark-left-out", 25),
    ("comparisons-left-out", 13),
    ("hung-leader-stays", 19),
    ("heartbeats-behind-entries", 9),
    ("busy-node-silent", 46),
    ("cut-off-leader-stays", 30),
    ("snapshot-fills-disk", 49),
    ("unused-snapshot-kept", 48),
    ("engine-removed-too-early", 66),
    ("outdated-update-accepted", 15),
    ("false-ack-believed", 24),
    ("authorized-on-arrival", 58),
    ("quotas-left-out", 76),
    ("former-leader-ends-backup", 31),
    ("erasures-lost", 31),
    ("delete-takes-new-keys", 28),
    ("deletes-left-out", 574),
    ("read-at-leader-commit", 190),
    ("old-term-committed-early", 79),
    ("shortcut-during-change", 107),
    ("lagging-forgotten", 650),
    ("snapshot-outrun", 10),
    ("read-before-applied", 19),
    ("flush-not-repeated", 19),
    ("full-leader-stays", 13),
    ("stop-needs-space", 9),
    ("watch-gap-ignored", 10),
    ("watch-overflow-ignored", 10),
    ("watch-live-too-early", 10),
];

/// About every second seed reveals each of these bugs, so the search stays short when the simulator changes.
const FREQUENT_BUGS: &[PlantedBug] = &[
    PlantedBug::VoteNotSynced,
    PlantedBug::TailCutTooFar,
    PlantedBug::RunIdReused,
    PlantedBug::PieceMisplaced,
    PlantedBug::ChangesLeftOut,
    PlantedBug::Replica(Bug::FollowerAcksUnsynced),
    PlantedBug::Replica(Bug::TrimmedTooFar),
];

/// Planted bugs, each with the invariant that must detect it.
const PROVEN_INVARIANTS: &[(PlantedBug, &str)] = &[
    (PlantedBug::AuthorizedOnArrival, "authorization"),
    (PlantedBug::QuotasLeftOut, "quotas"),
    (PlantedBug::ImportRenumbered, "imports"),
    (PlantedBug::FormerLeaderEndsBackup, "backups"),
    (PlantedBug::ErasuresLost, "forget"),
    (PlantedBug::DeleteTakesNewKeys, "delete_steps"),
    (PlantedBug::DeletesLeftOut, "queued_deletes"),
];

fn run_seeds(first: u64, seeds: u64, bug: Option<PlantedBug>) -> Summary {
    Campaign { seeds: first..first + seeds, threads: THREADS, bug, keep_going: false }
        .run(|_, _| {})
}

fn check_seeds(seeds: u64) -> Summary {
    let summary = run_seeds(0, seeds, None);
    if let Some(report) = &summary.failed {
        let violation = report.violation.as_ref().expect("a failed run has a violation");
        panic!("seed {}: {violation}\nreplay: cargo xtask sim {0} --trace", report.seed);
    }
    summary
}

#[test]
fn first_seeds_have_no_violation() {
    assert!(check_seeds(20).operations > 0);
}

/// The counters include one for each kind of fault, and one for each variant of `Op`.
#[test]
#[ignore = "slow"]
fn seeds_have_all_faults_and_no_violation() {
    let mut summary = check_seeds(300);
    for seed in [WATCH_IN_GAP_SEED, DAMAGED_SNAPSHOT_SEED] {
        let rare = run(seed, None, None);
        assert_eq!(rare.violation, None);
        summary.coverage += rare.coverage;
    }
    for (name, count) in summary.coverage.counts() {
        assert!(count > 0, "event `{name}` never occurred; all counts:\n{}", summary.coverage);
    }
    assert!(summary.operations > 50_000, "only {} operations were checked", summary.operations);
}

/// The first seed restarts a node many times. In the next two, a scenario ends with uncommitted entries. In the fourth, a
/// restarted leader offers an earlier snapshot than a follower has requested. In the fifth, a lease ends just before the
/// cluster must be idle. In the last one, a leader uses a membership that its state machine has not yet applied.
#[test]
fn seeds_that_once_failed_have_no_violation() {
    for seed in [62_895, 77_282, 81_675, 4_477, 34_559, 72_759_059_738_887] {
        assert!(run(seed, None, None).violation.is_none(), "seed {seed}");
    }
}

fn check_repeated_runs(seeds: usize) {
    let mut hashes = Vec::new();
    for seed in (1_000..).take(seeds) {
        let (first, second) = (run(seed, None, None), run(seed, None, None));
        assert_eq!(first.trace_hash, second.trace_hash, "two runs of seed {seed} differ");
        assert_eq!(first.coverage, second.coverage, "two runs of seed {seed} differ");
        hashes.push(first.trace_hash);
    }
    hashes.sort_unstable();
    hashes.dedup();
    assert_eq!(hashes.len(), seeds, "different seeds have different runs");
}

#[test]
fn runs_of_few_seeds_are_repeatable() {
    check_repeated_runs(2);
}

#[test]
#[ignore = "slow"]
fn run_of_same_seed_is_identical() {
    check_repeated_runs(40);
}

#[test]
fn trace_output_does_not_change_run() {
    let lines = Box::new(std::io::sink());
    assert_eq!(run(7, None, Some(lines)).trace_hash, run(7, None, None).trace_hash);
}

#[test]
fn frequent_planted_bugs_are_found() {
    for &bug in FREQUENT_BUGS {
        let is_found = (0..SEEDS_MAX).any(|seed| run(seed, Some(bug), None).violation.is_some());
        assert!(is_found, "{bug} was not found in {SEEDS_MAX} seeds");
    }
}

#[test]
#[ignore = "slow"]
fn every_planted_bug_is_found() {
    let is_missed = |bug: &PlantedBug| {
        let known = REVEALING_SEEDS.iter().filter(|(name, _)| *name == bug.to_string());
        let mut searches = known.map(|&(_, seed)| (seed, 1)).chain([(0, SEEDS_MAX)]);
        let found = searches
            .find_map(|(first, seeds)| run_seeds(first, seeds, Some(*bug)).failed?.violation);
        if let Some(violation) = &found
            && let Some((_, invariant)) = PROVEN_INVARIANTS.iter().find(|(proof, _)| proof == bug)
        {
            assert_eq!(violation.invariant, *invariant, "{bug}: {violation}");
        }
        found.is_none()
    };
    let missed: Vec<_> = PlantedBug::all().filter(is_missed).collect();
    assert_eq!(missed, [], "these bugs were not found in {SEEDS_MAX} seeds");
}

#[test]
fn campaign_continues_after_failure() {
    // This bug ends most runs early.
    let bug = Some(PlantedBug::ChangesLeftOut);
    let summary = Campaign { seeds: 50..62, threads: 1, bug, keep_going: true }.run(|_, _| {});
    assert_eq!(summary.seeds, 12);
    assert!(summary.failures > 1, "{} seeds failed", summary.failures);
}
