//! The loads, in the order of the table and of their measurement.

/// The members that get the requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum Members {
    Leader,
    Follower,
    All,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Requests {
    /// Arguments of `remex bench`, whose clients wait for each response.
    Closed(&'static str),
    /// Arguments of `remex bench`, which sends [`RATE`] requests per second.
    Paced(&'static str),
    /// Single puts, each of which lasts until a watcher on each member has it.
    Watched,
}

#[derive(Debug)]
pub(super) struct Load {
    pub(super) label: &'static str,
    pub(super) voters: usize,
    pub(super) members: Members,
    pub(super) requests: Requests,
}

pub(super) const RATE: u64 = 600;

const PUT: Requests = Requests::Closed("put --clients 1");
const GET: Requests = Requests::Closed("get --clients 1");
const MIXED: Requests = Requests::Paced("mixed --read-ratio 0.7");
const LARGE_PUTS: Requests = Requests::Closed("put --clients 32 --value-bytes 64KiB");

pub(super) const LOADS: [Load; 14] = [
    Load::new("put at the leader", 3, Members::Leader, PUT),
    Load::new("put at a follower", 3, Members::Follower, PUT),
    Load::new("get at the leader", 3, Members::Leader, GET),
    Load::new("get at a follower", 3, Members::Follower, GET),
    Load::new("600 puts/s at the leader", 3, Members::Leader, Requests::Paced("put")),
    Load::new("600 puts/s on all members", 3, Members::All, Requests::Paced("put")),
    Load::new("600 gets/s at the leader", 3, Members::Leader, Requests::Paced("get")),
    Load::new("600 gets/s on all members", 3, Members::All, Requests::Paced("get")),
    Load::new("600 mixed/s on all members", 3, Members::All, MIXED),
    Load::new("put at the leader, to all watchers", 3, Members::Leader, Requests::Watched),
    Load::new("put at a follower, to all watchers", 3, Members::Follower, Requests::Watched),
    // This is the last load of its cluster, because it leaves large values and background work.
    Load::new("32 clients put 64 KiB", 3, Members::All, LARGE_PUTS),
    Load::new("five voters: put at a follower", 5, Members::Follower, PUT),
    Load::new("five voters: get at a follower", 5, Members::Follower, GET),
];

impl Load {
    const fn new(label: &'static str, voters: usize, members: Members, requests: Requests) -> Self {
        Self { label, voters, members, requests }
    }
}
