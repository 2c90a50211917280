// Written by `cargo xtask freeze api`.
uses! { remex_model;
fn f(it: backup::Health) { match it { backup::Health::Pending => { } backup::Health::Ok => { } backup::Health::Unpruned => { } backup::Health::Late => { } backup::Health::Failing => { } backup::Health::Paused => { } backup::Health::Unreachable => { } _ => {} } }
const _: &ClusterVersion = &ClusterVersion::WIDE_ACCOUNTS;
const _: &ClusterVersion = &ClusterVersion::MIRRORS;
const _: &ClusterVersion = &ClusterVersion::HUGE_VALUES;
fn f() { #[derive(Debug)] struct S; impl backup::BackupAdmin for S { fn known(self: &Self) -> std::sync::Arc<backup::Backups> { loop {} } fn health(self: &Self, _: &backup::Backups, _: LogTime) -> Option<backup::Health> { loop {} } fn read<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, std::sync::Arc<backup::Backups>> { loop {} } fn check<'a>(self: &'a Self, _: &'a Context<'a>, _: backup::Destination) -> ResultFuture<'a, ()> { loop {} } fn set_schedule<'a>(self: &'a Self, _: &'a Context<'a>, _: Option<backup::Schedule>) -> ResultFuture<'a, ()> { loop {} } fn create<'a>(self: &'a Self, _: &'a Context<'a>, _: Option<backup::Destination>, _: Option<RequestKey>) -> ResultFuture<'a, backup::Job> { loop {} } fn files<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, Vec<backup::BackupFile>> { loop {} } } }
fn f(it: ReadHistory) { match it { ReadHistory { range, from, start, limit, keys_only, .. } => { let _: KeyRange = range; let _: Option<Revision> = from; let _: Option<HistoryPosition> = start; let _: usize = limit; let _: bool = keys_only; } } }
fn f(it: Rank) { match it { Rank::Version => { } Rank::CreateRevision => { } Rank::ModRevision => { } } }
fn f() where Rank: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Scan) { match it { Scan { range, order, limit, keys_only, at, filter, .. } => { let _: KeyRange = range; let _: Order = order; let _: usize = limit; let _: bool = keys_only; let _: Option<Revision> = at; let _: Option<ScanFilter> = filter; } } }
fn f(it: ScanFilter) { match it { ScanFilter { mod_revisions, create_revisions, sort, limit, .. } => { let _: std::ops::RangeInclusive<u64> = mod_revisions; let _: std::ops::RangeInclusive<u64> = create_revisions; let _: Option<(Rank, Order)> = sort; let _: usize = limit; } } }
fn f() where ScanFilter: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + Default {}
fn f(it: ScanPage) { match it { ScanPage { revision, items, count, beyond_limit, .. } => { let _: Revision = revision; let _: Vec<Item> = items; let _: Option<u64> = count; let _: u64 = beyond_limit; } } }
}
uses! { remex_tls;
fn f(it: ForeignRules) { match it { ForeignRules { accepts_anyone, names_users, allowed_names, allowed_hosts, requires_tls13, refuses_tls13, cipher_suites, revocation_list, client_identity, .. } => { let _: bool = accepts_anyone; let _: bool = names_users; let _: Vec<String> = allowed_names; let _: Vec<String> = allowed_hosts; let _: bool = requires_tls13; let _: bool = refuses_tls13; let _: Vec<String> = cipher_suites; let _: Option<std::path::PathBuf> = revocation_list; let _: Option<(std::path::PathBuf, std::path::PathBuf)> = client_identity; } } }
}
uses! { remex;
use remex::model::Rank;
use remex::model::ScanFilter;
}
uses! { remex_client;
fn f(it: Copied) { match it { Copied { revision, count, keys, changes, truncated, siblings, warnings, .. } => { let _: u64 = revision; let _: u64 = count; let _: Vec<CopiedKey> = keys; let _: Vec<KeyDifference> = changes; let _: bool = truncated; let _: u64 = siblings; let _: Vec<String> = warnings; } } }
fn f(it: CopiedKey) { match it { CopiedKey { from, to, replaces, equal, .. } => { let _: Key = from; let _: Key = to; let _: bool = replaces; let _: bool = equal; } } }
fn f(it: CopyKeys) { match it { CopyKeys { from, to, prefix, delete_source, dry_run, if_revision, show_secrets, idempotency_key, .. } => { let _: String = from; let _: String = to; let _: bool = prefix; let _: bool = delete_source; let _: bool = dry_run; let _: Option<u64> = if_revision; let _: bool = show_secrets; let _: Option<String> = idempotency_key; } } }
fn f(a: Diff, b: impl AsRef<[u8]>) -> Diff { Diff::with(a, b) }
fn f(it: HistoryEnd) { match it { HistoryEnd { oldest_revision, time, setting, prefix, forgotten, detail, hint, cause, fix, .. } => { let _: u64 = oldest_revision; let _: Option<String> = time; let _: Option<String> = setting; let _: Option<Key> = prefix; let _: bool = forgotten; let _: String = detail; let _: Option<String> = hint; let _: Option<String> = cause; let _: Option<String> = fix; } } }
fn f(it: KeyDifference) { match it { KeyDifference { key, with, change, from_revision, to_revision, summary, notes, truncated, detail, object, .. } => { let _: Key = key; let _: Option<Key> = with; let _: ChangeType = change; let _: Option<u64> = from_revision; let _: Option<u64> = to_revision; let _: String = summary; let _: Vec<String> = notes; let _: bool = truncated; let _: DiffDetail = detail; let _: Option<ObjectDifference> = object; } } }
fn f(it: KubeObjects) { match it { KubeObjects { kind, name, namespace, labels, release, etcd_prefix, .. } => { let _: Option<String> = kind; let _: Option<String> = name; let _: Option<String> = namespace; let _: Option<String> = labels; let _: Option<String> = release; let _: Option<String> = etcd_prefix; } } }
fn f(it: KubeChanges) { match it { KubeChanges { objects, from, to, all, fold, only_deleted, manager, after, show_secrets, limit, cursor, consistency, .. } => { let _: KubeObjects = objects; let _: Option<Moment> = from; let _: Option<Moment> = to; let _: bool = all; let _: bool = fold; let _: bool = only_deleted; let _: Option<String> = manager; let _: Option<u64> = after; let _: bool = show_secrets; let _: Option<usize> = limit; let _: Option<String> = cursor; let _: Consistency = consistency; } } }
fn f(it: KubeFolded) { match it { KubeFolded { count, .. } => { let _: u64 = count; } } }
fn f() where KubeFolded: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: KubeLogEntry) { match it { KubeLogEntry { revision, time, manager, change, folded, .. } => { let _: u64 = revision; let _: Option<String> = time; let _: Option<String> = manager; let _: KubeChange = change; let _: Option<KubeFolded> = folded; } } }
}
uses! { remex_http;
}
uses! { remex_dialects;
}
