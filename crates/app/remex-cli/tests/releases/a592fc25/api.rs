// Written by `cargo xtask freeze api`.
uses! { remex_model;
fn f(a: &auth::PasswordHash) -> Option<String> { auth::PasswordHash::to_bcrypt(a) }
fn f<'s>(a: &'s auth::Rules) -> Option<&'static str> { auth::Rules::full_table(a) }
fn f(a: &auth::Token) -> LogTime { auth::Token::expires(a) }
fn f<'a>(a: &backup::Backups, b: &'a [backup::BackupFile]) -> Vec<&'a backup::BackupFile> { backup::Backups::expired(a, b) }
fn f(a: &backup::Backups, b: LogTime) -> Option<LogTime> { backup::Backups::due_at(a, b) }
fn f(a: &backup::Backups, b: LogTime) -> bool { backup::Backups::is_late_at(a, b) }
fn f(a: &backup::Backups, b: LogTime) -> Option<backup::Health> { backup::Backups::health_at(a, b) }
fn f(it: backup::Schedule) { match it { backup::Schedule { to, every_ms, keep, at, keep_daily, keep_weekly, .. } => { let _: backup::Destination = to; let _: u64 = every_ms; let _: u64 = keep; let _: Option<backup::TimeOfDay> = at; let _: u64 = keep_daily; let _: u64 = keep_weekly; } } }
fn f(a: Option<backup::TimeOfDay>) -> u64 { backup::Schedule::default_every_ms(a) }
fn f(a: backup::Schedule, b: Option<backup::TimeOfDay>, c: u64, d: u64) -> Result<backup::Schedule, Error> { backup::Schedule::with_calendar(a, b, c, d) }
fn f(it: backup::TimeOfDay) { match it { backup::TimeOfDay { .. } => { } } }
fn f() where backup::TimeOfDay: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::fmt::Display {}
fn f(a: &str, b: i32) -> Result<backup::TimeOfDay, Error> { backup::TimeOfDay::parse(a, b) }
fn f() where Error: Send + Sync + Unpin + From<Failure> + Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(it: LogTime) { match it { LogTime { .. } => { } } }
fn f() where LogTime: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord {}
fn f(a: u64) -> LogTime { LogTime::from_stored_ms(a) }
fn f(a: LogTime) -> u64 { LogTime::to_stored_ms(a) }
fn f(a: LogTime, b: LogTime) -> std::time::Duration { LogTime::since(a, b) }
const _: &ClusterVersion = &ClusterVersion::BACKUP_CALENDAR;
const _: &ClusterVersion = &ClusterVersion::READY_PROMOTIONS;
const _: &ClusterVersion = &ClusterVersion::SHARED_RENEWALS;
const _: &ClusterVersion = &ClusterVersion::QUEUED_DELETES;
const _: &ClusterVersion = &ClusterVersion::VALUE_FILES;
fn f(a: ClusterVersion) -> &'static str { ClusterVersion::first_release(a) }
fn f(a: KeyRange) -> ExtendedCommand { ExtendedCommand::queued_delete(a) }
fn f<'s>(a: &'s quota::Quotas) -> Option<&'static str> { quota::Quotas::full_table(a) }
fn f(a: &str, b: &jiff::Zoned) -> Result<Moment, String> { Moment::parse_local_end(a, b) }
const _: &&str = &VERSION;
fn f() { #[derive(Debug)] struct S; impl Admin for S { fn node(self: &Self) -> NodeInfo { loop {} } fn status(self: &Self) -> NodeStatus { loop {} } fn leader(self: &Self) -> Option<NodeId> { loop {} } fn id(self: &Self) -> NodeId { loop {} } fn term(self: &Self) -> Term { loop {} } fn revision(self: &Self) -> Revision { loop {} } fn is_learner(self: &Self) -> bool { loop {} } fn maintenance(self: &Self) -> Maintenance { loop {} } fn stored_bytes(self: &Self) -> u64 { loop {} } fn live_bytes(self: &Self) -> Option<u64> { loop {} } fn defragment<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, ()> { loop {} } fn users(self: &Self) -> Option<&dyn auth::Users> { loop {} } fn backups(self: &Self) -> Option<&dyn backup::BackupAdmin> { loop {} } fn cluster(self: &Self) -> ClusterView { loop {} } fn program_commit(self: &Self, _: NodeId) -> Option<String> { loop {} } fn problems(self: &Self) -> Vec<ClusterProblem> { loop {} } fn takes_entries(self: &Self, _: NodeId) -> bool { loop {} } fn has_contact(self: &Self, _: NodeId) -> bool { loop {} } fn refusals(self: &Self) -> Vec<monitor::Finding> { loop {} } fn raised_version(self: &Self) -> Option<ClusterVersion> { loop {} } fn observe(self: &Self, _: &Context<'_>) -> Result<Box<dyn monitor::Observer>, Error> { loop {} } fn diagnose<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, monitor::Diagnosis> { loop {} } fn readiness(self: &Self) -> Vec<HealthCheck> { loop {} } fn liveness(self: &Self) -> Vec<HealthCheck> { loop {} } fn metrics(self: &Self) -> Vec<Metric> { loop {} } fn change_members<'a>(self: &'a Self, _: &'a Context<'a>, _: MemberRequest) -> ResultFuture<'a, MemberView> { loop {} } fn move_member<'a>(self: &'a Self, _: &'a Context<'a>, _: NodeId, _: String) -> ResultFuture<'a, MemberView> { loop {} } fn promote_if_ready<'a>(self: &'a Self, _: &'a Context<'a>, _: NodeId) -> ResultFuture<'a, MemberView> { loop {} } fn transfer_leadership<'a>(self: &'a Self, _: &'a Context<'a>, _: Option<String>) -> ResultFuture<'a, (NodeId, Term)> { loop {} } fn check_member_change<'a>(self: &'a Self, _: &'a Context<'a>, _: MemberRequest) -> ResultFuture<'a, (MemberView, QuorumView)> { loop {} } fn check_transfer<'a>(self: &'a Self, _: &'a Context<'a>, _: Option<String>) -> ResultFuture<'a, Vec<NodeId>> { loop {} } fn check_snapshot<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, ()> { loop {} } fn create_join_token<'a>(self: &'a Self, _: &'a Context<'a>, _: u32) -> ResultFuture<'a, (String, i64)> { loop {} } fn read_audit<'a>(self: &'a Self, _: &'a Context<'a>, _: u64) -> ResultFuture<'a, audit::AuditPage> { loop {} } fn record_action<'a>(self: &'a Self, _: &'a Context<'a>, _: &'a str, _: &'a str) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'a>> { loop {} } fn quotas<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, Vec<quota::QuotaUsage>> { loop {} } fn snapshot<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, SnapshotSource> { loop {} } } }
fn f(it: Forecast) { match it { Forecast { outcome, branches, .. } => { let _: Outcome = outcome; let _: Vec<bool> = branches; } } }
fn f() where Forecast: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + From<Outcome> {}
fn f(a: Revision, b: Vec<bool>) -> Forecast { Forecast::accepted(a, b) }
fn f(it: RefusalCause) { match it { RefusalCause::NoLeader => { } RefusalCause::NotReady => { } RefusalCause::DiskFull => { } RefusalCause::ClusterVersion => { } RefusalCause::AlarmNoSpace => { } RefusalCause::AlarmCorrupt => { } RefusalCause::QuotaExceeded => { } RefusalCause::RateLimited => { } RefusalCause::Leases => { } RefusalCause::Sessions => { } RefusalCause::ForgetTable => { } RefusalCause::AuthTable => { } RefusalCause::QuotaTable => { } RefusalCause::SettingsTable => { } RefusalCause::Connections => { } RefusalCause::Streams => { } RefusalCause::Memory => { } RefusalCause::Overloaded => { } RefusalCause::Snapshots => { } RefusalCause::Learner => { } _ => {} } }
fn f() where RefusalCause: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord {}
fn f() { #[derive(Debug)] struct S; impl Service for S { fn get<'a>(self: &'a Self, _: &'a Context<'a>, _: Get) -> ResultFuture<'a, GetResponse> { loop {} } fn list<'a>(self: &'a Self, _: &'a Context<'a>, _: List) -> ResultFuture<'a, ListResponse> { loop {} } fn permitted<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Verb, _: KeyRange) -> ResultFuture<'a, Vec<KeyRange>> { loop {} } fn scan<'a>(self: &'a Self, _: &'a Context<'a>, _: Scan) -> ResultFuture<'a, Box<dyn Scanner>> { loop {} } fn history<'a>(self: &'a Self, _: &'a Context<'a>, _: ReadHistory) -> ResultFuture<'a, HistoryPage> { loop {} } fn revision_at<'a>(self: &'a Self, _: &'a Context<'a>, _: KeyRange, _: u64) -> ResultFuture<'a, Revision> { loop {} } fn forget<'a>(self: &'a Self, _: &'a Context<'a>, _: Key) -> ResultFuture<'a, Revision> { loop {} } fn wait_for_capacity<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, ()> { loop {} } fn record_refusal(self: &Self, _: RefusalCause, _: &str) { loop {} } fn leases<'a>(self: &'a Self, _: &'a Context<'a>, _: ReadLeases) -> ResultFuture<'a, LeasePage> { loop {} } fn write<'a>(self: &'a Self, _: &'a Context<'a>, _: Command) -> ResultFuture<'a, Outcome> { loop {} } fn write_extended<'a>(self: &'a Self, _: &'a Context<'a>, _: ExtendedCommand) -> ResultFuture<'a, Outcome> { loop {} } fn check_write<'a>(self: &'a Self, _: &'a Context<'a>, _: ExtendedCommand) -> ResultFuture<'a, Forecast> { loop {} } fn watch<'a>(self: &'a Self, _: &'a Context<'a>, _: Watch) -> ResultFuture<'a, Box<dyn Watcher>> { loop {} } fn check_position(self: &Self, _: Revision) -> Result<(), Error> { loop {} } fn settings<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, std::sync::Arc<Settings>> { loop {} } fn cluster_settings<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, std::sync::Arc<ClusterSettings>> { loop {} } fn limits(self: &Self) -> std::sync::Arc<Limits> { loop {} } fn log_time(self: &Self) -> LogTime { loop {} } } }
}
uses! { remex_tls;
}
uses! { remex;
async fn f(a: Config, b: &SecurityOptions, c: SpaceOptions) -> Result<Node, OpenError> { Node::open_with_space(a, b, c).await }
const _: &Option<&str> = &COMMIT;
use remex::model::backup::TimeOfDay;
use remex::model::LogTime;
use remex::model::VERSION;
use remex::VERSION;
use remex::model::Forecast;
use remex::model::RefusalCause;
fn f(it: Difference) { match it { Difference { summary, detail, is_truncated, notes, .. } => { let _: String = summary; let _: DiffDetail = detail; let _: bool = is_truncated; let _: Vec<String> = notes; } } }
fn f(it: ImportOptions) { match it { ImportOptions { prefix, prune, dry_run, format, follow_links, .. } => { let _: Option<Key> = prefix; let _: bool = prune; let _: bool = dry_run; let _: Option<ImportFormat> = format; let _: bool = follow_links; } } }
fn f(it: SpaceOptions) { match it { SpaceOptions { quota_bytes, compaction_age, spared_revisions, .. } => { let _: Option<u64> = quota_bytes; let _: Option<std::time::Duration> = compaction_age; let _: u64 = spared_revisions; } } }
fn f() where SpaceOptions: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
}
uses! { remex_client;
fn f(it: BackupSchedule) { match it { BackupSchedule { to, every_ms, keep, at, keep_daily, keep_weekly, state, next, last_ended, last_success, .. } => { let _: String = to; let _: u64 = every_ms; let _: u64 = keep; let _: Option<String> = at; let _: u64 = keep_daily; let _: u64 = keep_weekly; let _: String = state; let _: Option<String> = next; let _: Option<BackupJob> = last_ended; let _: Option<BackupJob> = last_success; } } }
fn f(it: NewBackupSchedule) { match it { NewBackupSchedule { .. } => { } } }
fn f() where NewBackupSchedule: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::ser::Serialize {}
fn f(a: &str, b: std::time::Duration, c: u64) -> NewBackupSchedule { NewBackupSchedule::new(a, b, c) }
fn f(a: NewBackupSchedule, b: &str) -> NewBackupSchedule { NewBackupSchedule::at(a, b) }
fn f(a: NewBackupSchedule, b: u64) -> NewBackupSchedule { NewBackupSchedule::keep_daily(a, b) }
fn f(a: NewBackupSchedule, b: u64) -> NewBackupSchedule { NewBackupSchedule::keep_weekly(a, b) }
fn f(it: Browse) { match it { Browse { delimiter, depth, text, in_values, show_secrets, .. } => { let _: String = delimiter; let _: Option<u64> = depth; let _: String = text; let _: bool = in_values; let _: bool = show_secrets; } } }
fn f(a: &NewBackupSchedule, b: bool) -> Call { Call::set_backup_schedule(a, b) }
fn f(a: Call) -> Call { Call::dry_run(a) }
async fn f(a: &Client, b: &NewBackupSchedule) -> Result<Backups, Error> { Client::set_backup_schedule(a, b).await }
fn f(a: &Client, b: fn(&str)) { Client::on_notice(a, b) }
async fn f(a: &Client, b: &CopyKeys) -> Result<Copied, Error> { Client::copy(a, b).await }
async fn f(a: &Client, b: &KubeGet) -> Result<KubeObjectPage, Error> { Client::kube_get(a, b).await }
fn f(it: Copied) { match it { Copied { revision, count, keys, .. } => { let _: u64 = revision; let _: u64 = count; let _: Vec<CopiedKey> = keys; } } }
fn f() where Copied: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: CopiedKey) { match it { CopiedKey { from, to, replaces, .. } => { let _: Key = from; let _: Key = to; let _: bool = replaces; } } }
fn f() where CopiedKey: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: CopyKeys) { match it { CopyKeys { from, to, prefix, delete_source, dry_run, if_revision, idempotency_key, .. } => { let _: String = from; let _: String = to; let _: bool = prefix; let _: bool = delete_source; let _: bool = dry_run; let _: Option<u64> = if_revision; let _: Option<String> = idempotency_key; } } }
fn f() where CopyKeys: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: impl Into<String>, b: impl Into<String>) -> CopyKeys { CopyKeys::new(a, b) }
fn f(a: &CopyKeys) -> Call { CopyKeys::call(a) }
fn f(it: Diff) { match it { Diff { from, to, limit, cursor, show_secrets, consistency, .. } => { let _: Option<Moment> = from; let _: Option<Moment> = to; let _: Option<usize> = limit; let _: Option<String> = cursor; let _: bool = show_secrets; let _: Consistency = consistency; } } }
fn f(it: FieldChange) { match it { FieldChange { path, old, new, .. } => { let _: String = path; let _: Option<String> = old; let _: Option<String> = new; } } }
fn f() where FieldChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: KeyDifference) { match it { KeyDifference { key, change, from_revision, to_revision, summary, notes, truncated, detail, object, .. } => { let _: Key = key; let _: ChangeType = change; let _: Option<u64> = from_revision; let _: Option<u64> = to_revision; let _: String = summary; let _: Vec<String> = notes; let _: bool = truncated; let _: DiffDetail = detail; let _: Option<ObjectDifference> = object; } } }
fn f(it: ObjectDifference) { match it { ObjectDifference { kind, summary, fields, hunks, masked, truncated, .. } => { let _: Option<String> = kind; let _: String = summary; let _: Vec<FieldChange> = fields; let _: Vec<Hunk> = hunks; let _: bool = masked; let _: bool = truncated; } } }
fn f() where ObjectDifference: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(a: Endpoint, b: &str, c: &str) -> Endpoint { Endpoint::with_basic_auth(a, b, c) }
fn f<'s>(a: &'s Endpoint) -> &'s str { Endpoint::path_prefix(a) }
fn f(it: History) { match it { History { from, to, limit, cursor, keys_only, diff, show_secrets, consistency, .. } => { let _: Option<Moment> = from; let _: Option<Moment> = to; let _: Option<usize> = limit; let _: Option<String> = cursor; let _: bool = keys_only; let _: bool = diff; let _: bool = show_secrets; let _: Consistency = consistency; } } }
fn f(it: KubeObjects) { match it { KubeObjects { kind, name, namespace, etcd_prefix, .. } => { let _: Option<String> = kind; let _: Option<String> = name; let _: Option<String> = namespace; let _: Option<String> = etcd_prefix; } } }
fn f() where KubeObjects: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: KubeChange) { match it { KubeChange { object, namespace, change, diff, .. } => { let _: String = object; let _: Option<String> = namespace; let _: String = change; let _: ObjectDifference = diff; } } }
fn f() where KubeChange: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: KubeChanges) { match it { KubeChanges { objects, from, to, all, show_secrets, limit, cursor, consistency, .. } => { let _: KubeObjects = objects; let _: Option<Moment> = from; let _: Option<Moment> = to; let _: bool = all; let _: bool = show_secrets; let _: Option<usize> = limit; let _: Option<String> = cursor; let _: Consistency = consistency; } } }
fn f() where KubeChanges: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &KubeChanges) -> Call { KubeChanges::log_call(a) }
fn f(a: &KubeChanges) -> Call { KubeChanges::diff_call(a) }
fn f(it: KubeDiffPage) { match it { KubeDiffPage { from, to, items, next, end, notes, .. } => { let _: u64 = from; let _: u64 = to; let _: Vec<KubeChange> = items; let _: Option<String> = next; let _: Option<HistoryEnd> = end; let _: Vec<String> = notes; } } }
fn f() where KubeDiffPage: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: KubeLogEntry) { match it { KubeLogEntry { revision, time, manager, change, .. } => { let _: u64 = revision; let _: Option<String> = time; let _: Option<String> = manager; let _: KubeChange = change; } } }
fn f() where KubeLogEntry: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: KubeLogPage) { match it { KubeLogPage { revision, items, next, end, notes, .. } => { let _: u64 = revision; let _: Vec<KubeLogEntry> = items; let _: Option<String> = next; let _: Option<HistoryEnd> = end; let _: Vec<String> = notes; } } }
fn f() where KubeLogPage: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: KubeGet) { match it { KubeGet { objects, at, show_secrets, managed_fields, cursor, consistency, .. } => { let _: KubeObjects = objects; let _: Option<Moment> = at; let _: bool = show_secrets; let _: bool = managed_fields; let _: Option<String> = cursor; let _: Consistency = consistency; } } }
fn f() where KubeGet: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &KubeGet) -> Call { KubeGet::call(a) }
fn f(it: KubeObject) { match it { KubeObject { key, state, masked, object, .. } => { let _: Key = key; let _: String = state; let _: bool = masked; let _: serde_json::Value = object; } } }
fn f() where KubeObject: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: KubeObjectPage) { match it { KubeObjectPage { revision, items, next, .. } => { let _: u64 = revision; let _: Vec<KubeObject> = items; let _: Option<String> = next; } } }
fn f() where KubeObjectPage: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: Revert) { match it { Revert { to, dry_run, if_revision, steps, start, show_secrets, idempotency_key, .. } => { let _: Moment = to; let _: bool = dry_run; let _: Option<u64> = if_revision; let _: bool = steps; let _: Option<Key> = start; let _: bool = show_secrets; let _: Option<String> = idempotency_key; } } }
}
uses! { remex_http;
fn f(it: Port) { match it { Port { is_plain, is_mixed, public_paths, open_path, .. } => { let _: bool = is_plain; let _: bool = is_mixed; let _: Option<&'static [&'static str]> = public_paths; let _: Option<&'static str> = open_path; } } }
fn f(a: tokio::net::UnixListener) -> Port { Port::unix(a) }
fn f(a: &mount::Call) -> Option<std::time::Instant> { mount::Call::client_deadline(a) }
async fn f(a: &mount::Call, b: remex_model::ExtendedCommand, c: bool) -> Result<remex_model::Forecast, remex_model::Error> { mount::Call::check_write(a, b, c).await }
}
uses! { remex_dialects;
}
