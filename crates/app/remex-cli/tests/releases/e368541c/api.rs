// Written by `cargo xtask freeze api`.
uses! { remex_model;
fn f(it: Check) { match it { Check { name, ok, detail } => { let _: &'static str = name; let _: bool = ok; let _: String = detail; } } }
fn f() where Check: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where ClusterView: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: DiskUsage) { match it { DiskUsage { used_bytes, free_bytes, full } => { let _: u64 = used_bytes; let _: u64 = free_bytes; let _: bool = full; } } }
fn f() where DiskUsage: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: EngineUsage) { match it { EngineUsage { disk_bytes, buffer_bytes, durable_index } => { let _: u64 = disk_bytes; let _: u64 = buffer_bytes; let _: Index = durable_index; } } }
fn f() where EngineUsage: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: LogUsage) { match it { LogUsage { first_index, last_index, disk_bytes } => { let _: Index = first_index; let _: Index = last_index; let _: u64 = disk_bytes; } } }
fn f() where LogUsage: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() where MemberRequest: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(it: MemberRole) { match it { MemberRole::Voter => { } MemberRole::Learner => { } } }
fn f() where MemberRole: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: MemberRole) -> &'static str { MemberRole::as_str(a) }
fn f() where MemberStep: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where MemberView: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where NodeInfo: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: NodeRole) { match it { NodeRole::Waiting => { } NodeRole::Follower => { } NodeRole::Learner => { } NodeRole::Candidate => { } NodeRole::Leader => { } NodeRole::Repairing => { } NodeRole::Removed => { } } }
fn f() where NodeRole: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: NodeRole) -> &'static str { NodeRole::as_str(a) }
fn f(it: NodeStatus) { match it { NodeStatus { role, term, leader, commit_index, applied_index, revision, oldest_revision, uptime_ms, pending, log, engine, disk } => { let _: NodeRole = role; let _: Term = term; let _: Option<NodeId> = leader; let _: Index = commit_index; let _: Index = applied_index; let _: Revision = revision; let _: Revision = oldest_revision; let _: u64 = uptime_ms; let _: u64 = pending; let _: LogUsage = log; let _: EngineUsage = engine; let _: DiskUsage = disk; } } }
fn f() where NodeStatus: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: QuorumView) { match it { QuorumView { voters, reachable, needed } => { let _: usize = voters; let _: usize = reachable; let _: usize = needed; } } }
fn f() where QuorumView: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &QuorumView) -> Option<usize> { QuorumView::margin(a) }
fn f(it: SnapshotSource) { match it { SnapshotSource { cluster_id, index, revision, bytes, sha256, read } => { let _: ClusterId = cluster_id; let _: Index = index; let _: Revision = revision; let _: u64 = bytes; let _: [u8; 32] = sha256; let _: Box<dyn std::io::Read + Send> = read; } } }
fn f() where SnapshotSource: Send + Unpin + std::fmt::Debug {}
fn f() where Batch: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: bytes::Bytes) -> Result<Batch, DecodeError> { Batch::decode(a) }
fn f(it: BatchBuilder) { match it { BatchBuilder { .. } => { } } }
fn f() where BatchBuilder: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: &mut BatchBuilder, b: &Proposed) { BatchBuilder::push(a, b) }
fn f(a: &BatchBuilder) -> u32 { BatchBuilder::count(a) }
fn f(a: &BatchBuilder) -> usize { BatchBuilder::encoded_bytes(a) }
fn f(a: BatchBuilder) -> Vec<u8> { BatchBuilder::finish(a) }
fn f(it: ProposalId) { match it { ProposalId { session, sequence } => { let _: u64 = session; let _: u64 = sequence; } } }
fn f() where ProposalId: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f(it: Proposed) { match it { Proposed { id, command } => { let _: ProposalId = id; let _: bytes::Bytes = command; } } }
fn f() where Proposed: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &Proposed) -> usize { Proposed::encoded_bytes(a) }
fn f(a: &Proposed, b: &mut Encoder<'_>) { Proposed::encode(a, b) }
fn f(a: &mut Decoder) -> Result<Proposed, DecodeError> { Proposed::decode(a) }
fn f(it: DecodeError) { match it { DecodeError::Truncated { 0: _0 } => { let _: &'static str = _0; } DecodeError::Unknown { field, value } => { let _: &'static str = field; let _: u64 = value; } DecodeError::Trailing { 0: _0 } => { let _: usize = _0; } } }
fn f() where DecodeError: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(it: Decoder) { match it { Decoder { .. } => { } } }
fn f() where Decoder: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: bytes::Bytes) -> Decoder { Decoder::new(a) }
fn f(a: &Decoder) -> usize { Decoder::remaining(a) }
fn f(a: &mut Decoder, b: &'static str) -> Result<u8, DecodeError> { Decoder::u8(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<bool, DecodeError> { Decoder::bool(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<u32, DecodeError> { Decoder::u32(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<u64, DecodeError> { Decoder::u64(a, b) }
fn f(a: &mut Decoder, b: usize, c: &'static str) -> Result<usize, DecodeError> { Decoder::count(a, b, c) }
fn f(a: &mut Decoder, b: &'static str) -> Result<bytes::Bytes, DecodeError> { Decoder::bytes(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<(), DecodeError> { Decoder::skip_bytes(a, b) }
fn f(a: &mut Decoder, b: &'static str) -> Result<String, DecodeError> { Decoder::text(a, b) }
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
fn f() where Command: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: Key, b: Value) -> Command { Command::put(a, b) }
fn f(a: Key) -> Command { Command::delete(a) }
fn f(a: Command, b: Key, c: Test) -> Command { Command::only_if(a, b, c) }
fn f(a: &Command, b: &mut Vec<u8>) { Command::encode(a, b) }
fn f(a: &Command) -> bytes::Bytes { Command::to_bytes(a) }
fn f(a: bytes::Bytes) -> Result<Command, DecodeError> { Command::decode(a) }
fn f(it: Condition) { match it { Condition { key, test } => { let _: Key = key; let _: Test = test; } } }
fn f() where Condition: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where RequestKey: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash {}
fn f() where Test: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where Write: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
const _: &u64 = &Write::DELETE_RANGE_KEYS_MAX;
fn f(it: Effect) { match it { Effect::None => { } Effect::Unknown => { } } }
fn f() where Effect: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Error) { match it { Error { code, detail, hint, effect, retry, revision } => { let _: ErrorCode = code; let _: String = detail; let _: Option<String> = hint; let _: Effect = effect; let _: Retry = retry; let _: Option<Revision> = revision; } } }
fn f() where Error: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(a: ErrorCode, b: impl Into<String>) -> Error { Error::new(a, b) }
fn f(a: Error, b: impl Into<String>) -> Error { Error::hint(a, b) }
fn f(a: Error) -> Error { Error::effect_unknown(a) }
fn f(a: Error, b: u64) -> Error { Error::retry_after(a, b) }
fn f(a: Error, b: Revision) -> Error { Error::at_revision(a, b) }
fn f() where ErrorCode: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + std::hash::Hash + std::fmt::Display {}
fn f(a: ErrorCode) -> &'static str { ErrorCode::as_str(a) }
fn f(a: ErrorCode) -> &'static str { ErrorCode::title(a) }
fn f(it: Retry) { match it { Retry::Never => { } Retry::After { pause_ms } => { let _: u64 = pause_ms; } } }
fn f() where Retry: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: ClusterId) { match it { ClusterId { 0: _0 } => { let _: u64 = _0; } } }
fn f() where ClusterId: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Display {}
const fn f(a: ClusterId) -> u64 { ClusterId::get(a) }
fn f(a: &str) -> Option<ClusterId> { ClusterId::parse(a) }
fn f(it: Incarnation) { match it { Incarnation { 0: _0 } => { let _: u64 = _0; } } }
fn f() where Incarnation: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + std::fmt::Display {}
const fn f(a: Incarnation) -> u64 { Incarnation::get(a) }
fn f(a: &str) -> Option<Incarnation> { Incarnation::parse(a) }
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
const fn f(a: Term) -> u64 { Term::get(a) }
const fn f(a: Term) -> Term { Term::next(a) }
fn f(it: Key) { match it { Key { .. } => { } } }
fn f() where Key: Send + Sync + Unpin + Clone + PartialEq + Eq + PartialOrd + Ord + std::hash::Hash + From<&'static str> + From<String> + From<&'static String> + From<&'static Key> + std::fmt::Debug {}
fn f(a: impl Into<bytes::Bytes>) -> Key { Key::new(a) }
fn f<'s>(a: &'s Key) -> &'s [u8] { Key::as_bytes(a) }
fn f<'s>(a: &'s Key) -> &'s bytes::Bytes { Key::bytes(a) }
fn f<'s>(a: &'s Key) -> Option<&'s str> { Key::as_text(a) }
fn f(a: &Key) -> usize { Key::chars(a) }
fn f(it: KeyRange) { match it { KeyRange { start, end } => { let _: bytes::Bytes = start; let _: Option<bytes::Bytes> = end; } } }
fn f() where KeyRange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() -> KeyRange { KeyRange::all() }
fn f(a: impl Into<bytes::Bytes>) -> KeyRange { KeyRange::prefix(a) }
fn f(a: &KeyRange, b: &[u8]) -> bool { KeyRange::contains(a, b) }
fn f(a: &KeyRange) -> bool { KeyRange::is_empty(a) }
fn f() where Limits: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + Default {}
const _: &usize = &Limits::KEY_CHARS_CEILING;
const _: &usize = &Limits::VALUE_BYTES_CEILING;
const _: &usize = &Limits::REQUEST_BYTES_CEILING;
const _: &usize = &Limits::BATCH_WRITES_CEILING;
fn f(a: &Limits) -> Result<(), String> { Limits::check(a) }
fn f(a: &Limits, b: &Key) -> Result<(), Error> { Limits::admit_key(a, b) }
fn f(a: &Limits, b: &Value) -> Result<(), Error> { Limits::admit_value(a, b) }
fn f(a: usize, b: usize) -> Error { Limits::value_too_large(a, b) }
fn f(it: Member) { match it { Member { id, incarnation, name, peer_address, client_url, promote } => { let _: NodeId = id; let _: Incarnation = incarnation; let _: String = name; let _: String = peer_address; let _: String = client_url; let _: bool = promote; } } }
fn f() where Member: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &Member, b: &mut Encoder<'_>) { Member::encode(a, b) }
fn f(a: &mut Decoder) -> Result<Member, DecodeError> { Member::decode(a) }
fn f(a: &Member) -> bool { Member::is_awaited(a) }
fn f() where MemberChange: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Membership) { match it { Membership { .. } => { } } }
fn f() where Membership: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: &Membership, b: &mut Encoder<'_>) { Membership::encode(a, b) }
fn f(a: &mut Decoder) -> Result<Membership, DecodeError> { Membership::decode(a) }
fn f(a: impl IntoIterator<Item = Member>) -> Membership { Membership::founded(a) }
fn f(a: &Membership) -> bool { Membership::is_empty(a) }
fn f<'s>(a: &'s Membership) -> impl Iterator<Item = (&'s Member, Part)> { Membership::members(a) }
fn f(a: &Membership) -> usize { Membership::len(a) }
fn f<'s>(a: &'s Membership, b: NodeId) -> Option<(&'s Member, Part)> { Membership::get(a, b) }
fn f<'s>(a: &'s Membership, b: &str) -> Option<(&'s Member, Part)> { Membership::named(a, b) }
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
fn f() where MembershipError: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(it: Part) { match it { Part::Learner => { } Part::Voter => { } Part::Incoming => { } Part::Demoted => { } Part::Leaving => { } } }
fn f() where Part: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + PartialOrd + Ord {}
fn f(a: Part) -> bool { Part::votes(a) }
fn f(a: Part) -> bool { Part::voted(a) }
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
fn f(it: Consistency) { match it { Consistency::Linearizable => { } Consistency::Stale => { } } }
fn f() where Consistency: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: Get) { match it { Get { key, options } => { let _: Key = key; let _: ReadOptions = options; } } }
fn f() where Get: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(it: GetResponse) { match it { GetResponse { revision, record } => { let _: Revision = revision; let _: Option<Record> = record; } } }
fn f() where GetResponse: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Item) { match it { Item { key, record } => { let _: Key = key; let _: Record = record; } } }
fn f() where Item: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where List: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(it: ListResponse) { match it { ListResponse { revision, items, more, count } => { let _: Revision = revision; let _: Vec<Item> = items; let _: bool = more; let _: Option<u64> = count; } } }
fn f() where ListResponse: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where Operation: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(it: Order) { match it { Order::Ascending => { } Order::Descending => { } } }
fn f() where Order: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() where ReadOptions: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: Response) { match it { Response::Get { 0: _0 } => { let _: GetResponse = _0; } Response::List { 0: _0 } => { let _: ListResponse = _0; } Response::Write { 0: _0 } => { let _: Outcome = _0; } } }
fn f() where Response: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f() where Outcome: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Refusal) { match it { Refusal { revision, condition, current } => { let _: Revision = revision; let _: usize = condition; let _: Option<Revision> = current; } } }
fn f() where Refusal: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where WriteResult: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Written) { match it { Written { revision, results, repeated } => { let _: Revision = revision; let _: Vec<WriteResult> = results; let _: bool = repeated; } } }
fn f() where Written: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f<'a, T>(it: BoxFuture<'a, T>) -> std::pin::Pin<Box<dyn Future<Output = T> + Send + 'a>> { it }
fn f() where Record: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Value) { match it { Value { bytes, json } => { let _: bytes::Bytes = bytes; let _: bool = json; } } }
fn f() where Value: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq + From<&'static str> + From<String> + From<&'static String> + From<Vec<u8>> + From<&'static [u8]> + From<bytes::Bytes> {}
fn f(a: impl Into<bytes::Bytes>) -> Value { Value::json(a) }
fn f(a: impl Into<bytes::Bytes>) -> Value { Value::raw(a) }
}
uses! { remex;
fn f() where Config: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: impl Into<std::path::PathBuf>) -> Config { Config::new(a) }
fn f(a: &Config) -> Result<(), OpenError> { Config::check(a) }
fn f() where Fatal: Send + Sync + Unpin + Clone + std::fmt::Debug + std::error::Error + std::fmt::Display {}
fn f() where OpenError: Send + Sync + Unpin + std::fmt::Debug + std::error::Error + std::fmt::Display {}
fn f(it: Node) { match it { Node { .. } => { } } }
fn f() where Node: Send + Sync + Unpin + std::fmt::Debug + std::ops::Drop {}
async fn f(a: Config) -> Result<Node, OpenError> { Node::open(a).await }
fn f(a: &Node) -> std::sync::Arc<dyn model::Service> { Node::service(a) }
fn f(a: &Node) -> std::sync::Arc<dyn model::Admin> { Node::admin(a) }
fn f(a: &Node) -> PeerPort { Node::peers(a) }
fn f(a: &Node) -> std::net::SocketAddr { Node::peer_address(a) }
async fn f(a: &Node) -> Fatal { Node::failed(a).await }
fn f(a: &Node) { Node::drain(a) }
async fn f(a: Node) -> Result<(), Fatal> { Node::shutdown(a).await }
fn f(it: offline::Founded) { match it { offline::Founded { cluster, node, name, revision, index } => { let _: model::ClusterId = cluster; let _: NodeId = node; let _: String = name; let _: Revision = revision; let _: model::Index = index; } } }
fn f() where offline::Founded: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f() where offline::Survivor: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &std::path::Path) -> Result<Option<offline::Survivor>, OpenError> { offline::inspect(a) }
fn f(a: &std::path::Path) -> bool { offline::is_member(a) }
fn f(a: &std::path::Path) -> Result<offline::Founded, OpenError> { offline::recover(a) }
fn f(a: &std::path::Path, b: &std::path::Path, c: Option<String>) -> Result<offline::Founded, OpenError> { offline::restore(a, b, c) }
fn f(a: &std::path::Path) -> Result<offline::Summary, offline::SnapshotError> { offline::verify(a) }
fn f(it: PeerPort) { match it { PeerPort { .. } => { } } }
fn f() where PeerPort: Send + Sync + Unpin + Clone + std::fmt::Debug {}
const _: &usize = &PeerPort::PREFIX_LEN;
fn f(a: &[u8]) -> Option<bool> { PeerPort::is_peer(a) }
fn f(a: &PeerPort, b: tokio::net::TcpStream) { PeerPort::take(a, b) }
fn f(it: Batch) { match it { Batch { .. } => { } } }
fn f() where Batch: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f() -> Batch { Batch::new() }
fn f(a: Batch, b: impl Into<Key>, c: impl Into<Value>) -> Batch { Batch::put(a, b, c) }
fn f(a: Batch, b: impl Into<Key>) -> Batch { Batch::delete(a, b) }
fn f(a: Batch, b: impl Into<Key>) -> Batch { Batch::if_absent(a, b) }
fn f(a: Batch, b: impl Into<Key>) -> Batch { Batch::if_exists(a, b) }
fn f(a: Batch, b: impl Into<Key>, c: Revision) -> Batch { Batch::if_revision(a, b, c) }
fn f(a: Batch, b: impl Into<String>) -> Batch { Batch::named(a, b) }
fn f(it: BatchReceipt) { match it { BatchReceipt { revision, previous, repeated } => { let _: Revision = revision; let _: Vec<Option<Entry>> = previous; let _: bool = repeated; } } }
fn f() where BatchReceipt: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Builder) { match it { Builder { .. } => { } } }
fn f() where Builder: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: Builder, b: impl Into<String>) -> Builder { Builder::name(a, b) }
fn f(a: Builder, b: impl Into<String>) -> Builder { Builder::listen(a, b) }
fn f(a: Builder, b: impl Into<String>) -> Builder { Builder::advertise(a, b) }
fn f<A: Into<String>>(a: Builder, b: impl IntoIterator<Item = A>) -> Builder { Builder::join(a, b) }
fn f(a: Builder, b: usize) -> Builder { Builder::expect(a, b) }
fn f(a: Builder) -> Builder { Builder::wait(a) }
fn f(a: Builder, b: Limits) -> Builder { Builder::limits(a, b) }
fn f(a: Builder, b: std::time::Duration) -> Builder { Builder::timeout(a, b) }
fn f(a: Builder, b: std::time::Duration) -> Builder { Builder::members_timeout(a, b) }
fn f(a: Builder, b: impl FnOnce(&mut Config)) -> Builder { Builder::config(a, b) }
async fn f(a: Builder) -> Result<Store, OpenError> { Builder::open(a).await }
fn f() where Change: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f<'s>(a: &'s Change) -> &'s Key { Change::key(a) }
fn f<'s>(a: &'s Change) -> Option<&'s Value> { Change::value(a) }
fn f(it: Changed) { match it { Changed { revision, changes } => { let _: Revision = revision; let _: Vec<Change> = changes; } } }
fn f() where Changed: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Changes) { match it { Changes { .. } => { } } }
fn f() where Changes: Send + Sync + Unpin + std::fmt::Debug {}
fn f(a: Changes, b: impl Into<Key>) -> Changes { Changes::of_key(a, b) }
fn f(a: Changes, b: impl Into<Key>) -> Changes { Changes::of_prefix(a, b) }
fn f(a: &Changes) -> Revision { Changes::position(a) }
async fn f(a: &mut Changes) -> Option<Result<Changed, Error>> { Changes::next(a).await }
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
fn f<'s>(a: &'s Status) -> Option<&'s str> { Status::leader(a) }
fn f(it: Store) { match it { Store { .. } => { } } }
fn f() where Store: Send + Sync + Unpin + Clone + std::fmt::Debug {}
async fn f(a: &Store, b: Batch) -> Result<BatchReceipt, Error> { Store::batch(a, b).await }
fn f(a: &Store, b: Revision) -> Changes { Store::changes(a, b) }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Changes, Error> { Store::watch(a, b).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Changes, Error> { Store::watch_prefix(a, b).await }
fn f(a: impl Into<std::path::PathBuf>) -> Builder { Store::builder(a) }
fn f(a: &Store, b: std::time::Duration) -> Store { Store::within(a, b) }
fn f(a: &Store) -> Store { Store::stale(a) }
fn f(a: &Store) -> std::net::SocketAddr { Store::peer_address(a) }
fn f(a: &Store) -> Revision { Store::revision(a) }
fn f(a: &Store) -> Status { Store::status(a) }
fn f(a: &Store) -> Vec<model::Metric> { Store::metrics(a) }
async fn f(a: &Store) -> Result<(), Error> { Store::ready(a).await }
async fn f(a: &Store) -> Fatal { Store::failed(a).await }
async fn f(a: &Store) -> Result<(), Fatal> { Store::close(a).await }
async fn f(a: &Store, b: impl Into<String>) -> Result<MemberView, Error> { Store::join(a, b).await }
async fn f(a: &Store) -> Result<(), Error> { Store::leave(a).await }
async fn f(a: &Store, b: impl Into<String>) -> Result<MemberView, Error> { Store::remove(a, b).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Option<Entry>, Error> { Store::get(a, b).await }
async fn f(a: &Store, b: impl Into<Key>, c: Revision) -> Result<Option<Entry>, Error> { Store::get_at(a, b, c).await }
async fn f<T: serde::de::DeserializeOwned>(a: &Store, b: impl Into<Key>) -> Result<Option<T>, Error> { Store::get_json(a, b).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Listing, Error> { Store::list(a, b).await }
fn f(a: &Store, b: impl Into<Key>) -> Pages { Store::pages(a, b) }
async fn f(a: &Store, b: impl Into<Key>, c: impl Into<Value>) -> Result<Receipt, Error> { Store::put(a, b, c).await }
async fn f<T: serde::ser::Serialize + ?Sized>(a: &Store, b: impl Into<Key>, c: &T) -> Result<Receipt, Error> { Store::put_json(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: impl Into<Value>) -> Result<Receipt, Error> { Store::put_if_absent(a, b, c).await }
async fn f(a: &Store, b: impl Into<Key>, c: impl Into<Value>, d: Revision) -> Result<Receipt, Error> { Store::put_if_revision(a, b, c, d).await }
async fn f(a: &Store, b: impl Into<Key>) -> Result<Receipt, Error> { Store::delete(a, b).await }
async fn f(a: &Store, b: impl Into<Key>, c: Revision) -> Result<Receipt, Error> { Store::delete_if_revision(a, b, c).await }
fn f(it: Listing) { match it { Listing { revision, entries } => { let _: Revision = revision; let _: Vec<Entry> = entries; } } }
fn f() where Listing: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Pages) { match it { Pages { .. } => { } } }
fn f() where Pages: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &mut Pages) -> Option<Result<Listing, Error>> { Pages::next(a).await }
use remex::model::Admin;
use remex::model::Check;
use remex::model::ClusterView;
use remex::ClusterView;
use remex::model::DiskUsage;
use remex::model::EngineUsage;
use remex::model::LogUsage;
use remex::model::MemberRequest;
use remex::model::MemberRole;
use remex::MemberRole;
use remex::model::MemberStep;
use remex::model::MemberView;
use remex::MemberView;
use remex::model::NodeInfo;
use remex::NodeInfo;
use remex::model::NodeRole;
use remex::NodeRole;
use remex::model::NodeStatus;
use remex::NodeStatus;
use remex::model::QuorumView;
use remex::model::SnapshotSource;
use remex::model::Batch;
use remex::model::BatchBuilder;
use remex::model::ProposalId;
use remex::model::Proposed;
use remex::model::DecodeError;
use remex::model::Decoder;
use remex::model::Encoder;
use remex::model::Command;
use remex::model::Condition;
use remex::model::RequestKey;
use remex::model::Test;
use remex::model::Write;
use remex::model::Effect;
use remex::Effect;
use remex::model::Error;
use remex::Error;
use remex::model::ErrorCode;
use remex::ErrorCode;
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
use remex::model::Key;
use remex::Key;
use remex::model::KeyRange;
use remex::model::Limits;
use remex::Limits;
use remex::model::Member;
use remex::model::MemberChange;
use remex::model::Membership;
use remex::model::MembershipChange;
use remex::model::MembershipError;
use remex::model::Part;
use remex::model::Metric;
use remex::model::MetricKind;
use remex::model::MetricValue;
use remex::model::Series;
use remex::model::Consistency;
use remex::model::Context;
use remex::model::Get;
use remex::model::GetResponse;
use remex::model::Item;
use remex::model::List;
use remex::model::ListResponse;
use remex::model::Operation;
use remex::model::Order;
use remex::model::ReadOptions;
use remex::model::Response;
use remex::model::Outcome;
use remex::model::Refusal;
use remex::model::WriteResult;
use remex::model::Written;
use remex::model::BoxFuture;
use remex::model::Service;
use remex::model::Record;
use remex::model::Value;
use remex::Value;
fn f(it: offline::Summary) { match it { offline::Summary { header, rows, bytes, checksum } => { let _: _ = header; let _: u64 = rows; let _: u64 = bytes; let _: u64 = checksum; } } }
fn f() where offline::Summary: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(it: offline::SnapshotError) { match it { offline::SnapshotError::Io { 0: _0 } => { let _: std::io::Error = _0; } offline::SnapshotError::Damaged { offset, damage } => { let _: u64 = offset; let _: _ = damage; } offline::SnapshotError::Cut { offset } => { let _: u64 = offset; } offline::SnapshotError::Version { found } => { let _: u32 = found; } offline::SnapshotError::Empty => { } offline::SnapshotError::Occupied => { } offline::SnapshotError::State { 0: _0 } => { let _: _ = _0; } } }
fn f() where offline::SnapshotError: Send + Sync + Unpin + std::fmt::Debug + std::error::Error + std::fmt::Display + From<std::io::Error> {}
fn f(a: &offline::SnapshotError) -> bool { offline::SnapshotError::is_damage(a) }
fn f(a: &offline::SnapshotError) -> bool { offline::SnapshotError::is_full(a) }
}
uses! { remex_client;
use remex_client::Method;
fn f(it: Answer) { match it { Answer { status, headers, body, endpoint, .. } => { let _: u16 = status; let _: http::HeaderMap = headers; let _: bytes::Bytes = body; let _: String = endpoint; } } }
fn f() where Answer: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f<T: serde::de::DeserializeOwned>(a: &Answer) -> Result<T, Error> { Answer::json(a) }
fn f(a: &Answer, b: &str) -> Option<u64> { Answer::number(a, b) }
fn f<'s>(a: &'s Answer) -> &'s str { Answer::content_type(a) }
fn f(it: Batch) { match it { Batch { .. } => { } } }
fn f() where Batch: Send + Sync + Unpin + Clone + std::fmt::Debug + Default {}
fn f() -> Batch { Batch::new() }
fn f(a: &Batch) -> usize { Batch::len(a) }
fn f(a: &Batch) -> bool { Batch::is_empty(a) }
fn f(a: Batch, b: &str, c: &str) -> Batch { Batch::put_text(a, b, c) }
fn f(a: Batch, b: &str, c: impl Into<serde_json::Value>) -> Batch { Batch::put(a, b, c) }
fn f(a: Batch, b: &str) -> Batch { Batch::delete(a, b) }
fn f(a: Batch, b: impl Into<String>) -> Batch { Batch::idempotency_key(a, b) }
fn f(a: &Batch) -> Call { Batch::call(a) }
fn f(it: BatchResult) { match it { BatchResult { revision } => { let _: u64 = revision; } } }
fn f() where BatchResult: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Call) { match it { Call { .. } => { } } }
fn f() where Call: Send + Sync + Unpin + Clone + std::fmt::Debug {}
fn f(a: impl Into<String>) -> Call { Call::read(a) }
fn f(a: http::Method, b: impl Into<String>) -> Call { Call::write(a, b) }
fn f(a: Call, b: &str, c: &str) -> Call { Call::query(a, b, c) }
fn f(a: Call, b: &'static str, c: impl Into<String>) -> Call { Call::header(a, b, c) }
fn f(a: Call, b: impl Into<bytes::Bytes>) -> Call { Call::body(a, b) }
fn f(a: Call, b: &str) -> Call { Call::idempotency_key(a, b) }
fn f(a: &Call, b: &str) -> String { Call::curl(a, b) }
fn f(it: Client) { match it { Client { .. } => { } } }
fn f() where Client: Send + Sync + Unpin + Clone + std::fmt::Debug {}
async fn f(a: &Client, b: &Batch) -> Result<BatchResult, Error> { Client::batch(a, b).await }
fn f(a: &str) -> Result<Client, Error> { Client::connect(a) }
fn f(a: Vec<Endpoint>, b: Options) -> Result<Client, Error> { Client::new(a, b) }
fn f<'s>(a: &'s Client) -> impl Iterator<Item = &'s Endpoint> { Client::endpoints(a) }
async fn f(a: &Client, b: &Call) -> Result<Answer, Error> { Client::send(a, b).await }
async fn f(a: &Client, b: &Call, c: std::time::Duration) -> Result<Answer, Error> { Client::send_within(a, b, c).await }
async fn f(a: &Client, b: &str, c: &Delete) -> Result<Deleted, Error> { Client::delete(a, b, c).await }
async fn f(a: &Client, b: &str, c: &DeletePrefix) -> Result<Deleted, Error> { Client::delete_prefix(a, b, c).await }
async fn f(a: &Client, b: &str) -> Result<Option<Entry>, Error> { Client::get(a, b).await }
async fn f(a: &Client, b: &str, c: &Get) -> Result<Option<Entry>, Error> { Client::get_with(a, b, c).await }
async fn f(a: &Client, b: &str, c: &List) -> Result<Page, Error> { Client::list(a, b, c).await }
fn f(a: &Client, b: &str, c: List) -> Pages { Client::pages(a, b, c) }
async fn f(a: &Client) -> Result<Members, Error> { Client::members(a).await }
async fn f(a: &Client, b: &str) -> Result<Option<Member>, Error> { Client::member(a, b).await }
async fn f(a: &Client, b: &AddMember) -> Result<Member, Error> { Client::add_member(a, b).await }
async fn f(a: &Client, b: &ChangeMember) -> Result<Member, Error> { Client::change_member(a, b).await }
async fn f(a: &Client, b: &Transfer) -> Result<Leader, Error> { Client::transfer(a, b).await }
async fn f(a: &Client) -> Result<Node, Error> { Client::node(a).await }
async fn f(a: &Client) -> Result<Status, Error> { Client::status(a).await }
async fn f(a: &Client) -> Result<Cluster, Error> { Client::cluster(a).await }
async fn f(a: &Client) -> Result<Version, Error> { Client::version(a).await }
async fn f(a: &Client, b: &str, c: impl Into<bytes::Bytes>, d: &Put) -> Result<PutResult, Error> { Client::put(a, b, c, d).await }
async fn f(a: &Client) -> Result<Snapshot, Error> { Client::snapshot(a).await }
fn f() where Options: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + Default {}
fn f(it: Delete) { match it { Delete { .. } => { } } }
fn f() where Delete: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> Delete { Delete::new() }
fn f(a: Delete, b: u64) -> Delete { Delete::if_revision(a, b) }
fn f(a: Delete, b: impl Into<String>) -> Delete { Delete::idempotency_key(a, b) }
fn f(a: &Delete, b: &str) -> Result<Call, Error> { Delete::call(a, b) }
fn f(it: DeletePrefix) { match it { DeletePrefix { .. } => { } } }
fn f() where DeletePrefix: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> DeletePrefix { DeletePrefix::new() }
fn f(a: DeletePrefix) -> DeletePrefix { DeletePrefix::all(a) }
fn f(a: DeletePrefix) -> DeletePrefix { DeletePrefix::dry_run(a) }
fn f(a: DeletePrefix, b: impl Into<String>) -> DeletePrefix { DeletePrefix::idempotency_key(a, b) }
fn f(a: &DeletePrefix, b: &str) -> Call { DeletePrefix::call(a, b) }
fn f(it: Deleted) { match it { Deleted { deleted, revision } => { let _: u64 = deleted; let _: u64 = revision; } } }
fn f() where Deleted: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Endpoint) { match it { Endpoint { .. } => { } } }
fn f() where Endpoint: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::fmt::Display + std::str::FromStr {}
const _: &u16 = &Endpoint::DEFAULT_PORT;
fn f(a: &str) -> Result<Vec<Endpoint>, EndpointError> { Endpoint::parse_list(a) }
fn f<'s>(a: &'s Endpoint) -> &'s str { Endpoint::host(a) }
fn f(a: &Endpoint) -> u16 { Endpoint::port(a) }
fn f(a: &Endpoint) -> String { Endpoint::authority(a) }
fn f(it: EndpointError) { match it { EndpointError { .. } => { } } }
fn f() where EndpointError: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::error::Error + std::fmt::Display {}
fn f(it: Check) { match it { Check { name, ok, detail } => { let _: String = name; let _: bool = ok; let _: String = detail; } } }
fn f() where Check: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Code) { match it { Code { .. } => { } } }
fn f() where Code: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + std::hash::Hash + std::fmt::Display + PartialEq<str> + PartialEq<&'static str> {}
const _: &Code = &Code::UNREACHABLE;
const _: &Code = &Code::CONNECTION_LOST;
const _: &Code = &Code::TIMEOUT;
const _: &Code = &Code::BAD_ANSWER;
const _: &Code = &Code::BAD_REQUEST;
const _: &Code = &Code::OUTPUT;
fn f<'s>(a: &'s Code) -> &'s str { Code::as_str(a) }
fn f(it: Error) { match it { Error { code, outcome, status, problem, .. } => { let _: Code = code; let _: Outcome = outcome; let _: Option<u16> = status; let _: Box<Problem> = problem; } } }
fn f() where Error: Send + Sync + Unpin + std::fmt::Debug + std::error::Error + std::fmt::Display {}
fn f(a: &Error) -> bool { Error::is_not_found(a) }
fn f(a: &Error) -> bool { Error::is_condition_failed(a) }
fn f(it: Outcome) { match it { Outcome::NotApplied => { } Outcome::Unknown => { } } }
fn f() where Outcome: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f() where Problem: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(it: Consistency) { match it { Consistency::Linearizable => { } Consistency::Stale => { } } }
fn f() where Consistency: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f(a: Consistency) -> &'static str { Consistency::as_str(a) }
fn f() where Entry: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
fn f(a: &Entry) -> bool { Entry::is_json(a) }
fn f(it: Get) { match it { Get { .. } => { } } }
fn f() where Get: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> Get { Get::new() }
fn f(a: Get, b: Consistency) -> Get { Get::consistency(a, b) }
fn f(a: Get, b: u64) -> Get { Get::min_revision(a, b) }
fn f(a: Get, b: u64) -> Get { Get::at_revision(a, b) }
fn f(a: Get) -> Get { Get::meta(a) }
fn f(a: Get, b: &str) -> Result<Call, Error> { Get::call(a, b) }
fn f(it: Item) { match it { Item { key, value, revision, version } => { let _: Key = key; let _: Option<Box<serde_json::value::RawValue>> = value; let _: u64 = revision; let _: u64 = version; } } }
fn f() where Item: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: Key) { match it { Key::Text { 0: _0 } => { let _: String = _0; } Key::Bytes { base64 } => { let _: String = base64; } } }
fn f() where Key: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> + std::fmt::Display {}
fn f(it: List) { match it { List { .. } => { } } }
fn f() where List: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> List { List::new() }
fn f(a: List, b: usize) -> List { List::limit(a, b) }
fn f(a: List, b: impl Into<String>) -> List { List::cursor(a, b) }
fn f(a: List) -> List { List::keys_only(a) }
fn f(a: List, b: u64) -> List { List::at_revision(a, b) }
fn f(a: List, b: Consistency) -> List { List::consistency(a, b) }
fn f(a: &List, b: &str) -> Call { List::call(a, b) }
fn f() where Page: Send + Sync + Unpin + Clone + std::fmt::Debug + serde::de::Deserialize<'static> {}
fn f(it: Pages) { match it { Pages { .. } => { } } }
fn f() where Pages: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: &mut Pages) -> Result<Option<Page>, Error> { Pages::next(a).await }
fn f(it: AddMember) { match it { AddMember { .. } => { } } }
fn f() where AddMember: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq {}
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
fn f(it: Transfer) { match it { Transfer { .. } => { } } }
fn f() where Transfer: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> Transfer { Transfer::new() }
fn f(a: Transfer, b: impl Into<String>) -> Transfer { Transfer::to(a, b) }
fn f(a: &Transfer) -> Call { Transfer::call(a) }
fn f() where Cluster: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Disk) { match it { Disk { used_bytes, free_bytes, full } => { let _: u64 = used_bytes; let _: u64 = free_bytes; let _: bool = full; } } }
fn f() where Disk: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + Default + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f() where Member: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Node) { match it { Node { id, name, cluster_id, client_url, peer_address, version } => { let _: String = id; let _: String = name; let _: Option<String> = cluster_id; let _: String = client_url; let _: String = peer_address; let _: String = version; } } }
fn f() where Node: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Quorum) { match it { Quorum { voters, reachable, needed } => { let _: usize = voters; let _: usize = reachable; let _: usize = needed; } } }
fn f() where Quorum: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Status) { match it { Status { role, term, leader, commit_index, applied_index, revision, disk } => { let _: String = role; let _: u64 = term; let _: Option<String> = leader; let _: u64 = commit_index; let _: u64 = applied_index; let _: u64 = revision; let _: Option<Disk> = disk; } } }
fn f() where Status: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Version) { match it { Version { version } => { let _: String = version; } } }
fn f() where Version: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Put) { match it { Put { .. } => { } } }
fn f() where Put: Send + Sync + Unpin + Clone + std::fmt::Debug + Default + PartialEq + Eq {}
fn f() -> Put { Put::new() }
fn f(a: Put, b: u64) -> Put { Put::if_revision(a, b) }
fn f(a: Put) -> Put { Put::if_absent(a) }
fn f(a: Put, b: impl Into<String>) -> Put { Put::content_type(a, b) }
fn f(a: Put, b: impl Into<String>) -> Put { Put::idempotency_key(a, b) }
fn f(a: &Put, b: &str, c: impl Into<bytes::Bytes>) -> Result<Call, Error> { Put::call(a, b, c) }
fn f() where PutResult: Send + Sync + Unpin + Clone + std::fmt::Debug + PartialEq + Eq + serde::de::Deserialize<'static> {}
fn f(it: Saved) { match it { Saved { bytes, sha256 } => { let _: u64 = bytes; let _: [u8; 32] = sha256; } } }
fn f() where Saved: Send + Sync + Unpin + Clone + Copy + std::fmt::Debug + PartialEq + Eq {}
fn f(it: Snapshot) { match it { Snapshot { bytes, revision, file_name, sha256, endpoint, .. } => { let _: u64 = bytes; let _: Option<u64> = revision; let _: Option<String> = file_name; let _: Option<[u8; 32]> = sha256; let _: String = endpoint; } } }
fn f() where Snapshot: Send + Sync + Unpin + std::fmt::Debug {}
async fn f(a: Snapshot, b: &mut (impl tokio::io::AsyncWrite + Unpin), c: impl FnMut(u64)) -> Result<Saved, Error> { Snapshot::write_to(a, b, c).await }
fn f(it: tailfeather::TailFeatherClient) { match it { tailfeather::TailFeatherClient { .. } => { } } }
fn f() where tailfeather::TailFeatherClient: Send + Sync + Unpin + std::fmt::Debug {}
fn f<S: AsRef<str>>(a: impl IntoIterator<Item = S>) -> Result<tailfeather::TailFeatherClient, Error> { tailfeather::TailFeatherClient::new(a) }
async fn f<T: serde::ser::Serialize>(a: &tailfeather::TailFeatherClient, b: &str, c: &T) -> Result<(), Error> { tailfeather::TailFeatherClient::set(a, b, c).await }
async fn f(a: &tailfeather::TailFeatherClient, b: &str) -> Result<Option<serde_json::Value>, Error> { tailfeather::TailFeatherClient::get(a, b).await }
async fn f(a: &tailfeather::TailFeatherClient, b: &str) -> Result<(), Error> { tailfeather::TailFeatherClient::remove(a, b).await }
}
