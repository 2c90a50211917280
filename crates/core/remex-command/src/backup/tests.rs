use super::BackupChange::{End, Request, Start};
use super::*;
use crate::{ClusterId, ClusterVersion, Decoder, Encoder, ExtendedCommand, Term};

const HOUR: u64 = 3_600_000;
const SINCE: u64 = 1000 * HOUR + 7;

fn to(text: &str) -> Destination {
    Destination::parse(text).unwrap()
}

/// Applies a change, and checks the encoding of the command and of the new state.
fn apply(backups: &mut Backups, change: BackupChange, time_ms: u64) {
    apply_in_version(6, backups, change, time_ms);
}

fn apply_in_version(version: u32, backups: &mut Backups, change: BackupChange, time_ms: u64) {
    let write = BackupWrite::new(ClusterId(1), change);
    let command = ExtendedCommand::backup(write.clone());
    assert_eq!((command.cluster_version(), command.to_released()), (ClusterVersion(version), None));
    assert_eq!(ExtendedCommand::decode(&command.to_bytes()), Ok(command));
    backups.apply(&write, time_ms).unwrap();
    let mut row = Vec::new();
    backups.encode(&mut Encoder::new(&mut row));
    assert_eq!(Backups::decode(&mut Decoder::new(row.into())).as_ref(), Ok(&*backups));
}

fn hourly(path: &str) -> BackupChange {
    BackupChange::Schedule(Some(Schedule::new(to(path), HOUR, 2).unwrap()))
}

fn scheduled() -> Backups {
    let mut backups = Backups::default();
    apply(&mut backups, hourly("/b"), SINCE);
    backups
}

fn run(backups: &mut Backups, error: Option<&str>, time_ms: u64) {
    let id = backups.last_id + 1;
    let end = JobEnd { file: error.is_none().then(Default::default), error: error.map(Into::into) };
    apply(backups, Start(id, Term(1), "n1".into()), time_ms);
    apply(backups, End(id, Term(1), end), time_ms + 10);
}

#[test]
fn destination_is_normalized_and_errors_never_show_it() {
    assert_eq!(to("//var/./backups/"), to("/var/backups"));
    assert_eq!(to("S3://bucket/a//b/").as_s3(), Some(("bucket", "a/b")));
    assert_eq!(to("s3://bucket").as_s3(), Some(("bucket", "")));
    for text in [
        "s3://key:secret@bucket",
        "s3://key:secret/more@bucket",
        "s3://key:secret/bucket",
        "s3://bucket/a?key=secret",
        "https://key:secret@host/bucket",
        "s3:/secret",
        "s3://",
        "secret",
        "~/secret",
        "/a/../secret",
        "/secret\n",
    ] {
        let error = Destination::parse(text).unwrap_err();
        assert!(!format!("{error:?}").contains("secret"), "{text}");
    }
}

#[test]
fn backups_keep_their_time_of_day_and_missed_ones_are_not_repeated() {
    let mut backups = scheduled();
    assert_eq!(
        (backups.due_ms(SINCE), backups.health(SINCE)),
        (Some(SINCE), Some(Health::Pending))
    );
    run(&mut backups, None, SINCE + 500);
    apply(&mut backups, hourly("/b"), SINCE + 900);
    assert_eq!(backups.due_ms(SINCE + 1000), Some(SINCE + HOUR));
    assert_eq!(backups.health(SINCE + HOUR + HOUR / 2), Some(Health::Ok));
    assert_eq!(backups.health(SINCE + 2 * HOUR), Some(Health::Late));
    run(&mut backups, None, SINCE + 9 * HOUR + 500);
    assert_eq!(backups.due_ms(SINCE + 9 * HOUR + 600), Some(SINCE + 10 * HOUR));
}

#[test]
fn clock_that_goes_back_does_not_stop_backups() {
    let (mut backups, now_ms) = (scheduled(), SINCE - 500 * HOUR + 5);
    run(&mut backups, None, SINCE);
    assert_eq!(backups.due_ms(now_ms), Some(now_ms));
    run(&mut backups, None, now_ms);
    assert_eq!(backups.due_ms(now_ms), Some(now_ms + HOUR - 5));
}

#[test]
fn step_of_the_clock_during_a_job_causes_one_backup() {
    for now_ms in [SINCE - 500 * HOUR, SINCE + 500 * HOUR] {
        let mut backups = scheduled();
        let end = JobEnd { file: Some(BackupFile::default()), error: None };
        apply(&mut backups, Start(1, Term(1), "n1".into()), SINCE);
        apply(&mut backups, End(1, Term(1), end), now_ms);
        assert!(backups.due_ms(now_ms).unwrap() <= now_ms);
        run(&mut backups, None, now_ms);
        assert_eq!(backups.due_ms(now_ms), Some(now_ms + HOUR));
    }
}

#[test]
fn intervals_count_from_the_time_of_day() {
    // `SINCE` is just after 16:00 UTC.
    for (at, every_hours, first_hour) in [
        ("03:00", 24, 1011),
        ("01:00+02:00", 24, 1007),
        ("22:00-05:00", 6, 1005),
        ("17:00", 168, 1001),
    ] {
        let schedule = Schedule::new(to("/b"), every_hours * HOUR, 2).unwrap();
        let schedule = schedule.with_calendar(TimeOfDay::parse(at, 0).ok(), 7, 4).unwrap();
        let mut backups = Backups::default();
        apply_in_version(7, &mut backups, BackupChange::Schedule(Some(schedule)), SINCE);
        let mut now_ms = SINCE;
        for hour in [first_hour, first_hour + every_hours] {
            run(&mut backups, None, now_ms);
            assert_eq!(backups.due_ms(now_ms), Some(hour * HOUR), "{at}");
            now_ms = hour * HOUR + 400;
            assert_eq!(backups.health(now_ms), Some(Health::Ok));
        }
    }
}

#[test]
fn failure_is_retried_and_keeps_the_last_success() {
    let mut backups = scheduled();
    run(&mut backups, None, SINCE);
    (0..30).for_each(|_| run(&mut backups, Some("full"), SINCE + HOUR));
    assert_eq!(backups.health(SINCE + HOUR), Some(Health::Failing));
    assert_eq!(backups.due_ms(SINCE + HOUR), Some(SINCE + HOUR + 10 + HOUR / 12));
    assert_eq!((backups.last_success.unwrap().id, backups.jobs.len()), (1, 20));
}

#[test]
fn job_belongs_to_the_newest_leader() {
    let mut backups = scheduled();
    for (term, member) in [(1, "n1"), (2, "n2"), (1, "n1")] {
        apply(&mut backups, Start(1, Term(term), member.into()), SINCE);
    }
    apply(&mut backups, Start(2, Term(2), "n2".into()), SINCE);
    apply(&mut backups, End(1, Term(1), JobEnd::default()), SINCE);
    assert_eq!((backups.unfinished().unwrap().member.as_str(), backups.last_id), ("n2", 1));
    apply(&mut backups, hourly("/other"), SINCE);
    assert_eq!(backups.unfinished(), None);
}

#[test]
fn hung_requests_do_not_block_a_new_destination() {
    let mut backups = Backups::default();
    apply(&mut backups, Request(1, Some(to("/hung"))), SINCE);
    apply(&mut backups, Start(1, Term(1), "n1".into()), SINCE);
    apply(&mut backups, hourly("/hung"), SINCE);
    apply(&mut backups, Request(2, None), SINCE);
    assert_eq!(backups.unfinished().unwrap().id, 1, "the first schedule cancels nothing");
    apply(&mut backups, hourly("/other"), SINCE);
    assert_eq!((backups.unfinished(), backups.health(SINCE)), (None, Some(Health::Pending)));
    assert!([1, 2].iter().all(|id| backups.job(*id).unwrap().error().is_some()));
}

#[test]
fn requests_are_applied_once_and_have_a_limit() {
    let mut backups = scheduled();
    for request in [1, 1, 2, 3, 4] {
        apply(&mut backups, Request(request, Some(to("/other"))), SINCE);
    }
    assert_eq!(backups.last_id, 4);
    assert!(backups.apply(&BackupWrite::new(ClusterId(1), Request(5, None)), SINCE).is_err());
}

#[test]
fn restored_cluster_inherits_only_a_paused_schedule() {
    let mut original = scheduled();
    apply(&mut original, Start(1, Term(1), "n1".into()), SINCE);
    let mut copy = original.for_cluster(ClusterId(2));
    assert_eq!((copy.health(SINCE), copy.due_ms(SINCE)), (Some(Health::Paused), None));
    assert!(copy.jobs.is_empty() && copy.is_late(SINCE));
    copy.apply(&BackupWrite::new(ClusterId(2), hourly("/b")), SINCE).unwrap();
    assert_eq!(copy.due_ms(SINCE), Some(SINCE));
}
