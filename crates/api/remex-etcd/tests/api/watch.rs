//! The service `Watch`.

use std::io::{Read, Write as _};
use std::time::{Duration, Instant};

use remex_etcd::Status;
use remex_etcd::client::{Client, Receiver, Sender};
use remex_etcd::proto::{
    CompactionRequest, Empty, Event, KeyValue, WatchCancelRequest, WatchCreateRequest,
    WatchRequest, WatchResponse, event_type, method, watch_filter,
};
use remex_model::auth::{Name, Permission, RuleChange, TokenHash, Verb};
use remex_model::{Command, Context, KeyRange, Value, Write};
use remex_testkit::wait::{TEST_TIMEOUT, soon};

use crate::cluster::{Cluster, bytes};

pub(crate) struct Stream(Sender<WatchRequest>, Receiver<WatchResponse>);

impl Stream {
    pub(crate) async fn open(client: &Client) -> Self {
        let (sender, receiver) = client.open(method::WATCH).await.unwrap();
        Self(sender, receiver)
    }

    async fn next(&mut self) -> WatchResponse {
        soon(self.1.next()).await.unwrap().unwrap()
    }

    fn request(&mut self, request: WatchCreateRequest) {
        self.0.send(&WatchRequest { create_request: Some(request), ..Default::default() }).unwrap();
    }

    pub(crate) async fn create(&mut self, request: WatchCreateRequest) -> WatchResponse {
        self.request(request);
        let response = self.next().await;
        assert!(response.created, "{response:?}");
        response
    }

    /// Creates a watch that cannot start. Returns its `compact_revision`.
    pub(crate) async fn create_compacted(&mut self, request: WatchCreateRequest) -> i64 {
        let (created, canceled) = (self.create(request).await, self.next().await);
        assert!(!created.canceled && canceled.canceled, "{created:?} {canceled:?}");
        assert_eq!((canceled.watch_id, revision(&canceled)), (created.watch_id, 0));
        canceled.compact_revision
    }

    fn cancel(&mut self, watch_id: i64) {
        let cancel_request = Some(WatchCancelRequest { watch_id });
        self.0.send(&WatchRequest { cancel_request, ..Default::default() }).unwrap();
    }

    /// Requests progress. Returns the responses before the answer, and its revision.
    pub(crate) async fn progress(&mut self) -> (Vec<WatchResponse>, i64) {
        self.request_progress();
        let mut before = Vec::new();
        loop {
            match self.next().await {
                response if response.watch_id == -1 => return (before, revision(&response)),
                response => before.push(response),
            }
        }
    }

    fn request_progress(&mut self) {
        let request = WatchRequest { progress_request: Some(Empty {}), ..Default::default() };
        self.0.send(&request).unwrap();
    }
}

fn key(key: &str, start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest { key: bytes(key), start_revision, ..Default::default() }
}

pub(crate) fn all(start_revision: i64) -> WatchCreateRequest {
    WatchCreateRequest { range_end: bytes("\0"), ..key("", start_revision) }
}

fn revision(response: &WatchResponse) -> i64 {
    response.header.as_ref().unwrap().revision
}

/// Returns the revisions of the events for one watch.
fn revisions(responses: &[WatchResponse], id: i64) -> Vec<i64> {
    let events = responses.iter().filter(|it| it.watch_id == id).flat_map(|it| &it.events);
    events.map(|event| event.kv.as_ref().unwrap().mod_revision).collect()
}

fn put(key: &str, value: impl Into<bytes::Bytes>) -> Write {
    Write::Put { key: key.into(), value: Value::raw(value), lease: 0 }
}

async fn write(cluster: &Cluster, writes: Vec<Write>) {
    let context = Context::of_node(Instant::now() + TEST_TIMEOUT);
    let command = Command { writes, ..Command::default() };
    cluster.node(0).service().write(&context, command).await.unwrap();
}

async fn start() -> (Cluster, Stream) {
    let cluster = Cluster::start(1).await;
    let stream = Stream::open(&cluster.client(0).await).await;
    (cluster, stream)
}

#[tokio::test(flavor = "multi_thread")]
async fn ids_refusals_and_cancellations_follow_etcd() {
    let (cluster, mut stream) = start().await;
    // Neither request has a response.
    stream.request_progress();
    stream.cancel(0);
    for (requested, id) in [(1, 1), (0, 0), (0, 2)] {
        let created =
            stream.create(WatchCreateRequest { watch_id: requested, ..key("a", 0) }).await;
        assert_eq!((created.watch_id, created.canceled, revision(&created)), (id, false, 1));
    }
    for (request, reason) in [
        (
            WatchCreateRequest { range_end: bytes("a"), ..key("a", 0) },
            "mvcc: watcher range is empty",
        ),
        (key("a", -1), "etcdserver: mvcc: required revision has been compacted"),
        (
            WatchCreateRequest { watch_id: 2, ..key("a", 0) },
            "mvcc: duplicate watch ID provided on the WatchStream",
        ),
    ] {
        let refused = stream.create(request).await;
        assert_eq!(
            (refused.watch_id, refused.canceled, &*refused.cancel_reason),
            (-1, true, reason)
        );
    }
    stream.cancel(1);
    stream.request(WatchCreateRequest { watch_id: 1, ..key("b", 0) });
    let canceled = stream.next().await;
    assert_eq!((canceled.watch_id, canceled.canceled, &*canceled.cancel_reason), (1, true, ""));
    assert!(stream.next().await.created);
    cluster.put("a", "1").await;
    cluster.put("b", "1").await;
    let (responses, _) = stream.progress().await;
    assert_eq!([0, 1, 2].map(|id| revisions(&responses, id)), [[2], [3], [2]]);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_and_past_events_have_previous_records_and_obey_filters() {
    let (cluster, mut stream) = start().await;
    stream.create(WatchCreateRequest { prev_kv: true, ..key("a", 0) }).await;
    for filter in [watch_filter::NOPUT, watch_filter::NODELETE] {
        stream.create(WatchCreateRequest { filters: vec![filter], ..key("a", 0) }).await;
    }
    cluster.put("a", "1").await;
    write(&cluster, vec![put("b", "other"), put("a", "2")]).await;
    write(&cluster, vec![Write::Delete { key: "a".into() }]).await;
    cluster.put("a", "3").await;
    let (new, _) = stream.progress().await;
    assert_eq!((revisions(&new, 1), revisions(&new, 2)), (vec![4], vec![2, 3, 5]));
    assert!(new.iter().filter(|it| it.watch_id > 0).all(|it| it.events[0].prev_kv.is_none()));

    let record = |create_revision, mod_revision, version, value| {
        let (key, value) = (bytes("a"), bytes(value));
        Some(KeyValue { key, create_revision, mod_revision, version, value, lease: 0 })
    };
    let event = |kind, kv, prev_kv| Event { kind, kv, prev_kv };
    let expected = [
        event(event_type::PUT, record(2, 2, 1, "1"), None),
        event(event_type::PUT, record(2, 3, 2, "2"), record(2, 2, 1, "1")),
        event(event_type::DELETE, record(0, 4, 0, ""), record(2, 3, 2, "2")),
        event(event_type::PUT, record(5, 5, 1, "3"), None),
    ];
    let new = new.into_iter().filter(|it| it.watch_id == 0);
    let new: Vec<_> = new.map(|it| (revision(&it), it.events)).collect();
    assert_eq!(new, (2..).zip(expected.clone().map(|it| vec![it])).collect::<Vec<_>>());
    cluster.put("b", "other").await;
    stream.create(WatchCreateRequest { prev_kv: true, ..key("a", 1) }).await;
    let past = stream.next().await;
    assert_eq!((revision(&past), past.events), (6, expected.to_vec()));
}

#[tokio::test(flavor = "multi_thread")]
async fn progress_is_never_below_the_start_of_a_watch() {
    let interval = Duration::from_millis(100);
    let cluster = Cluster::start_with(1, |it| it.etcd.progress_interval = interval).await;
    let mut stream = Stream::open(&cluster.client(0).await).await;
    stream.create(WatchCreateRequest { progress_notify: true, ..key("a", 3) }).await;
    stream.create(key("idle", 0)).await;
    cluster.put("a", "too early").await;
    stream.request_progress();
    stream.create(WatchCreateRequest { progress_notify: true, ..key("idle", 0) }).await;
    for _ in 0..2 {
        let progress = stream.next().await;
        assert_eq!((progress.watch_id, revision(&progress), progress.events), (2, 2, vec![]));
    }
    cluster.put("other", "1").await;
    let progress = loop {
        match stream.next().await {
            response if response.watch_id == 2 => {}
            response => break response,
        }
    };
    assert_eq!((progress.watch_id, revision(&progress), progress.events), (0, 3, vec![]));
}

#[tokio::test(flavor = "multi_thread")]
async fn progress_separates_the_events_of_all_watches_during_writes() {
    let (cluster, mut stream) = start().await;
    for _ in 0..3 {
        stream.create(all(0)).await;
    }
    let writes = async {
        for _ in 0..100 {
            cluster.put("a", "1").await;
        }
    };
    let reads = async {
        let mut known = 1;
        while known < 101 {
            let (responses, progress) = stream.progress().await;
            for id in 0..3 {
                assert_eq!(revisions(&responses, id), Vec::from_iter(known + 1..=progress));
            }
            known = progress;
        }
    };
    tokio::join!(writes, reads);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_watch_with_fragments_gets_a_revision_in_parts() {
    let cluster = Cluster::start_with(1, |it| {
        (it.node.limits.value_bytes_max, it.node.limits.request_bytes_max) = (1 << 20, 1 << 20);
    })
    .await;
    let mut stream = Stream::open(&cluster.client(0).await).await;
    for key in ["a", "b", "c"] {
        cluster.put(key, vec![b'x'; 900_000]).await;
    }
    for fragment in [false, true] {
        stream.create(WatchCreateRequest { fragment, prev_kv: true, ..all(0) }).await;
    }
    write(&cluster, ["a", "b", "c"].map(|key| put(key, "short")).into()).await;
    let (responses, _) = stream.progress().await;
    let parts = |id| {
        let own = responses.iter().filter(|it| it.watch_id == id);
        own.map(|it| (it.events.len(), it.fragment)).collect::<Vec<_>>()
    };
    assert_eq!((parts(0), parts(1)), (vec![(3, false)], vec![(2, true), (1, false)]));
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_does_not_read_stops_only_itself_and_catches_up() {
    let (cluster, mut stalled) = start().await;
    let mut reading = Stream::open(&cluster.client(0).await).await;
    for _ in 0..8 {
        stalled.create(all(0)).await;
    }
    reading.create(all(0)).await;
    for expected in 2..62 {
        cluster.put("a", vec![b'x'; 16_000]).await;
        assert_eq!(revisions(&[reading.next().await], 0), [expected]);
    }
    let (responses, progress) = stalled.progress().await;
    for id in 0..8 {
        assert_eq!(revisions(&responses, id), Vec::from_iter(2..=progress));
    }
    assert_eq!(progress, 61);
}

#[tokio::test(flavor = "multi_thread")]
async fn node_limits_the_watches_of_all_streams() {
    let cluster = Cluster::start_with(1, |it| it.http.streams_max = 2).await;
    let client = cluster.client(0).await;
    let (mut first, mut second) = (Stream::open(&client).await, Stream::open(&client).await);
    for _ in 0..8 {
        assert!(!first.create(key("a", 0)).await.canceled);
    }
    let refused = second.create(key("a", 0)).await;
    assert_eq!(
        (refused.canceled, refused.cancel_reason),
        (true, Status::TOO_MANY_REQUESTS.to_string())
    );
    first.cancel(0);
    assert!(first.next().await.canceled);
    assert!(!second.create(key("a", 0)).await.canceled);

    // Clients resume only after this code, both at the limit of streams and at that of watches.
    let mut third = Stream::open(&client).await;
    assert_eq!(soon(third.1.next()).await.unwrap_err().code(), remex_etcd::Code::Unavailable);
    second.request(key("a", 1));
    assert_eq!(soon(second.1.next()).await.unwrap_err().code(), remex_etcd::Code::Unavailable);
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_survives_the_loss_of_the_leader_and_of_the_quorum() {
    let mut cluster = Cluster::start(3).await;
    let is_leader = |number: &usize| {
        let admin = cluster.node(*number).admin();
        admin.leader() == Some(admin.id())
    };
    let leader = (0..3).find(is_leader).unwrap_or_default();
    let [follower, other] = [1, 2].map(|offset| (leader + offset) % 3);
    let mut lost = Stream::open(&cluster.client(leader).await).await;
    let mut stream = Stream::open(&cluster.client(follower).await).await;
    lost.create(key("a", 2)).await;
    stream.create(key("a", 2)).await;
    cluster.put("a", "1").await;
    assert_eq!(revisions(&[lost.next().await], 0), [2]);
    assert_eq!(revisions(&[stream.next().await], 0), [2]);

    cluster.stop(leader).await;
    assert_eq!(soon(lost.1.next()).await.unwrap_err().code(), remex_etcd::Code::Unavailable);
    cluster.wait_until_ready(follower).await;
    cluster.wait_until_ready(other).await;
    cluster.put("a", "2").await;
    assert_eq!(revisions(&[stream.next().await], 0), [3]);
    let mut resumed = Stream::open(&cluster.client(other).await).await;
    resumed.create(key("a", 3)).await;
    assert_eq!(revisions(&[resumed.next().await], 0), [3]);

    cluster.stop(other).await;
    assert!(!stream.create(key("a", 0)).await.canceled);
    assert_eq!(stream.progress().await, (vec![], 3));
}

#[tokio::test(flavor = "multi_thread")]
async fn gateway_sends_events_after_the_end_of_the_request() {
    let cluster = Cluster::start(1).await;
    let mut socket = std::net::TcpStream::connect(cluster.address(0)).unwrap();
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let body = r#"{"create_request":{"key":"YQ=="}}"#;
    let head =
        format!("POST /v3/watch HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}", body.len());
    write!(socket, "{head}\r\n\r\n{body}").unwrap();
    let mut read_until = |end: &str| {
        let mut text = Vec::new();
        while !text.ends_with(end.as_bytes()) {
            let mut byte = [0];
            tokio::task::block_in_place(|| socket.read_exact(&mut byte)).unwrap();
            text.extend(byte);
        }
        String::from_utf8(text).unwrap()
    };
    assert!(read_until("}}\n").ends_with("\"created\":true}}\n"));
    cluster.put("a", "1").await;
    let events = r#""events":[{"kv":{"key":"YQ==","create_revision":"2","mod_revision":"2","version":"1","value":"MQ=="}}]"#;
    let text = read_until("]}}\n");
    assert!(text.contains(events), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_may_start_at_the_compaction_mark_but_not_below() {
    let (cluster, mut stream) = start().await;
    cluster.put("a", "1").await;
    write(&cluster, vec![Write::Delete { key: "a".into() }]).await;
    let compact = CompactionRequest { revision: 3, physical: false };
    cluster.client(0).await.call(method::COMPACT, &compact).await.unwrap();
    assert_eq!(stream.create_compacted(key("a", 2)).await, 3);
    stream.create(WatchCreateRequest { prev_kv: true, ..key("a", 3) }).await;
    let [event] = &stream.next().await.events[..] else { panic!("the deletion is one event") };
    assert_eq!((event.kind, &event.prev_kv), (event_type::DELETE, &None));
}

#[tokio::test(flavor = "multi_thread")]
async fn without_history_new_events_have_previous_records_and_old_ones_are_compacted() {
    let cluster = Cluster::start_with(1, |it| it.node.history_bytes = 0).await;
    let mut stream = Stream::open(&cluster.client(0).await).await;
    cluster.put("a", "1").await;
    stream.create(WatchCreateRequest { prev_kv: true, ..key("a", 0) }).await;
    cluster.put("a", "2").await;
    assert_eq!(stream.next().await.events[0].prev_kv.as_ref().unwrap().value, "1");
    assert_eq!(stream.create_compacted(key("a", 2)).await, 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn client_that_outlives_a_restore_must_list_again() {
    let (former, folder) = (Cluster::start(1).await, tempfile::tempdir().unwrap());
    let (file, data_dir) = (folder.path().join("snapshot"), folder.path().join("restored"));
    former.put("a", "saved").await;
    let context = Context::of_node(Instant::now() + TEST_TIMEOUT);
    let mut snapshot = former.node(0).admin().snapshot(&context).await.unwrap();
    std::io::copy(&mut snapshot.read, &mut std::fs::File::create(&file).unwrap()).unwrap();
    let restored = remex::offline::restore(&file, &data_dir, Some("n0".into())).unwrap();
    let first = restored.revision.get().cast_signed();
    let cluster = Cluster::start_with(1, |it| it.node.data_dir.clone_from(&data_dir)).await;
    let mut stream = Stream::open(&cluster.client(0).await).await;
    // The client has seen revision 3 of the former cluster.
    assert_eq!(stream.create_compacted(key("a", 4)).await, first);
    stream.create(key("a", 3)).await;
    assert_eq!(stream.progress().await, (vec![], first));
}

#[tokio::test(flavor = "multi_thread")]
async fn watch_ends_with_its_permission_but_not_with_its_login() {
    let (cluster, mut anonymous) = start().await;
    let change = |change| write(&cluster, vec![Write::Auth(Box::new(change))]);
    let (ada, hash, ttl_ms) = (Name::new("ada").unwrap(), TokenHash::of(b"secret"), 600_000);
    let permit = |prefix, is_granted| {
        let permissions = vec![Permission { verb: Verb::Read, range: KeyRange::prefix(prefix) }];
        RuleChange::SetPermissions { role: ada, permissions, is_granted }
    };
    for step in [
        RuleChange::AddRootToken { hash: TokenHash::of(b"root"), ttl_ms },
        RuleChange::AddRole(ada),
        permit("a", true),
        permit("b", true),
        RuleChange::AddUser { user: ada, password: None, roles: [ada].into() },
        RuleChange::AddToken { user: ada, hash, ttl_ms, is_login: true },
        RuleChange::SetEnabled(true),
    ] {
        change(step).await;
    }
    let refused = anonymous.create(key("a", 0)).await;
    assert_eq!(refused.cancel_reason, Status::USER_EMPTY.to_string());
    let client = cluster.client(0).await.with_metadata("token", "secret").unwrap();
    let mut stream = Stream::open(&client).await;
    let denied = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    let endless = WatchCreateRequest { range_end: bytes("\0"), ..key("a", 0) };
    for (request, reason) in [(key("a", 0), ""), (key("b", 0), ""), (endless, denied)] {
        assert_eq!(stream.create(request).await.cancel_reason, reason);
    }

    // This change ends all logins of the user.
    change(RuleChange::SetPassword { user: ada, password: None }).await;
    assert_eq!(stream.create(key("a", 0)).await.cancel_reason, Status::INVALID_TOKEN.to_string());
    change(permit("b", false)).await;
    let ended = stream.next().await;
    assert_eq!((ended.watch_id, ended.canceled, &*ended.cancel_reason), (1, true, denied));
    cluster.put("a", "1").await;
    assert_eq!(revisions(&[stream.next().await], 0), [2]);
    change(RuleChange::RemoveUser(ada)).await;
    assert!(stream.next().await.canceled);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_revision_reaches_each_watch_whole_and_in_order() {
    const KEYS: usize = 1_500;
    let cluster = Cluster::start_with(1, |it| it.node.limits.batch_writes_max = KEYS).await;
    write(&cluster, vec![put("a", "1")]).await;
    for value in ["old", "new"] {
        write(&cluster, (0..KEYS).map(|number| put(&format!("k{number:04}"), value)).collect())
            .await;
    }
    write(&cluster, vec![put("z", "1")]).await;
    let client = cluster.client(0).await;
    let mut streams = Vec::new();
    // The watches can share a revision only if they have the same range and the same `prev_kv`.
    for (end, prev_kv) in [("\0", false), ("\0", true), ("\0", true), ("k1200", true)] {
        let mut stream = Stream::open(&client).await;
        stream.create(WatchCreateRequest { prev_kv, range_end: bytes(end), ..all(2) }).await;
        streams.push((stream, if end == "\0" { KEYS } else { 1_200 }, prev_kv));
    }
    for (mut stream, keys, prev_kv) in streams {
        let (responses, _) = stream.progress().await;
        let last = if keys == KEYS { vec![5] } else { Vec::new() };
        assert_eq!(
            revisions(&responses, 0),
            [vec![2], vec![3; keys], vec![4; keys], last].concat()
        );
        let previous =
            responses.iter().flat_map(|it| &it.events).filter_map(|it| it.prev_kv.as_ref());
        assert_eq!(previous.filter(|it| it.value == "old").count(), if prev_kv { keys } else { 0 });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_response_with_past_events_has_the_revision_of_the_store() {
    let (cluster, mut stream) = start().await;
    for key in ["a", "a", "a", "other"] {
        cluster.put(key, vec![b'x'; 70_000]).await;
    }
    stream.create(key("a", 2)).await;
    let (responses, _) = stream.progress().await;
    assert_eq!(Vec::from_iter(responses.iter().map(revision)), [5; 3]);
}
