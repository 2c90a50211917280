//! Quotas and the audit log across flushes, restarts and snapshots.

use std::collections::BTreeMap;

use remex_engine::Engine;
use remex_model::audit::AuditRecord;
use remex_model::quota::{Quota, Scope};
use remex_model::{AdminWrite, BatchTime, ClusterVersion, RequestKey, Setting};

use super::*;

const EXCEEDED: Result<(), ErrorCode> = Err(ErrorCode::QuotaExceeded);

fn quota(text: &str, scope: Scope, [bytes, keys, leases]: [u64; 3]) -> Write {
    let limits = [Some(bytes), Some(keys), Some(leases), None, None];
    Write::Admin(Box::new(AdminWrite::SetQuota(Quota { name: name(text), scope, limits })))
}

fn sized(key: &str, bytes: usize, lease: u64) -> Write {
    Write::Put { key: key.into(), value: Value::raw(vec![b'v'; bytes]), lease }
}

fn set(setting: Setting, prefix: &'static str, value: u64) -> Write {
    Write::Set { setting, prefix: prefix.into(), value: Some(value) }
}

impl Store {
    fn write_all(&mut self, user: &str, writes: Vec<Write>) -> Result<(), ErrorCode> {
        self.apply(Command { writes, ..command(user, sized("", 0, 0)) }).map(drop)
    }

    fn usage(&self) -> Vec<[u64; 3]> {
        self.state.quotas().iter().map(|it| [0, 1, 2].map(|at| it.used[at].unwrap())).collect()
    }

    fn audit(&self) -> Vec<(u64, AuditRecord)> {
        let mut all: Vec<(u64, AuditRecord)> = Vec::new();
        loop {
            let page = self.state.read_audit(all.last().map_or(0, |last| last.0 + 1)).unwrap();
            if page.records.is_empty() {
                return all;
            }
            all.extend(page.records);
        }
    }

    /// Flushes. From depth 1, also compacts and restarts. From depth 2, restarts from a snapshot.
    fn persist(&mut self, depth: u8) {
        let (records, frozen) = (self.audit(), self.state.freeze().unwrap());
        frozen.write().unwrap();
        assert_eq!(self.audit(), records);
        drop(self.state.finish_flush(frozen));
        if depth >= 2 {
            let mut file = Vec::new();
            snapshot::export(&*self.engine, ClusterId(1), &mut file).unwrap();
            self.engine = Arc::new(MemoryEngine::new());
            snapshot::import(&*self.engine, snapshot::Reader::new(&file[..]).unwrap(), None)
                .unwrap();
        }
        if depth >= 1 {
            self.engine.compact().unwrap();
            self.state = State::open(Arc::clone(&self.engine), Options::default(), None).unwrap();
        }
    }
}

/// The last writer, the size of the value and the lease of each key.
type Model = BTreeMap<String, (&'static str, usize, u64)>;

/// Returns the usage of the prefixes `a/` and `a/1`, and of the user `ada`.
fn recount(model: &Model) -> [[u64; 3]; 3] {
    let mut counts = [[0; 3]; 3];
    for (key, (user, bytes, lease)) in model {
        let scopes = [(true, *lease), (key.starts_with("a/1"), *lease), (*user == "ada", 0)];
        for (count, (_, lease)) in counts.iter_mut().zip(scopes).filter(|(_, scope)| scope.0) {
            *count = [count[0] + (key.len() + bytes) as u64, count[1] + 1, count[2] + lease];
        }
    }
    counts
}

fn random_write(
    random: &mut fastrand::Rng,
    user: &'static str,
    model: &mut Model,
    is_first: bool,
) -> Write {
    let (key, lease) =
        (format!("a/{}", random.u8(..25)), u64::from(user == "root" && random.bool()));
    match (random.u8(..8), model.get_mut(&key)) {
        (0, _) if is_first => {
            model.retain(|other, _| !other.starts_with(&key));
            Write::DeleteRange { range: KeyRange::prefix(key) }
        }
        (1, Some(entry)) if is_first => {
            *entry = (user, entry.1, lease);
            Write::SetLease { key: key.into(), lease }
        }
        (2 | 3, _) => {
            model.remove(&key);
            Write::Delete { key: key.into() }
        }
        _ => {
            let bytes = random.usize(..40);
            model.insert(key.clone(), (user, bytes, lease));
            sized(&key, bytes, lease)
        }
    }
}

#[test]
fn usage_and_refusals_match_a_recount() {
    let limits = [[350, 16, 5], [170, 7, 3], [150, 7, 0]];
    let mut stores = [Store::new(), Store::new()];
    for write in [
        quota("all", Scope::Prefix("a/".into()), limits[0]),
        quota("inner", Scope::Prefix("a/1".into()), limits[1]),
        quota("ada", Scope::User(name("ada")), limits[2]),
        Write::GrantLease { lease: 1, ttl_ms: 1 << 40 },
        set(Setting::AuditKeys, "a/", 1),
        set(Setting::AuditBytes, "", 3000),
    ] {
        stores.iter_mut().for_each(|store| store.write("root", write.clone()).unwrap());
    }
    let (mut random, mut model, mut refusals) = (fastrand::Rng::with_seed(1), Model::new(), 0);
    for step in 0..1500 {
        let (user, mut next) = (["root", "ada"][random.usize(..2)], model.clone());
        let writes =
            (0..random.u8(1..4)).map(|at| random_write(&mut random, user, &mut next, at == 0));
        let (then, otherwise) =
            (writes.map(Operation::Write).collect(), vec![Operation::Write(sized("a/x", 999, 0))]);
        let write =
            Write::Transaction(Box::new(Transaction { comparisons: Vec::new(), then, otherwise }));
        let fits = recount(&next)
            .as_flattened()
            .iter()
            .zip(limits.as_flattened())
            .all(|(used, limit)| used <= limit);
        if fits {
            model = next
        } else {
            refusals += 1
        }
        for store in &mut stores {
            assert_eq!(
                store.write(user, write.clone()),
                if fits { Ok(()) } else { EXCEEDED },
                "step {step}"
            );
            assert_eq!(store.usage(), recount(&model), "step {step}");
        }
        if random.u8(..25) == 0 {
            stores[1].persist(random.u8(..3));
            assert_eq!(stores[0].audit(), stores[1].audit());
            assert_eq!(stores[0].state.hash(), stores[1].state.hash());
        }
    }
    assert!((100..1400).contains(&refusals), "{refusals}");
    let records = stores[1].audit();
    assert!(records[0].0 == 1 && records.len() < 100, "records of keys displace only each other");
}

#[test]
fn existing_keys_are_counted_in_steps_during_writes() {
    let mut store = Store::new();
    store
        .write_all("ada", (0..9000).map(|it| sized(&format!("a/{it:04}"), 4, 0)).collect())
        .unwrap();
    store.write("root", quota("q", Scope::Prefix("a/".into()), [1; 3])).unwrap();
    store.persist(2);
    assert!(store.state.quotas()[0].is_counting && store.state.needs_lease_batch(Term(1), 0));
    store
        .write_all("ada", ["a/4095", "a/4096"].map(|key| Write::Delete { key: key.into() }).into())
        .unwrap();
    store.write_all("ada", vec![sized("a/0000", 3, 0), sized("a/8999", 3, 0)]).unwrap();
    assert!(!store.state.needs_lease_batch(Term(1), 0));
    assert_eq!(store.usage(), [[89_978, 8998, 0]]);
    assert_eq!(store.write("ada", sized("a/0000", 4, 0)), EXCEEDED);
}

#[test]
fn user_at_the_lease_limit_can_refresh_a_key() {
    let mut store = Store::new();
    store.write("root", quota("q", Scope::User(name("ada")), [99, 99, 1])).unwrap();
    let with_ttl =
        |key, lease| vec![Write::GrantLease { lease, ttl_ms: 9000 }, sized(key, 1, lease)];
    store.write_all("ada", with_ttl("a/1", 1)).unwrap();
    store.persist(1);
    assert_eq!(store.write_all("ada", with_ttl("a/2", 2)), EXCEEDED);
    store.write_all("ada", with_ttl("a/1", 3)).unwrap();
    store.write("ada", Write::RevokeLease { lease: 3 }).unwrap();
    assert_eq!(store.usage(), [[0; 3]]);
}

#[test]
fn audit_records_each_change_once_until_it_is_old() {
    let mut store = Store::new();
    store
        .write_all(
            "root",
            vec![
                set(Setting::AuditKeys, "a/", 1),
                set(Setting::AuditKeys, "a/no", 0),
                set(Setting::AuditValues, "a/v", 1),
            ],
        )
        .unwrap();
    let before = store.audit().len();
    assert_eq!(store.write("ada", set(Setting::AuditKeys, "a/", 0)), DENIED);
    assert_eq!(
        store.write("ada", Write::Admin(Box::new(AdminWrite::Audit(AuditRecord::default())))),
        DENIED
    );
    let retried = Command {
        request_key: Some(RequestKey::Text("k".into())),
        ..command("ada", set(Setting::HistoryAge, "a/", 1))
    };
    (0..2).for_each(|_| drop(store.apply(retried.clone()).unwrap()));
    store
        .write_all(
            "ada",
            vec![
                Write::GrantLease { lease: 1, ttl_ms: 10 },
                sized("a/1", 1, 1),
                sized("a/no", 1, 0),
                sized("a/v", 1, 0),
            ],
        )
        .unwrap();
    store.write("root", Write::DeleteRange { range: KeyRange::prefix("a/v") }).unwrap();
    for ms in [1, 500] {
        let batch = crate::batch_at(
            ClusterVersion::LEASES,
            BatchTime { wall_ms: ms, steady_ms: ms },
            &[Command::default()],
        );
        store.state.apply(store.state.applied().next(), Term(1), batch).unwrap();
    }
    let records = store.audit();
    let seen: Vec<_> = records[before..]
        .iter()
        .map(|(_, it)| (&*it.action, it.user, it.value.is_some()))
        .collect();
    let (ada, root) = (Some(name("ada")), Some(Name::ROOT));
    assert_eq!(
        seen,
        [
            ("setting.set", ada, false),
            ("key.put", ada, false),
            ("key.put", ada, true),
            ("key.delete", root, false),
            ("key.expire", None, false)
        ]
    );
    store.write("root", set(Setting::AuditAge, "", 100)).unwrap();
    assert_eq!(store.audit().len(), 2);
}
