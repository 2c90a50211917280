// Written by `cargo xtask freeze api`.
uses! { remex_model;
fn f(it: Moment) { match it { Moment::Revision { 0: _0 } => { let _: u64 = _0; } Moment::Time { 0: _0 } => { let _: std::time::SystemTime = _0; } Moment::Ago { 0: _0 } => { let _: std::time::Duration = _0; } _ => {} } }
fn f() where Moment: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::fmt::Display + From<u64> + From<std::time::SystemTime> {}
fn f(a: &str) -> Result<Moment, String> { Moment::parse(a) }
fn f(a: &str, b: &jiff::Zoned) -> Result<Moment, String> { Moment::parse_local(a, b) }
const _: &&str = &auth::RECOVERY_FILE;
fn f() { #[derive(Debug)] struct S; impl auth::Users for S { fn rules(self: &Self) -> std::sync::Arc<auth::Rules> { loop {} } fn is_enabled(self: &Self) -> bool { loop {} } fn authorize<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Need<'a>) -> ResultFuture<'a, auth::Identity> { loop {} } fn authorize_current<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Need<'a>) -> ResultFuture<'a, auth::Identity> { loop {} } fn hash_password<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Secret) -> ResultFuture<'a, auth::PasswordHash> { loop {} } fn check_password<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Name, _: auth::Secret) -> ResultFuture<'a, Caller> { loop {} } fn check_recovery<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, Caller> { loop {} } fn new_token(self: &Self) -> Result<auth::Secret, Error> { loop {} } } }
fn f() { #[derive(Debug)] struct S; impl auth::Users for S { fn rules(self: &Self) -> std::sync::Arc<auth::Rules> { loop {} } fn is_enabled(self: &Self) -> bool { loop {} } fn authorize<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Need<'a>) -> ResultFuture<'a, auth::Identity> { loop {} } fn authorize_current<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Need<'a>) -> ResultFuture<'a, auth::Identity> { loop {} } fn hash_password<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Secret) -> ResultFuture<'a, auth::PasswordHash> { loop {} } fn hash_short_password<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Secret) -> ResultFuture<'a, auth::PasswordHash> { loop {} } fn check_password<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Name, _: auth::Secret) -> ResultFuture<'a, Caller> { loop {} } fn check_recovery<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, Caller> { loop {} } fn new_token(self: &Self) -> Result<auth::Secret, Error> { loop {} } } }
fn f(it: auth::BcryptHash) { match it { auth::BcryptHash { cost, output, .. } => { let _: u8 = cost; let _: [u8; 23] = output; } } }
fn f() where auth::BcryptHash: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug {}
fn f(it: auth::RuleChange) { match it { auth::RuleChange::SetEnabled { 0: _0 } => { let _: bool = _0; } auth::RuleChange::AddUser { user, password, roles } => { let _: auth::Name = user; let _: Option<auth::PasswordHash> = password; let _: std::collections::BTreeSet<auth::Name> = roles; } auth::RuleChange::RemoveUser { 0: _0 } => { let _: auth::Name = _0; } auth::RuleChange::SetPassword { user, password } => { let _: auth::Name = user; let _: Option<auth::PasswordHash> = password; } auth::RuleChange::SetRole { user, role, is_granted } => { let _: auth::Name = user; let _: auth::Name = role; let _: bool = is_granted; } auth::RuleChange::AddRole { 0: _0 } => { let _: auth::Name = _0; } auth::RuleChange::RemoveRole { 0: _0 } => { let _: auth::Name = _0; } auth::RuleChange::SetPermissions { role, permissions, is_granted } => { let _: auth::Name = role; let _: Vec<auth::Permission> = permissions; let _: bool = is_granted; } auth::RuleChange::AddToken { user, hash, ttl_ms, is_login } => { let _: auth::Name = user; let _: auth::TokenHash = hash; let _: u64 = ttl_ms; let _: bool = is_login; } auth::RuleChange::RevokeToken { 0: _0 } => { let _: u64 = _0; } auth::RuleChange::AddRootToken { hash, ttl_ms } => { let _: auth::TokenHash = hash; let _: u64 = ttl_ms; } } }
fn f() where auth::RuleChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::fmt::Display {}
fn f(a: &auth::RuleChange, b: &Caller) -> bool { auth::RuleChange::is_renewal_by(a, b) }
fn f(a: &auth::RuleChange) -> Vec<u8> { auth::RuleChange::to_bytes(a) }
fn f(it: auth::Name) { match it { auth::Name { .. } => { } } }
fn f() where auth::Name: Send + Sync + Unpin + Clone + Copy + PartialEq + Eq + PartialOrd + Ord + std::fmt::Display + std::fmt::Debug {}
const _: &auth::Name = &auth::Name::ROOT;
fn f(a: &str) -> Result<auth::Name, Error> { auth::Name::new(a) }
fn f<'s>(a: &'s auth::Name) -> &'s str { auth::Name::as_str(a) }
fn f(it: auth::PasswordHash) { match it { auth::PasswordHash { salt, hash } => { let _: [u8; 16] = salt; let _: [u8; 32] = hash; } } }
fn f() where auth::PasswordHash: Send + Sync + Unpin + Clone + Copy + Default + PartialEq + Eq + std::fmt::Debug {}
fn f(a: &[u8]) -> Result<auth::PasswordHash, Error> { auth::PasswordHash::from_bcrypt(a) }
fn f(a: &auth::PasswordHash) -> Option<auth::BcryptHash> { auth::PasswordHash::as_bcrypt(a) }
fn f(it: auth::Secret) { match it { auth::Secret { 0: _0 } => { let _: String = _0; } } }
fn f() where auth::Secret: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: auth::Secret) -> auth::Secret { auth::Secret::into_sliding(a) }
fn f(it: auth::TokenHash) { match it { auth::TokenHash { 0: _0 } => { let _: [u8; 32] = _0; } } }
fn f() where auth::TokenHash: Send + Sync + Unpin + Clone + Copy + PartialEq + Eq + PartialOrd + Ord + std::fmt::Debug {}
fn f(a: &[u8]) -> auth::TokenHash { auth::TokenHash::of(a) }
fn f(a: &auth::TokenHash) -> bool { auth::TokenHash::is_sliding(a) }
fn f(a: &auth::TokenHash) -> u64 { auth::TokenHash::id(a) }
fn f(it: auth::Identity) { match it { auth::Identity { user, user_id, is_unrestricted } => { let _: Option<auth::Name> = user; let _: u64 = user_id; let _: bool = is_unrestricted; } } }
fn f() where auth::Identity: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: auth::LeaseUse) { match it { auth::LeaseUse::Attach => { } auth::LeaseUse::Control => { } } }
fn f() where auth::LeaseUse: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord {}
fn f<'a>(it: auth::Need<'a>) { match it { auth::Need::User => { } auth::Need::Key { 0: _0, 1: _1 } => { let _: auth::Verb = _0; let _: &'a [u8] = _1; } auth::Need::Range { 0: _0, 1: _1 } => { let _: auth::Verb = _0; let _: &'a KeyRange = _1; } auth::Need::Ranges { 0: _0, 1: _1 } => { let _: auth::Verb = _0; let _: &'a [KeyRange] = _1; } auth::Need::Command { command, wants_previous } => { let _: &'a Command = command; let _: bool = wants_previous; } auth::Need::Lease { lease, owner, verb, keys } => { let _: u64 = lease; let _: u64 = owner; let _: auth::Verb = verb; let _: &'a [Key] = keys; } auth::Need::Root => { } } }
fn f() where auth::Need<'static>: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug {}
fn f(it: auth::SettingNeed) { match it { auth::SettingNeed { .. } => { } } }
fn f() where auth::SettingNeed: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: SettingId, b: &bytes::Bytes) -> auth::SettingNeed { auth::SettingNeed::of(a, b) }
fn f<'s>(a: &'s auth::SettingNeed) -> auth::Need<'s> { auth::SettingNeed::need(a) }
fn f(it: auth::Permission) { match it { auth::Permission { verb, range } => { let _: auth::Verb = verb; let _: KeyRange = range; } } }
fn f() where auth::Permission: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::fmt::Display {}
fn f(it: auth::Verb) { match it { auth::Verb::Read => { } auth::Verb::Write => { } auth::Verb::Admin => { } } }
fn f() where auth::Verb: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
const _: &[auth::Verb; 3] = &auth::Verb::ALL;
fn f(a: auth::Verb) -> &'static str { auth::Verb::as_str(a) }
fn f(a: &str) -> Result<auth::Verb, Error> { auth::Verb::parse(a) }
fn f(a: auth::Verb, b: auth::Verb) -> bool { auth::Verb::includes(a, b) }
fn f(a: &KeyRange) -> String { auth::describe_range(a) }
fn f(it: auth::Rules) { match it { auth::Rules { revision, is_enabled, users, roles, tokens } => { let _: u64 = revision; let _: bool = is_enabled; let _: std::collections::BTreeMap<auth::Name, std::sync::Arc<auth::User>> = users; let _: std::collections::BTreeMap<auth::Name, std::sync::Arc<Vec<auth::Permission>>> = roles; let _: std::collections::BTreeMap<auth::TokenHash, std::sync::Arc<auth::Token>> = tokens; } } }
fn f() where auth::Rules: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &auth::Rules, b: &auth::RuleChange, c: u64) -> Result<auth::Rules, Error> { auth::Rules::with_change(a, b, c) }
fn f(a: &auth::Rules) -> std::collections::BTreeMap<Vec<u8>, Vec<u8>> { auth::Rules::to_rows(a) }
fn f(a: &mut auth::Rules, b: bytes::Bytes, c: &mut Decoder) -> Result<(), DecodeError> { auth::Rules::read_row(a, b, c) }
fn f(a: &auth::Rules, b: &Caller, c: u64) -> auth::Identity { auth::Rules::identify(a, b, c) }
fn f(a: &auth::Rules, b: &Caller, c: u64, d: auth::Need<'_>) -> Result<auth::Identity, Error> { auth::Rules::authorize(a, b, c, d) }
fn f(a: &auth::Rules, b: &auth::Name, c: auth::Verb, d: &KeyRange) -> Result<(bool, String), Error> { auth::Rules::explain(a, b, c, d) }
fn f(a: &auth::Rules, b: &Caller, c: u64, d: auth::Verb, e: &KeyRange) -> Result<Vec<KeyRange>, Error> { auth::Rules::permitted(a, b, c, d, e) }
fn f<'s>(a: &'s auth::Rules, b: &auth::Name) -> Result<&'s auth::User, Error> { auth::Rules::user(a, b) }
fn f<'s>(a: &'s auth::Rules, b: &auth::Name) -> Result<&'s [auth::Permission], Error> { auth::Rules::role(a, b) }
fn f<'a>(a: &'a auth::Rules, b: &'a auth::User) -> impl Iterator<Item = (&'a auth::Name, &'a auth::Permission)> { auth::Rules::permissions(a, b) }
fn f(it: auth::Token) { match it { auth::Token { user, created_ms, expires_ms, is_login } => { let _: auth::Name = user; let _: u64 = created_ms; let _: u64 = expires_ms; let _: bool = is_login; } } }
fn f() where auth::Token: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: auth::User) { match it { auth::User { id, roles, password } => { let _: u64 = id; let _: std::collections::BTreeSet<auth::Name> = roles; let _: Option<(u64, auth::PasswordHash)> = password; } } }
fn f() where auth::User: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &auth::User) -> bool { auth::User::is_root(a) }
fn f() { #[derive(Debug)] struct S; impl backup::BackupAdmin for S { fn known(self: &Self) -> std::sync::Arc<backup::Backups> { loop {} } fn read<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, std::sync::Arc<backup::Backups>> { loop {} } fn check<'a>(self: &'a Self, _: &'a Context<'a>, _: backup::Destination) -> ResultFuture<'a, ()> { loop {} } fn set_schedule<'a>(self: &'a Self, _: &'a Context<'a>, _: Option<backup::Schedule>) -> ResultFuture<'a, ()> { loop {} } fn create<'a>(self: &'a Self, _: &'a Context<'a>, _: Option<backup::Destination>, _: Option<RequestKey>) -> ResultFuture<'a, backup::Job> { loop {} } fn files<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, Vec<backup::BackupFile>> { loop {} } } }
fn f(it: backup::BackupFile) { match it { backup::BackupFile { name, cluster, job, time_ms, revision, bytes, .. } => { let _: String = name; let _: ClusterId = cluster; let _: u64 = job; let _: u64 = time_ms; let _: Revision = revision; let _: u64 = bytes; } } }
fn f() where backup::BackupFile: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: backup::Destination) { match it { backup::Destination { .. } => { } } }
fn f() where backup::Destination: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::fmt::Display {}
fn f(a: &str) -> Result<backup::Destination, Error> { backup::Destination::parse(a) }
fn f(a: &str) -> bool { backup::Destination::is_url(a) }
fn f<'s>(a: &'s backup::Destination) -> Option<(&'s str, &'s str)> { backup::Destination::as_s3(a) }
fn f<'s>(a: &'s backup::Destination) -> &'s str { backup::Destination::as_str(a) }
fn f(it: backup::Backups) { match it { backup::Backups { cluster, schedule, is_paused, since_ms, last_id, jobs, last_ended, last_success, .. } => { let _: ClusterId = cluster; let _: Option<backup::Schedule> = schedule; let _: bool = is_paused; let _: u64 = since_ms; let _: u64 = last_id; let _: Vec<backup::Job> = jobs; let _: Option<backup::Job> = last_ended; let _: Option<backup::Job> = last_success; } } }
fn f() where backup::Backups: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &backup::Backups, b: &mut Encoder<'_>) { backup::Backups::encode(a, b) }
fn f(a: &mut Decoder) -> Result<backup::Backups, DecodeError> { backup::Backups::decode(a) }
fn f(a: &backup::Backups, b: ClusterId) -> backup::Backups { backup::Backups::for_cluster(a, b) }
fn f<'s>(a: &'s backup::Backups) -> Option<&'s backup::Schedule> { backup::Backups::active_schedule(a) }
fn f<'s>(a: &'s backup::Backups, b: u64) -> Option<&'s backup::Job> { backup::Backups::job(a, b) }
fn f<'s>(a: &'s backup::Backups) -> Option<&'s backup::Job> { backup::Backups::unfinished(a) }
fn f(a: &backup::Backups, b: u64) -> Option<u64> { backup::Backups::due_ms(a, b) }
fn f(a: &backup::Backups) -> bool { backup::Backups::is_failing(a) }
fn f(a: &backup::Backups, b: u64) -> bool { backup::Backups::is_late(a, b) }
fn f(a: &backup::Backups, b: u64) -> Option<backup::Health> { backup::Backups::health(a, b) }
fn f<'s>(a: &'s mut backup::Backups, b: &backup::BackupWrite, c: u64) -> Result<Option<(&'static str, String)>, Error> { backup::Backups::apply(a, b, c) }
fn f(it: backup::Health) { match it { backup::Health::Pending => { } backup::Health::Ok => { } backup::Health::Unpruned => { } backup::Health::Late => { } backup::Health::Failing => { } backup::Health::Paused => { } _ => {} } }
fn f() where backup::Health: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: backup::Health) -> &'static str { backup::Health::as_str(a) }
fn f(it: backup::Job) { match it { backup::Job { id, request, to, member, term, started_ms, end, .. } => { let _: u64 = id; let _: u64 = request; let _: backup::Destination = to; let _: String = member; let _: Term = term; let _: u64 = started_ms; let _: Option<(u64, backup::JobEnd)> = end; } } }
fn f() where backup::Job: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f<'s>(a: &'s backup::Job) -> Option<&'s backup::BackupFile> { backup::Job::file(a) }
fn f<'s>(a: &'s backup::Job) -> Option<&'s str> { backup::Job::error(a) }
fn f(a: &backup::Job) -> u64 { backup::Job::last_ms(a) }
fn f(it: backup::JobEnd) { match it { backup::JobEnd { file, error, .. } => { let _: Option<backup::BackupFile> = file; let _: Option<String> = error; } } }
fn f() where backup::JobEnd: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: backup::Schedule) { match it { backup::Schedule { to, every_ms, keep, .. } => { let _: backup::Destination = to; let _: u64 = every_ms; let _: u64 = keep; } } }
fn f() where backup::Schedule: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
const _: &u64 = &backup::Schedule::EVERY_MS_DEFAULT;
const _: &u64 = &backup::Schedule::KEEP_DEFAULT;
fn f(a: backup::Destination, b: u64, c: u64) -> Result<backup::Schedule, Error> { backup::Schedule::new(a, b, c) }
fn f(it: backup::BackupChange) { match it { backup::BackupChange::Schedule { 0: _0 } => { let _: Option<backup::Schedule> = _0; } backup::BackupChange::Request { 0: _0, 1: _1 } => { let _: u64 = _0; let _: Option<backup::Destination> = _1; } backup::BackupChange::Start { 0: _0, 1: _1, 2: _2 } => { let _: u64 = _0; let _: Term = _1; let _: String = _2; } backup::BackupChange::End { 0: _0, 1: _1, 2: _2 } => { let _: u64 = _0; let _: Term = _1; let _: backup::JobEnd = _2; } _ => {} } }
fn f() where backup::BackupChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: backup::BackupWrite) { match it { backup::BackupWrite { cluster, change, .. } => { let _: ClusterId = cluster; let _: backup::BackupChange = change; } } }
fn f() where backup::BackupWrite: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: ClusterId, b: backup::BackupChange) -> backup::BackupWrite { backup::BackupWrite::new(a, b) }
fn f(it: DecodeError) { match it { DecodeError::Truncated { 0: _0 } => { let _: &'static str = _0; } DecodeError::Unknown { field, value } => { let _: &'static str = field; let _: u64 = value; } DecodeError::Trailing { 0: _0 } => { let _: usize = _0; } } }
fn f() where DecodeError: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(a: &'static str, b: impl Into<u64>) -> DecodeError { DecodeError::unknown(a, b) }
fn f(it: Decoder) { match it { Decoder { .. } => { } } }
fn f() where Decoder: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: bytes::Bytes) -> Decoder { Decoder::new(a) }
fn f(a: &Decoder) -> usize { Decoder::remaining(a) }
fn f<const N: usize>(a: &mut Decoder, b: &'static str) -> Result<[u8; N], DecodeError> { Decoder::array(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<u8, DecodeError> { Decoder::u8(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<bool, DecodeError> { Decoder::bool(a, b) }
fn f(a: &mut Decoder, b: &'static str, c: &[u8]) -> Result<u8, DecodeError> { Decoder::version(a, b, c) }
fn f(a: &mut Decoder, b: &'static str) -> Result<u32, DecodeError> { Decoder::u32(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<u64, DecodeError> { Decoder::u64(a, b) }
fn f(a: &mut Decoder, b: usize, c: &'static str) -> Result<usize, DecodeError> { Decoder::count(a, b, c) }
fn f<T, L: std::iter::FromIterator<T>>(a: &mut Decoder, b: usize, c: &'static str, d: impl Fn(&mut Decoder) -> Result<T, DecodeError>) -> Result<L, DecodeError> { Decoder::list(a, b, c, d) }
fn f(a: &mut Decoder, b: &'static str) -> Result<bytes::Bytes, DecodeError> { Decoder::bytes(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<(), DecodeError> { Decoder::skip_bytes(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<String, DecodeError> { Decoder::text(a, b) }
fn f<T>(a: &mut Decoder, b: &'static str, c: impl FnOnce(&mut Decoder, &'static str) -> Result<T, DecodeError>) -> Result<Option<T>, DecodeError> { Decoder::option(a, b, c) }
fn f(a: &mut Decoder) -> bytes::Bytes { Decoder::rest(a) }
fn f(a: Decoder) -> Result<(), DecodeError> { Decoder::finish(a) }
fn f<'a>(it: Encoder<'a>) { match it { Encoder { .. } => { } } }
fn f() where Encoder<'static>: Send + Sync + Unpin + std::fmt::Debug {}
fn f<'a>(a: &'a mut Vec<u8>) -> Encoder<'a> { Encoder::new(a) }
fn f<'a>(a: &mut Encoder<'a>, b: u8) { Encoder::u8(a, b) }
fn f<'a>(a: &mut Encoder<'a>, b: bool) { Encoder::bool(a, b) }
fn f<'a>(a: &mut Encoder<'a>, b: u32) { Encoder::u32(a, b) }
fn f<'a>(a: &mut Encoder<'a>, b: u64) { Encoder::u64(a, b) }
fn f<'a>(a: &mut Encoder<'a>, b: usize) { Encoder::count(a, b) }
fn f<'a>(a: &mut Encoder<'a>, b: &[u8]) { Encoder::bytes(a, b) }
fn f<'a>(a: &mut Encoder<'a>, b: &[u8]) { Encoder::raw(a, b) }
fn f<'a, T>(a: &mut Encoder<'a>, b: Option<T>, c: impl FnOnce(&mut Encoder<'a>, T)) { Encoder::option(a, b, c) }
fn f(it: Command) { match it { Command { request_key, conditions, writes, delete_step, origin } => { let _: Option<RequestKey> = request_key; let _: Vec<Condition> = conditions; let _: Vec<Write> = writes; let _: Option<DeleteStep> = delete_step; let _: Option<Box<Origin>> = origin; } } }
fn f() where Command: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() where ExtendedCommand: From<Command> {}
fn f(a: &Command) -> std::collections::BTreeSet<(u64, auth::LeaseUse)> { Command::lease_uses(a) }
fn f(a: Key, b: Value) -> Command { Command::put(a, b) }
fn f(a: Key) -> Command { Command::delete(a) }
fn f(a: Command, b: Key, c: Predicate) -> Command { Command::only_if(a, b, c) }
fn f(a: &Command) -> ClusterVersion { Command::cluster_version(a) }
fn f(a: &Command) -> bytes::Bytes { Command::to_bytes(a) }
fn f(a: bytes::Bytes) -> Result<Command, DecodeError> { Command::decode(a) }
fn f(a: &Command, b: &mut Vec<u8>) { Command::encode(a, b) }
fn f(it: DeleteStep) { match it { DeleteStep { range, through, is_last } => { let _: KeyRange = range; let _: Revision = through; let _: bool = is_last; } } }
fn f() where DeleteStep: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: RequestKey) { match it { RequestKey::Text { 0: _0 } => { let _: bytes::Bytes = _0; } RequestKey::Session { 0: _0 } => { let _: SessionRequest = _0; } } }
fn f() where RequestKey: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f(it: SessionRequest) { match it { SessionRequest { lease, number, first_open } => { let _: u64 = lease; let _: u64 = number; let _: u64 = first_open; } } }
fn f() where SessionRequest: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f(it: AdminWrite) { match it { AdminWrite::SetQuota { 0: _0 } => { let _: quota::Quota = _0; } AdminWrite::RemoveQuota { 0: _0 } => { let _: auth::Name = _0; } AdminWrite::Audit { 0: _0 } => { let _: audit::AuditRecord = _0; } } }
fn f() where AdminWrite: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: audit::AuditPage) { match it { audit::AuditPage { records, newest } => { let _: Vec<(u64, audit::AuditRecord)> = records; let _: u64 = newest; } } }
fn f() where audit::AuditPage: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: audit::AuditRecord) { match it { audit::AuditRecord { time_ms, revision, user, credential, address, request_id, action, detail, key, value } => { let _: u64 = time_ms; let _: Revision = revision; let _: Option<auth::Name> = user; let _: String = credential; let _: Option<String> = address; let _: Option<String> = request_id; let _: String = action; let _: Option<String> = detail; let _: Option<bytes::Bytes> = key; let _: Option<Value> = value; } } }
fn f() where audit::AuditRecord: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: Option<&Origin>, b: Option<auth::Name>) -> audit::AuditRecord { audit::AuditRecord::of(a, b) }
fn f(a: audit::AuditRecord, b: &str, c: String) -> audit::AuditRecord { audit::AuditRecord::with_action(a, b, c) }
fn f(a: &audit::AuditRecord, b: &mut Encoder<'_>) { audit::AuditRecord::encode(a, b) }
fn f(a: &mut Decoder) -> Result<audit::AuditRecord, DecodeError> { audit::AuditRecord::decode(a) }
fn f(it: Batch) { match it { Batch { time, commands } => { let _: BatchTime = time; let _: Vec<Proposal> = commands; } } }
fn f() where Batch: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: bytes::Bytes) -> Result<Batch, DecodeError> { Batch::decode(a) }
fn f(a: bytes::Bytes, b: impl FnMut(ProposalId)) -> Result<(), DecodeError> { Batch::visit_ids(a, b) }
fn f(it: BatchBuilder) { match it { BatchBuilder { .. } => { } } }
fn f() where BatchBuilder: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: ClusterVersion, b: BatchTime, c: usize) -> BatchBuilder { BatchBuilder::new(a, b, c) }
fn f(a: &mut BatchBuilder, b: &Proposal) { BatchBuilder::push(a, b) }
fn f(a: &BatchBuilder) -> u32 { BatchBuilder::count(a) }
fn f(a: &BatchBuilder) -> usize { BatchBuilder::encoded_bytes(a) }
fn f(a: BatchBuilder) -> Vec<u8> { BatchBuilder::finish(a) }
fn f(it: BatchTime) { match it { BatchTime { wall_ms, steady_ms } => { let _: u64 = wall_ms; let _: u64 = steady_ms; } } }
fn f() where BatchTime: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: Proposal) { match it { Proposal { id, command } => { let _: ProposalId = id; let _: bytes::Bytes = command; } } }
fn f() where Proposal: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &Proposal) -> usize { Proposal::encoded_bytes(a) }
fn f(a: &Proposal, b: &mut Encoder<'_>) { Proposal::encode(a, b) }
fn f(a: &mut Decoder) -> Result<Proposal, DecodeError> { Proposal::decode(a) }
fn f(it: ProposalId) { match it { ProposalId { session, sequence } => { let _: u64 = session; let _: u64 = sequence; } } }
fn f() where ProposalId: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f(it: Condition) { match it { Condition { key, test } => { let _: Key = key; let _: Predicate = test; } } }
fn f() where Condition: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Predicate) { match it { Predicate::Revision { 0: _0 } => { let _: Revision = _0; } Predicate::Exists => { } Predicate::Absent => { } Predicate::Value { 0: _0 } => { let _: bytes::Bytes = _0; } } }
fn f() where Predicate: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &Predicate, b: Option<&Record>) -> bool { Predicate::holds(a, b) }
fn f(it: ExtendedCommand) { match it { ExtendedCommand { .. } => { } } }
fn f() where ExtendedCommand: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + From<MaintenanceWrite> + From<Command> {}
fn f(a: Vec<SettingChange>, b: Option<RequestKey>) -> ExtendedCommand { ExtendedCommand::change_settings(a, b) }
fn f(a: Guard, b: Vec<Write>, c: Option<RequestKey>) -> ExtendedCommand { ExtendedCommand::guarded(a, b, c) }
fn f<'s>(a: &'s ExtendedCommand) -> Option<&'s Guard> { ExtendedCommand::guard(a) }
fn f(a: Key) -> ExtendedCommand { ExtendedCommand::forget(a) }
fn f<'s>(a: &'s ExtendedCommand) -> Option<&'s Key> { ExtendedCommand::as_forget(a) }
fn f(a: backup::BackupWrite) -> ExtendedCommand { ExtendedCommand::backup(a) }
fn f<'s>(a: &'s ExtendedCommand) -> Option<&'s backup::BackupWrite> { ExtendedCommand::as_backup(a) }
fn f(a: Import, b: Option<RequestKey>) -> ExtendedCommand { ExtendedCommand::import(a, b) }
fn f(a: Option<RequestKey>, b: u64, c: Key, d: Value, e: Base) -> ExtendedCommand { ExtendedCommand::update(a, b, c, d, e) }
fn f(a: Option<RequestKey>, b: u64) -> ExtendedCommand { ExtendedCommand::failed_update(a, b) }
fn f(a: &ExtendedCommand) -> Option<Update> { ExtendedCommand::as_update(a) }
fn f<'s>(a: &'s ExtendedCommand) -> Option<&'s Import> { ExtendedCommand::as_import(a) }
fn f(a: &ExtendedCommand) -> bool { ExtendedCommand::is_privileged(a) }
fn f<'s>(a: &'s ExtendedCommand) -> &'s Command { ExtendedCommand::command(a) }
fn f<'s>(a: &'s ExtendedCommand) -> &'s [SettingChange] { ExtendedCommand::settings(a) }
fn f(a: &ExtendedCommand) -> Option<MaintenanceWrite> { ExtendedCommand::maintenance(a) }
fn f(a: ExtendedCommand) -> (Command, Vec<SettingChange>) { ExtendedCommand::into_parts(a) }
fn f(a: &mut ExtendedCommand, b: Option<Box<Origin>>) { ExtendedCommand::set_origin(a, b) }
fn f(a: &ExtendedCommand) -> Option<Command> { ExtendedCommand::to_released(a) }
fn f(a: &ExtendedCommand) -> ClusterVersion { ExtendedCommand::cluster_version(a) }
fn f(a: &ExtendedCommand) -> bytes::Bytes { ExtendedCommand::to_bytes(a) }
fn f(a: &bytes::Bytes) -> Result<ExtendedCommand, DecodeError> { ExtendedCommand::decode(a) }
fn f(it: Guard) { match it { Guard { range, revision, keys, request, .. } => { let _: KeyRange = range; let _: Revision = revision; let _: u64 = keys; let _: bytes::Bytes = request; } } }
fn f() where Guard: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
const _: &usize = &Guard::WORK_BYTES_MAX;
fn f(it: Import) { match it { Import { revision, is_copy, leases, changes, .. } => { let _: Revision = revision; let _: bool = is_copy; let _: Vec<ImportedLease> = leases; let _: Vec<ImportedChange> = changes; } } }
fn f() where Import: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
const _: &usize = &Import::ITEMS_MAX;
const _: &Revision = &Import::REVISION_MAX;
fn f(a: &Import, b: &Limits) -> Result<(), Error> { Import::check(a, b) }
fn f(it: ImportedChange) { match it { ImportedChange { key, revision, record, .. } => { let _: Key = key; let _: Revision = revision; let _: Option<Record> = record; } } }
fn f() where ImportedChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: Key, b: Revision, c: Option<Record>) -> ImportedChange { ImportedChange::new(a, b, c) }
fn f(it: ImportedLease) { match it { ImportedLease { id, ttl_ms, remaining_ms, .. } => { let _: u64 = id; let _: u64 = ttl_ms; let _: u64 = remaining_ms; } } }
fn f() where ImportedLease: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: u64, b: u64, c: u64) -> ImportedLease { ImportedLease::new(a, b, c) }
fn f(it: Alarm) { match it { Alarm { kind, member } => { let _: AlarmKind = kind; let _: NodeId = member; } } }
fn f() where Alarm: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::fmt::Display {}
fn f(it: AlarmKind) { match it { AlarmKind::NoSpace => { } AlarmKind::Corrupt => { } } }
fn f() where AlarmKind: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord {}
fn f(a: AlarmKind) -> &'static str { AlarmKind::as_str(a) }
fn f(it: Maintenance) { match it { Maintenance { compaction_mark, alarms, .. } => { let _: Option<Revision> = compaction_mark; let _: std::collections::BTreeSet<Alarm> = alarms; } } }
fn f() where Maintenance: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &mut Maintenance, b: MaintenanceWrite, c: Revision) -> Result<bool, Error> { Maintenance::apply(a, b, c) }
fn f(a: &Maintenance, b: AlarmKind) -> bool { Maintenance::has_alarm(a, b) }
fn f(a: &Maintenance, b: &mut Encoder<'_>) { Maintenance::encode(a, b) }
fn f(a: &mut Decoder) -> Result<Maintenance, DecodeError> { Maintenance::decode(a) }
fn f(it: MaintenanceWrite) { match it { MaintenanceWrite::Compact { 0: _0 } => { let _: Revision = _0; } MaintenanceWrite::Raise { 0: _0 } => { let _: Alarm = _0; } MaintenanceWrite::Clear { 0: _0 } => { let _: Alarm = _0; } _ => {} } }
fn f() where ExtendedCommand: From<MaintenanceWrite> {}
fn f() where MaintenanceWrite: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: MaintenanceWrite) -> (&'static str, String) { MaintenanceWrite::describe(a) }
fn f(it: Origin) { match it { Origin { caller, address, request_id, wants_previous } => { let _: Caller = caller; let _: Option<std::net::SocketAddr> = address; let _: String = request_id; let _: bool = wants_previous; } } }
fn f() where Origin: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &Context<'_>) -> Origin { Origin::of(a) }
fn f(a: &Origin, b: &mut Encoder<'_>) { Origin::encode(a, b) }
fn f(a: bytes::Bytes) -> Result<(Option<Box<Origin>>, bytes::Bytes), DecodeError> { Origin::split(a) }
fn f(it: Failure) { match it { Failure::LeaseNotFound { 0: _0 } => { let _: u64 = _0; } Failure::LeaseExists { 0: _0 } => { let _: u64 = _0; } Failure::KeyNotFound { 0: _0 } => { let _: Key = _0; } Failure::SessionEnded { 0: _0 } => { let _: u64 = _0; } Failure::RequestTooOld { 0: _0 } => { let _: SessionRequest = _0; } Failure::TooManyKeys => { } Failure::TooMuchJson => { } Failure::TooManyLeases => { } Failure::TooManySessions => { } Failure::Rejected { 0: _0 } => { let _: Box<Error> = _0; } } }
fn f() where Error: From<Failure> {}
fn f() where Failure: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
const _: &Failure = &Failure::ABORTED;
fn f(it: Outcome) { match it { Outcome::Written { 0: _0 } => { let _: Written = _0; } Outcome::Refused { 0: _0 } => { let _: Refusal = _0; } Outcome::KeyReused { revision } => { let _: Revision = revision; } Outcome::Failed { revision, failure } => { let _: Revision = revision; let _: Failure = failure; } } }
fn f() where Outcome: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Refusal) { match it { Refusal { revision, condition, current } => { let _: Revision = revision; let _: usize = condition; let _: Option<Revision> = current; } } }
fn f() where Refusal: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: WriteResult) { match it { WriteResult::Put { create_revision, version, previous } => { let _: Revision = create_revision; let _: u64 = version; let _: Option<Record> = previous; } WriteResult::Deleted { count, previous } => { let _: u64 = count; let _: Option<Record> = previous; } WriteResult::Lease { lease, ttl_ms } => { let _: u64 = lease; let _: u64 = ttl_ms; } WriteResult::Set => { } WriteResult::Transaction { 0: _0 } => { let _: TransactionResult = _0; } } }
fn f() where WriteResult: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Written) { match it { Written { revision, results, repeated } => { let _: Revision = revision; let _: Vec<WriteResult> = results; let _: bool = repeated; } } }
fn f() where Written: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: SettingChange) { match it { SettingChange { setting, prefix, value, .. } => { let _: SettingId = setting; let _: bytes::Bytes = prefix; let _: Option<u64> = value; } } }
fn f() where SettingChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: SettingId, b: bytes::Bytes, c: Option<u64>) -> SettingChange { SettingChange::new(a, b, c) }
fn f(it: Comparison) { match it { Comparison { range, relation, field } => { let _: KeyRange = range; let _: Relation = relation; let _: Field = field; } } }
fn f() where Comparison: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Field) { match it { Field::Value { 0: _0 } => { let _: bytes::Bytes = _0; } Field::Json { pointer, operand } => { let _: String = pointer; let _: bytes::Bytes = operand; } Field::CreateRevision { 0: _0 } => { let _: u64 = _0; } Field::ModRevision { 0: _0 } => { let _: u64 = _0; } Field::Version { 0: _0 } => { let _: u64 = _0; } Field::Lease { 0: _0 } => { let _: u64 = _0; } } }
fn f() where Field: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Operation) { match it { Operation::Write { 0: _0 } => { let _: Write = _0; } Operation::Read { 0: _0 } => { let _: List = _0; } } }
fn f() where Operation: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
const _: &Operation = &Operation::ABORT;
fn f(it: OperationResult) { match it { OperationResult::Write { 0: _0 } => { let _: WriteResult = _0; } OperationResult::Read { 0: _0 } => { let _: Option<ListResponse> = _0; } } }
fn f() where OperationResult: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Relation) { match it { Relation::Equal => { } Relation::NotEqual => { } Relation::Less => { } Relation::Greater => { } } }
fn f() where Relation: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Transaction) { match it { Transaction { comparisons, then, otherwise } => { let _: Vec<Comparison> = comparisons; let _: Vec<Operation> = then; let _: Vec<Operation> = otherwise; } } }
fn f() where Transaction: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
const _: &u32 = &Transaction::DEPTH_MAX;
const _: &usize = &Transaction::JSON_BYTES_MAX;
fn f<'s>(a: &'s Transaction) -> impl Iterator<Item = &'s Operation> { Transaction::operations(a) }
fn f(a: &Transaction) -> bool { Transaction::is_read_only(a) }
fn f(a: &Transaction) -> bool { Transaction::has_duplicate_key(a) }
fn f() -> Error { Transaction::too_deep() }
fn f(it: TransactionResult) { match it { TransactionResult { succeeded, results } => { let _: bool = succeeded; let _: Vec<OperationResult> = results; } } }
fn f() where TransactionResult: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Base) { match it { Base::Absent => { } Base::Revision { 0: _0 } => { let _: Revision = _0; } Base::Value { 0: _0 } => { let _: [u8; 32] = _0; } _ => {} } }
fn f() where Base: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &[u8]) -> Base { Base::of_value(a) }
fn f(a: Option<&Record>) -> Base { Base::of_record(a) }
fn f(a: Base, b: Option<&Record>) -> bool { Base::matches(a, b) }
fn f(it: Update) { match it { Update { fingerprint, base, .. } => { let _: u64 = fingerprint; let _: Option<Base> = base; } } }
fn f() where Update: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Write) { match it { Write::Put { key, value, lease } => { let _: Key = key; let _: Value = value; let _: u64 = lease; } Write::Delete { key } => { let _: Key = key; } Write::DeleteRange { range } => { let _: KeyRange = range; } Write::Transaction { 0: _0 } => { let _: Box<Transaction> = _0; } Write::SetLease { key, lease } => { let _: Key = key; let _: u64 = lease; } Write::GrantLease { lease, ttl_ms } => { let _: u64 = lease; let _: u64 = ttl_ms; } Write::RenewLease { lease } => { let _: u64 = lease; } Write::RevokeLease { lease } => { let _: u64 = lease; } Write::Set { setting, prefix, value } => { let _: Setting = setting; let _: bytes::Bytes = prefix; let _: Option<u64> = value; } Write::SetFirst { setting, value } => { let _: Setting = setting; let _: u64 = value; } Write::Auth { 0: _0 } => { let _: Box<auth::RuleChange> = _0; } Write::Admin { 0: _0 } => { let _: Box<AdminWrite> = _0; } } }
fn f() where Write: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
const _: &u64 = &Write::DELETE_RANGE_KEYS_MAX;
const _: &u64 = &Write::LARGE_RANGE_KEYS_MAX;
fn f(a: ClusterVersion) -> u64 { Write::range_keys_max(a) }
fn f(a: &Write) -> bool { Write::is_administrative(a) }
fn f(a: &Write) -> bool { Write::needs_disk_space(a) }
fn f(a: u64, b: std::time::Duration) -> Result<Write, Error> { Write::grant_lease(a, b) }
fn f<'a, T>(it: BoxFuture<'a, T>) -> std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>> { it }
fn f(it: Check) -> HealthCheck { it }
fn f(it: MemberStep) -> MemberAction { it }
fn f(it: Part) -> VotingRole { it }
fn f(it: Proposed) -> Proposal { it }
fn f(it: Response) { match it { Response::Get { 0: _0 } => { let _: GetResponse = _0; } Response::List { 0: _0 } => { let _: ListResponse = _0; } Response::Write { 0: _0 } => { let _: Outcome = _0; } } }
fn f() where Response: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(it: Test) -> Predicate { it }
fn f(it: Effect) { match it { Effect::None => { } Effect::Unknown => { } } }
fn f() where Effect: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Error) { match it { Error { code, detail, hint, effect, retry, revision } => { let _: ErrorCode = code; let _: String = detail; let _: Option<String> = hint; let _: Effect = effect; let _: Retry = retry; let _: Option<Revision> = revision; } } }
fn f() where Error: Send + Sync + Unpin + From<Failure> + Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display + From<ExtendedError> {}
fn f() where ExtendedError: From<Error> {}
fn f(a: ErrorCode, b: impl Into<String>) -> Error { Error::new(a, b) }
fn f(a: Error, b: impl Into<String>) -> Error { Error::hint(a, b) }
fn f(a: Error) -> Error { Error::effect_unknown(a) }
fn f(a: Error, b: u64) -> Error { Error::retry_after(a, b) }
fn f(a: Error, b: Revision) -> Error { Error::at_revision(a, b) }
fn f(it: ErrorCode) { match it { ErrorCode::BadRequest => { } ErrorCode::InvalidKey => { } ErrorCode::KeyTooLong => { } ErrorCode::InvalidJson => { } ErrorCode::UnknownParameter => { } ErrorCode::Unauthenticated => { } ErrorCode::Denied => { } ErrorCode::KeyNotFound => { } ErrorCode::Compacted => { } ErrorCode::FutureRevision => { } ErrorCode::RevisionMismatch => { } ErrorCode::AlreadyExists => { } ErrorCode::Conflict => { } ErrorCode::Refused => { } ErrorCode::LeaseNotFound => { } ErrorCode::LockHeld => { } ErrorCode::RequestTooOld => { } ErrorCode::MemberNotFound => { } ErrorCode::MemberExists => { } ErrorCode::OtherCluster => { } ErrorCode::ChangeInProgress => { } ErrorCode::WouldLoseQuorum => { } ErrorCode::ValueTooLarge => { } ErrorCode::RequestTooLarge => { } ErrorCode::UnsupportedMediaType => { } ErrorCode::NotFound => { } ErrorCode::MethodNotAllowed => { } ErrorCode::Overloaded => { } ErrorCode::NoLeader => { } ErrorCode::NotReady => { } ErrorCode::Draining => { } ErrorCode::Timeout => { } ErrorCode::NoSpace => { } ErrorCode::QuotaExceeded => { } ErrorCode::RateLimited => { } ErrorCode::Internal => { } } }
fn f() where ErrorCode: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::hash::Hash + std::fmt::Display {}
fn f(a: ErrorCode) -> ErrorKind { ErrorCode::kind(a) }
fn f(a: ErrorCode) -> &'static str { ErrorCode::as_str(a) }
fn f(a: ErrorCode) -> &'static str { ErrorCode::title(a) }
fn f(it: ErrorKind) { match it { ErrorKind::Invalid => { } ErrorKind::Denied => { } ErrorKind::NotFound => { } ErrorKind::OutOfRange => { } ErrorKind::Refused => { } ErrorKind::Exhausted => { } ErrorKind::Unavailable => { } ErrorKind::Timeout => { } ErrorKind::Internal => { } } }
fn f() where ErrorKind: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::hash::Hash {}
fn f(it: Retry) { match it { Retry::Never => { } Retry::After { pause_ms } => { let _: u64 = pause_ms; } } }
fn f() where Retry: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: ClusterId) { match it { ClusterId { 0: _0 } => { let _: u64 = _0; } } }
fn f() where ClusterId: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Display {}
fn f(a: &str) -> Option<ClusterId> { ClusterId::parse(a) }
const fn f(a: ClusterId) -> u64 { ClusterId::get(a) }
fn f(it: Incarnation) { match it { Incarnation { 0: _0 } => { let _: u64 = _0; } } }
fn f() where Incarnation: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Display {}
fn f(a: &str) -> Option<Incarnation> { Incarnation::parse(a) }
const fn f(a: Incarnation) -> u64 { Incarnation::get(a) }
fn f(it: Index) { match it { Index { 0: _0 } => { let _: u64 = _0; } } }
fn f() where Index: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Display {}
const fn f(a: Index) -> u64 { Index::get(a) }
const fn f(a: Index) -> Index { Index::next(a) }
fn f(it: NodeId) { match it { NodeId { 0: _0 } => { let _: u64 = _0; } } }
fn f() where NodeId: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Display {}
const fn f(a: NodeId) -> u64 { NodeId::get(a) }
fn f(a: &str) -> Option<NodeId> { NodeId::parse(a) }
fn f(it: Revision) { match it { Revision { 0: _0 } => { let _: u64 = _0; } } }
fn f() where Revision: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Display {}
const fn f(a: Revision) -> u64 { Revision::get(a) }
const fn f(a: Revision) -> Revision { Revision::next(a) }
fn f(it: Term) { match it { Term { 0: _0 } => { let _: u64 = _0; } } }
fn f() where Term: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Display {}
const fn f(a: Term) -> Term { Term::next(a) }
const fn f(a: Term) -> u64 { Term::get(a) }
fn f(it: HistoryEnd) { match it { HistoryEnd { revision, time_ms, setting, prefix, is_forgotten, .. } => { let _: Revision = revision; let _: Option<u64> = time_ms; let _: Option<&'static str> = setting; let _: Option<Key> = prefix; let _: bool = is_forgotten; } } }
fn f() where HistoryEnd: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: HistoryPage) { match it { HistoryPage { revision, changes, next, end, .. } => { let _: Revision = revision; let _: Vec<PastChange> = changes; let _: Option<HistoryPosition> = next; let _: Option<HistoryEnd> = end; } } }
fn f() where HistoryPage: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: HistoryPosition) { match it { HistoryPosition { revision, after } => { let _: Revision = revision; let _: Option<Key> = after; } } }
fn f() where HistoryPosition: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: PastChange) { match it { PastChange { revision, key, record, previous, is_expired, time_ms, user, .. } => { let _: Revision = revision; let _: Key = key; let _: Option<Record> = record; let _: Option<Record> = previous; let _: bool = is_expired; let _: Option<u64> = time_ms; let _: Option<String> = user; } } }
fn f() where PastChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: Revision, b: Key, c: Option<Record>) -> PastChange { PastChange::new(a, b, c) }
fn f(it: ReadHistory) { match it { ReadHistory { range, from, start, limit, .. } => { let _: KeyRange = range; let _: Option<Revision> = from; let _: Option<HistoryPosition> = start; let _: usize = limit; } } }
fn f() where ReadHistory: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: Key) { match it { Key { .. } => { } } }
fn f() where Key: Send + Sync + Unpin + Clone + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + From<&'static Key> + std::fmt::Debug {}
fn f(a: impl Into<bytes::Bytes>) -> Key { Key::new(a) }
fn f<'s>(a: &'s Key) -> &'s [u8] { Key::as_bytes(a) }
fn f<'s>(a: &'s Key) -> &'s bytes::Bytes { Key::bytes(a) }
fn f<'s>(a: &'s Key) -> Option<&'s str> { Key::as_text(a) }
fn f(a: &Key) -> usize { Key::chars(a) }
fn f(it: KeyRange) { match it { KeyRange { start, end } => { let _: bytes::Bytes = start; let _: Option<bytes::Bytes> = end; } } }
fn f() where KeyRange: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> KeyRange { KeyRange::all() }
fn f(a: &Key) -> KeyRange { KeyRange::single(a) }
fn f(a: impl Into<bytes::Bytes>) -> KeyRange { KeyRange::prefix(a) }
fn f(a: &KeyRange) -> Option<Key> { KeyRange::as_key(a) }
fn f(a: &KeyRange, b: &[u8]) -> bool { KeyRange::contains(a, b) }
fn f(a: &KeyRange) -> bool { KeyRange::is_empty(a) }
fn f(a: &KeyRange, b: &KeyRange) -> KeyRange { KeyRange::intersection(a, b) }
fn f(a: &KeyRange, b: &mut Encoder<'_>) { KeyRange::encode(a, b) }
fn f(a: &mut Decoder) -> Result<KeyRange, DecodeError> { KeyRange::decode(a) }
const _: &usize = &LEASES_MAX;
fn f(it: Lease) { match it { Lease { id, ttl_ms, remaining_ms, keys } => { let _: u64 = id; let _: u64 = ttl_ms; let _: u64 = remaining_ms; let _: Vec<Key> = keys; } } }
fn f() where Lease: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: LeasePage) { match it { LeasePage { revision, leases, more } => { let _: Revision = revision; let _: Vec<Lease> = leases; let _: bool = more; } } }
fn f() where LeasePage: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: ReadLeases) { match it { ReadLeases::All { after, limit } => { let _: u64 = after; let _: usize = limit; } ReadLeases::One { lease, after, limit } => { let _: u64 = lease; let _: Option<Key> = after; let _: usize = limit; } } }
fn f() where ReadLeases: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
const _: &usize = &SESSIONS_MAX;
const _: &u64 = &SESSION_ID_MIN;
fn f(a: &str, b: &Key, c: u64) -> bool { is_lock_key(a, b, c) }
fn f(a: &str, b: u64) -> Key { lock_key(a, b) }
fn f(a: &str) -> String { lock_prefix(a) }
fn f(a: Option<&RequestKey>) -> u64 { new_lease_id(a) }
fn f() -> u64 { new_session_id() }
fn f(it: Get) { match it { Get { key, options } => { let _: Key = key; let _: ReadOptions = options; } } }
fn f() where Get: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(it: GetResponse) { match it { GetResponse { revision, record } => { let _: Revision = revision; let _: Option<Record> = record; } } }
fn f() where GetResponse: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Item) { match it { Item { key, record } => { let _: Key = key; let _: Record = record; } } }
fn f() where Item: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: List) { match it { List { range, after, limit, order, keys_only, count_max, options } => { let _: KeyRange = range; let _: Option<Key> = after; let _: usize = limit; let _: Order = order; let _: bool = keys_only; let _: u64 = count_max; let _: ReadOptions = options; } } }
fn f() where List: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: ListResponse) { match it { ListResponse { revision, items, more, count } => { let _: Revision = revision; let _: Vec<Item> = items; let _: bool = more; let _: Option<u64> = count; } } }
fn f() where ListResponse: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Order) { match it { Order::Ascending => { } Order::Descending => { } } }
fn f() where Order: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: ReadOptions) { match it { ReadOptions { min_revision, at } => { let _: Option<Revision> = min_revision; let _: Option<Revision> = at; } } }
fn f() where ReadOptions: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: Scan) { match it { Scan { range, order, limit, keys_only, at, .. } => { let _: KeyRange = range; let _: Order = order; let _: usize = limit; let _: bool = keys_only; let _: Option<Revision> = at; } } }
fn f() where Scan: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: ScanPage) { match it { ScanPage { revision, items, count, .. } => { let _: Revision = revision; let _: Vec<Item> = items; let _: Option<u64> = count; } } }
fn f() where ScanPage: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() { #[derive(Debug)] struct S; impl Scanner for S { fn next(self: &mut Self) -> ResultFuture<'_, ScanPage> { loop {} } } }
fn f(it: Record) { match it { Record { create_revision, mod_revision, version, lease, owner, time_ms, value } => { let _: Revision = create_revision; let _: Revision = mod_revision; let _: u64 = version; let _: u64 = lease; let _: u64 = owner; let _: u64 = time_ms; let _: Value = value; } } }
fn f() where Record: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Value) { match it { Value { bytes, json } => { let _: bytes::Bytes = bytes; let _: bool = json; } } }
fn f() where Value: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: impl Into<bytes::Bytes>) -> Value { Value::json(a) }
fn f(a: impl Into<bytes::Bytes>) -> Value { Value::raw(a) }
fn f(a: &[u8]) -> bool { Value::begins_like_json(a) }
fn f(it: Change) { match it { Change { key, record, is_expired } => { let _: Key = key; let _: Option<Record> = record; let _: bool = is_expired; } } }
fn f() where Change: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: ExtendedChanges) { match it { ExtendedChanges { released, previous, .. } => { let _: std::sync::Arc<RevisionChanges> = released; let _: Option<std::sync::Arc<[Option<Record>]>> = previous; } } }
fn f() where ExtendedChanges: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: std::sync::Arc<RevisionChanges>, b: Option<std::sync::Arc<[Option<Record>]>>) -> ExtendedChanges { ExtendedChanges::new(a, b) }
fn f(a: &ExtendedChanges) -> Revision { ExtendedChanges::revision(a) }
fn f<'s>(a: &'s ExtendedChanges) -> impl Iterator<Item = (&'s Change, Option<&'s Record>)> { ExtendedChanges::iter(a) }
fn f(a: &ExtendedChanges) -> usize { ExtendedChanges::bytes(a) }
fn f(it: RevisionChanges) { match it { RevisionChanges { revision, changes } => { let _: Revision = revision; let _: Vec<Change> = changes; } } }
fn f() where RevisionChanges: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Watch) { match it { Watch { ranges, from } => { let _: Vec<KeyRange> = ranges; let _: Option<Revision> = from; } } }
fn f() where Watch: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f() { #[derive(Debug)] struct S; impl Watcher for S { fn next(self: &mut Self) -> ResultFuture<'_, std::sync::Arc<RevisionChanges>> { loop {} } fn position(self: &Self) -> Revision { loop {} } } }
fn f() { #[derive(Debug)] struct S; impl Watcher for S { fn next(self: &mut Self) -> ResultFuture<'_, std::sync::Arc<RevisionChanges>> { loop {} } fn position(self: &Self) -> Revision { loop {} } fn next_extended(self: &mut Self, _: Option<Revision>) -> ResultFuture<'_, Option<ExtendedChanges>> { loop {} } fn include_previous(self: &mut Self) { loop {} } fn outlive_login(self: &mut Self) { loop {} } } }
fn f(it: Member) { match it { Member { id, incarnation, name, peer_address, client_url, promote } => { let _: NodeId = id; let _: Incarnation = incarnation; let _: String = name; let _: String = peer_address; let _: String = client_url; let _: bool = promote; } } }
fn f() where Member: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &Member) -> bool { Member::is_awaited(a) }
fn f(a: &Member, b: &mut Encoder<'_>) { Member::encode(a, b) }
fn f(a: &mut Decoder) -> Result<Member, DecodeError> { Member::decode(a) }
fn f(a: &Member) -> Result<(), Error> { Member::check_texts(a) }
fn f(a: &Member) -> bool { Member::is_pending(a) }
fn f(it: MemberChange) { match it { MemberChange::Add { 0: _0 } => { let _: Member = _0; } MemberChange::Promote { 0: _0 } => { let _: NodeId = _0; } MemberChange::Demote { 0: _0 } => { let _: NodeId = _0; } MemberChange::Remove { 0: _0 } => { let _: NodeId = _0; } MemberChange::Update { 0: _0 } => { let _: Member = _0; } MemberChange::RaiseVersion { 0: _0 } => { let _: ClusterVersion = _0; } } }
fn f() where MemberChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Membership) { match it { Membership { .. } => { } } }
fn f() where Membership: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: impl IntoIterator<Item = Member>) -> Membership { Membership::founded(a) }
fn f(a: &Membership, b: &mut Encoder<'_>) { Membership::encode(a, b) }
fn f(a: &mut Decoder) -> Result<Membership, DecodeError> { Membership::decode(a) }
fn f(a: &Membership, b: impl Fn(NodeId) -> bool) -> QuorumView { Membership::quorum(a, b) }
fn f(a: impl IntoIterator<Item = Member>) -> Membership { Membership::initial(a) }
fn f(a: &Membership) -> ClusterVersion { Membership::version(a) }
fn f(a: &mut Membership, b: ClusterVersion) { Membership::raise_version(a, b) }
fn f(a: &Membership) -> bool { Membership::is_empty(a) }
fn f<'s>(a: &'s Membership) -> impl Iterator<Item = (&'s Member, VotingRole)> { Membership::members(a) }
fn f(a: &Membership) -> usize { Membership::len(a) }
fn f<'s>(a: &'s Membership, b: NodeId) -> Option<(&'s Member, VotingRole)> { Membership::get(a, b) }
fn f<'s>(a: &'s Membership, b: &str) -> Option<(&'s Member, VotingRole)> { Membership::named(a, b) }
fn f(a: &Membership) -> impl Iterator<Item = NodeId> { Membership::voters(a) }
fn f(a: &Membership) -> impl Iterator<Item = NodeId> { Membership::old_voters(a) }
fn f(a: &Membership) -> bool { Membership::is_joint(a) }
fn f(a: &Membership, b: NodeId) -> bool { Membership::was_removed(a, b) }
fn f(a: &mut Membership, b: &[MemberChange]) -> Result<(), MembershipError> { Membership::apply(a, b) }
fn f(a: &Membership, b: &[MemberChange]) -> Result<Membership, MembershipError> { Membership::after(a, b) }
fn f(it: MembershipChange) { match it { MembershipChange { id, changes } => { let _: ProposalId = id; let _: Vec<MemberChange> = changes; } } }
fn f() where MembershipChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &MembershipChange) -> Vec<u8> { MembershipChange::encode(a) }
fn f(a: bytes::Bytes) -> Result<MembershipChange, DecodeError> { MembershipChange::decode(a) }
fn f(it: MembershipError) { match it { MembershipError::Joint => { } MembershipError::NotJoint => { } MembershipError::Exists { id, name } => { let _: NodeId = id; let _: String = name; } MembershipError::NotFound { 0: _0 } => { let _: NodeId = _0; } MembershipError::Removed { 0: _0 } => { let _: NodeId = _0; } MembershipError::NoVoters => { } MembershipError::NotStarted { 0: _0 } => { let _: NodeId = _0; } MembershipError::TooMany => { } } }
fn f() where MembershipError: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(it: VotingRole) { match it { VotingRole::Learner => { } VotingRole::Voter => { } VotingRole::Incoming => { } VotingRole::Demoted => { } VotingRole::Leaving => { } } }
fn f() where VotingRole: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord {}
fn f(a: VotingRole) -> bool { VotingRole::votes(a) }
fn f(a: VotingRole) -> bool { VotingRole::voted(a) }
fn f(a: VotingRole) -> bool { VotingRole::is_voter(a) }
fn f(a: VotingRole) -> bool { VotingRole::was_voter(a) }
fn f(a: &str) -> Result<(), String> { check_node_name(a) }
fn f(it: QuorumView) { match it { QuorumView { voters, reachable, needed } => { let _: usize = voters; let _: usize = reachable; let _: usize = needed; } } }
fn f() where QuorumView: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &QuorumView) -> Option<usize> { QuorumView::margin(a) }
fn f(a: &QuorumView) -> bool { QuorumView::is_lost(a) }
fn f(a: &QuorumView, b: bool) -> String { QuorumView::describe_voters(a, b) }
fn f(a: &QuorumView, b: bool) -> String { QuorumView::describe_margin(a, b) }
const fn f(a: usize) -> usize { majority(a) }
fn f(it: ClusterVersion) { match it { ClusterVersion { 0: _0 } => { let _: u32 = _0; } } }
fn f() where ClusterVersion: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + Default + std::fmt::Display {}
const _: &ClusterVersion = &ClusterVersion::FIRST;
const _: &ClusterVersion = &ClusterVersion::LEASES;
const _: &ClusterVersion = &ClusterVersion::LARGE_LEASES;
const _: &ClusterVersion = &ClusterVersion::MAINTENANCE;
const _: &ClusterVersion = &ClusterVersion::SLIDING_TOKENS;
const _: &ClusterVersion = &ClusterVersion::UPDATES;
const _: &ClusterVersion = &ClusterVersion::BACKUPS;
fn f(it: SupportedVersions) { match it { SupportedVersions { oldest, newest } => { let _: ClusterVersion = oldest; let _: ClusterVersion = newest; } } }
fn f() where SupportedVersions: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::fmt::Display {}
const _: &SupportedVersions = &SupportedVersions::OWN;
const _: &SupportedVersions = &SupportedVersions::FIRST;
fn f(a: SupportedVersions, b: SupportedVersions) -> Option<ClusterVersion> { SupportedVersions::common(a, b) }
fn f(a: SupportedVersions, b: &mut Encoder<'_>) { SupportedVersions::encode(a, b) }
fn f(a: &mut Decoder) -> Result<SupportedVersions, DecodeError> { SupportedVersions::decode(a) }
fn f() { #[derive(Debug)] struct S; impl Admin for S { fn node(self: &Self) -> NodeInfo { loop {} } fn status(self: &Self) -> NodeStatus { loop {} } fn cluster(self: &Self) -> ClusterView { loop {} } fn readiness(self: &Self) -> Vec<HealthCheck> { loop {} } fn liveness(self: &Self) -> Vec<HealthCheck> { loop {} } fn metrics(self: &Self) -> Vec<Metric> { loop {} } fn change_members<'a>(self: &'a Self, _: &'a Context<'a>, _: MemberRequest) -> ResultFuture<'a, MemberView> { loop {} } fn transfer_leadership<'a>(self: &'a Self, _: &'a Context<'a>, _: Option<String>) -> ResultFuture<'a, (NodeId, Term)> { loop {} } fn snapshot<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, SnapshotSource> { loop {} } } }
fn f() { #[derive(Debug)] struct S; impl Admin for S { fn node(self: &Self) -> NodeInfo { loop {} } fn status(self: &Self) -> NodeStatus { loop {} } fn leader(self: &Self) -> Option<NodeId> { loop {} } fn id(self: &Self) -> NodeId { loop {} } fn term(self: &Self) -> Term { loop {} } fn revision(self: &Self) -> Revision { loop {} } fn is_learner(self: &Self) -> bool { loop {} } fn maintenance(self: &Self) -> Maintenance { loop {} } fn stored_bytes(self: &Self) -> u64 { loop {} } fn defragment<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, ()> { loop {} } fn users(self: &Self) -> Option<&dyn auth::Users> { loop {} } fn backups(self: &Self) -> Option<&dyn backup::BackupAdmin> { loop {} } fn cluster(self: &Self) -> ClusterView { loop {} } fn problems(self: &Self) -> Vec<ClusterProblem> { loop {} } fn observe(self: &Self, _: &Context<'_>) -> Result<Box<dyn monitor::Observer>, Error> { loop {} } fn diagnose<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, monitor::Diagnosis> { loop {} } fn readiness(self: &Self) -> Vec<HealthCheck> { loop {} } fn liveness(self: &Self) -> Vec<HealthCheck> { loop {} } fn metrics(self: &Self) -> Vec<Metric> { loop {} } fn change_members<'a>(self: &'a Self, _: &'a Context<'a>, _: MemberRequest) -> ResultFuture<'a, MemberView> { loop {} } fn move_member<'a>(self: &'a Self, _: &'a Context<'a>, _: NodeId, _: String) -> ResultFuture<'a, MemberView> { loop {} } fn transfer_leadership<'a>(self: &'a Self, _: &'a Context<'a>, _: Option<String>) -> ResultFuture<'a, (NodeId, Term)> { loop {} } fn create_join_token<'a>(self: &'a Self, _: &'a Context<'a>, _: u32) -> ResultFuture<'a, (String, i64)> { loop {} } fn read_audit<'a>(self: &'a Self, _: &'a Context<'a>, _: u64) -> ResultFuture<'a, audit::AuditPage> { loop {} } fn record_action<'a>(self: &'a Self, _: &'a Context<'a>, _: &'a str, _: &'a str) -> std::pin::Pin<Box<dyn Future<Output = ()> + Send + 'a>> { loop {} } fn quotas<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, Vec<quota::QuotaUsage>> { loop {} } fn snapshot<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, SnapshotSource> { loop {} } } }
fn f(it: ClusterView) { match it { ClusterView { id, term, leader, version, changing, quorum, members } => { let _: Option<ClusterId> = id; let _: Term = term; let _: Option<NodeId> = leader; let _: ClusterVersion = version; let _: bool = changing; let _: QuorumView = quorum; let _: Vec<MemberView> = members; } } }
fn f() where ClusterView: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: DiskUsage) { match it { DiskUsage { used_bytes, free_bytes, full } => { let _: u64 = used_bytes; let _: u64 = free_bytes; let _: bool = full; } } }
fn f() where DiskUsage: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: EngineUsage) { match it { EngineUsage { disk_bytes, buffer_bytes, durable_index } => { let _: u64 = disk_bytes; let _: u64 = buffer_bytes; let _: Index = durable_index; } } }
fn f() where EngineUsage: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: HealthCheck) { match it { HealthCheck { name, ok, detail } => { let _: &'static str = name; let _: bool = ok; let _: String = detail; } } }
fn f() where HealthCheck: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: LogUsage) { match it { LogUsage { first_index, last_index, disk_bytes } => { let _: Index = first_index; let _: Index = last_index; let _: u64 = disk_bytes; } } }
fn f() where LogUsage: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: MemberAction) { match it { MemberAction::Add { peer_address, name, role, allow_pending } => { let _: String = peer_address; let _: Option<String> = name; let _: MemberRole = role; let _: bool = allow_pending; } MemberAction::Remove { 0: _0 } => { let _: String = _0; } MemberAction::Promote { 0: _0 } => { let _: String = _0; } MemberAction::Demote { 0: _0 } => { let _: String = _0; } } }
fn f() where MemberAction: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where MemberRequest: From<MemberAction> {}
fn f(it: MemberRequest) { match it { MemberRequest { action, force } => { let _: MemberAction = action; let _: bool = force; } } }
fn f() where MemberRequest: Send + Sync + Unpin + Clone + std::fmt::Debug + From<MemberAction> {}
fn f(it: MemberRole) { match it { MemberRole::Voter => { } MemberRole::Learner => { } } }
fn f() where MemberRole: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: MemberRole) -> &'static str { MemberRole::as_str(a) }
fn f(it: MemberView) { match it { MemberView { id, name, role, auto_promote, pending, leader, client_url, peer_address, version, match_index, lag, last_contact_ms, disk } => { let _: NodeId = id; let _: String = name; let _: MemberRole = role; let _: bool = auto_promote; let _: bool = pending; let _: bool = leader; let _: String = client_url; let _: String = peer_address; let _: Option<String> = version; let _: Option<Index> = match_index; let _: Option<u64> = lag; let _: Option<u64> = last_contact_ms; let _: Option<DiskUsage> = disk; } } }
fn f() where MemberView: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: NodeInfo) { match it { NodeInfo { id, name, incarnation, cluster_id, client_url, peer_address, version, host_name } => { let _: NodeId = id; let _: String = name; let _: Incarnation = incarnation; let _: Option<ClusterId> = cluster_id; let _: String = client_url; let _: String = peer_address; let _: &'static str = version; let _: String = host_name; } } }
fn f() where NodeInfo: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: NodeRole) { match it { NodeRole::Waiting => { } NodeRole::Follower => { } NodeRole::Learner => { } NodeRole::Candidate => { } NodeRole::Leader => { } NodeRole::Repairing => { } NodeRole::Removed => { } } }
fn f() where NodeRole: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: NodeRole) -> &'static str { NodeRole::as_str(a) }
fn f(it: NodeStatus) { match it { NodeStatus { role, term, leader, commit_index, applied_index, revision, oldest_revision, uptime_ms, pending, log, engine, disk } => { let _: NodeRole = role; let _: Term = term; let _: Option<NodeId> = leader; let _: Index = commit_index; let _: Index = applied_index; let _: Revision = revision; let _: Revision = oldest_revision; let _: u64 = uptime_ms; let _: u64 = pending; let _: LogUsage = log; let _: EngineUsage = engine; let _: DiskUsage = disk; } } }
fn f() where NodeStatus: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: SnapshotSource) { match it { SnapshotSource { cluster_id, index, revision, bytes, sha256, read } => { let _: ClusterId = cluster_id; let _: Index = index; let _: Revision = revision; let _: u64 = bytes; let _: [u8; 32] = sha256; let _: Box<dyn std::io::Read + Send> = read; } } }
fn f() where SnapshotSource: Send + Unpin + std::fmt::Debug {}
fn f(it: Caller) { match it { Caller::Anonymous => { } Caller::Token { 0: _0 } => { let _: auth::TokenHash = _0; } Caller::Certificate { 0: _0 } => { let _: auth::Name = _0; } Caller::Password { 0: _0 } => { let _: u64 = _0; } Caller::Node => { } Caller::Peer { 0: _0 } => { let _: NodeId = _0; } } }
fn f() where Caller: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::fmt::Display {}
fn f(a: &Caller) -> bool { Caller::is_node(a) }
fn f(a: &Caller) -> Error { Caller::unauthenticated(a) }
fn f(it: Consistency) { match it { Consistency::Linearizable => { } Consistency::Stale => { } } }
fn f() where Consistency: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f<'a>(it: Context<'a>) { match it { Context { deadline, caller, address, wants_previous, is_follow_up, request_id, consistency } => { let _: std::time::Instant = deadline; let _: Caller = caller; let _: Option<std::net::SocketAddr> = address; let _: bool = wants_previous; let _: bool = is_follow_up; let _: &'a str = request_id; let _: Consistency = consistency; } } }
fn f() where Context<'static>: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug {}
fn f(a: std::time::Instant) -> Context<'static> { Context::until(a) }
fn f(a: std::time::Instant) -> Context<'static> { Context::of_node(a) }
fn f(a: Context<'static>, b: Consistency) -> Context<'static> { Context::with(a, b) }
fn f(it: Metric) { match it { Metric { name, help, kind, series } => { let _: &'static str = name; let _: &'static str = help; let _: MetricKind = kind; let _: Vec<Series> = series; } } }
fn f() where Metric: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq {}
fn f(a: &'static str, b: &'static str, c: f64) -> Metric { Metric::gauge(a, b, c) }
fn f(a: &'static str, b: &'static str, c: f64) -> Metric { Metric::counter(a, b, c) }
fn f(it: MetricKind) { match it { MetricKind::Counter => { } MetricKind::Gauge => { } MetricKind::Histogram => { } } }
fn f() where MetricKind: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: MetricValue) { match it { MetricValue::Number { 0: _0 } => { let _: f64 = _0; } MetricValue::Histogram { buckets, count, sum } => { let _: Vec<(f64, u64)> = buckets; let _: u64 = count; let _: f64 = sum; } } }
fn f() where MetricValue: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq {}
fn f(it: Series) { match it { Series { labels, value } => { let _: Vec<(&'static str, String)> = labels; let _: MetricValue = value; } } }
fn f() where Series: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq {}
fn f(it: monitor::CheckResult) { match it { monitor::CheckResult { name, expects, ok, skipped, .. } => { let _: &'static str = name; let _: &'static str = expects; let _: Option<bool> = ok; let _: Vec<String> = skipped; } } }
fn f() where monitor::CheckResult: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: monitor::ClusterEvent) { match it { monitor::ClusterEvent::Cluster { 0: _0 } => { let _: std::sync::Arc<monitor::LiveCluster> = _0; } monitor::ClusterEvent::Samples { 0: _0 } => { let _: Vec<monitor::Sample> = _0; } monitor::ClusterEvent::Sample { 0: _0 } => { let _: monitor::Sample = _0; } monitor::ClusterEvent::Findings { 0: _0 } => { let _: Vec<monitor::Finding> = _0; } _ => {} } }
fn f() where monitor::ClusterEvent: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq {}
fn f(it: monitor::Diagnosis) { match it { monitor::Diagnosis { findings, checks, .. } => { let _: Vec<monitor::Finding> = findings; let _: Vec<monitor::CheckResult> = checks; } } }
fn f() where monitor::Diagnosis: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: monitor::Finding) { match it { monitor::Finding { code, check, is_critical, member, title, detail, fix, .. } => { let _: String = code; let _: String = check; let _: bool = is_critical; let _: Option<String> = member; let _: String = title; let _: String = detail; let _: String = fix; } } }
fn f() where monitor::Finding: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: monitor::LiveCluster) { match it { monitor::LiveCluster { view, problems, summary, members, .. } => { let _: ClusterView = view; let _: Vec<ClusterProblem> = problems; let _: String = summary; let _: Vec<monitor::LiveMember> = members; } } }
fn f() where monitor::LiveCluster: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: ClusterView, b: Vec<ClusterProblem>, c: Vec<monitor::LiveMember>) -> monitor::LiveCluster { monitor::LiveCluster::new(a, b, c) }
fn f(it: monitor::LiveMember) { match it { monitor::LiveMember { state, revision, uptime_ms, .. } => { let _: monitor::MemberState = state; let _: Option<Revision> = revision; let _: Option<u64> = uptime_ms; } } }
fn f() where monitor::LiveMember: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: monitor::Load) { match it { monitor::Load { reads, writes, errors, read_p50_us, read_p99_us, write_p50_us, write_p99_us, sync_p99_us, .. } => { let _: u32 = reads; let _: u32 = writes; let _: u32 = errors; let _: Option<u32> = read_p50_us; let _: Option<u32> = read_p99_us; let _: Option<u32> = write_p50_us; let _: Option<u32> = write_p99_us; let _: Option<u32> = sync_p99_us; } } }
fn f() where monitor::Load: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: monitor::MemberState) { match it { monitor::MemberState::Leader => { } monitor::MemberState::Follower => { } monitor::MemberState::Candidate => { } monitor::MemberState::Learner => { } monitor::MemberState::Repairing => { } monitor::MemberState::Pending => { } monitor::MemberState::Down => { } _ => {} } }
fn f() where monitor::MemberState: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: monitor::MemberState) -> &'static str { monitor::MemberState::as_str(a) }
fn f() { #[derive(Debug)] struct S; impl monitor::Observer for S { fn next(self: &mut Self) -> ResultFuture<'_, monitor::ClusterEvent> { loop {} } } }
fn f(it: monitor::PrefixLoad) { match it { monitor::PrefixLoad { prefix, reads, writes, .. } => { let _: bytes::Bytes = prefix; let _: f64 = reads; let _: f64 = writes; } } }
fn f() where monitor::PrefixLoad: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq {}
fn f(it: monitor::Sample) { match it { monitor::Sample { time_ms, total, members, prefixes, .. } => { let _: u64 = time_ms; let _: monitor::Load = total; let _: Vec<(String, monitor::Load)> = members; let _: Vec<monitor::PrefixLoad> = prefixes; } } }
fn f() where monitor::Sample: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq {}
const _: &usize = &padding::END_BYTES;
const _: &u64 = &padding::HASH_BYTES;
fn f(a: u64) -> Vec<u8> { padding::after(a) }
fn f(a: u64, b: &[u8; 48]) -> Option<u64> { padding::snapshot_bytes(a, b) }
fn f(it: ClusterProblem) { match it { ClusterProblem { member, code, detail, hint, .. } => { let _: Option<NodeId> = member; let _: &'static str = code; let _: String = detail; let _: String = hint; } } }
fn f() where ClusterProblem: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: Option<NodeId>, b: &'static str, c: String, d: String) -> ClusterProblem { ClusterProblem::new(a, b, c, d) }
fn f<'a, T>(it: ResultFuture<'a, T>) -> std::pin::Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>> { it }
fn f() { #[derive(Debug)] struct S; impl Service for S { fn get<'a>(self: &'a Self, _: &'a Context<'a>, _: Get) -> ResultFuture<'a, GetResponse> { loop {} } fn list<'a>(self: &'a Self, _: &'a Context<'a>, _: List) -> ResultFuture<'a, ListResponse> { loop {} } fn wait_for_capacity<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, ()> { loop {} } fn leases<'a>(self: &'a Self, _: &'a Context<'a>, _: ReadLeases) -> ResultFuture<'a, LeasePage> { loop {} } fn write<'a>(self: &'a Self, _: &'a Context<'a>, _: Command) -> ResultFuture<'a, Outcome> { loop {} } fn watch<'a>(self: &'a Self, _: &'a Context<'a>, _: Watch) -> ResultFuture<'a, Box<dyn Watcher>> { loop {} } fn settings<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, std::sync::Arc<Settings>> { loop {} } fn limits(self: &Self) -> std::sync::Arc<Limits> { loop {} } } }
fn f() { #[derive(Debug)] struct S; impl Service for S { fn get<'a>(self: &'a Self, _: &'a Context<'a>, _: Get) -> ResultFuture<'a, GetResponse> { loop {} } fn list<'a>(self: &'a Self, _: &'a Context<'a>, _: List) -> ResultFuture<'a, ListResponse> { loop {} } fn permitted<'a>(self: &'a Self, _: &'a Context<'a>, _: auth::Verb, _: KeyRange) -> ResultFuture<'a, Vec<KeyRange>> { loop {} } fn scan<'a>(self: &'a Self, _: &'a Context<'a>, _: Scan) -> ResultFuture<'a, Box<dyn Scanner>> { loop {} } fn history<'a>(self: &'a Self, _: &'a Context<'a>, _: ReadHistory) -> ResultFuture<'a, HistoryPage> { loop {} } fn revision_at<'a>(self: &'a Self, _: &'a Context<'a>, _: KeyRange, _: u64) -> ResultFuture<'a, Revision> { loop {} } fn forget<'a>(self: &'a Self, _: &'a Context<'a>, _: Key) -> ResultFuture<'a, Revision> { loop {} } fn wait_for_capacity<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, ()> { loop {} } fn leases<'a>(self: &'a Self, _: &'a Context<'a>, _: ReadLeases) -> ResultFuture<'a, LeasePage> { loop {} } fn write<'a>(self: &'a Self, _: &'a Context<'a>, _: Command) -> ResultFuture<'a, Outcome> { loop {} } fn write_extended<'a>(self: &'a Self, _: &'a Context<'a>, _: ExtendedCommand) -> ResultFuture<'a, Outcome> { loop {} } fn watch<'a>(self: &'a Self, _: &'a Context<'a>, _: Watch) -> ResultFuture<'a, Box<dyn Watcher>> { loop {} } fn check_position(self: &Self, _: Revision) -> Result<(), Error> { loop {} } fn settings<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, std::sync::Arc<Settings>> { loop {} } fn cluster_settings<'a>(self: &'a Self, _: &'a Context<'a>) -> ResultFuture<'a, std::sync::Arc<ClusterSettings>> { loop {} } fn limits(self: &Self) -> std::sync::Arc<Limits> { loop {} } } }
fn f(it: ExtendedError) { match it { ExtendedError { error, reason, .. } => { let _: Error = error; let _: Option<Reason> = reason; } } }
fn f() where Error: From<ExtendedError> {}
fn f() where ExtendedError: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::fmt::Display + std::error::Error + From<Error> {}
fn f<'s>(a: &'s ExtendedError) -> &'static str { ExtendedError::code_name(a) }
fn f(a: ExtendedError, b: impl Into<String>) -> ExtendedError { ExtendedError::hint(a, b) }
fn f(it: Reason) { match it { Reason::PathNotFound => { } Reason::PatchFailed => { } _ => {} } }
fn f() where Reason: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::hash::Hash {}
const _: &&[Reason] = &Reason::ALL;
fn f(a: Reason) -> &'static str { Reason::as_str(a) }
fn f(a: Reason) -> &'static str { Reason::title(a) }
fn f(a: Reason, b: impl Into<String>) -> ExtendedError { Reason::error(a, b) }
fn f(it: Setting) { match it { Setting::KeyChars => { } Setting::ValueBytes => { } Setting::RequestBytes => { } Setting::BatchWrites => { } Setting::TransactionOperations => { } Setting::HistoryAge => { } Setting::HistoryBytes => { } Setting::HistoryRevisions => { } Setting::AuditKeys => { } Setting::AuditValues => { } Setting::AuditAge => { } Setting::AuditBytes => { } } }
fn f() where Setting: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord {}
fn f() where SettingId: From<Setting> {}
const _: &[Setting; 12] = &Setting::ALL;
const fn f(a: Setting) -> SettingId { Setting::id(a) }
fn f(a: SettingId) -> Option<Setting> { Setting::from_id(a) }
fn f(a: Setting) -> u8 { Setting::number(a) }
fn f(a: Setting) -> &'static str { Setting::name(a) }
fn f(a: Setting) -> Unit { Setting::unit(a) }
fn f(a: Setting) -> bool { Setting::allows_prefix(a) }
fn f(a: Setting) -> bool { Setting::is_audit(a) }
fn f(a: Setting) -> bool { Setting::is_history(a) }
fn f(a: u8) -> Result<Setting, DecodeError> { Setting::from_number(a) }
fn f(a: &str) -> Result<Setting, Error> { Setting::from_name(a) }
fn f(a: Setting, b: u64) -> Result<(), Error> { Setting::check(a, b) }
fn f(it: Settings) { match it { Settings { values, quotas } => { let _: std::collections::BTreeMap<(bytes::Bytes, Setting), u64> = values; let _: std::sync::Arc<quota::Quotas> = quotas; } } }
fn f() where Settings: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &Settings, b: Setting) -> Option<u64> { Settings::get(a, b) }
fn f(a: &Settings, b: Setting, c: &[u8]) -> bool { Settings::is_on(a, b, c) }
fn f(a: &Settings) -> bool { Settings::audits_keys(a) }
fn f<'s>(a: &'s Settings) -> impl Iterator<Item = &'s bytes::Bytes> { Settings::prefixes(a) }
fn f(a: &Settings, b: &Limits) -> Limits { Settings::limits(a, b) }
fn f(it: SettingId) { match it { SettingId { .. } => { } } }
fn f() where SettingId: Send + Sync + Unpin + From<Setting> + Clone + Copy + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Debug {}
const _: &SettingId = &SettingId::KEY_CHARS;
const _: &SettingId = &SettingId::VALUE_BYTES;
const _: &SettingId = &SettingId::REQUEST_BYTES;
const _: &SettingId = &SettingId::BATCH_WRITES;
const _: &SettingId = &SettingId::TRANSACTION_OPERATIONS;
const _: &SettingId = &SettingId::HISTORY_AGE;
const _: &SettingId = &SettingId::HISTORY_BYTES;
const _: &SettingId = &SettingId::HISTORY_REVISIONS;
const _: &SettingId = &SettingId::AUDIT_KEYS;
const _: &SettingId = &SettingId::AUDIT_VALUES;
const _: &SettingId = &SettingId::AUDIT_AGE;
const _: &SettingId = &SettingId::AUDIT_BYTES;
const _: &&[SettingId] = &SettingId::ALL;
const fn f(a: SettingId) -> u8 { SettingId::number(a) }
const fn f(a: SettingId) -> &'static str { SettingId::name(a) }
const fn f(a: SettingId) -> &'static str { SettingId::help(a) }
fn f(a: SettingId) -> &'static str { SettingId::description(a) }
const fn f(a: SettingId) -> Unit { SettingId::unit(a) }
const fn f(a: SettingId) -> std::ops::RangeInclusive<u64> { SettingId::range(a) }
const fn f(a: SettingId) -> u64 { SettingId::default_value(a) }
const fn f(a: SettingId) -> u64 { SettingId::earlier_default(a) }
const fn f(a: SettingId) -> bool { SettingId::allows_prefix(a) }
fn f(a: SettingId) -> bool { SettingId::is_audit(a) }
fn f(a: SettingId) -> bool { SettingId::is_history(a) }
fn f(a: u8) -> Result<SettingId, DecodeError> { SettingId::from_number(a) }
fn f(a: &str) -> Result<SettingId, Error> { SettingId::from_name(a) }
fn f(a: SettingId, b: u64) -> Result<(), Error> { SettingId::check(a, b) }
fn f(it: Limits) { match it { Limits { key_chars_max, value_bytes_max, batch_writes_max, transaction_operations_max, request_bytes_max, list_keys_max, request_key_bytes_max } => { let _: usize = key_chars_max; let _: usize = value_bytes_max; let _: usize = batch_writes_max; let _: usize = transaction_operations_max; let _: usize = request_bytes_max; let _: usize = list_keys_max; let _: usize = request_key_bytes_max; } } }
fn f() where Limits: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + Default {}
fn f(a: &Limits, b: &Value) -> Result<(), Error> { Limits::admit_value(a, b) }
const _: &usize = &Limits::KEY_CHARS_CEILING;
const _: &usize = &Limits::VALUE_BYTES_CEILING;
const _: &usize = &Limits::REQUEST_BYTES_CEILING;
const _: &usize = &Limits::BATCH_WRITES_CEILING;
fn f(a: &Limits) -> impl Iterator<Item = (SettingId, u64)> + use<> { Limits::as_settings(a) }
fn f(a: &Limits) -> Limits { Limits::fitted(a) }
fn f(a: &Limits) -> Result<(), String> { Limits::check(a) }
fn f(a: &Limits, b: &Command) -> Result<(), Error> { Limits::admit_command(a, b) }
fn f(a: &Limits, b: &ExtendedCommand) -> Result<(), Error> { Limits::admit_extended(a, b) }
fn f(a: &Limits, b: &Key) -> Result<(), Error> { Limits::admit_key(a, b) }
fn f(a: usize, b: usize) -> Error { Limits::value_too_large(a, b) }
fn f(it: quota::Quota) { match it { quota::Quota { name, scope, limits } => { let _: auth::Name = name; let _: quota::Scope = scope; let _: [Option<u64>; 5] = limits; } } }
fn f() where quota::Quota: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::fmt::Display {}
fn f(a: &quota::Quota, b: quota::Resource) -> Option<u64> { quota::Quota::limit(a, b) }
fn f(a: &quota::Quota, b: quota::Resource, c: u64, d: u64) -> Result<(), Error> { quota::Quota::check(a, b, c, d) }
fn f(a: &quota::Quota, b: &mut Encoder<'_>) { quota::Quota::encode(a, b) }
fn f(a: &mut Decoder) -> Result<quota::Quota, DecodeError> { quota::Quota::decode(a) }
fn f(it: quota::QuotaUsage) { match it { quota::QuotaUsage { quota, used, is_counting } => { let _: quota::Quota = quota; let _: [Option<u64>; 5] = used; let _: bool = is_counting; } } }
fn f() where quota::QuotaUsage: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: quota::Quotas) { match it { quota::Quotas { 0: _0 } => { let _: std::collections::BTreeMap<quota::Scope, quota::Quota> = _0; } } }
fn f() where quota::Quotas: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f<'s>(a: &'s quota::Quotas) -> impl Iterator<Item = (&'s bytes::Bytes, &'s quota::Quota)> { quota::Quotas::prefixes(a) }
fn f(a: &quota::Quotas, b: &quota::Quota) -> Result<quota::Quotas, Error> { quota::Quotas::with(a, b) }
fn f(a: &quota::Quotas, b: &auth::Name) -> Result<quota::Quotas, Error> { quota::Quotas::without(a, b) }
fn f(it: quota::Resource) { match it { quota::Resource::Bytes => { } quota::Resource::Keys => { } quota::Resource::Leases => { } quota::Resource::Rate => { } quota::Resource::Watches => { } } }
fn f() where quota::Resource: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
const _: &[quota::Resource; 5] = &quota::Resource::ALL;
fn f(a: quota::Resource) -> &'static str { quota::Resource::name(a) }
fn f(a: quota::Resource) -> Unit { quota::Resource::unit(a) }
fn f(it: quota::Scope) { match it { quota::Scope::Prefix { 0: _0 } => { let _: bytes::Bytes = _0; } quota::Scope::User { 0: _0 } => { let _: auth::Name = _0; } } }
fn f() where quota::Scope: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::fmt::Display {}
fn f(it: ClusterSettings) { match it { ClusterSettings { .. } => { } } }
fn f() where ClusterSettings: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq + std::ops::Deref + From<std::sync::Arc<Settings>> {}
fn f(a: &ClusterSettings, b: SettingId) -> u64 { ClusterSettings::value(a, b) }
fn f(a: &ClusterSettings, b: SettingId, c: &bytes::Bytes) -> Option<u64> { ClusterSettings::stored(a, b, c) }
fn f<'s>(a: &'s ClusterSettings) -> impl Iterator<Item = (&'s bytes::Bytes, SettingId, u64)> { ClusterSettings::all(a) }
fn f(a: &mut ClusterSettings, b: SettingId, c: bytes::Bytes, d: Option<u64>) { ClusterSettings::set(a, b, c, d) }
fn f(a: &mut ClusterSettings, b: std::sync::Arc<quota::Quotas>) { ClusterSettings::set_quotas(a, b) }
fn f(a: &ClusterSettings) -> std::sync::Arc<Settings> { ClusterSettings::released(a) }
fn f(it: Unit) { match it { Unit::Count => { } Unit::Bytes => { } Unit::Milliseconds => { } Unit::Switch => { } } }
fn f() where Unit: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: Unit, b: &str) -> Result<u64, String> { Unit::parse(a, b) }
fn f(a: Unit, b: u64) -> String { Unit::format(a, b) }
fn f(a: &str) -> Result<std::time::Duration, String> { units::duration(a) }
fn f(a: &str) -> Result<std::time::Duration, String> { units::positive_duration(a) }
fn f(a: &str) -> Result<usize, String> { units::size(a) }
}
uses! { remex_tls;
fn f(it: Error) { match it { Error { .. } => { } } }
fn f() where Error: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(a: &Error) -> bool { Error::depends_on_clock(a) }
fn f(it: Authority) { match it { Authority { .. } => { } } }
fn f() where Authority: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: &std::path::Path) -> Result<Authority, Error> { Authority::create(a) }
fn f(a: &std::path::Path) -> bool { Authority::exists(a) }
fn f(a: &std::path::Path) -> Result<Authority, Error> { Authority::add(a) }
fn f(a: &std::path::Path) -> Result<Authority, Error> { Authority::open(a) }
fn f(a: &Authority, b: &Certificate) -> bool { Authority::has_issued(a, b) }
fn f(a: &Authority, b: &Certificate) -> bool { Authority::knows_issuer(a, b) }
fn f(a: &Authority) -> bool { Authority::has_others(a) }
fn f(a: &Authority) -> bool { Authority::is_replacing(a) }
fn f(a: &Authority, b: &std::path::Path) -> Result<(), Error> { Authority::drop_others(a, b) }
fn f(a: &Authority, b: &std::path::Path, c: &Subject, d: std::time::Duration) -> Result<Files, Error> { Authority::issue(a, b, c, d) }
fn f(a: &Authority, b: &Subject, c: &[u8], d: std::time::Duration) -> Result<Vec<u8>, Error> { Authority::sign(a, b, c, d) }
const _: &std::time::Duration = &CA_VALIDITY;
fn f(it: NewKey) { match it { NewKey { .. } => { } } }
fn f() where NewKey: Send + Sync + Unpin + std::fmt::Debug {}
fn f() -> Result<NewKey, Error> { NewKey::generate() }
fn f(a: &NewKey) -> Vec<u8> { NewKey::public_key(a) }
fn f(a: &NewKey, b: &Files, c: &[u8]) -> Result<(), Error> { NewKey::store(a, b, c) }
const _: &std::time::Duration = &VALIDITY;
fn f(a: &Files, b: &Subject) -> Result<(), Error> { create_self_signed(a, b) }
fn f(it: Certificate) { match it { Certificate { subject, issuer, expires_s, validity, .. } => { let _: Subject = subject; let _: String = issuer; let _: i64 = expires_s; let _: std::time::Duration = validity; } } }
fn f() where Certificate: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &std::path::Path) -> Result<Vec<Certificate>, Error> { Certificate::read(a) }
const _: &i64 = &EXPIRY_WARNING_DAYS;
fn f(it: Kind) { match it { Kind::Ca => { } Kind::Node => { } Kind::Client => { } } }
fn f() where Kind: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Subject) { match it { Subject { kind, name, hosts } => { let _: Kind = kind; let _: String = name; let _: Vec<String> = hosts; } } }
fn f() where Subject: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &str, b: impl IntoIterator<Item = String>) -> Subject { Subject::node(a, b) }
fn f(a: &str) -> Subject { Subject::client(a) }
fn f(a: &str) -> bool { Subject::is_host(a) }
fn f(a: i64) -> i64 { days_until(a) }
fn f(it: ClientTls) { match it { ClientTls { .. } => { } } }
fn f() where ClientTls: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + Default {}
fn f(a: Option<&std::path::Path>, b: Option<(&std::path::Path, &std::path::Path)>) -> Result<ClientTls, Error> { ClientTls::load(a, b) }
async fn f(a: &ClientTls, b: &str, c: tokio::net::TcpStream) -> std::io::Result<Stream> { ClientTls::connect(a, b, c).await }
async fn f(a: &ClientTls, b: &str, c: tokio::net::TcpStream) -> std::io::Result<Stream> { ClientTls::connect_http2(a, b, c).await }
fn f(a: &(dyn std::error::Error + 'static)) -> Option<String> { explain_refusal(a) }
fn f(it: Files) { match it { Files { cert, key, cacert, ca_key } => { let _: std::path::PathBuf = cert; let _: std::path::PathBuf = key; let _: std::path::PathBuf = cacert; let _: Option<std::path::PathBuf> = ca_key; } } }
fn f() where Files: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &std::path::Path, b: &str) -> Files { Files::of_node(a, b) }
fn f(a: &std::path::Path, b: &str) -> Files { Files::of_client(a, b) }
fn f(a: &std::path::Path) -> Files { Files::of_ca(a) }
fn f(a: &Files) -> std::path::PathBuf { Files::joined_marker(a) }
fn f(a: &Files, b: &str, c: &[u8]) -> Result<(), Error> { Files::record_joined(a, b, c) }
fn f(it: ForeignRules) { match it { ForeignRules { accepts_anyone, names_users, allowed_names, allowed_hosts, requires_tls13, .. } => { let _: bool = accepts_anyone; let _: bool = names_users; let _: Vec<String> = allowed_names; let _: Vec<String> = allowed_hosts; let _: bool = requires_tls13; } } }
fn f() where ForeignRules: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f(it: JoinToken) { match it { JoinToken { expires_s, .. } => { let _: i64 = expires_s; } } }
fn f() where JoinToken: Send + Sync + Unpin + Clone + PartialEq + Eq + std::fmt::Debug + std::str::FromStr {}
fn f(a: &Authority, b: &[u8], c: u32) -> JoinToken { JoinToken::create(a, b, c) }
fn f(a: &std::path::Path) -> Result<JoinToken, Error> { JoinToken::read(a) }
fn f(a: &JoinToken, b: &Authority, c: &[u8]) -> bool { JoinToken::is_valid(a, b, c) }
fn f(a: &JoinToken) -> bool { JoinToken::has_expired(a) }
fn f(a: &JoinToken) -> String { JoinToken::reveal(a) }
async fn f(a: &JoinToken, b: tokio::net::TcpStream) -> std::io::Result<Stream> { JoinToken::connect(a, b).await }
fn f(a: &JoinToken) -> ClientTls { JoinToken::client(a) }
fn f(a: &JoinToken, b: &[u8]) -> Result<(), Error> { JoinToken::verify_certificate(a, b) }
fn f(a: &JoinToken, b: &Files) -> Result<(), Error> { JoinToken::store_trusted(a, b) }
fn f(a: &tokio::net::TcpStream) -> std::io::Result<()> { set_keepalive(a) }
fn f(it: Expiry) { match it { Expiry { node_s, ca_s } => { let _: i64 = node_s; let _: i64 = ca_s; } } }
fn f() where Expiry: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: NodeTls) { match it { NodeTls { .. } => { } } }
fn f() where NodeTls: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: Files) -> Result<std::sync::Arc<NodeTls>, Error> { NodeTls::load(a) }
fn f(a: Files, b: &str) -> Result<std::sync::Arc<NodeTls>, Error> { NodeTls::load_shared(a, b) }
fn f(a: Files, b: ForeignRules) -> Result<std::sync::Arc<NodeTls>, Error> { NodeTls::load_foreign(a, b) }
fn f(a: &NodeTls) -> bool { NodeTls::is_foreign(a) }
fn f(a: &NodeTls) -> Option<String> { NodeTls::node_name(a) }
fn f(a: &NodeTls) -> bool { NodeTls::accepts_anyone(a) }
fn f(a: &NodeTls) -> Result<(), Error> { NodeTls::reload(a) }
fn f<'s>(a: &'s NodeTls) -> &'s Files { NodeTls::files(a) }
fn f(a: &NodeTls) -> Subject { NodeTls::subject(a) }
fn f(a: &NodeTls) -> Expiry { NodeTls::expiry(a) }
fn f(a: &NodeTls) -> Option<Authority> { NodeTls::authority(a) }
fn f(a: &NodeTls) -> Result<Option<Authority>, Error> { NodeTls::try_authority(a) }
fn f(a: &NodeTls) -> ClientTls { NodeTls::client(a) }
async fn f(a: &NodeTls, b: tokio::net::TcpStream, c: bool) -> std::io::Result<(Stream, Option<Verified>)> { NodeTls::accept_client(a, b, c).await }
async fn f(a: &NodeTls, b: tokio::net::TcpStream) -> std::io::Result<(Stream, Verified)> { NodeTls::accept_peer(a, b).await }
async fn f(a: &NodeTls, b: tokio::net::TcpStream) -> std::io::Result<(Stream, Verified)> { NodeTls::connect_peer(a, b).await }
async fn f(a: &NodeTls, b: tokio::net::TcpStream) -> std::io::Result<Stream> { NodeTls::accept_new_node(a, b).await }
fn f(it: Verified) { match it { Verified { subject, .. } => { let _: Subject = subject; } } }
fn f() where Verified: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: &Verified, b: &str) -> bool { Verified::permits(a, b) }
async fn f(a: Option<Verified>) { Verified::distrusted(a).await }
fn f(a: &std::io::Error, b: &str, c: &str) -> Option<String> { explain_peer_failure(a, b, c) }
fn f() { install_default_provider() }
const _: &usize = &NONCE_BYTES;
fn f(it: PeerSecret) { match it { PeerSecret { .. } => { } } }
fn f() where PeerSecret: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: &[u8]) -> Result<PeerSecret, Error> { PeerSecret::new(a) }
fn f(a: &std::path::Path) -> Result<PeerSecret, Error> { PeerSecret::read(a) }
fn f(a: &PeerSecret, b: Side, c: &[u8]) -> Vec<u8> { PeerSecret::prove(a, b, c) }
fn f(a: &PeerSecret, b: Side, c: &[u8], d: &[u8]) -> bool { PeerSecret::verify(a, b, c, d) }
fn f(a: &PeerSecret, b: &[u8], c: &[u8]) -> Option<Vec<u8>> { PeerSecret::answer(a, b, c) }
fn f(it: Side) { match it { Side::Connecting => { } Side::Accepting => { } } }
fn f() where Side: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug {}
fn f() -> Result<[u8; 32], Error> { nonce() }
fn f(it: Encryptor) { match it { Encryptor { .. } => { } } }
fn f() where Encryptor: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: &mut Encryptor, b: &[u8]) -> std::io::Result<Vec<u8>> { Encryptor::encrypt(a, b) }
fn f(it: Stream) { match it { Stream { .. } => { } } }
fn f() where Stream: Send + Sync + Unpin + std::fmt::Debug + From<tokio::net::TcpStream> + tokio::io::AsyncRead + tokio::io::AsyncWrite {}
fn f(a: Stream) -> std::io::Result<Stream> { Stream::move_to_current_runtime(a) }
fn f(a: Stream) -> (tokio::net::TcpStream, Option<Encryptor>) { Stream::into_sender(a) }
fn f(a: &mut Stream, b: &mut std::task::Context<'_>) -> std::task::Poll<std::io::Result<bool>> { Stream::poll_has_input(a, b) }
async fn f(a: impl tokio::net::ToSocketAddrs) -> std::io::Result<tokio::net::TcpStream> { connect_tcp(a).await }
}
uses! { remex;
fn f(it: backup::OpenObjectStorage) -> fn(&str, &str) -> std::io::Result<Box<dyn backup::Storage>> { it }
fn f() { #[derive(Debug)] struct S; impl backup::Storage for S { fn list(self: &Self) -> std::io::Result<Vec<(String, u64)>> { loop {} } fn write(self: &Self, _: &str, _: &mut dyn std::io::Read, _: u64) -> std::io::Result<()> { loop {} } fn read(self: &Self, _: &str) -> std::io::Result<Box<dyn std::io::Read>> { loop {} } fn remove(self: &Self, _: &str) -> std::io::Result<()> { loop {} } } }
fn f(a: &dyn backup::Storage) -> std::io::Result<Vec<backup::BackupFile>> { backup::list(a) }
fn f(a: &str, b: u64) -> Option<backup::BackupFile> { backup::parse_name(a, b) }
fn f(a: &str) -> String { backup::partial_name(a) }
fn f(a: &backup::Destination, b: backup::OpenObjectStorage) -> std::io::Result<Box<dyn backup::Storage>> { backup::open(a, b) }
fn f(it: ClientPort) { match it { ClientPort::LikePeers => { } ClientPort::Plain => { } ClientPort::Mixed { 0: _0 } => { let _: std::sync::Arc<tls::NodeTls> = _0; } ClientPort::Encrypted { 0: _0 } => { let _: std::sync::Arc<tls::NodeTls> = _0; } _ => {} } }
fn f() where ClientPort: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f<'s>(a: &'s ClientPort) -> Option<&'s std::sync::Arc<tls::NodeTls>> { ClientPort::tls(a) }
fn f(it: Protection) { match it { Protection::Tls => { } Protection::PeerSecret => { } Protection::ClientCert => { } _ => {} } }
fn f() where Protection: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::fmt::Display + std::str::FromStr {}
fn f(it: Security) { match it { Security { tls, peer_secret, transition } => { let _: Option<std::sync::Arc<tls::NodeTls>> = tls; let _: Option<tls::PeerSecret> = peer_secret; let _: bool = transition; } } }
fn f() where Security: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f(it: SecurityOptions) { match it { SecurityOptions { requires_client_cert, dropped, client_port, client_addresses, plain_addresses, .. } => { let _: Option<bool> = requires_client_cert; let _: Vec<Protection> = dropped; let _: ClientPort = client_port; let _: Vec<std::net::SocketAddr> = client_addresses; let _: Vec<std::net::SocketAddr> = plain_addresses; } } }
fn f() where SecurityOptions: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f(a: &SecurityOptions, b: &Config) -> Option<std::net::SocketAddr> { SecurityOptions::open_without_tls(a, b) }
fn f(it: Config) { match it { Config { name, data_dir, log_dir, engine_dir, snapshot_dir, peer_listen, peer_advertise, single_port, security, client_url, join, expect, first_start, wait, wait_after_removal, limits, heartbeat_ms, election_timeout_ms, peer_timeout_ms, forward_timeout_ms, connect_retries, connect_pause_ms, connect_pause_max_ms, segment_bytes, log_keep_bytes, buffer_bytes, history_bytes, history_age_ms, pending_bytes_max } => { let _: Option<String> = name; let _: std::path::PathBuf = data_dir; let _: Option<std::path::PathBuf> = log_dir; let _: Option<std::path::PathBuf> = engine_dir; let _: Option<std::path::PathBuf> = snapshot_dir; let _: std::net::SocketAddr = peer_listen; let _: Option<String> = peer_advertise; let _: bool = single_port; let _: Security = security; let _: String = client_url; let _: Vec<String> = join; let _: Option<usize> = expect; let _: bool = first_start; let _: bool = wait; let _: bool = wait_after_removal; let _: Limits = limits; let _: u64 = heartbeat_ms; let _: u64 = election_timeout_ms; let _: u64 = peer_timeout_ms; let _: Option<u64> = forward_timeout_ms; let _: u32 = connect_retries; let _: u64 = connect_pause_ms; let _: u64 = connect_pause_max_ms; let _: u64 = segment_bytes; let _: u64 = log_keep_bytes; let _: usize = buffer_bytes; let _: u64 = history_bytes; let _: u64 = history_age_ms; let _: usize = pending_bytes_max; } } }
fn f() where Config: Send + Sync + Unpin + Clone + std::fmt::Debug {}
const _: &u64 = &Config::TIME_MAX_MS;
fn f(a: impl Into<std::path::PathBuf>) -> Config { Config::new(a) }
fn f(a: &Config) -> String { Config::node_name(a) }
fn f(a: &Config) -> Result<(), OpenError> { Config::check(a) }
fn f() -> String { host_name() }
fn f(it: OpenError) { match it { OpenError::Config { 0: _0 } => { let _: String = _0; } OpenError::DataDir { path, source } => { let _: std::path::PathBuf = path; let _: std::io::Error = source; } OpenError::Locked { path, holder } => { let _: std::path::PathBuf = path; let _: String = holder; } OpenError::Identity { 0: _0 } => { let _: String = _0; } OpenError::Listen { address, source } => { let _: std::net::SocketAddr = address; let _: std::io::Error = source; } OpenError::Recovery { 0: _0 } => { let _: String = _0; } OpenError::Full { 0: _0 } => { let _: String = _0; } OpenError::Removed { 0: _0 } => { let _: String = _0; } OpenError::Conflict { 0: _0 } => { let _: String = _0; } } }
fn f() where OpenError: Send + Sync + Unpin + std::fmt::Debug + std::error::Error + std::fmt::Display {}
fn f(it: Node) { match it { Node { .. } => { } } }
fn f() where Node: Send + Sync + Unpin + std::fmt::Debug + std::ops::Drop {}
async fn f(a: Config) -> Result<Node, OpenError> { Node::open(a).await }
async fn f(a: Config, b: &SecurityOptions) -> Result<Node, OpenError> { Node::open_with(a, b).await }
fn f(a: &Config, b: &SecurityOptions) -> Result<(), OpenError> { Node::check(a, b) }
fn f(a: &Node) -> std::sync::Arc<dyn model::Service> { Node::service(a) }
fn f(a: &Node) -> std::sync::Arc<dyn model::Admin> { Node::admin(a) }
fn f(a: &Node) -> PeerPort { Node::peer_port(a) }
fn f(a: &Node) -> std::net::SocketAddr { Node::peer_address(a) }
fn f(a: &mut Node, b: impl Future<Output = Option<String>> + Send + 'static) { Node::search_members_at(a, b) }
fn f(a: &Node, b: backup::OpenObjectStorage) { Node::set_object_storage(a, b) }
async fn f(a: &Node) -> Fatal { Node::failed(a).await }
fn f(a: &Node) { Node::drain(a) }
async fn f(a: Node) -> Result<(), Fatal> { Node::shutdown(a).await }
fn f(a: &Node) -> PeerPort { Node::peers(a) }
fn f(it: offline::Founded) -> offline::NewCluster { it }
fn f(it: offline::NewCluster) { match it { offline::NewCluster { cluster, node, name, revision, index } => { let _: model::ClusterId = cluster; let _: NodeId = node; let _: String = name; let _: Revision = revision; let _: model::Index = index; } } }
fn f() where offline::NewCluster: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: offline::Coverage) { match it { offline::Coverage { first, last_revision, last_ms, gaps_ms, .. } => { let _: HistoryEnd = first; let _: Revision = last_revision; let _: u64 = last_ms; let _: Vec<std::ops::Range<u64>> = gaps_ms; } } }
fn f() where offline::Coverage: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: offline::TestedRestore) { match it { offline::TestedRestore { header, rows_sha256, coverage, revision_at, .. } => { let _: _ = header; let _: [u8; 32] = rows_sha256; let _: offline::Coverage = coverage; let _: Option<Revision> = revision_at; } } }
fn f() where offline::TestedRestore: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &std::path::Path, b: &std::path::Path, c: Option<String>, d: Moment) -> Result<Result<(offline::NewCluster, offline::Rewound), offline::Coverage>, OpenError> { offline::restore_at(a, b, c, d) }
fn f(a: &std::path::Path, b: &std::path::Path, c: Option<Moment>) -> Result<offline::TestedRestore, offline::SnapshotError> { offline::test_restore(a, b, c) }
fn f(it: offline::RespondingMember) { match it { offline::RespondingMember { member, cluster } => { let _: model::Member = member; let _: model::ClusterId = cluster; } } }
fn f() where offline::RespondingMember: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
async fn f(a: &offline::Survivor, b: std::time::Duration) -> Vec<offline::RespondingMember> { offline::contact_members(a, b).await }
fn f(a: &std::path::Path) -> std::io::Result<Vec<std::ffi::OsString>> { offline::foreign_files(a) }
fn f(a: &std::path::Path) -> bool { offline::has_earlier_defaults(a) }
fn f(a: &std::path::Path) -> bool { offline::is_member(a) }
fn f(a: &std::path::Path) -> Option<String> { offline::node_name(a) }
fn f(a: &std::path::Path) -> Result<offline::NewCluster, OpenError> { offline::recover(a) }
fn f(a: &std::path::Path, b: &std::path::Path, c: Option<String>) -> Result<offline::NewCluster, OpenError> { offline::restore(a, b, c) }
fn f(it: offline::Survivor) { match it { offline::Survivor { name, node, cluster, membership, term, commit, last_term, last, revision, damage } => { let _: String = name; let _: NodeId = node; let _: model::ClusterId = cluster; let _: std::sync::Arc<model::Membership> = membership; let _: model::Term = term; let _: model::Index = commit; let _: model::Term = last_term; let _: model::Index = last; let _: Revision = revision; let _: Option<String> = damage; } } }
fn f() where offline::Survivor: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &offline::Survivor, b: &[NodeId]) -> bool { offline::Survivor::is_quorum(a, b) }
fn f(a: &std::path::Path) -> Result<Option<offline::Survivor>, OpenError> { offline::inspect(a) }
fn f(a: &std::path::Path) -> Result<offline::Summary, offline::SnapshotError> { offline::verify(a) }
async fn f(a: &str, b: &tls::JoinToken, c: &tls::Subject, d: &tls::Files) -> Result<(), Error> { enroll(a, b, c, d).await }
fn f(it: PeerPort) { match it { PeerPort { .. } => { } } }
fn f() where PeerPort: Send + Sync + Unpin + Clone + std::fmt::Debug {}
const _: &usize = &PeerPort::PREFIX_LEN;
fn f(a: &[u8]) -> Option<bool> { PeerPort::is_peer(a) }
fn f(a: &PeerPort, b: tokio::net::TcpStream) { PeerPort::accept(a, b) }
fn f(a: &PeerPort, b: tokio::net::TcpStream) { PeerPort::take(a, b) }
fn f() -> Result<model::auth::Secret, Error> { new_token() }
fn f(it: Batch) { match it { Batch { .. } => { } } }
fn f() where Batch: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f() -> Batch { Batch::new() }
fn f(a: Batch, b: impl Into<Key>, c: impl Into<Value>) -> Batch { Batch::put(a, b, c) }
fn f(a: Batch, b: impl Into<Key>, c: impl Into<Value>, d: u64) -> Batch { Batch::put_leased(a, b, c, d) }
fn f(a: Batch, b: impl Into<Key>, c: u64) -> Batch { Batch::set_lease(a, b, c) }
fn f(a: Batch, b: impl Into<Key>) -> Batch { Batch::delete(a, b) }
fn f(a: Batch, b: impl Into<Key>) -> Batch { Batch::if_absent(a, b) }
fn f(a: Batch, b: impl Into<Key>) -> Batch { Batch::if_exists(a, b) }
fn f(a: Batch, b: impl Into<Key>, c: Revision) -> Batch { Batch::if_revision(a, b, c) }
fn f(a: Batch, b: impl Into<Key>, c: impl Into<Value>) -> Batch { Batch::if_value(a, b, c) }
fn f(a: Batch, b: impl Into<String>) -> Batch { Batch::named(a, b) }
fn f(it: BatchReceipt) { match it { BatchReceipt { revision, previous, repeated } => { let _: Revision = revision; let _: Vec<Option<Entry>> = previous; let _: bool = repeated; } } }
fn f() where BatchReceipt: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: BrowsePage) { match it { BrowsePage { revision, entries, folders, .. } => { let _: Revision = revision; let _: Vec<(Entry, Option<Excerpt>)> = entries; let _: Vec<Key> = folders; } } }
fn f() where BrowsePage: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: BrowsePages) { match it { BrowsePages { .. } => { } } }
fn f() where BrowsePages: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &mut BrowsePages) -> Option<Result<BrowsePage, Error>> { BrowsePages::next(a).await }
fn f(it: Builder) { match it { Builder { .. } => { } } }
fn f() where Builder: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: Builder, b: impl Into<String>) -> Builder { Builder::name(a, b) }
fn f(a: Builder, b: impl Into<String>) -> Builder { Builder::listen(a, b) }
fn f(a: Builder, b: impl Into<String>) -> Builder { Builder::advertise(a, b) }
fn f<A: Into<String>>(a: Builder, b: impl IntoIterator<Item = A>) -> Builder { Builder::join(a, b) }
fn f(a: Builder, b: usize) -> Builder { Builder::expect(a, b) }
fn f(a: Builder) -> Builder { Builder::wait(a) }
fn f(a: Builder, b: std::sync::Arc<tls::NodeTls>) -> Builder { Builder::tls(a, b) }
fn f(a: Builder, b: tls::PeerSecret) -> Builder { Builder::peer_secret(a, b) }
fn f(a: Builder, b: Protection) -> Builder { Builder::drop_security(a, b) }
fn f(a: Builder, b: Limits) -> Builder { Builder::limits(a, b) }
fn f(a: Builder, b: std::time::Duration) -> Builder { Builder::timeout(a, b) }
fn f(a: Builder, b: impl FnOnce(&mut Config)) -> Builder { Builder::config(a, b) }
async fn f(a: Builder) -> Result<Store, OpenError> { Builder::open(a).await }
fn f(a: Builder, b: std::time::Duration) -> Builder { Builder::members_timeout(a, b) }
fn f(it: Change) { match it { Change::Put { 0: _0 } => { let _: Entry = _0; } Change::Delete { key, is_expired } => { let _: Key = key; let _: bool = is_expired; } } }
fn f() where Change: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f<'s>(a: &'s Change) -> &'s Key { Change::key(a) }
fn f<'s>(a: &'s Change) -> Option<&'s Value> { Change::value(a) }
fn f(it: ChangeSet) { match it { ChangeSet { revision, changes } => { let _: Revision = revision; let _: Vec<Change> = changes; } } }
fn f() where ChangeSet: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: ChangeStream) { match it { ChangeStream { .. } => { } } }
fn f() where ChangeStream: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: ChangeStream, b: impl Into<Key>) -> ChangeStream { ChangeStream::of_key(a, b) }
fn f(a: ChangeStream, b: impl Into<Key>) -> ChangeStream { ChangeStream::of_prefix(a, b) }
fn f(a: ChangeStream, b: impl IntoIterator<Item = KeyRange>) -> ChangeStream { ChangeStream::of_ranges(a, b) }
fn f(a: ChangeStream) -> impl futures_util::Stream<Item = Result<ChangeSet, Error>> + Send + Unpin { ChangeStream::into_stream(a) }
fn f(a: &ChangeStream) -> Revision { ChangeStream::position(a) }
async fn f(a: &mut ChangeStream) -> Option<Result<ChangeSet, Error>> { ChangeStream::next(a).await }
fn f(it: Changed) -> ChangeSet { it }
fn f(it: Changes) -> ChangeStream { it }
fn f(it: Entry) { match it { Entry { key, value, revision, create_revision, version, time_ms, lease } => { let _: Key = key; let _: Value = value; let _: Revision = revision; let _: Revision = create_revision; let _: u64 = version; let _: u64 = time_ms; let _: u64 = lease; } } }
fn f() where Entry: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f<'s>(a: &'s Entry) -> &'s [u8] { Entry::bytes(a) }
fn f<'s>(a: &'s Entry) -> Option<&'s str> { Entry::text(a) }
fn f<T: serde::de::DeserializeOwned>(a: &Entry) -> Result<T, Error> { Entry::json(a) }
fn f(it: Receipt) { match it { Receipt { revision, previous } => { let _: Revision = revision; let _: Option<Entry> = previous; } } }
fn f() where Receipt: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f<T: serde::ser::Serialize + ?Sized>(a: &T) -> Result<Value, Error> { json(a) }
fn f(it: Status) { match it { Status { node, state, cluster } => { let _: NodeInfo = node; let _: NodeStatus = state; let _: ClusterView = cluster; } } }
fn f() where Status: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: &Status) -> bool { Status::leads(a) }
fn f(a: &Status) -> bool { Status::is_leader(a) }
fn f<'s>(a: &'s Status) -> Option<&'s str> { Status::leader(a) }
fn f(it: Store) { match it { Store { .. } => { } } }
fn f() where Store: Send + Sync + Unpin + Clone + std::fmt::Debug {}
async fn f(a: &Store, b: Batch) -> Result<BatchReceipt, Error> { Store::batch(a, b).await }
fn f(a: &Store, b: impl Into<Key>, c: Browse) -> BrowsePages { Store::browse(a, b, c) }
fn f(a: &Store, b: Revision) -> ChangeStream { Store::changes(a, b) }
async fn f(a: &Store, b: impl Into<Key>) -> Result<ChangeStream, Error> { Store::watch(a, b).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<ChangeStream, Error> { Store::watch_prefix(a, b).await }
fn f(a: &Store, b: std::time::Duration) -> Store { Store::within(a, b) }
async fn f(a: &Store, b: impl Into<Key>, c: Option<Moment>) -> Result<Export, Error> { Store::export(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: Option<Moment>, d: impl AsRef<std::path::Path>, e: bool) -> Result<Revision, Error> { Store::export_directory(a, b, c, d, e).await }
async fn f(a: &Store, b: impl std::io::Read + Send + 'static, c: &ImportOptions) -> Result<ImportSummary, Error> { Store::import(a, b, c).await }
async fn f(a: &Store, b: impl Into<std::path::PathBuf>, c: &ImportOptions) -> Result<ImportSummary, Error> { Store::import_directory(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Forgotten, Error> { Store::forget(a, b).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Forgotten, Error> { Store::preview_forget(a, b).await }
fn f(a: impl Into<std::path::PathBuf>) -> Builder { Store::builder(a) }
fn f(a: &Store) -> std::sync::Arc<dyn model::Service> { Store::service(a) }
fn f(a: &Store) -> std::sync::Arc<dyn model::Admin> { Store::admin(a) }
fn f(a: &Store, b: std::time::Duration) -> Store { Store::with_timeout(a, b) }
fn f(a: &Store) -> Store { Store::stale(a) }
fn f(a: &Store) -> std::net::SocketAddr { Store::peer_address(a) }
fn f(a: &Store) -> Revision { Store::revision(a) }
fn f(a: &Store) -> Status { Store::status(a) }
fn f(a: &Store) -> Vec<model::Metric> { Store::metrics(a) }
async fn f(a: &Store) -> Result<(), Error> { Store::ready(a).await }
async fn f(a: &Store) -> Fatal { Store::failed(a).await }
async fn f(a: &Store) -> Result<(), Fatal> { Store::close(a).await }
fn f(a: &Store, b: impl Into<Key>) -> History { Store::history(a, b) }
fn f(a: &Store, b: impl Into<Key>) -> History { Store::history_prefix(a, b) }
fn f(a: &Store, b: impl Into<Key>) -> Differences { Store::diff(a, b) }
fn f(a: &Store, b: impl Into<Key>) -> Differences { Store::diff_prefix(a, b) }
async fn f(a: &Store, b: impl Into<Key>, c: impl Into<Value>, d: std::time::Duration) -> Result<Receipt, Error> { Store::put_with_ttl(a, b, c, d).await }
async fn f(a: &Store, b: std::time::Duration) -> Result<u64, Error> { Store::grant_lease(a, b).await }
async fn f(a: &Store, b: u64) -> Result<(), Error> { Store::renew_lease(a, b).await }
async fn f(a: &Store, b: u64) -> Result<(), Error> { Store::revoke_lease(a, b).await }
async fn f(a: &Store, b: u64) -> Result<Option<Lease>, Error> { Store::lease(a, b).await }
async fn f(a: &Store, b: std::time::Duration) -> Result<KeptLease, Error> { Store::keep_lease(a, b).await }
async fn f(a: &Store, b: &str, c: Lock) -> Result<LockGuard, Error> { Store::lock(a, b, c).await }
async fn f(a: &Store, b: &str) -> Result<Option<Entry>, Error> { Store::lock_holder(a, b).await }
async fn f(a: &Store, b: impl Into<String>) -> Result<MemberView, Error> { Store::join(a, b).await }
async fn f(a: &Store) -> Result<model::monitor::Diagnosis, Error> { Store::doctor(a).await }
async fn f(a: &Store) -> Result<(), Error> { Store::leave(a).await }
async fn f(a: &Store, b: impl Into<String>) -> Result<MemberView, Error> { Store::remove(a, b).await }
async fn f(a: &Store, b: impl Into<Key>, c: &str) -> Result<Option<Entry>, ExtendedError> { Store::get_path(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: Patch) -> Result<PatchReceipt, ExtendedError> { Store::patch(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: &str, d: impl std::fmt::Display) -> Result<String, ExtendedError> { Store::increment(a, b, c, d).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Option<Entry>, Error> { Store::get(a, b).await }
async fn f(a: &Store, b: impl Into<Key>, c: Revision) -> Result<Option<Entry>, Error> { Store::get_at(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: Moment) -> Result<Option<Entry>, Error> { Store::get_as_of(a, b, c).await }
async fn f<T: serde::de::DeserializeOwned>(a: &Store, b: impl Into<Key>) -> Result<Option<T>, Error> { Store::get_json(a, b).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Listing, Error> { Store::list(a, b).await }
async fn f(a: &Store, b: impl Into<Key>, c: Moment) -> Result<Listing, Error> { Store::list_as_of(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: Moment) -> Result<Pages, Error> { Store::pages_as_of(a, b, c).await }
fn f(a: &Store, b: impl Into<Key>) -> Pages { Store::pages(a, b) }
async fn f(a: &Store, b: Revert) -> Result<Reverted, Error> { Store::revert(a, b).await }
async fn f(a: &Store) -> Result<std::sync::Arc<Settings>, Error> { Store::settings(a).await }
async fn f(a: &Store, b: Setting, c: u64) -> Result<(), Error> { Store::change_setting(a, b, c).await }
async fn f(a: &Store, b: Transaction) -> Result<TransactionResult, Error> { Store::transaction(a, b).await }
async fn f(a: &Store, b: impl Into<Key>, c: impl Into<Value>) -> Result<Receipt, Error> { Store::put(a, b, c).await }
async fn f<T: serde::ser::Serialize + ?Sized>(a: &Store, b: impl Into<Key>, c: &T) -> Result<Receipt, Error> { Store::put_json(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: impl Into<Value>) -> Result<Receipt, Error> { Store::put_if_absent(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: impl Into<Value>, d: Revision) -> Result<Receipt, Error> { Store::put_if_revision(a, b, c, d).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Receipt, Error> { Store::delete(a, b).await }
async fn f(a: &Store, b: impl Into<Key>, c: Revision) -> Result<Receipt, Error> { Store::delete_if_revision(a, b, c).await }
fn f(it: Differences) { match it { Differences { .. } => { } } }
fn f() where Differences: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: Differences, b: impl Into<Moment>) -> Differences { Differences::from(a, b) }
fn f(a: Differences, b: impl Into<Moment>) -> Differences { Differences::to(a, b) }
async fn f(a: &mut Differences) -> Result<Option<KeyDifference>, Error> { Differences::next(a).await }
fn f<'s>(a: &'s Differences) -> Option<&'s HistoryEnd> { Differences::end(a) }
fn f(it: History) { match it { History { .. } => { } } }
fn f() where History: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: History, b: impl Into<Moment>) -> History { History::from(a, b) }
fn f(a: History, b: impl Into<Moment>) -> History { History::to(a, b) }
async fn f(a: &mut History) -> Result<Option<PastChange>, Error> { History::next(a).await }
fn f<'s>(a: &'s History) -> Option<&'s HistoryEnd> { History::end(a) }
fn f(it: KeptLease) { match it { KeptLease { .. } => { } } }
fn f() where KeptLease: Send + Sync + Unpin + std::fmt::Debug + std::ops::Drop {}
fn f(a: &KeptLease) -> u64 { KeptLease::id(a) }
fn f(a: &KeptLease) -> bool { KeptLease::is_lost(a) }
async fn f(a: &KeptLease) { KeptLease::lost(a).await }
async fn f(a: KeptLease) -> Result<(), Error> { KeptLease::revoke(a).await }
fn f(it: Lock) { match it { Lock { wait, ttl, value } => { let _: std::time::Duration = wait; let _: std::time::Duration = ttl; let _: Value = value; } } }
fn f() where Lock: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + Default {}
fn f(it: LockGuard) { match it { LockGuard { .. } => { } } }
fn f() where LockGuard: Send + Sync + Unpin + std::fmt::Debug {}
fn f<'s>(a: &'s LockGuard) -> &'s Key { LockGuard::key(a) }
fn f(a: &LockGuard) -> Revision { LockGuard::revision(a) }
async fn f(a: &LockGuard) { LockGuard::lost(a).await }
async fn f(a: LockGuard) -> Result<(), Error> { LockGuard::release(a).await }
fn f(it: Patch) { match it { Patch { .. } => { } } }
fn f() where Patch: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: impl Into<bytes::Bytes>) -> Patch { Patch::merge(a) }
fn f(a: impl Into<bytes::Bytes>) -> Patch { Patch::operations(a) }
fn f(a: &str, b: impl std::fmt::Display) -> Patch { Patch::increment(a, b) }
fn f(a: Patch, b: Revision) -> Patch { Patch::if_revision(a, b) }
fn f(a: Patch, b: impl Into<String>) -> Patch { Patch::named(a, b) }
fn f(it: PatchReceipt) { match it { PatchReceipt { revision, number, .. } => { let _: Revision = revision; let _: Option<String> = number; } } }
fn f() where PatchReceipt: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Listing) { match it { Listing { revision, entries } => { let _: Revision = revision; let _: Vec<Entry> = entries; } } }
fn f() where Listing: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Pages) { match it { Pages { .. } => { } } }
fn f() where Pages: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &mut Pages) -> Option<Result<Listing, Error>> { Pages::next(a).await }
fn f(it: Applied) { match it { Applied::Put { create_revision, version } => { let _: Revision = create_revision; let _: u64 = version; } Applied::Delete { count } => { let _: u64 = count; } Applied::Read { entries, more } => { let _: Vec<Entry> = entries; let _: bool = more; } Applied::Transaction { succeeded, results } => { let _: bool = succeeded; let _: Vec<Applied> = results; } } }
fn f() where Applied: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f<'s>(a: &'s Applied) -> &'s [Entry] { Applied::entries(a) }
fn f(it: Operations) { match it { Operations { .. } => { } } }
fn f() where Operations: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f() -> Operations { Operations::new() }
fn f(a: Operations, b: impl Into<Key>, c: impl Into<Value>) -> Operations { Operations::put(a, b, c) }
fn f(a: Operations, b: impl Into<Key>, c: impl Into<Value>, d: u64) -> Operations { Operations::put_leased(a, b, c, d) }
fn f(a: Operations, b: impl Into<Key>) -> Operations { Operations::delete(a, b) }
fn f(a: Operations, b: impl Into<Key>) -> Operations { Operations::delete_prefix(a, b) }
fn f(a: Operations, b: impl Into<Key>) -> Operations { Operations::get(a, b) }
fn f(a: Operations, b: impl Into<Key>, c: usize) -> Operations { Operations::list(a, b, c) }
fn f(a: Operations, b: Transaction) -> Operations { Operations::transaction(a, b) }
fn f(it: Transaction) { match it { Transaction { .. } => { } } }
fn f() where Transaction: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f() -> Transaction { Transaction::new() }
fn f(a: Transaction, b: impl Into<Key>) -> Transaction { Transaction::if_absent(a, b) }
fn f(a: Transaction, b: impl Into<Key>) -> Transaction { Transaction::if_exists(a, b) }
fn f(a: Transaction, b: impl Into<Key>, c: Revision) -> Transaction { Transaction::if_revision(a, b, c) }
fn f(a: Transaction, b: impl Into<Key>, c: impl Into<Value>) -> Transaction { Transaction::if_value(a, b, c) }
fn f(a: Transaction, b: KeyRange, c: Relation, d: Field) -> Transaction { Transaction::compare(a, b, c, d) }
fn f(a: Transaction, b: Operations) -> Transaction { Transaction::then(a, b) }
fn f(a: Transaction, b: Operations) -> Transaction { Transaction::otherwise(a, b) }
fn f(a: Transaction, b: impl Into<String>) -> Transaction { Transaction::named(a, b) }
fn f(it: TransactionResult) { match it { TransactionResult { succeeded, revision, results, repeated } => { let _: bool = succeeded; let _: Revision = revision; let _: Vec<Applied> = results; let _: bool = repeated; } } }
fn f() where TransactionResult: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
use remex::model::Moment;
use remex::Moment;
use remex::model::auth::RECOVERY_FILE;
use remex::model::auth::Users;
use remex::model::auth::BcryptHash;
use remex::model::auth::RuleChange;
use remex::model::auth::Name;
use remex::model::auth::PasswordHash;
use remex::model::auth::Secret;
use remex::model::auth::TokenHash;
use remex::model::auth::Identity;
use remex::model::auth::LeaseUse;
use remex::model::auth::Need;
use remex::model::auth::SettingNeed;
use remex::model::auth::Permission;
use remex::model::auth::Verb;
use remex::model::auth::describe_range;
use remex::model::auth::Rules;
use remex::model::auth::Token;
use remex::model::auth::User;
use remex::model::backup::BackupAdmin;
use remex::backup::BackupFile;
use remex::model::backup::BackupFile;
use remex::backup::Destination;
use remex::model::backup::Destination;
use remex::model::backup::Backups;
use remex::model::backup::Health;
use remex::model::backup::Job;
use remex::model::backup::JobEnd;
use remex::model::backup::Schedule;
use remex::model::backup::BackupChange;
use remex::model::backup::BackupWrite;
use remex::model::DecodeError;
use remex::model::Decoder;
use remex::model::Encoder;
use remex::model::Command;
use remex::model::DeleteStep;
use remex::model::RequestKey;
use remex::model::SessionRequest;
use remex::model::AdminWrite;
use remex::model::audit::AuditPage;
use remex::model::audit::AuditRecord;
use remex::model::Batch;
use remex::model::BatchBuilder;
use remex::model::BatchTime;
use remex::model::Proposal;
use remex::model::ProposalId;
use remex::model::Condition;
use remex::model::Predicate;
use remex::model::ExtendedCommand;
use remex::model::Guard;
use remex::model::Import;
use remex::model::ImportedChange;
use remex::model::ImportedLease;
use remex::model::Alarm;
use remex::model::AlarmKind;
use remex::model::Maintenance;
use remex::model::MaintenanceWrite;
use remex::model::Origin;
use remex::model::Failure;
use remex::model::Outcome;
use remex::model::Refusal;
use remex::model::WriteResult;
use remex::model::Written;
use remex::model::SettingChange;
use remex::model::Comparison;
use remex::model::Field;
use remex::Field;
use remex::model::Operation;
use remex::model::OperationResult;
use remex::model::Relation;
use remex::Relation;
use remex::model::Transaction;
use remex::model::TransactionResult;
use remex::model::Base;
use remex::model::Update;
use remex::model::Write;
use remex::model::BoxFuture;
use remex::model::Check;
use remex::model::MemberStep;
use remex::model::Part;
use remex::model::Proposed;
use remex::model::Response;
use remex::model::Test;
use remex::model::Effect;
use remex::Effect;
use remex::model::Error;
use remex::Error;
use remex::model::ErrorCode;
use remex::ErrorCode;
use remex::model::ErrorKind;
use remex::model::Retry;
use remex::Retry;
use remex::model::ClusterId;
use remex::model::Incarnation;
use remex::model::Index;
use remex::model::NodeId;
use remex::NodeId;
use remex::model::Revision;
use remex::Revision;
use remex::model::Term;
use remex::model::HistoryEnd;
use remex::HistoryEnd;
use remex::model::HistoryPage;
use remex::model::HistoryPosition;
use remex::model::PastChange;
use remex::PastChange;
use remex::model::ReadHistory;
use remex::model::Key;
use remex::Key;
use remex::model::KeyRange;
use remex::KeyRange;
use remex::model::LEASES_MAX;
use remex::model::Lease;
use remex::Lease;
use remex::model::LeasePage;
use remex::model::ReadLeases;
use remex::model::SESSIONS_MAX;
use remex::model::SESSION_ID_MIN;
use remex::model::is_lock_key;
use remex::model::lock_key;
use remex::model::lock_prefix;
use remex::model::new_lease_id;
use remex::model::new_session_id;
use remex::model::Get;
use remex::model::GetResponse;
use remex::model::Item;
use remex::model::List;
use remex::model::ListResponse;
use remex::model::Order;
use remex::model::ReadOptions;
use remex::model::Scan;
use remex::model::ScanPage;
use remex::model::Scanner;
use remex::model::Record;
use remex::model::Value;
use remex::Value;
use remex::model::Change;
use remex::model::ExtendedChanges;
use remex::model::RevisionChanges;
use remex::model::Watch;
use remex::model::Watcher;
use remex::model::Member;
use remex::model::MemberChange;
use remex::model::Membership;
use remex::model::MembershipChange;
use remex::model::MembershipError;
use remex::model::VotingRole;
use remex::model::check_node_name;
use remex::model::QuorumView;
use remex::model::majority;
use remex::model::ClusterVersion;
use remex::model::SupportedVersions;
use remex::model::Admin;
use remex::model::ClusterView;
use remex::ClusterView;
use remex::model::DiskUsage;
use remex::model::EngineUsage;
use remex::model::HealthCheck;
use remex::model::LogUsage;
use remex::model::MemberAction;
use remex::model::MemberRequest;
use remex::model::MemberRole;
use remex::MemberRole;
use remex::model::MemberView;
use remex::MemberView;
use remex::model::NodeInfo;
use remex::NodeInfo;
use remex::model::NodeRole;
use remex::NodeRole;
use remex::model::NodeStatus;
use remex::NodeStatus;
use remex::model::SnapshotSource;
use remex::model::Caller;
use remex::model::Consistency;
use remex::model::Context;
use remex::model::Metric;
use remex::model::MetricKind;
use remex::model::MetricValue;
use remex::model::Series;
use remex::model::monitor::CheckResult;
use remex::model::monitor::ClusterEvent;
use remex::model::monitor::Diagnosis;
use remex::model::monitor::Finding;
use remex::model::monitor::LiveCluster;
use remex::model::monitor::LiveMember;
use remex::model::monitor::Load;
use remex::model::monitor::MemberState;
use remex::model::monitor::Observer;
use remex::model::monitor::PrefixLoad;
use remex::model::monitor::Sample;
use remex::model::padding::END_BYTES;
use remex::model::padding::HASH_BYTES;
use remex::model::padding::after;
use remex::model::padding::snapshot_bytes;
use remex::model::ClusterProblem;
use remex::model::ResultFuture;
use remex::model::Service;
use remex::model::ExtendedError;
use remex::ExtendedError;
use remex::model::Reason;
use remex::Reason;
use remex::model::Setting;
use remex::Setting;
use remex::model::Settings;
use remex::Settings;
use remex::model::SettingId;
use remex::model::Limits;
use remex::Limits;
use remex::model::quota::Quota;
use remex::model::quota::QuotaUsage;
use remex::model::quota::Quotas;
use remex::model::quota::Resource;
use remex::model::quota::Scope;
use remex::model::ClusterSettings;
use remex::model::Unit;
use remex::model::units::duration;
use remex::model::units::positive_duration;
use remex::model::units::size;
fn f(it: Browse) { match it { Browse { delimiter, depth, text, in_values, .. } => { let _: bytes::Bytes = delimiter; let _: usize = depth; let _: String = text; let _: bool = in_values; } } }
fn f() where Browse: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: impl Into<bytes::Bytes>) -> Browse { Browse::folders(a) }
fn f(a: impl Into<String>) -> Browse { Browse::search(a) }
fn f(a: Browse) -> Browse { Browse::with_values(a) }
fn f(it: Excerpt) { match it { Excerpt { line, column, before, text, after, .. } => { let _: usize = line; let _: usize = column; let _: String = before; let _: String = text; let _: String = after; } } }
fn f() where Excerpt: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: DiffDetail) { match it { DiffDetail::Json { 0: _0 } => { let _: Vec<PathChange> = _0; } DiffDetail::Text { 0: _0 } => { let _: Vec<Hunk> = _0; } DiffDetail::Bytes { old, new } => { let _: Option<Digest> = old; let _: Option<Digest> = new; } } }
fn f() where DiffDetail: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Difference) { match it { Difference { summary, detail, is_truncated, .. } => { let _: String = summary; let _: DiffDetail = detail; let _: bool = is_truncated; } } }
fn f() where Difference: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Digest) { match it { Digest { bytes, sha256, .. } => { let _: usize = bytes; let _: String = sha256; } } }
fn f() where Digest: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Hunk) { match it { Hunk { old_start, new_start, lines, .. } => { let _: usize = old_start; let _: usize = new_start; let _: Vec<String> = lines; } } }
fn f() where Hunk: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: PathChange) { match it { PathChange { path, old, new, .. } => { let _: String = path; let _: Option<String> = old; let _: Option<String> = new; } } }
fn f() where PathChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: ChangeType) { match it { ChangeType::Added => { } ChangeType::Changed => { } ChangeType::Removed => { } } }
fn f() where ChangeType: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: ChangeType) -> &'static str { ChangeType::as_str(a) }
fn f(it: KeyDifference) { match it { KeyDifference { key, change, from_revision, to_revision, difference, .. } => { let _: Key = key; let _: ChangeType = change; let _: Option<Revision> = from_revision; let _: Option<Revision> = to_revision; let _: Difference = difference; } } }
fn f() where KeyDifference: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + From<remex_ops::diff::ChangedKey> + From<(Key, Option<model::Record>, Value)> + From<PastChange> {}
fn f(a: Key, b: Option<&model::Record>, c: Option<&Value>) -> KeyDifference { KeyDifference::with_value(a, b, c) }
fn f(it: Export) { match it { Export { .. } => { } } }
fn f() where Export: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &remex_http::mount::Call, b: KeyRange, c: model::ReadOptions, d: bool, e: model::Consistency) -> Result<Export, Error> { Export::open(a, b, c, d, e).await }
fn f(a: &Export) -> Revision { Export::revision(a) }
fn f(a: &Export) -> bool { Export::has_ended(a) }
async fn f(a: &mut Export) -> Result<Option<Vec<u8>>, Error> { Export::next(a).await }
fn f(it: Forgotten) { match it { Forgotten { oldest_revision, values, has_more, exists, .. } => { let _: Revision = oldest_revision; let _: usize = values; let _: bool = has_more; let _: bool = exists; } } }
fn f() where Forgotten: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: ImportCounts) { match it { ImportCounts { added, changed, removed, unchanged, .. } => { let _: u64 = added; let _: u64 = changed; let _: u64 = removed; let _: u64 = unchanged; } } }
fn f() where ImportCounts: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: ImportSummary) { match it { ImportSummary { counts, writes, revision, warnings, .. } => { let _: ImportCounts = counts; let _: u64 = writes; let _: Revision = revision; let _: Vec<String> = warnings; } } }
fn f() where ImportSummary: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: ImportFormat) { match it { ImportFormat::Ndjson => { } ImportFormat::Consul => { } ImportFormat::Etcd => { } _ => {} } }
fn f() where ImportFormat: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: ImportOptions) { match it { ImportOptions { prefix, prune, dry_run, format, .. } => { let _: Option<Key> = prefix; let _: bool = prune; let _: bool = dry_run; let _: Option<ImportFormat> = format; } } }
fn f() where ImportOptions: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: Revert) { match it { Revert { range, to, is_dry_run, if_revision, in_steps, .. } => { let _: KeyRange = range; let _: Moment = to; let _: bool = is_dry_run; let _: Option<Revision> = if_revision; let _: bool = in_steps; } } }
fn f() where Revert: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: impl Into<Key>, b: impl Into<Moment>) -> Revert { Revert::key(a, b) }
fn f(a: impl Into<Key>, b: impl Into<Moment>) -> Revert { Revert::prefix(a, b) }
fn f(a: Revert) -> Revert { Revert::dry_run(a) }
fn f(a: Revert, b: &Reverted) -> Revert { Revert::as_previewed(a, b) }
fn f(it: Reverted) { match it { Reverted { to, revision, is_applied, is_repeated, count, changes, warnings, next, .. } => { let _: Revision = to; let _: Revision = revision; let _: bool = is_applied; let _: bool = is_repeated; let _: usize = count; let _: Vec<KeyDifference> = changes; let _: Vec<String> = warnings; let _: Option<Key> = next; } } }
fn f() where Reverted: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: Fatal) { match it { Fatal::Failed { 0: _0 } => { let _: String = _0; } Fatal::Removed { 0: _0 } => { let _: String = _0; } Fatal::Conflict { 0: _0 } => { let _: String = _0; } } }
fn f() where Fatal: Send + Sync + Unpin + Clone + std::fmt::Debug + std::error::Error + std::fmt::Display + PartialEq + Eq {}
const _: &u64 = &offline::REVIVED_LEASE_MS;
fn f(it: offline::Rewound) { match it { offline::Rewound { to, keys, revived_leases, forgotten, .. } => { let _: Revision = to; let _: u64 = keys; let _: u64 = revived_leases; let _: Vec<Key> = forgotten; } } }
fn f() where offline::Rewound: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: offline::Summary) { match it { offline::Summary { header, rows, bytes, checksum } => { let _: _ = header; let _: u64 = rows; let _: u64 = bytes; let _: u64 = checksum; } } }
fn f() where offline::Summary: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: offline::SnapshotError) { match it { offline::SnapshotError::Io { 0: _0 } => { let _: std::io::Error = _0; } offline::SnapshotError::Damaged { offset, damage } => { let _: u64 = offset; let _: _ = damage; } offline::SnapshotError::Cut { offset } => { let _: u64 = offset; } offline::SnapshotError::Version { found } => { let _: u32 = found; } offline::SnapshotError::Empty => { } offline::SnapshotError::Occupied => { } offline::SnapshotError::State { 0: _0 } => { let _: _ = _0; } } }
fn f() where offline::SnapshotError: Send + Sync + Unpin + std::fmt::Debug + std::error::Error + std::fmt::Display + From<std::io::Error> {}
fn f(a: &offline::SnapshotError) -> bool { offline::SnapshotError::is_damage(a) }
fn f(a: &offline::SnapshotError) -> bool { offline::SnapshotError::is_full(a) }
fn f(a: &[u8]) -> bool { offline::is_snapshot(a) }
use remex::tls::Error;
use remex::tls::Authority;
use remex::tls::CA_VALIDITY;
use remex::tls::NewKey;
use remex::tls::VALIDITY;
use remex::tls::create_self_signed;
use remex::tls::Certificate;
use remex::tls::EXPIRY_WARNING_DAYS;
use remex::tls::Kind;
use remex::tls::Subject;
use remex::tls::days_until;
use remex::tls::ClientTls;
use remex::tls::explain_refusal;
use remex::tls::Files;
use remex::tls::ForeignRules;
use remex::tls::JoinToken;
use remex::tls::set_keepalive;
use remex::tls::Expiry;
use remex::tls::NodeTls;
use remex::tls::Verified;
use remex::tls::explain_peer_failure;
use remex::tls::install_default_provider;
use remex::tls::NONCE_BYTES;
use remex::tls::PeerSecret;
use remex::tls::Side;
use remex::tls::nonce;
use remex::tls::Encryptor;
use remex::tls::Stream;
use remex::tls::connect_tcp;
}
uses! { remex_client;
use remex_client::Method;
fn f(it: BackupFile) { match it { BackupFile { name, cluster_id, job, time, revision, bytes, .. } => { let _: String = name; let _: String = cluster_id; let _: u64 = job; let _: String = time; let _: u64 = revision; let _: u64 = bytes; } } }
fn f() where BackupFile: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq + serde::de::Deserialize<'static> + serde::ser::Serialize {}
fn f(it: BackupJob) { match it { BackupJob { id, state, to, member, started, ended, file, error, .. } => { let _: u64 = id; let _: String = state; let _: String = to; let _: Option<String> = member; let _: Option<String> = started; let _: Option<String> = ended; let _: Option<BackupFile> = file; let _: Option<String> = error; } } }
fn f() where BackupJob: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: BackupSchedule) { match it { BackupSchedule { to, every_ms, keep, state, next, last_ended, last_success, .. } => { let _: String = to; let _: u64 = every_ms; let _: u64 = keep; let _: String = state; let _: Option<String> = next; let _: Option<BackupJob> = last_ended; let _: Option<BackupJob> = last_success; } } }
fn f() where BackupSchedule: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Backups) { match it { Backups { cluster_id, schedule, jobs, .. } => { let _: String = cluster_id; let _: Option<BackupSchedule> = schedule; let _: Vec<BackupJob> = jobs; } } }
fn f() where Backups: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Batch) { match it { Batch { .. } => { } } }
fn f() where Batch: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f() -> Batch { Batch::new() }
fn f(a: &Batch) -> usize { Batch::len(a) }
fn f(a: &Batch) -> bool { Batch::is_empty(a) }
fn f(a: Batch, b: &str, c: &str) -> Batch { Batch::put_text(a, b, c) }
fn f(a: Batch, b: &str, c: impl Into<serde_json::Value>) -> Batch { Batch::put(a, b, c) }
fn f(a: Batch, b: &str, c: &ExactValue) -> Batch { Batch::put_exact(a, b, c) }
fn f(a: Batch, b: &str) -> Batch { Batch::delete(a, b) }
fn f(a: Batch, b: impl Into<String>) -> Batch { Batch::idempotency_key(a, b) }
fn f(a: &Batch) -> Call { Batch::call(a) }
fn f(it: BatchResult) { match it { BatchResult { revision } => { let _: u64 = revision; } } }
fn f() where BatchResult: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Browse) { match it { Browse { delimiter, depth, text, in_values, .. } => { let _: String = delimiter; let _: Option<u64> = depth; let _: String = text; let _: bool = in_values; } } }
fn f() where Browse: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: impl Into<String>) -> Browse { Browse::folders(a) }
fn f(a: impl Into<String>) -> Browse { Browse::search(a) }
fn f(a: Browse) -> Browse { Browse::with_values(a) }
fn f(a: &Browse, b: &str, c: &List) -> Call { Browse::call(a, b, c) }
fn f(it: BrowsePage) { match it { BrowsePage { revision, items, folders, next, .. } => { let _: u64 = revision; let _: Vec<(ExactItem, Option<Excerpt>)> = items; let _: Vec<Key> = folders; let _: Option<String> = next; } } }
fn f() where BrowsePage: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: Excerpt) { match it { Excerpt { line, column, before, text, after, .. } => { let _: usize = line; let _: usize = column; let _: String = before; let _: String = text; let _: String = after; } } }
fn f() where Excerpt: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Cache) { match it { Cache { .. } => { } } }
fn f() where Cache: Send + Sync + Unpin + std::fmt::Debug + std::ops::Drop {}
fn f(a: &Cache) -> CachedValues { Cache::values(a) }
async fn f(a: &mut Cache) -> CachedValues { Cache::changed(a).await }
async fn f(a: &Cache) -> CachedValues { Cache::fresh(a).await }
fn f(it: CachedValues) { match it { CachedValues { .. } => { } } }
fn f() where CachedValues: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f<T: serde::de::DeserializeOwned>(a: &CachedValues, b: &str) -> Result<Option<T>, Error> { CachedValues::get(a, b) }
fn f(a: &CachedValues, b: &str) -> Option<ExactValue> { CachedValues::exact_value(a, b) }
fn f<'s>(a: &'s CachedValues) -> impl Iterator<Item = &'s str> { CachedValues::keys(a) }
fn f(a: &CachedValues) -> Option<u64> { CachedValues::revision(a) }
fn f(a: &CachedValues) -> bool { CachedValues::is_fresh(a) }
fn f<'s>(a: &'s CachedValues) -> Option<&'s str> { CachedValues::problem(a) }
fn f(it: Call) { match it { Call { .. } => { } } }
fn f() where Call: Send + Sync + Unpin + Clone + PartialEq + Eq + std::fmt::Debug {}
fn f() -> Call { Call::backups() }
fn f(a: &str, b: std::time::Duration, c: u64, d: bool) -> Call { Call::schedule_backups(a, b, c, d) }
fn f() -> Call { Call::remove_backup_schedule() }
fn f(a: Option<&str>) -> Call { Call::create_backup(a) }
fn f(a: u64) -> Call { Call::backup_job(a) }
fn f(a: impl Into<String>) -> Call { Call::read(a) }
fn f(a: http::Method, b: impl Into<String>) -> Call { Call::write(a, b) }
fn f(a: Call, b: &str, c: &str) -> Call { Call::query(a, b, c) }
fn f(a: Call, b: &'static str, c: impl Into<String>) -> Call { Call::header(a, b, c) }
fn f(a: Call, b: impl Into<bytes::Bytes>) -> Call { Call::body(a, b) }
fn f(a: Call, b: impl Into<bytes::Bytes>) -> Call { Call::secret_body(a, b) }
fn f(a: Call, b: &str) -> Call { Call::idempotency_key(a, b) }
fn f(a: &Call, b: &str) -> String { Call::curl(a, b) }
fn f(a: Call, b: impl Into<String>) -> Call { Call::at(a, b) }
fn f(a: &Call) -> Outcome { Call::outcome_after_sending(a) }
fn f(a: &Call, b: Outcome) -> bool { Call::may_repeat(a, b) }
fn f(a: &[u8], b: bool) -> Call { Call::forget(a, b) }
fn f(a: Call, b: Option<Moment>) -> Call { Call::as_of(a, b) }
fn f(a: &str, b: String) -> Call { Call::set_quota(a, b) }
fn f(a: &str) -> Call { Call::remove_quota(a) }
fn f() -> Call { Call::settings() }
fn f(a: &str, b: Option<&str>, c: SettingAction) -> Call { Call::setting(a, b, c) }
fn f(a: &str) -> String { shell_quoted(a) }
fn f(it: Client) { match it { Client { .. } => { } } }
fn f() where Client: Send + Sync + Unpin + Clone + std::fmt::Debug {}
async fn f(a: &Client) -> Result<Backups, Error> { Client::backups(a).await }
async fn f(a: &Client, b: &str, c: std::time::Duration, d: u64) -> Result<Backups, Error> { Client::schedule_backups(a, b, c, d).await }
async fn f(a: &Client) -> Result<(), Error> { Client::remove_backup_schedule(a).await }
async fn f(a: &Client, b: Option<&str>) -> Result<BackupJob, Error> { Client::create_backup(a, b).await }
async fn f(a: &Client, b: u64) -> Result<BackupJob, Error> { Client::backup_job(a, b).await }
async fn f(a: &Client) -> Result<Vec<BackupFile>, Error> { Client::backup_files(a).await }
async fn f(a: &Client, b: &Batch) -> Result<BatchResult, Error> { Client::batch(a, b).await }
async fn f(a: &Client, b: &str, c: &Browse, d: &List) -> Result<BrowsePage, Error> { Client::browse(a, b, c, d).await }
async fn f(a: &Client, b: &str, c: impl Into<std::path::PathBuf>) -> Cache { Client::cache(a, b, c).await }
fn f(a: &str) -> Result<Client, Error> { Client::connect(a) }
fn f(a: Vec<Endpoint>, b: Options) -> Result<Client, Error> { Client::new(a, b) }
fn f(a: Endpoint, b: std::time::Duration) -> Client { Client::for_node(a, b) }
fn f(a: &Client, b: &str) -> Result<Client, Error> { Client::with_token(a, b) }
fn f(a: &Client, b: impl AsRef<std::path::Path>) -> Result<Client, Error> { Client::with_token_file(a, b) }
fn f<'s>(a: &'s Client) -> impl Iterator<Item = &'s Endpoint> { Client::endpoints(a) }
async fn f(a: &Client, b: &Call) -> Result<Response, Error> { Client::send(a, b).await }
async fn f(a: &Client, b: &Call, c: std::time::Duration) -> Result<Response, Error> { Client::send_within(a, b, c).await }
fn f(a: &Client, b: &Error) -> bool { Client::is_interruption(a, b) }
async fn f(a: &Client, b: &Call) -> Result<Response, Error> { Client::once(a, b).await }
async fn f(a: &Client, b: &str, c: &Delete) -> Result<Deleted, Error> { Client::delete(a, b, c).await }
async fn f(a: &Client, b: &str, c: &DeletePrefix) -> Result<Deleted, Error> { Client::delete_prefix(a, b, c).await }
async fn f(a: &Client) -> Result<Status, Error> { Client::status(a).await }
async fn f(a: &Client) -> Result<Version, Error> { Client::version(a).await }
async fn f(a: &Client, b: &Diff) -> Result<DiffPage, Error> { Client::diff(a, b).await }
async fn f(a: &Client, b: impl AsRef<[u8]>, c: Option<Moment>, d: impl AsRef<[u8]>) -> Result<DiffPage, Error> { Client::diff_value(a, b, c, d).await }
async fn f(a: &Client, b: &str, c: &List) -> Result<ExactPage, Error> { Client::list_exact(a, b, c).await }
async fn f(a: &Client, b: &Transaction) -> Result<(TransactionResult, Vec<ExactItem>), Error> { Client::transaction_exact(a, b).await }
async fn f(a: &Client, b: &str, c: &Export) -> Result<ExportStream, Error> { Client::export(a, b, c).await }
async fn f(a: &Client, b: impl Into<bytes::Bytes>, c: &Import) -> Result<Imported, Error> { Client::import(a, b, c).await }
async fn f(a: &Client, b: impl AsRef<[u8]>) -> Result<Forgotten, Error> { Client::forget(a, b).await }
async fn f(a: &Client, b: impl AsRef<[u8]>) -> Result<Forgotten, Error> { Client::preview_forget(a, b).await }
async fn f(a: &Client, b: &str) -> Result<Option<Entry>, Error> { Client::get(a, b).await }
async fn f(a: &Client, b: &str, c: &Get) -> Result<Option<Entry>, Error> { Client::get_with(a, b, c).await }
async fn f(a: &Client, b: &History) -> Result<HistoryPage, Error> { Client::history(a, b).await }
async fn f(a: &Client, b: &str, c: Moment) -> Result<Option<Entry>, Error> { Client::get_as_of(a, b, c).await }
async fn f(a: &Client, b: &str, c: &List, d: Moment) -> Result<ExactPage, Error> { Client::list_as_of(a, b, c, d).await }
async fn f(a: &Client, b: std::time::Duration) -> Result<KeptLease, Error> { Client::keep_lease(a, b).await }
async fn f(a: &Client, b: &GrantLease) -> Result<Lease, Error> { Client::grant_lease(a, b).await }
async fn f(a: &Client, b: &str) -> Result<Lease, Error> { Client::renew_lease(a, b).await }
async fn f(a: &Client, b: &str) -> Result<Deleted, Error> { Client::revoke_lease(a, b).await }
async fn f(a: &Client, b: &str) -> Result<Lease, Error> { Client::lease(a, b).await }
async fn f(a: &Client, b: Option<&str>) -> Result<LeasePage, Error> { Client::leases(a, b).await }
async fn f(a: &Client, b: &str, c: &KeyLease) -> Result<PutResult, Error> { Client::set_lease(a, b, c).await }
async fn f(a: &Client, b: &str, c: &List) -> Result<Page, Error> { Client::list(a, b, c).await }
fn f(a: &Client, b: &str, c: List) -> Pages { Client::pages(a, b, c) }
async fn f(a: &Client, b: &str, c: &Lock) -> Result<LockGuard, Error> { Client::lock(a, b, c).await }
async fn f(a: &Client, b: &str, c: &Lock, d: impl Future<Output = ()>) -> Result<Option<LockGuard>, Error> { Client::lock_until(a, b, c, d).await }
async fn f(a: &Client, b: &str) -> Result<LockState, Error> { Client::lock_state(a, b).await }
async fn f(a: &Client, b: &str, c: u64) -> Result<LockKey, Error> { Client::next_holder(a, b, c).await }
async fn f(a: &Client) -> Result<Members, Error> { Client::members(a).await }
async fn f(a: &Client, b: &str) -> Result<Option<Member>, Error> { Client::member(a, b).await }
async fn f(a: &Client, b: &AddMember) -> Result<Member, Error> { Client::add_member(a, b).await }
async fn f(a: &Client, b: &ChangeMember) -> Result<Member, Error> { Client::change_member(a, b).await }
async fn f(a: &Client, b: &Transfer) -> Result<Leader, Error> { Client::transfer(a, b).await }
async fn f(a: &Client) -> Result<Diagnosis, Error> { Client::doctor(a).await }
async fn f(a: &Client) -> Result<ClusterEvents, Error> { Client::cluster_events(a).await }
async fn f(a: &Client) -> Result<Node, Error> { Client::node(a).await }
async fn f(a: &Client) -> Result<Cluster, Error> { Client::cluster(a).await }
async fn f(a: &Client, b: &str, c: &str) -> Result<Option<Entry>, Error> { Client::get_path(a, b, c).await }
async fn f(a: &Client, b: &str, c: &Patch) -> Result<PatchResult, Error> { Client::patch(a, b, c).await }
async fn f(a: &Client, b: &str, c: &str, d: impl std::fmt::Display) -> Result<String, Error> { Client::increment(a, b, c, d).await }
async fn f(a: &Client, b: &str, c: impl Into<bytes::Bytes>, d: &Put) -> Result<PutResult, Error> { Client::put(a, b, c, d).await }
async fn f(a: &Client, b: &str, c: impl Into<bytes::Bytes>, d: Condition) -> Result<PutResult, Error> { Client::put_if(a, b, c, d).await }
async fn f(a: &Client, b: &str, c: impl Into<bytes::Bytes>, d: u64) -> Result<PutResult, Error> { Client::put_if_revision(a, b, c, d).await }
async fn f(a: &Client, b: &str, c: impl Into<bytes::Bytes>) -> Result<PutResult, Error> { Client::put_if_absent(a, b, c).await }
async fn f(a: &Client, b: &Revert) -> Result<Reverted, Error> { Client::revert(a, b).await }
async fn f(a: &Client) { Client::close_sessions(a).await }
async fn f(a: &Client) -> Result<Snapshot, Error> { Client::snapshot(a).await }
async fn f(a: &Client, b: Consistency, c: std::time::Duration) -> Result<Snapshot, Error> { Client::snapshot_within(a, b, c).await }
async fn f(a: &Client, b: &Transaction) -> Result<TransactionResult, Error> { Client::transaction(a, b).await }
async fn f<T: serde::de::DeserializeOwned>(a: &Client, b: &str) -> Result<Option<T>, Error> { Client::get_json(a, b).await }
async fn f<T: serde::ser::Serialize + ?Sized>(a: &Client, b: &str, c: &T) -> Result<PutResult, Error> { Client::put_json(a, b, c).await }
async fn f(a: &Client, b: Watch) -> Result<WatchStream, Error> { Client::watch(a, b).await }
fn f(it: Options) { match it { Options { timeout, connect_timeout, retries, sessions } => { let _: std::time::Duration = timeout; let _: std::time::Duration = connect_timeout; let _: u32 = retries; let _: bool = sessions; } } }
fn f() where Options: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + Default {}
fn f(it: Delete) { match it { Delete { if_revision, idempotency_key } => { let _: Option<u64> = if_revision; let _: Option<String> = idempotency_key; } } }
fn f() where Delete: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &Delete, b: &str) -> Result<Call, Error> { Delete::call(a, b) }
fn f() -> Delete { Delete::new() }
fn f(a: Delete, b: u64) -> Delete { Delete::if_revision(a, b) }
fn f(a: Delete, b: impl Into<String>) -> Delete { Delete::idempotency_key(a, b) }
fn f(it: DeletePrefix) { match it { DeletePrefix { all, dry_run, idempotency_key } => { let _: bool = all; let _: bool = dry_run; let _: Option<String> = idempotency_key; } } }
fn f() where DeletePrefix: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &DeletePrefix, b: &str) -> Call { DeletePrefix::call(a, b) }
fn f() -> DeletePrefix { DeletePrefix::new() }
fn f(a: DeletePrefix) -> DeletePrefix { DeletePrefix::all(a) }
fn f(a: DeletePrefix) -> DeletePrefix { DeletePrefix::dry_run(a) }
fn f(a: DeletePrefix, b: impl Into<String>) -> DeletePrefix { DeletePrefix::idempotency_key(a, b) }
fn f(it: Deleted) { match it { Deleted { deleted, revision } => { let _: u64 = deleted; let _: u64 = revision; } } }
fn f() where Deleted: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Answer) -> Response { it }
fn f(it: Check) -> HealthCheck { it }
fn f(it: Saved) -> SavedSnapshot { it }
fn f(it: Status) { match it { Status { role, term, leader, commit_index, applied_index, revision, disk } => { let _: String = role; let _: u64 = term; let _: Option<String> = leader; let _: u64 = commit_index; let _: u64 = applied_index; let _: u64 = revision; let _: Option<Disk> = disk; } } }
fn f() where Status: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Version) { match it { Version { version } => { let _: String = version; } } }
fn f() where Version: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: ChangeType) { match it { ChangeType::Added => { } ChangeType::Changed => { } ChangeType::Removed => { } } }
fn f() where ChangeType: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Diff) { match it { Diff { from, to, limit, cursor, consistency, .. } => { let _: Option<Moment> = from; let _: Option<Moment> = to; let _: Option<usize> = limit; let _: Option<String> = cursor; let _: Consistency = consistency; } } }
fn f() where Diff: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: impl AsRef<[u8]>) -> Diff { Diff::key(a) }
fn f(a: impl AsRef<[u8]>) -> Diff { Diff::prefix(a) }
fn f(a: &Diff) -> Call { Diff::call(a) }
fn f(it: DiffDetail) { match it { DiffDetail::Json { paths } => { let _: Vec<PathChange> = paths; } DiffDetail::Text { hunks } => { let _: Vec<Hunk> = hunks; } DiffDetail::Bytes { old, new } => { let _: Option<Digest> = old; let _: Option<Digest> = new; } } }
fn f() where DiffDetail: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: DiffPage) { match it { DiffPage { from, to, items, next, end, .. } => { let _: u64 = from; let _: Option<u64> = to; let _: Vec<KeyDifference> = items; let _: Option<String> = next; let _: Option<HistoryEnd> = end; } } }
fn f() where DiffPage: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: Digest) { match it { Digest { bytes, sha256, .. } => { let _: usize = bytes; let _: String = sha256; } } }
fn f() where Digest: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: HistoryEnd) { match it { HistoryEnd { oldest_revision, time, setting, prefix, forgotten, detail, hint, .. } => { let _: u64 = oldest_revision; let _: Option<String> = time; let _: Option<String> = setting; let _: Option<Key> = prefix; let _: bool = forgotten; let _: String = detail; let _: Option<String> = hint; } } }
fn f() where HistoryEnd: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Hunk) { match it { Hunk { old_start, new_start, lines, .. } => { let _: usize = old_start; let _: usize = new_start; let _: Vec<String> = lines; } } }
fn f() where Hunk: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: KeyDifference) { match it { KeyDifference { key, change, from_revision, to_revision, summary, truncated, detail, .. } => { let _: Key = key; let _: ChangeType = change; let _: Option<u64> = from_revision; let _: Option<u64> = to_revision; let _: String = summary; let _: bool = truncated; let _: DiffDetail = detail; } } }
fn f() where KeyDifference: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: PathChange) { match it { PathChange { path, old, new, .. } => { let _: String = path; let _: Option<String> = old; let _: Option<String> = new; } } }
fn f() where PathChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Endpoint) { match it { Endpoint { .. } => { } } }
fn f() where Endpoint: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::fmt::Display + std::str::FromStr {}
const _: &u16 = &Endpoint::DEFAULT_PORT;
fn f(a: &str) -> Result<Vec<Endpoint>, EndpointError> { Endpoint::parse_list(a) }
fn f(a: Endpoint, b: ClientTls) -> Endpoint { Endpoint::with_tls(a, b) }
fn f(a: Endpoint, b: Option<ClientTls>) -> Endpoint { Endpoint::with_optional_tls(a, b) }
fn f(a: &Endpoint) -> Option<ClientTls> { Endpoint::tls(a) }
async fn f(a: &Endpoint, b: tokio::net::TcpStream) -> std::io::Result<remex_tls::Stream> { Endpoint::start(a, b).await }
fn f<'s>(a: &'s Endpoint) -> &'s str { Endpoint::host(a) }
fn f(a: Endpoint, b: impl Into<Option<Token>>) -> Endpoint { Endpoint::with_token(a, b) }
fn f<'s>(a: &'s Endpoint) -> Option<&'s Token> { Endpoint::token(a) }
fn f(a: &Endpoint) -> u16 { Endpoint::port(a) }
fn f(a: &Endpoint) -> String { Endpoint::authority(a) }
fn f(it: EndpointError) { match it { EndpointError { .. } => { } } }
fn f() where EndpointError: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(it: Code) { match it { Code { .. } => { } } }
fn f() where Code: Send + Sync + Unpin + PartialEq<str> + Clone + std::fmt::Debug + PartialEq + Eq + std::hash::Hash + std::fmt::Display + PartialEq<&'static str> {}
const _: &Code = &Code::BAD_ANSWER;
const _: &Code = &Code::UNREACHABLE;
const _: &Code = &Code::CERTIFICATE_REFUSED;
const _: &Code = &Code::CONNECTION_LOST;
const _: &Code = &Code::TIMEOUT;
const _: &Code = &Code::BAD_RESPONSE;
const _: &Code = &Code::BAD_REQUEST;
const _: &Code = &Code::LOCK_HELD;
const _: &Code = &Code::CONFLICT;
const _: &Code = &Code::REQUEST_TOO_OLD;
const _: &Code = &Code::INVALID_JSON;
const _: &Code = &Code::PATH_NOT_FOUND;
const _: &Code = &Code::PATCH_FAILED;
const _: &Code = &Code::OUTPUT;
fn f<'s>(a: &'s Code) -> &'s str { Code::as_str(a) }
fn f(a: String) -> Code { Code::from_server(a) }
fn f(it: Error) { match it { Error { code, outcome, status, problem, .. } => { let _: Code = code; let _: Outcome = outcome; let _: Option<u16> = status; let _: Box<Problem> = problem; } } }
fn f() where Error: Send + Sync + Unpin + std::fmt::Debug + std::error::Error + std::fmt::Display {}
fn f(a: Code, b: Outcome, c: impl Into<String>) -> Error { Error::new(a, b, c) }
fn f(a: impl Into<String>) -> Error { Error::bad_request(a) }
fn f(a: Error, b: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Error { Error::caused_by(a, b) }
fn f(a: &Error) -> bool { Error::is_transient(a) }
fn f(a: &Error) -> bool { Error::is_not_found(a) }
fn f(a: &Error) -> bool { Error::is_condition_failed(a) }
fn f(it: HealthCheck) { match it { HealthCheck { name, ok, detail } => { let _: String = name; let _: bool = ok; let _: String = detail; } } }
fn f() where HealthCheck: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Outcome) { match it { Outcome::NotApplied => { } Outcome::Unknown => { } } }
fn f() where Outcome: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Problem) { match it { Problem { detail, text, hint, retryable, retry_after_s, current_revision, request_id, node, endpoint, checks } => { let _: String = detail; let _: Option<String> = text; let _: Option<String> = hint; let _: bool = retryable; let _: Option<u64> = retry_after_s; let _: Option<u64> = current_revision; let _: Option<String> = request_id; let _: Option<String> = node; let _: String = endpoint; let _: Vec<HealthCheck> = checks; } } }
fn f() where Problem: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: ExactItem) { match it { ExactItem { key, value, json, text, revision, version, .. } => { let _: Key = key; let _: Option<Box<serde_json::value::RawValue>> = value; let _: Option<bool> = json; let _: Option<String> = text; let _: u64 = revision; let _: u64 = version; } } }
fn f() where ExactItem: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(a: &ExactItem) -> Option<ExactValue> { ExactItem::exact_value(a) }
fn f(a: &Response) -> Result<Vec<ExactItem>, Error> { ExactItem::of_transaction(a) }
fn f(it: ExactPage) { match it { ExactPage { revision, items, count, next, .. } => { let _: u64 = revision; let _: Vec<ExactItem> = items; let _: Option<u64> = count; let _: Option<String> = next; } } }
fn f() where ExactPage: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: ExactValue) { match it { ExactValue { .. } => { } } }
fn f() where ExactValue: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + From<Entry> {}
fn f(a: impl Into<bytes::Bytes>) -> ExactValue { ExactValue::json(a) }
fn f(a: impl Into<bytes::Bytes>) -> ExactValue { ExactValue::raw(a) }
fn f<'s>(a: &'s ExactValue) -> &'s bytes::Bytes { ExactValue::bytes(a) }
fn f(a: &ExactValue) -> bool { ExactValue::is_json(a) }
fn f(it: Export) { match it { Export { at, keys_only, consistency, .. } => { let _: Option<Moment> = at; let _: bool = keys_only; let _: Consistency = consistency; } } }
fn f() where Export: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &Export, b: &str) -> Call { Export::call(a, b) }
fn f(it: ExportStream) { match it { ExportStream { revision, .. } => { let _: u64 = revision; } } }
fn f() where ExportStream: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &mut ExportStream) -> Result<Option<bytes::Bytes>, Error> { ExportStream::next(a).await }
fn f(a: &ExportStream) -> u64 { ExportStream::count(a) }
async fn f(a: ExportStream, b: &mut (impl tokio::io::AsyncWrite + Unpin)) -> Result<u64, Error> { ExportStream::write_to(a, b).await }
fn f(it: Import) { match it { Import { prefix, prune, dry_run, diff, .. } => { let _: Option<String> = prefix; let _: bool = prune; let _: bool = dry_run; let _: bool = diff; } } }
fn f() where Import: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &Import, b: impl Into<bytes::Bytes>) -> Call { Import::call(a, b) }
fn f(it: Imported) { match it { Imported { revision, applied, added, changed, removed, unchanged, lines, changes, warnings, max_keys, max_bytes, .. } => { let _: u64 = revision; let _: bool = applied; let _: u64 = added; let _: u64 = changed; let _: u64 = removed; let _: u64 = unchanged; let _: Vec<usize> = lines; let _: Vec<KeyDifference> = changes; let _: Vec<String> = warnings; let _: usize = max_keys; let _: usize = max_bytes; } } }
fn f() where Imported: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: Forgotten) { match it { Forgotten { oldest_revision, values, more, exists, .. } => { let _: u64 = oldest_revision; let _: u64 = values; let _: bool = more; let _: bool = exists; } } }
fn f() where Forgotten: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Consistency) { match it { Consistency::Linearizable => { } Consistency::Stale => { } } }
fn f() where Consistency: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: Consistency) -> &'static str { Consistency::as_str(a) }
fn f(it: Entry) { match it { Entry { value, content_type, revision, create_revision, version, lease } => { let _: bytes::Bytes = value; let _: String = content_type; let _: u64 = revision; let _: u64 = create_revision; let _: u64 = version; let _: Option<String> = lease; } } }
fn f() where Entry: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where ExactValue: From<Entry> {}
fn f(a: &Entry) -> bool { Entry::is_json(a) }
fn f<T: serde::de::DeserializeOwned>(a: &Entry) -> Result<T, Error> { Entry::parse(a) }
fn f(it: Get) { match it { Get { consistency, min_revision, revision, meta } => { let _: Consistency = consistency; let _: Option<u64> = min_revision; let _: Option<u64> = revision; let _: bool = meta; } } }
fn f() where Get: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> Get { Get::new() }
fn f(a: Get, b: Consistency) -> Get { Get::consistency(a, b) }
fn f(a: Get, b: u64) -> Get { Get::min_revision(a, b) }
fn f(a: Get, b: u64) -> Get { Get::at_revision(a, b) }
fn f(a: Get) -> Get { Get::meta(a) }
fn f(a: Get, b: &str) -> Result<Call, Error> { Get::call(a, b) }
fn f(it: History) { match it { History { from, to, limit, cursor, keys_only, diff, consistency, .. } => { let _: Option<Moment> = from; let _: Option<Moment> = to; let _: Option<usize> = limit; let _: Option<String> = cursor; let _: bool = keys_only; let _: bool = diff; let _: Consistency = consistency; } } }
fn f() where History: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: impl AsRef<[u8]>) -> History { History::key(a) }
fn f(a: impl AsRef<[u8]>) -> History { History::prefix(a) }
fn f(a: &History) -> Call { History::call(a) }
fn f(it: HistoryPage) { match it { HistoryPage { revision, items, next, end, .. } => { let _: u64 = revision; let _: Vec<PastChange> = items; let _: Option<String> = next; let _: Option<HistoryEnd> = end; } } }
fn f() where HistoryPage: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: PastChange) { match it { PastChange { kind, key, revision, time, user, version, lease, diff, .. } => { let _: ChangeKind = kind; let _: Key = key; let _: u64 = revision; let _: Option<String> = time; let _: Option<String> = user; let _: Option<u64> = version; let _: Option<String> = lease; let _: Option<KeyDifference> = diff; } } }
fn f() where PastChange: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(a: &PastChange) -> Option<ExactValue> { PastChange::value(a) }
fn f(it: KeptLease) { match it { KeptLease { .. } => { } } }
fn f() where KeptLease: Send + Sync + Unpin + std::fmt::Debug + std::ops::Drop {}
fn f<'s>(a: &'s KeptLease) -> &'s str { KeptLease::id(a) }
fn f(a: &KeptLease) -> bool { KeptLease::is_lost(a) }
fn f(a: &KeptLease) -> Option<std::sync::Arc<Error>> { KeptLease::problem(a) }
fn f(a: &KeptLease) -> std::time::Duration { KeptLease::ttl(a) }
async fn f(a: &KeptLease) { KeptLease::lost(a).await }
async fn f(a: &KeptLease, b: std::time::Duration) { KeptLease::ends_within(a, b).await }
async fn f(a: KeptLease) -> Result<Deleted, Error> { KeptLease::revoke(a).await }
fn f(it: GrantLease) { match it { GrantLease { ttl, id, idempotency_key } => { let _: std::time::Duration = ttl; let _: Option<String> = id; let _: Option<String> = idempotency_key; } } }
fn f() where GrantLease: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &GrantLease) -> Call { GrantLease::call(a) }
fn f(it: KeyLease) { match it { KeyLease::Ttl { 0: _0 } => { let _: std::time::Duration = _0; } KeyLease::Id { 0: _0 } => { let _: String = _0; } KeyLease::None => { } } }
fn f() where KeyLease: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &KeyLease, b: &str) -> Result<Call, Error> { KeyLease::call(a, b) }
fn f(it: Lease) { match it { Lease { id, ttl_ms, remaining_ms, keys, next } => { let _: String = id; let _: u64 = ttl_ms; let _: u64 = remaining_ms; let _: Vec<Key> = keys; let _: Option<String> = next; } } }
fn f() where Lease: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(a: &str, b: Option<&str>) -> Call { Lease::read_call(a, b) }
fn f(a: Option<&str>) -> Call { Lease::list_call(a) }
fn f(a: &str) -> Call { Lease::renew_call(a) }
fn f(a: &str) -> Call { Lease::revoke_call(a) }
fn f(it: LeasePage) { match it { LeasePage { items, next } => { let _: Vec<Lease> = items; let _: Option<String> = next; } } }
fn f() where LeasePage: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Item) { match it { Item { key, value, revision, version } => { let _: Key = key; let _: Option<Box<serde_json::value::RawValue>> = value; let _: u64 = revision; let _: u64 = version; } } }
fn f() where Item: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f<T: serde::de::DeserializeOwned>(a: &Item) -> Result<Option<T>, Error> { Item::parse(a) }
fn f(it: Key) { match it { Key::Text { 0: _0 } => { let _: String = _0; } Key::Bytes { base64 } => { let _: String = base64; } } }
fn f() where Key: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> + std::fmt::Display {}
fn f(it: List) { match it { List { limit, cursor, keys_only, without_count, revision, consistency } => { let _: Option<usize> = limit; let _: Option<String> = cursor; let _: bool = keys_only; let _: bool = without_count; let _: Option<u64> = revision; let _: Consistency = consistency; } } }
fn f() where List: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> List { List::new() }
fn f(a: List, b: usize) -> List { List::limit(a, b) }
fn f(a: List, b: impl Into<String>) -> List { List::cursor(a, b) }
fn f(a: List) -> List { List::keys_only(a) }
fn f(a: List, b: u64) -> List { List::at_revision(a, b) }
fn f(a: List, b: Consistency) -> List { List::consistency(a, b) }
fn f(a: &List, b: &str) -> Call { List::call(a, b) }
fn f(it: Page) { match it { Page { revision, items, count, next } => { let _: u64 = revision; let _: Vec<Item> = items; let _: Option<u64> = count; let _: Option<String> = next; } } }
fn f() where Page: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: Pages) { match it { Pages { .. } => { } } }
fn f() where Pages: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &mut Pages) -> Result<Option<Page>, Error> { Pages::next(a).await }
fn f(it: Lock) { match it { Lock { wait, ttl, value } => { let _: std::time::Duration = wait; let _: std::time::Duration = ttl; let _: String = value; } } }
fn f() where Lock: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + Default {}
fn f(it: LockGuard) { match it { LockGuard { .. } => { } } }
fn f() where LockGuard: Send + Sync + Unpin + std::fmt::Debug {}
fn f<'s>(a: &'s LockGuard) -> &'s str { LockGuard::key(a) }
fn f<'s>(a: &'s LockGuard) -> &'s str { LockGuard::lease(a) }
fn f(a: &LockGuard) -> u64 { LockGuard::revision(a) }
fn f(a: &LockGuard) -> std::time::Duration { LockGuard::ttl(a) }
fn f(a: &LockGuard) -> Option<std::sync::Arc<Error>> { LockGuard::problem(a) }
async fn f(a: &LockGuard, b: std::time::Duration) { LockGuard::lost(a, b).await }
async fn f(a: &LockGuard, b: std::time::Duration) -> Loss { LockGuard::wait_for_loss(a, b).await }
async fn f(a: LockGuard) -> Result<(), Error> { LockGuard::release(a).await }
fn f(it: LockKey) { match it { LockKey { key, lease, revision, value } => { let _: String = key; let _: String = lease; let _: u64 = revision; let _: String = value; } } }
fn f() where LockKey: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: LockState) { match it { LockState { revision, holder, waiters } => { let _: u64 = revision; let _: Option<LockKey> = holder; let _: Vec<LockKey> = waiters; } } }
fn f() where LockState: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Loss) { match it { Loss::NotRenewed => { } Loss::Removed => { } } }
fn f() where Loss: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: AddMember) { match it { AddMember { peer_address, name, learner, force } => { let _: String = peer_address; let _: Option<String> = name; let _: bool = learner; let _: bool = force; } } }
fn f() where AddMember: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: impl Into<String>) -> AddMember { AddMember::new(a) }
fn f(a: AddMember, b: impl Into<String>) -> AddMember { AddMember::name(a, b) }
fn f(a: AddMember) -> AddMember { AddMember::learner(a) }
fn f(a: AddMember) -> AddMember { AddMember::force(a) }
fn f(a: &AddMember) -> Call { AddMember::call(a) }
fn f(it: ChangeMember) { match it { ChangeMember { .. } => { } } }
fn f() where ChangeMember: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: impl Into<String>) -> ChangeMember { ChangeMember::remove(a) }
fn f(a: impl Into<String>) -> ChangeMember { ChangeMember::promote(a) }
fn f(a: impl Into<String>) -> ChangeMember { ChangeMember::demote(a) }
fn f(a: ChangeMember) -> ChangeMember { ChangeMember::force(a) }
fn f(a: &ChangeMember) -> Call { ChangeMember::call(a) }
fn f(it: Leader) { match it { Leader { leader, name, term } => { let _: String = leader; let _: Option<String> = name; let _: u64 = term; } } }
fn f() where Leader: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Members) { match it { Members { changing, members } => { let _: bool = changing; let _: Vec<Member> = members; } } }
fn f() where Members: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Transfer) { match it { Transfer { to } => { let _: Option<String> = to; } } }
fn f() where Transfer: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> Transfer { Transfer::new() }
fn f(a: Transfer, b: impl Into<String>) -> Transfer { Transfer::to(a, b) }
fn f(a: &Transfer) -> Call { Transfer::call(a) }
fn f(it: CheckResult) { match it { CheckResult { name, ok, expects, skipped, .. } => { let _: String = name; let _: Option<bool> = ok; let _: String = expects; let _: Vec<String> = skipped; } } }
fn f() where CheckResult: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq + serde::de::Deserialize<'static> + serde::ser::Serialize {}
fn f(it: ClusterEvent) { match it { ClusterEvent::Cluster { 0: _0 } => { let _: Box<LiveCluster> = _0; } ClusterEvent::Samples { 0: _0 } => { let _: Vec<Sample> = _0; } ClusterEvent::Sample { 0: _0 } => { let _: Sample = _0; } ClusterEvent::Findings { 0: _0 } => { let _: Vec<Finding> = _0; } _ => {} } }
fn f() where ClusterEvent: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq {}
fn f(it: ClusterEvents) { match it { ClusterEvents { .. } => { } } }
fn f() where ClusterEvents: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &mut ClusterEvents) -> Result<ClusterEvent, Error> { ClusterEvents::next(a).await }
fn f<'s>(a: &'s ClusterEvents) -> Option<&'s str> { ClusterEvents::endpoint(a) }
fn f(it: Diagnosis) { match it { Diagnosis { findings, checks, .. } => { let _: Vec<Finding> = findings; let _: Vec<CheckResult> = checks; } } }
fn f() where Diagnosis: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq + serde::de::Deserialize<'static> + serde::ser::Serialize {}
fn f(it: Finding) { match it { Finding { code, check, severity, member, title, detail, fix, .. } => { let _: String = code; let _: String = check; let _: String = severity; let _: Option<String> = member; let _: String = title; let _: String = detail; let _: String = fix; } } }
fn f() where Finding: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq + serde::de::Deserialize<'static> + serde::ser::Serialize {}
fn f(it: LiveCluster) { match it { LiveCluster { cluster, node, summary, members, .. } => { let _: Cluster = cluster; let _: String = node; let _: String = summary; let _: Vec<LiveMember> = members; } } }
fn f() where LiveCluster: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: LiveMember) { match it { LiveMember { name, state, revision, uptime_ms, .. } => { let _: String = name; let _: String = state; let _: Option<u64> = revision; let _: Option<u64> = uptime_ms; } } }
fn f() where LiveMember: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Load) { match it { Load { reads, writes, errors, read_p50_ms, read_p99_ms, write_p50_ms, write_p99_ms, sync_p99_ms, .. } => { let _: f64 = reads; let _: f64 = writes; let _: f64 = errors; let _: Option<f64> = read_p50_ms; let _: Option<f64> = read_p99_ms; let _: Option<f64> = write_p50_ms; let _: Option<f64> = write_p99_ms; let _: Option<f64> = sync_p99_ms; } } }
fn f() where Load: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + serde::de::Deserialize<'static> {}
fn f(it: MemberLoad) { match it { MemberLoad { name, load, .. } => { let _: String = name; let _: Load = load; } } }
fn f() where MemberLoad: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + serde::de::Deserialize<'static> {}
fn f(it: PrefixLoad) { match it { PrefixLoad { prefix, reads, writes, .. } => { let _: Key = prefix; let _: f64 = reads; let _: f64 = writes; } } }
fn f() where PrefixLoad: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + serde::de::Deserialize<'static> {}
fn f(it: Sample) { match it { Sample { time_ms, total, members, prefixes, .. } => { let _: u64 = time_ms; let _: Load = total; let _: Vec<MemberLoad> = members; let _: Vec<PrefixLoad> = prefixes; } } }
fn f() where Sample: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + serde::de::Deserialize<'static> {}
fn f(it: CertificateExpiry) { match it { CertificateExpiry { expires, ca_expires, days_left } => { let _: String = expires; let _: String = ca_expires; let _: i64 = days_left; } } }
fn f() where CertificateExpiry: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Cluster) { match it { Cluster { id, term, leader, cluster_version, changing, quorum, certificate, members } => { let _: Option<String> = id; let _: u64 = term; let _: Option<String> = leader; let _: u32 = cluster_version; let _: bool = changing; let _: Quorum = quorum; let _: Option<CertificateExpiry> = certificate; let _: Vec<Member> = members; } } }
fn f() where Cluster: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Disk) { match it { Disk { used_bytes, free_bytes, full } => { let _: u64 = used_bytes; let _: u64 = free_bytes; let _: bool = full; } } }
fn f() where Disk: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Member) { match it { Member { id, name, role, auto_promote, pending, leader, client_url, peer_address, version, match_index, lag, last_contact_ms, disk } => { let _: String = id; let _: String = name; let _: String = role; let _: bool = auto_promote; let _: bool = pending; let _: bool = leader; let _: String = client_url; let _: String = peer_address; let _: Option<String> = version; let _: Option<u64> = match_index; let _: Option<u64> = lag; let _: Option<u64> = last_contact_ms; let _: Option<Disk> = disk; } } }
fn f() where Member: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Node) { match it { Node { id, name, cluster_id, client_url, peer_address, version } => { let _: String = id; let _: String = name; let _: Option<String> = cluster_id; let _: String = client_url; let _: String = peer_address; let _: String = version; } } }
fn f() where Node: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Quorum) { match it { Quorum { voters, reachable, needed } => { let _: usize = voters; let _: usize = reachable; let _: usize = needed; } } }
fn f() where Quorum: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Patch) { match it { Patch { .. } => { } } }
fn f() where Patch: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: impl Into<bytes::Bytes>) -> Patch { Patch::merge(a) }
fn f(a: impl Into<bytes::Bytes>) -> Patch { Patch::operations(a) }
fn f(a: &str, b: impl std::fmt::Display) -> Patch { Patch::increment(a, b) }
fn f(a: Patch, b: u64) -> Patch { Patch::if_revision(a, b) }
fn f(a: Patch, b: impl Into<String>) -> Patch { Patch::idempotency_key(a, b) }
fn f(a: &Patch, b: &str) -> Result<Call, Error> { Patch::call(a, b) }
fn f(it: PatchResult) { match it { PatchResult { written, number, .. } => { let _: PutResult = written; let _: Option<String> = number; } } }
fn f() where PatchResult: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &Response) -> Result<PatchResult, Error> { PatchResult::from_response(a) }
fn f(it: Condition) { match it { Condition::Absent => { } Condition::Exists => { } Condition::Revision { 0: _0 } => { let _: u64 = _0; } } }
fn f() where Condition: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Put) { match it { Put { if_revision, if_absent, lease, content_type, idempotency_key } => { let _: Option<u64> = if_revision; let _: bool = if_absent; let _: Option<KeyLease> = lease; let _: Option<String> = content_type; let _: Option<String> = idempotency_key; } } }
fn f() where Put: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> Put { Put::new() }
fn f(a: Put, b: u64) -> Put { Put::if_revision(a, b) }
fn f(a: Put) -> Put { Put::if_absent(a) }
fn f(a: Put, b: impl Into<String>) -> Put { Put::content_type(a, b) }
fn f(a: Put, b: impl Into<String>) -> Put { Put::idempotency_key(a, b) }
fn f(a: &Put, b: &str, c: impl Into<bytes::Bytes>) -> Result<Call, Error> { Put::call(a, b, c) }
fn f(it: PutResult) { match it { PutResult { key, revision, create_revision, version, lease, ttl_ms } => { let _: String = key; let _: u64 = revision; let _: u64 = create_revision; let _: u64 = version; let _: Option<String> = lease; let _: Option<u64> = ttl_ms; } } }
fn f() where PutResult: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Response) { match it { Response { status, headers, body, endpoint, .. } => { let _: u16 = status; let _: http::HeaderMap = headers; let _: bytes::Bytes = body; let _: String = endpoint; } } }
fn f() where Response: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f<T: serde::de::DeserializeOwned>(a: &Response) -> Result<T, Error> { Response::json(a) }
fn f(a: &Response, b: &str) -> Option<u64> { Response::number(a, b) }
fn f<'s>(a: &'s Response) -> &'s str { Response::content_type(a) }
fn f<'s>(a: &'s Response, b: &str) -> Option<&'s str> { Response::text(a, b) }
fn f(it: Revert) { match it { Revert { to, dry_run, if_revision, steps, start, idempotency_key, .. } => { let _: Moment = to; let _: bool = dry_run; let _: Option<u64> = if_revision; let _: bool = steps; let _: Option<Key> = start; let _: Option<String> = idempotency_key; } } }
fn f() where Revert: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: impl AsRef<[u8]>, b: impl Into<Moment>) -> Revert { Revert::key(a, b) }
fn f(a: impl AsRef<[u8]>, b: impl Into<Moment>) -> Revert { Revert::prefix(a, b) }
fn f(a: Revert) -> Revert { Revert::dry_run(a) }
fn f(a: Revert, b: &Reverted) -> Revert { Revert::as_previewed(a, b) }
fn f(a: &Revert) -> Call { Revert::call(a) }
fn f(it: Reverted) { match it { Reverted { to, revision, applied, count, changes, warnings, next, .. } => { let _: u64 = to; let _: u64 = revision; let _: bool = applied; let _: usize = count; let _: Vec<KeyDifference> = changes; let _: Vec<String> = warnings; let _: Option<Key> = next; } } }
fn f() where Reverted: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: SettingAction) { match it { SettingAction::Show => { } SettingAction::Set { 0: _0 } => { let _: String = _0; } SettingAction::Unset => { } } }
fn f() where SettingAction: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: SavedSnapshot) { match it { SavedSnapshot { bytes, sha256 } => { let _: u64 = bytes; let _: [u8; 32] = sha256; } } }
fn f() where SavedSnapshot: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Snapshot) { match it { Snapshot { bytes, revision, file_name, sha256, endpoint, .. } => { let _: u64 = bytes; let _: Option<u64> = revision; let _: Option<String> = file_name; let _: Option<[u8; 32]> = sha256; let _: String = endpoint; } } }
fn f() where Snapshot: Send + Sync + Unpin + std::fmt::Debug {}
const _: &std::time::Duration = &Snapshot::BEGIN_TIMEOUT;
async fn f(a: Snapshot, b: &mut (impl tokio::io::AsyncWrite + Unpin), c: impl FnMut(u64)) -> Result<SavedSnapshot, Error> { Snapshot::write_to(a, b, c).await }
fn f(it: tailfeather::TailFeatherClient) { match it { tailfeather::TailFeatherClient { .. } => { } } }
fn f() where tailfeather::TailFeatherClient: Send + Sync + Unpin + std::fmt::Debug {}
fn f<S: AsRef<str>>(a: impl IntoIterator<Item = S>) -> Result<tailfeather::TailFeatherClient, Error> { tailfeather::TailFeatherClient::new(a) }
async fn f<T: serde::ser::Serialize>(a: &tailfeather::TailFeatherClient, b: &str, c: &T) -> Result<(), Error> { tailfeather::TailFeatherClient::set(a, b, c).await }
async fn f(a: &tailfeather::TailFeatherClient, b: &str) -> Result<Option<serde_json::Value>, Error> { tailfeather::TailFeatherClient::get(a, b).await }
async fn f(a: &tailfeather::TailFeatherClient, b: &str) -> Result<(), Error> { tailfeather::TailFeatherClient::remove(a, b).await }
fn f(it: Token) { match it { Token { .. } => { } } }
fn f() where Token: Send + Sync + Unpin + Clone + PartialEq + Eq + std::hash::Hash + std::fmt::Debug {}
fn f(a: &str) -> Result<Token, Error> { Token::new(a) }
fn f(a: impl AsRef<std::path::Path>) -> Result<Token, Error> { Token::from_file(a) }
fn f(a: Token, b: impl AsRef<std::path::Path>) -> Token { Token::with_file(a, b) }
fn f(a: Token, b: impl FnMut() -> Option<Token> + Send + 'static) -> Token { Token::with_source(a, b) }
fn f<'s>(a: &'s Token) -> &'s str { Token::authorization(a) }
fn f(it: Field) { match it { Field::Revision { 0: _0 } => { let _: u64 = _0; } Field::CreateRevision { 0: _0 } => { let _: u64 = _0; } Field::Version { 0: _0 } => { let _: u64 = _0; } Field::Lease { 0: _0 } => { let _: String = _0; } Field::Value { 0: _0 } => { let _: serde_json::Value = _0; } Field::Part { path, value } => { let _: String = path; let _: serde_json::Value = value; } } }
fn f() where Field: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq {}
fn f(it: Keys) { match it { Keys::Key { 0: _0 } => { let _: String = _0; } Keys::Prefix { 0: _0 } => { let _: String = _0; } Keys::Range { 0: _0 } => { let _: std::ops::Range<String> = _0; } } }
fn f() where Keys: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + From<&'static str> {}
fn f(it: OperationResult) { match it { OperationResult::Put { create_revision, version } => { let _: u64 = create_revision; let _: u64 = version; } OperationResult::Delete { deleted } => { let _: u64 = deleted; } OperationResult::Get { items, more } => { let _: Vec<Item> = items; let _: bool = more; } OperationResult::Txn { succeeded, results } => { let _: bool = succeeded; let _: Vec<OperationResult> = results; } } }
fn f() where OperationResult: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f<'s>(a: &'s OperationResult) -> &'s [Item] { OperationResult::items(a) }
fn f(it: Operations) { match it { Operations { .. } => { } } }
fn f() where Operations: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f() -> Operations { Operations::new() }
fn f(a: Operations, b: &str, c: impl Into<serde_json::Value>) -> Operations { Operations::put(a, b, c) }
fn f(a: Operations, b: &str, c: &serde_json::value::RawValue) -> Operations { Operations::put_json(a, b, c) }
fn f(a: Operations, b: &str, c: &str) -> Operations { Operations::put_text(a, b, c) }
fn f(a: Operations, b: &str, c: &ExactValue) -> Operations { Operations::put_exact(a, b, c) }
fn f(a: Operations, b: &str, c: impl Into<serde_json::Value>, d: &str) -> Operations { Operations::put_leased(a, b, c, d) }
fn f(a: Operations, b: std::ops::Range<&str>) -> Operations { Operations::delete_range(a, b) }
fn f(a: Operations, b: &str) -> Operations { Operations::delete(a, b) }
fn f(a: Operations, b: &str) -> Operations { Operations::delete_prefix(a, b) }
fn f(a: Operations, b: &str) -> Operations { Operations::get(a, b) }
fn f(a: Operations, b: &str) -> Operations { Operations::list(a, b) }
fn f(a: Operations, b: std::ops::Range<&str>) -> Operations { Operations::list_range(a, b) }
fn f(a: Operations, b: &Transaction) -> Operations { Operations::transaction(a, b) }
fn f(it: Relation) { match it { Relation::Equal => { } Relation::NotEqual => { } Relation::Less => { } Relation::Greater => { } } }
fn f() where Relation: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Transaction) { match it { Transaction { .. } => { } } }
fn f() where Transaction: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + serde::ser::Serialize + serde::de::Deserialize<'static> {}
fn f() -> Transaction { Transaction::new() }
fn f(a: Transaction, b: impl Into<Keys>) -> Transaction { Transaction::if_absent(a, b) }
fn f(a: Transaction, b: impl Into<Keys>) -> Transaction { Transaction::if_exists(a, b) }
fn f(a: Transaction, b: &str, c: u64) -> Transaction { Transaction::if_revision(a, b, c) }
fn f(a: Transaction, b: &str, c: impl Into<serde_json::Value>) -> Transaction { Transaction::if_value(a, b, c) }
fn f(a: Transaction, b: impl Into<Keys>, c: Relation, d: Field) -> Transaction { Transaction::compare(a, b, c, d) }
fn f(a: Transaction, b: Operations) -> Transaction { Transaction::then(a, b) }
fn f(a: Transaction, b: Operations) -> Transaction { Transaction::otherwise(a, b) }
fn f(a: &Transaction) -> Call { Transaction::call(a) }
fn f(it: TransactionResult) { match it { TransactionResult { succeeded, revision, results, repeated } => { let _: bool = succeeded; let _: u64 = revision; let _: Vec<OperationResult> = results; let _: bool = repeated; } } }
fn f() where TransactionResult: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(a: &Response) -> Result<TransactionResult, Error> { TransactionResult::from_response(a) }
fn f<T: serde::ser::Serialize + ?Sized>(a: &T) -> Result<bytes::Bytes, Error> { json(a) }
fn f(it: Change) { match it { Change { kind, key, value, revision, version, previous, json } => { let _: ChangeKind = kind; let _: Key = key; let _: Option<Box<serde_json::value::RawValue>> = value; let _: u64 = revision; let _: u64 = version; let _: Option<Item> = previous; let _: String = json; } } }
fn f() where Change: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: &Change) -> Option<ExactValue> { Change::exact_value(a) }
fn f(a: &Change) -> Option<ExactValue> { Change::exact_previous(a) }
fn f<T: serde::de::DeserializeOwned>(a: &Change) -> Result<Option<T>, Error> { Change::parse(a) }
fn f(a: &Change) -> bytes::Bytes { Change::value_bytes(a) }
fn f(it: ChangeKind) { match it { ChangeKind::Put => { } ChangeKind::Delete => { } ChangeKind::Expire => { } } }
fn f() where ChangeKind: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::fmt::Display {}
fn f(it: Watch) { match it { Watch { keys, prefixes, range, kinds, from, initial, previous } => { let _: Vec<String> = keys; let _: Vec<String> = prefixes; let _: Option<std::ops::Range<String>> = range; let _: Vec<ChangeKind> = kinds; let _: Option<u64> = from; let _: bool = initial; let _: bool = previous; } } }
fn f() where Watch: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: impl Into<String>) -> Watch { Watch::key(a) }
fn f(a: impl Into<String>) -> Watch { Watch::prefix(a) }
fn f(a: &Watch) -> Call { Watch::call(a) }
fn f(it: WatchEvent) { match it { WatchEvent { revision, is_initial, changes } => { let _: u64 = revision; let _: bool = is_initial; let _: Vec<Change> = changes; } } }
fn f() where WatchEvent: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(it: WatchStream) { match it { WatchStream { .. } => { } } }
fn f() where WatchStream: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &mut WatchStream) -> Result<WatchEvent, Error> { WatchStream::next(a).await }
fn f(a: &mut WatchStream) { WatchStream::reload(a) }
fn f(a: WatchStream) -> impl futures_util::Stream<Item = Result<WatchEvent, Error>> + Send + Unpin { WatchStream::into_stream(a) }
fn f(a: &WatchStream) -> Option<u64> { WatchStream::position(a) }
fn f<'s>(a: &'s WatchStream) -> Option<&'s str> { WatchStream::endpoint(a) }
use remex_client::Moment;
use remex_client::ClientTls;
}
uses! { remex_http;
async fn f<T>(a: std::time::Instant, b: impl Future<Output = Result<T, remex_model::Error>>) -> Result<T, remex_model::Error> { mount::within(a, b).await }
fn f(it: Options) { match it { Options { request_timeout_ms, change_timeout_ms, snapshot_timeout_ms, snapshots_max, head_timeout_ms, idle_timeout_ms, drain_timeout_ms, connections_max, memory_bytes_max, streams_max, allow_hosts, allow_get_writes, on_request } => { let _: u64 = request_timeout_ms; let _: u64 = change_timeout_ms; let _: u64 = snapshot_timeout_ms; let _: usize = snapshots_max; let _: u64 = head_timeout_ms; let _: u64 = idle_timeout_ms; let _: u64 = drain_timeout_ms; let _: usize = connections_max; let _: usize = memory_bytes_max; let _: usize = streams_max; let _: Vec<String> = allow_hosts; let _: Vec<&'static mount::Protocol> = allow_get_writes; let _: Vec<&'static mount::Protocol> = on_request; } } }
fn f() where Options: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + Default {}
fn f(it: ServerConfig) { match it { ServerConfig { service, admin, logs, peer_lookup, non_http, protocols, tls, options } => { let _: std::sync::Arc<dyn remex_model::Service> = service; let _: std::sync::Arc<dyn remex_model::Admin> = admin; let _: Option<std::sync::Arc<dyn LogControl>> = logs; let _: Option<PeerLookup> = peer_lookup; let _: Option<std::sync::Arc<dyn NonHttpProtocol>> = non_http; let _: Vec<&'static mount::Protocol> = protocols; let _: Option<ServerTls> = tls; let _: Options = options; } } }
fn f() where ServerConfig: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: std::sync::Arc<dyn remex_model::Service>, b: std::sync::Arc<dyn remex_model::Admin>) -> ServerConfig { ServerConfig::new(a, b) }
fn f(a: &remex_model::Error) -> String { mount::error_text(a) }
fn f(a: axum::response::Response, b: remex_model::Error) -> axum::response::Response { mount::final_error(a, b) }
fn f(a: axum::response::Response) -> axum::response::Response { mount::final_response(a) }
fn f(a: &remex_model::Error, b: http::StatusCode) -> http::StatusCode { mount::status_of(a, b) }
fn f(a: &remex_model::Error) -> http::HeaderValue { mount::retry_after(a) }
fn f() { #[derive(Debug)] struct S; impl LogControl for S { fn filter(self: &Self) -> String { loop {} } fn set_filter(self: &Self, _: &str) -> Result<(), String> { loop {} } } }
fn f(it: mount::CurrentRequest) { match it { mount::CurrentRequest { .. } => { } } }
fn f() where mount::CurrentRequest: Send + Sync + Unpin + Clone + std::fmt::Debug + std::panic::UnwindSafe + std::panic::RefUnwindSafe {}
fn f() -> mount::CurrentRequest { mount::CurrentRequest::get() }
fn f<'s>(a: &'s mount::CurrentRequest, b: std::time::Instant) -> remex_model::Context<'s> { mount::CurrentRequest::context(a, b) }
async fn f(a: &mount::ServerState, b: remex_model::auth::Need<'_>) -> Result<(), remex_model::Error> { mount::authorize(a, b).await }
async fn f(a: &mount::ServerState, b: impl Into<remex_model::MemberRequest>, c: std::time::Instant) -> Result<remex_model::MemberView, remex_model::Error> { mount::change_members(a, b, c).await }
async fn f(a: &mount::ServerState, b: remex_model::Key, c: remex_model::Consistency) -> Result<remex_model::GetResponse, remex_model::Error> { mount::get(a, b, c).await }
async fn f(a: &mount::ServerState, b: remex_model::Command) -> Result<remex_model::Outcome, remex_model::Error> { mount::write(a, b).await }
async fn f(a: &mount::ServerState, b: Vec<remex_model::Write>) -> Result<remex_model::Written, remex_model::Error> { mount::write_all(a, b).await }
fn f(it: mount::Availability) { match it { mount::Availability::ClientPort => { } mount::Availability::OnRequest => { } mount::Availability::OwnPort => { } } }
fn f() where mount::Availability: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: mount::Protocol) { match it { mount::Protocol { name, availability, routes, route_of, unescaped, example } => { let _: &'static str = name; let _: mount::Availability = availability; let _: fn() -> axum::Router<std::sync::Arc<mount::ServerState>> = routes; let _: fn(&str) -> Option<mount::Route> = route_of; let _: Option<&'static [u8]> = unescaped; let _: fn(&str) -> String = example; } } }
fn f() where mount::Protocol: Send + Sync + Unpin + std::fmt::Debug + PartialEq + Eq {}
fn f(it: PeerLookup) -> fn(String, Option<remex_tls::ClientTls>, std::time::Instant) -> remex_model::ResultFuture<'static, String> { it }
fn f(it: mount::ServerState) { match it { mount::ServerState { service, admin, peer_lookup, .. } => { let _: std::sync::Arc<dyn remex_model::Service> = service; let _: std::sync::Arc<dyn remex_model::Admin> = admin; let _: Option<PeerLookup> = peer_lookup; } } }
fn f() where mount::ServerState: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: &mount::ServerState) -> std::time::Instant { mount::ServerState::deadline(a) }
fn f(a: &mount::ServerState) -> std::time::Instant { mount::ServerState::change_deadline(a) }
fn f(a: &mount::ServerState, b: &mount::Protocol) -> bool { mount::ServerState::serves(a, b) }
fn f(a: &mount::ServerState) -> Option<remex_tls::ClientTls> { mount::ServerState::client_tls(a) }
fn f(a: &mount::ServerState) -> std::time::Duration { mount::ServerState::change_timeout(a) }
async fn f(a: &mount::ServerState, b: &mount::Call, c: impl Into<remex_model::MemberRequest>, d: std::time::Instant) -> Result<remex_model::MemberView, remex_model::Error> { mount::ServerState::change_members(a, b, c, d).await }
async fn f(a: &mount::ServerState, b: &mount::Call, c: remex_model::auth::Need<'_>) -> Result<(), remex_model::Error> { mount::ServerState::authorize(a, b, c).await }
fn f(a: &mount::ServerState, b: &http::Extensions) -> Result<mount::Stream, remex_model::Error> { mount::ServerState::open_stream(a, b) }
async fn f(a: &mount::ServerState) { mount::ServerState::drained(a).await }
fn f(a: Option<remex_model::ClusterId>, b: &[(u64, remex_model::audit::AuditRecord)]) -> Vec<u8> { audit_lines(a, b) }
fn f(it: mount::PlusSign) { match it { mount::PlusSign::Literal => { } mount::PlusSign::Space => { } } }
fn f() where mount::PlusSign: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &str, b: mount::PlusSign) -> Result<std::borrow::Cow<'_, [u8]>, remex_model::Error> { mount::decode(a, b) }
fn f(a: &[u8]) -> Result<&str, remex_model::Error> { mount::key_text(a) }
fn f(a: &str, b: &str) -> Result<String, remex_model::Error> { mount::peer_address(a, b) }
fn f(a: &bytes::Bytes) -> Result<bytes::Bytes, remex_model::Error> { mount::text_body(a) }
fn f(a: &[u8]) -> Vec<u8> { mount::indent(a) }
fn f(it: mount::Route) { match it { mount::Route::Key => { } mount::Route::Keys => { } mount::Route::Batch => { } mount::Route::Transaction => { } mount::Route::Cluster => { } mount::Route::Snapshot => { } mount::Route::Watch => { } mount::Route::Lock => { } mount::Route::Node => { } mount::Route::Health => { } mount::Route::Other => { } } }
fn f() where mount::Route: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Listener) { match it { Listener { socket, protocol } => { let _: tokio::net::TcpListener = socket; let _: Option<&'static mount::Protocol> = protocol; } } }
fn f() where Listener: Send + Sync + Unpin + std::fmt::Debug + From<tokio::net::TcpListener> {}
fn f(it: Port) { match it { Port { is_plain, public_paths, .. } => { let _: bool = is_plain; let _: Option<&'static [&'static str]> = public_paths; } } }
fn f() where Port: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: ServerConfig) -> axum::Router { router(a) }
async fn f(a: impl IntoIterator<Item = Listener>, b: ServerConfig, c: impl Future<Output = ()> + Send + 'static) -> std::io::Result<()> { serve(a, b, c).await }
async fn f(a: impl IntoIterator<Item = Port>, b: ServerConfig, c: impl FnOnce(&std::sync::Arc<remex_server::Server>) -> Vec<std::sync::Arc<dyn remex_server::Protocol>>, d: impl Future<Output = ()> + Send + 'static) -> std::io::Result<()> { serve_with(a, b, c, d).await }
fn f(a: &http::HeaderMap) -> Result<(), remex_model::Error> { mount::check_whole_body(a) }
fn f(it: mount::Call) { match it { mount::Call { .. } => { } } }
fn f() where mount::Call: Send + Sync + Unpin + Clone + std::fmt::Debug + remex_ops::import::Target {}
fn f(a: std::sync::Arc<dyn remex_model::Service>, b: remex_model::Caller, c: std::time::Duration) -> mount::Call { mount::Call::new(a, b, c) }
fn f(a: mount::Call, b: Option<std::net::SocketAddr>, c: bytes::Bytes) -> mount::Call { mount::Call::with_client(a, b, c) }
fn f(a: mount::Call, b: std::time::Instant, c: Option<std::time::Instant>) -> mount::Call { mount::Call::with_arrival(a, b, c) }
fn f(a: mount::Call, b: remex_model::Caller) -> mount::Call { mount::Call::with_caller(a, b) }
fn f(a: mount::Call, b: bool) -> mount::Call { mount::Call::with_follow_up(a, b) }
fn f(a: mount::Call, b: std::sync::Arc<dyn remex_ops::WriteCheck>) -> mount::Call { mount::Call::with_write_check(a, b) }
fn f(a: &mount::Call) -> mount::Call { mount::Call::restarted(a) }
fn f<'s>(a: &'s mount::Call) -> &'s dyn remex_model::Service { mount::Call::service(a) }
fn f(a: &mount::Call) -> std::time::Instant { mount::Call::deadline(a) }
fn f(a: &mount::Call, b: std::time::Duration) -> std::time::Instant { mount::Call::deadline_in(a, b) }
fn f<'s>(a: &'s mount::Call) -> remex_model::Context<'s> { mount::Call::context(a) }
fn f<'s>(a: &'s mount::Call, b: std::time::Instant) -> remex_model::Context<'s> { mount::Call::context_until(a, b) }
fn f(a: &mount::Call) -> Result<(), remex_model::Error> { mount::Call::check_writable(a) }
async fn f(a: &mount::Call, b: remex_model::Get, c: remex_model::Consistency) -> Result<remex_model::GetResponse, remex_model::Error> { mount::Call::get(a, b, c).await }
async fn f(a: &mount::Call, b: remex_model::List, c: remex_model::Consistency) -> Result<remex_model::ListResponse, remex_model::Error> { mount::Call::list(a, b, c).await }
async fn f(a: &mount::Call, b: remex_model::ReadLeases, c: remex_model::Consistency) -> Result<remex_model::LeasePage, remex_model::Error> { mount::Call::leases(a, b, c).await }
async fn f(a: &mount::Call) -> Result<std::sync::Arc<remex_model::ClusterSettings>, remex_model::Error> { mount::Call::settings(a).await }
fn f(a: &mount::Call, b: remex_model::Revision) -> Result<(), remex_model::Error> { mount::Call::check_position(a, b) }
async fn f(a: &mount::Call, b: remex_model::Watch) -> Result<Box<dyn remex_model::Watcher>, remex_model::Error> { mount::Call::watch(a, b).await }
async fn f(a: &mount::Call, b: remex_model::Watch, c: remex_model::Consistency) -> Result<Box<dyn remex_model::Watcher>, remex_model::Error> { mount::Call::watch_with(a, b, c).await }
fn f(a: &mount::Call, b: remex_model::Command) -> impl Future<Output = Result<remex_model::Outcome, remex_model::Error>> { mount::Call::write(a, b) }
async fn f(a: &mount::Call, b: remex_model::Command, c: bool) -> Result<remex_model::Outcome, remex_model::Error> { mount::Call::write_with(a, b, c).await }
async fn f(a: &mount::Call, b: remex_model::ExtendedCommand) -> Result<remex_model::Outcome, remex_model::Error> { mount::Call::write_extended(a, b).await }
async fn f(a: &mount::Call, b: Vec<remex_model::Write>) -> Result<remex_model::Written, remex_model::Error> { mount::Call::write_all(a, b).await }
async fn f(a: &mount::Call, b: remex_model::MaintenanceWrite) -> Result<remex_model::Written, remex_model::Error> { mount::Call::maintain(a, b).await }
fn f(a: &mount::Call) -> remex_model::Error { mount::Call::late_read(a) }
async fn f(a: &mount::Call, b: remex_model::ReadHistory, c: remex_model::Consistency) -> Result<remex_model::HistoryPage, remex_model::Error> { mount::Call::history(a, b, c).await }
async fn f(a: &mount::Call, b: &remex_model::KeyRange, c: remex_model::Moment, d: remex_model::Consistency) -> Result<remex_model::Revision, remex_model::Error> { mount::Call::resolve(a, b, c, d).await }
async fn f(a: &mount::Call, b: remex_model::Key) -> Result<remex_model::Revision, remex_model::Error> { mount::Call::forget(a, b).await }
fn f() { #[derive(Debug)] struct S; impl NonHttpProtocol for S { fn matches(self: &Self, _: &[u8]) -> Option<bool> { loop {} } fn accept(self: &Self, _: tokio::net::TcpStream) { loop {} } } }
fn f(it: mount::Stream) { match it { mount::Stream { .. } => { } } }
fn f() where mount::Stream: Send + Sync + Unpin + std::fmt::Debug + std::ops::Drop {}
fn f(a: mount::Stream, b: axum::body::Body) -> axum::body::Body { mount::Stream::body(a, b) }
fn f(a: mount::Stream, b: bytes::Bytes, c: axum::body::Body) -> axum::body::Body { mount::Stream::body_after(a, b, c) }
fn f(a: &mount::Stream) -> Option<remex_server::Connection> { mount::Stream::connection(a) }
const _: &usize = &mount::UNREAD_BYTES_MAX;
fn f(a: &http::request::Parts, b: &str) -> bool { mount::is_addressed_to(a, b) }
async fn f(a: impl http_body::Body<Data = bytes::Bytes, Error: std::fmt::Display>, b: usize, c: std::time::Instant, d: impl FnOnce(usize) -> remex_model::Error) -> Result<bytes::Bytes, remex_model::Error> { mount::read(a, b, c, d).await }
fn f(it: ServerTls) { match it { ServerTls { certificates, clients } => { let _: std::sync::Arc<remex_tls::NodeTls> = certificates; let _: TlsClients = clients; } } }
fn f() where ServerTls: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(it: TlsClients) { match it { TlsClients::AlsoPlain => { } TlsClients::Encrypted => { } TlsClients::WithCertificate => { } } }
fn f() where TlsClients: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
}
uses! { remex_dialects;
use remex_dialects::TailFeatherClient;
fn f(it: CommandLine) { match it { CommandLine { help, plan, has_option, option_names, has_limits } => { let _: fn() -> String = help; let _: fn(&[String], &dyn Machine) -> Result<Plan, UsageError> = plan; let _: fn(&str) -> bool = has_option; let _: OptionNames = option_names; let _: bool = has_limits; } } }
fn f() where CommandLine: Send + Sync + Unpin + std::fmt::Debug {}
fn f(it: UsageError) { match it { UsageError { message, is_from_flag_package } => { let _: String = message; let _: bool = is_from_flag_package; } } }
fn f() where UsageError: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: GoFlagKind) { match it { GoFlagKind::Text => { } GoFlagKind::Int => { } GoFlagKind::Uint => { } GoFlagKind::Switch => { } _ => {} } }
fn f() where GoFlagKind: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: GoFlagKind, b: &str, c: &str) -> Result<String, String> { GoFlagKind::normalize(a, b, c) }
fn f(a: &[String], b: impl Fn(&str) -> Option<(&'static str, GoFlagKind)>) -> Result<(std::collections::BTreeMap<&'static str, String>, Vec<String>), String> { parse_go_flags(a, b) }
fn f() { #[derive(Debug)] struct S; impl Machine for S { fn host_name(self: &Self) -> String { loop {} } fn owns_name(self: &Self, _: &str) -> bool { loop {} } fn variable(self: &Self, _: &str) -> Option<String> { loop {} } } }
fn f() { #[derive(Debug)] struct S; impl Machine for S { fn host_name(self: &Self) -> String { loop {} } fn owns_name(self: &Self, _: &str) -> bool { loop {} } fn variable(self: &Self, _: &str) -> Option<String> { loop {} } fn advertised_host(self: &Self) -> String { loop {} } } }
fn f(it: OptionNames) { match it { OptionNames { .. } => { } } }
fn f() where OptionNames: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default {}
const fn f(a: &'static [(&'static str, &'static str)]) -> OptionNames { OptionNames::new(a) }
fn f(a: OptionNames, b: &str) -> String { OptionNames::translate(a, b) }
fn f(it: JoinRequest) { match it { JoinRequest { node, path, body } => { let _: remex_client::Endpoint = node; let _: &'static str = path; let _: String = body; } } }
fn f() where JoinRequest: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq {}
fn f(it: Plan) { match it { Plan { settings, folders, remarks, run_mode } => { let _: Vec<(&'static str, String)> = settings; let _: Vec<std::path::PathBuf> = folders; let _: Vec<String> = remarks; let _: RunMode = run_mode; } } }
fn f() where Plan: Send + Sync + Unpin + std::fmt::Debug + Default + PartialEq {}
fn f<'s>(a: &'s mut Plan, b: &'static str, c: impl Into<String>) -> &'s mut Plan { Plan::set(a, b, c) }
fn f<'s>(a: &'s mut Plan, b: &'static str) -> &'s mut Plan { Plan::switch_on(a, b) }
fn f(a: &mut Plan, b: &[(&'static str, String)], c: impl Fn(&str) -> bool, d: &dyn Machine) { Plan::add_options(a, b, c, d) }
fn f<'s>(a: &'s Plan, b: &str) -> Option<&'s str> { Plan::setting(a, b) }
fn f(it: RunMode) { match it { RunMode::Serve => { } RunMode::ServeUntilEnter { ready } => { let _: &'static str = ready; } RunMode::ServeAndJoin { 0: _0 } => { let _: JoinRequest = _0; } RunMode::CreateCluster { done } => { let _: &'static str = done; } } }
fn f() where RunMode: Send + Sync + Unpin + std::fmt::Debug + Default + PartialEq {}
fn f(it: Server) { match it { Server { .. } => { } } }
fn f() where Server: Send + Sync + Unpin + std::fmt::Debug + std::ops::Drop {}
async fn f(a: impl tokio::net::ToSocketAddrs, b: Dialect, c: std::sync::Arc<dyn remex_model::Service>, d: std::sync::Arc<dyn remex_model::Admin>) -> std::io::Result<Server> { Server::start(a, b, c, d).await }
fn f(a: &Server) -> std::net::SocketAddr { Server::address(a) }
async fn f(a: Server) { Server::stop(a).await }
fn f(it: Dialect) { match it { Dialect { .. } => { } } }
fn f() where Dialect: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::str::FromStr + std::fmt::Display {}
fn f() -> impl Iterator<Item = Dialect> { Dialect::all() }
fn f(a: Dialect) -> &'static remex_http::mount::Protocol { Dialect::protocol(a) }
fn f(a: Dialect) -> bool { Dialect::fits_client_port(a) }
const _: &[ImitatedStore; 5] = &IMITATED_STORES;
fn f(it: ImitatedStore) { match it { ImitatedStore { protocol, command_line } => { let _: &'static remex_http::mount::Protocol = protocol; let _: CommandLine = command_line; } } }
fn f() where ImitatedStore: Send + Sync + Unpin + std::fmt::Debug {}
}
