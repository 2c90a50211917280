//! Large values on disk. `random` compares the reads of such a state with the model.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use fastrand::Rng;
use remex_engine::{Engine, LsmEngine, LsmOptions};
use remex_model::{
    ClusterId, ClusterVersion, MemberChange, Membership, MembershipChange, ProposalId, Revision,
    Term,
};
use remex_state::{Options, State, snapshot};

use crate::forget::forget;
use crate::history::apply_at;
use crate::listing::put;
use crate::member;

pub(crate) fn open(directory: &Path) -> Arc<LsmEngine> {
    Arc::new(LsmEngine::open(directory, LsmOptions::default()).unwrap())
}

pub(crate) fn raise(state: &mut State<LsmEngine>, version: ClusterVersion) {
    let (id, changes) = (ProposalId::new(1, 1), vec![MemberChange::RaiseVersion(version)]);
    let payload = MembershipChange { id, changes }.encode().into();
    state.apply_membership(state.applied().next(), Term(1), payload).unwrap().accepted.unwrap();
}

fn value(seed: u64) -> String {
    let mut rng = Rng::with_seed(seed);
    std::iter::repeat_with(|| rng.alphanumeric()).take(4096).collect()
}

/// Returns how often the value files contain each of the first values.
#[expect(clippy::disallowed_methods, reason = "the test examines the files of the engine")]
fn copies(directory: &Path) -> [usize; 4] {
    let files = fs::read_dir(directory.join("values")).into_iter().flatten();
    let bytes: Vec<u8> = files.flat_map(|it| fs::read(it.unwrap().path()).unwrap()).collect();
    let count =
        |value: String| bytes.windows(32).filter(|it| **it == value.as_bytes()[..32]).count();
    [0, 1, 2, 3].map(value).map(count)
}

fn copies_after_import(engine: &LsmEngine) -> [usize; 4] {
    let (directory, mut file) = (tempfile::tempdir().unwrap(), Vec::new());
    snapshot::export(engine, ClusterId(1), &mut file).unwrap();
    snapshot::import(&*open(directory.path()), snapshot::Reader::new(&file[..]).unwrap(), None)
        .unwrap();
    copies(directory.path())
}

#[test]
fn values_are_stored_once_from_their_cluster_version_on_until_they_are_erased() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, members) = (open(directory.path()), Membership::initial([member(1)]));
    let mut state = State::open(Arc::clone(&engine), Options::default(), Some(members)).unwrap();
    let write = |state: &mut State<LsmEngine>, seed| {
        apply_at(state, 1, [put("a", &value(seed)), put("b", "small")]);
        state.flush().unwrap();
    };
    raise(&mut state, ClusterVersion::BACKUPS);
    (0..2).for_each(|seed| write(&mut state, seed));
    assert_eq!([copies(directory.path()), copies_after_import(&engine)], [[0; 4]; 2]);
    assert_eq!(state.written_bytes(), 2 * (1 + 4096 + 1 + 5));

    raise(&mut state, ClusterVersion::VALUE_FILES);
    (2..4).for_each(|seed| write(&mut state, seed));
    assert_eq!([copies(directory.path()), copies_after_import(&engine)], [[0, 1, 1, 1], [1; 4]]);
    for seed in 0..4 {
        let found = state.get(&"a".into(), Some(Revision(2 + 2 * seed))).unwrap().record.unwrap();
        assert_eq!(found.value.bytes, value(seed));
    }

    forget(&mut state, "a");
    state.flush().unwrap();
    engine.compact().unwrap();
    assert_eq!(copies(directory.path()), [0, 0, 0, 1]);
}

#[test]
fn restored_store_rewinds_to_a_large_value_and_keeps_the_undone_one() {
    let [source, target] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (engine, members) = (open(source.path()), Membership::initial([member(1)]));
    let mut state = State::open(Arc::clone(&engine), Options::default(), Some(members)).unwrap();
    raise(&mut state, ClusterVersion::VALUE_FILES);
    for seed in 0..2 {
        apply_at(&mut state, 1, [put("a", &value(seed))]);
        state.flush().unwrap();
    }
    let (restored, mut file) = (open(target.path()), Vec::new());
    snapshot::export(&*engine, ClusterId(1), &mut file).unwrap();
    let members = Some(Membership::initial([member(2)]));
    snapshot::import(&*restored, snapshot::Reader::new(&file[..]).unwrap(), members).unwrap();

    let mut state = crate::history::open(&restored);
    state.skip_revisions(Revision(100)).unwrap();
    assert_eq!(state.rewind(Revision(2)).unwrap().keys, 1);
    restored.compact().unwrap();
    assert_eq!(copies(target.path()), [2, 1, 0, 0]);
    let state = crate::history::open(&restored);
    for (revision, seed) in [(2, 0), (3, 1), (100, 1), (101, 0)] {
        let found = state.get(&"a".into(), Some(Revision(revision))).unwrap().record.unwrap();
        assert_eq!(found.value.bytes, value(seed), "{revision}");
    }
}
