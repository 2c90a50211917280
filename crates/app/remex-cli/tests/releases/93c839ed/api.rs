// Written by `cargo xtask freeze api`.
uses! { remex_model;
fn f(it: Message) { match it { Message { .. } => { } } }
fn f() where Message: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
const _: &usize = &Message::BYTES_MAX;
fn f(a: &str) -> Result<Option<Message>, Error> { Message::parse(a) }
fn f<'s>(a: &'s Message) -> &'s str { Message::as_str(a) }
fn f(it: SettingChange) { match it { SettingChange { setting, prefix, value, text, .. } => { let _: SettingId = setting; let _: bytes::Bytes = prefix; let _: Option<u64> = value; let _: bytes::Bytes = text; } } }
fn f(a: SettingId, b: bytes::Bytes, c: &str) -> Result<SettingChange, Error> { SettingChange::parse(a, b, c) }
fn f(a: &SettingChange) -> bool { SettingChange::has_text(a) }
const _: &ClusterVersion = &ClusterVersion::ADOPTION;
const _: &ClusterVersion = &ClusterVersion::MESSAGES;
fn f(a: ExtendedCommand, b: Option<Message>) -> ExtendedCommand { ExtendedCommand::with_message(a, b) }
const _: &SettingId = &SettingId::VALUE_FORMAT;
const _: &SettingId = &SettingId::VALUE_SCHEMA;
const _: &SettingId = &SettingId::PREFERRED_LEADERS;
fn f(a: SettingId) -> bool { SettingId::is_value_rule(a) }
fn f(a: SettingId) -> bool { SettingId::is_text(a) }
fn f(a: SettingId, b: u64) -> String { SettingId::format(a, b) }
fn f(a: &ClusterSettings, b: SettingId, c: &bytes::Bytes) -> Option<bytes::Bytes> { ClusterSettings::text(a, b, c) }
fn f(it: PastChange) { match it { PastChange { revision, key, record, previous, is_expired, time_ms, user, message, .. } => { let _: Revision = revision; let _: Key = key; let _: Option<Record> = record; let _: Option<Record> = previous; let _: bool = is_expired; let _: Option<u64> = time_ms; let _: Option<String> = user; let _: Option<Message> = message; } } }
}
uses! { remex_tls;
fn f(it: ForeignRules) { match it { ForeignRules { accepts_anyone, names_users, allowed_names, allowed_hosts, requires_tls13, refuses_tls13, cipher_suites, revocation_list, client_identity, checks_addresses, .. } => { let _: bool = accepts_anyone; let _: bool = names_users; let _: Vec<String> = allowed_names; let _: Vec<String> = allowed_hosts; let _: bool = requires_tls13; let _: bool = refuses_tls13; let _: Vec<String> = cipher_suites; let _: Option<std::path::PathBuf> = revocation_list; let _: Option<(std::path::PathBuf, std::path::PathBuf)> = client_identity; let _: bool = checks_addresses; } } }
}
uses! { remex;
async fn f(a: &Store, b: &str, c: &str, d: Option<&str>) -> Result<(), Error> { Store::change_prefix_setting(a, b, c, d).await }
use remex::model::Message;
}
uses! { remex_client;
fn f(a: &Client, b: &str) -> Client { Client::with_message(a, b) }
fn f(a: &Error) -> bool { Error::is_unavailable(a) }
fn f(it: ExactItem) { match it { ExactItem { key, value, json, text, revision, version, lease, .. } => { let _: Key = key; let _: Option<Box<serde_json::value::RawValue>> = value; let _: Option<bool> = json; let _: Option<String> = text; let _: u64 = revision; let _: u64 = version; let _: Option<String> = lease; } } }
fn f(it: PastChange) { match it { PastChange { kind, key, revision, time, user, message, version, lease, diff, .. } => { let _: ChangeKind = kind; let _: Key = key; let _: u64 = revision; let _: Option<String> = time; let _: Option<String> = user; let _: Option<String> = message; let _: Option<u64> = version; let _: Option<String> = lease; let _: Option<KeyDifference> = diff; } } }
fn f(it: KubeObjectPage) { match it { KubeObjectPage { revision, items, next, notes, .. } => { let _: u64 = revision; let _: Vec<KubeObject> = items; let _: Option<String> = next; let _: Vec<String> = notes; } } }
fn f() where Key: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> + serde::ser::Serialize + std::fmt::Display {}
}
uses! { remex_http;
fn f(a: mount::Call, b: Option<remex_model::Message>) -> mount::Call { mount::Call::with_message(a, b) }
fn f(a: &mount::Call, b: std::time::Duration) -> mount::Call { mount::Call::restarted_with(a, b) }
}
uses! { remex_dialects;
}
