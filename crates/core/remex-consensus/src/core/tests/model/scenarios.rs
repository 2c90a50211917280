//! The scenarios, which are the bounds of the search.
//!
//! One more input or link can multiply the states by ten. But a follower without a link never reports, so the exception in
//! rule 4 only applies if all partners have one. That is why some scenarios have two voters.

use remex_model::MemberChange::{Demote, Promote, Remove};
use remex_model::{MemberChange, NodeId};

use self::Step::{Deliver, Do, LoseMessages, Settle};
use super::host::Input::{Campaign, Change, Crash, LongTurn, Put, Read, Tick, Timeout};
use super::host::{Action, Input};

pub(super) struct Scenario {
    pub(super) name: &'static str,
    /// All nodes begin as voters. Node 1 leads term 2, and all have applied its entry 2.
    pub(super) nodes: u64,
    /// On these nodes, a sync is a step of its own. The others sync at once, so their crashes lose no entries.
    pub(super) slow_disks: &'static [u64],
    /// What happens before the search. Messages that it leaves in flight can still arrive.
    pub(super) script: &'static [Step<'static>],
    /// During the search, a message can only arrive if one of these groups has both of its nodes.
    links: &'static [&'static [u64]],
    /// Each of these happens at any moment of the search, or never.
    pub(super) budget: &'static [Action],
}

pub(super) enum Step<'a> {
    Do(u64, Input),
    Deliver {
        from: u64,
        to: u64,
    },
    /// These nodes sync and exchange messages until they are idle.
    Settle(&'a [u64]),
    LoseMessages,
}

impl Scenario {
    pub(super) fn connects(&self, from: u64, to: u64) -> bool {
        from == to || self.links.iter().any(|group| group.contains(&from) && group.contains(&to))
    }
}

const fn at(node: u64, input: Input) -> Action {
    Action { node, input }
}

const THREE_VOTERS: Scenario = Scenario {
    name: "",
    nodes: 3,
    slow_disks: &[],
    script: &[],
    links: &[&[1, 2, 3]],
    budget: &[],
};

const REMOVE_3: &[MemberChange] = &[Remove(NodeId(3))];
const DEMOTE_4_AND_5: &[MemberChange] = &[Demote(NodeId(4)), Demote(NodeId(5))];
const PROMOTE_4_AND_5: &[MemberChange] = &[Promote(NodeId(4)), Promote(NodeId(5))];

pub(super) const READS_AT_LEADER: Scenario = Scenario {
    name: "a read at the leader during a write",
    budget: &[at(1, Put), at(1, Read)],
    ..THREE_VOTERS
};

pub(super) const READ_AT_FOLLOWER: Scenario = Scenario {
    name: "both responses to a read at a follower",
    script: &[Do(1, Put)],
    budget: &[at(3, Read)],
    ..THREE_VOTERS
};

pub(super) const CRASHES: Scenario = Scenario {
    name: "a write while any node may crash",
    slow_disks: &[1, 2, 3],
    budget: &[at(1, Put), at(1, Crash), at(2, Crash), at(3, Crash)],
    ..THREE_VOTERS
};

pub(super) const OLD_ENTRY: Scenario = Scenario {
    name: "an announcement to a follower with an entry of an older term",
    slow_disks: &[1],
    // Only n1 has its entry 3. It follows n2, which has committed another one.
    script: &[
        Do(1, Put),
        Settle(&[1]),
        LoseMessages,
        Do(2, Campaign),
        Settle(&[2, 3]),
        LoseMessages,
        Do(2, Tick),
        Deliver { from: 2, to: 1 },
        Settle(&[1]),
        Deliver { from: 1, to: 2 },
    ],
    links: &[&[1, 2]],
    budget: &[at(2, Put)],
    ..THREE_VOTERS
};

pub(super) const FIVE_TO_THREE: Scenario = Scenario {
    name: "five voters become three, while the others hold an election",
    nodes: 5,
    // Only n1 knows that the joint membership is committed, so n3, n4 and n5 can elect a leader.
    script: &[
        Do(1, Change(DEMOTE_4_AND_5)),
        Deliver { from: 1, to: 2 },
        Deliver { from: 1, to: 3 },
        Deliver { from: 2, to: 1 },
        Deliver { from: 3, to: 1 },
    ],
    links: &[&[1, 2], &[3, 4, 5]],
    budget: &[at(1, Put), at(3, Campaign)],
    ..THREE_VOTERS
};

pub(super) const SYNC_AFTER_REPORT: Scenario = Scenario {
    name: "a follower syncs after its report, and the other one confirms the next round",
    slow_disks: &[2],
    script: &[
        Do(1, Put),
        Do(1, Read),
        Deliver { from: 1, to: 2 },
        Deliver { from: 2, to: 1 },
        LoseMessages,
    ],
    budget: &[at(1, Read)],
    ..THREE_VOTERS
};

pub(super) const SMALL: &[Scenario] = &[
    READS_AT_LEADER,
    READ_AT_FOLLOWER,
    CRASHES,
    OLD_ENTRY,
    FIVE_TO_THREE,
    Scenario {
        name: "reports for overlapping rounds, from a follower that crashes",
        nodes: 2,
        slow_disks: &[2],
        script: &[Do(1, Put)],
        budget: &[at(1, Read), at(1, Read), at(2, Crash)],
        ..THREE_VOTERS
    },
    SYNC_AFTER_REPORT,
    Scenario {
        name: "a follower syncs more than the leader has announced",
        slow_disks: &[1, 2],
        links: &[&[1, 2]],
        budget: &[at(1, Put), at(1, Put)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a late response to an earlier round",
        // The response to n3 is still in flight when n2 commits a write.
        script: &[Do(3, Read), Deliver { from: 3, to: 1 }, Do(1, Put), Deliver { from: 1, to: 2 }],
        links: &[&[1, 3]],
        budget: &[at(3, Read), at(3, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a late response to an earlier run",
        script: &[Do(3, Read), Deliver { from: 3, to: 1 }, Do(1, Put), Deliver { from: 1, to: 2 }],
        links: &[&[1, 3]],
        budget: &[at(3, Crash), at(3, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a forwarded write and overlapping reads",
        nodes: 2,
        budget: &[at(2, Put), at(2, Read), at(2, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "reads while an election replaces the leader",
        script: &[Do(1, Put)],
        links: &[&[1, 2], &[2, 3]],
        budget: &[at(3, Campaign), at(1, Read), at(2, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "reads at a leader that was replaced",
        script: &[Do(2, Campaign), Settle(&[2, 3]), LoseMessages],
        links: &[&[1, 3], &[2, 3]],
        budget: &[at(1, Read), at(3, Read), at(1, Tick)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a leader restarts after only a follower has committed",
        script: &[Do(1, Put), Deliver { from: 1, to: 2 }, LoseMessages],
        links: &[&[1, 3]],
        budget: &[at(1, Crash), at(1, Campaign), at(3, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "an announcement outlives its term (figure 8 of the Raft paper)",
        // n2 gets an announcement without its entries, and elects n3. Then n1 learns of the new term.
        script: &[
            Do(1, Put),
            LoseMessages,
            Do(1, Put),
            Deliver { from: 1, to: 2 },
            LoseMessages,
            Do(3, Campaign),
            Deliver { from: 3, to: 2 },
            Deliver { from: 2, to: 3 },
            LoseMessages,
            Do(1, Tick),
            Deliver { from: 1, to: 2 },
            Deliver { from: 2, to: 1 },
        ],
        links: &[&[1, 2], &[2, 3]],
        budget: &[at(1, Campaign)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a follower of five voters is no partner",
        nodes: 5,
        links: &[&[1, 2], &[3, 4, 5]],
        budget: &[at(1, Put), at(2, Read), at(3, Campaign)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a learner is no partner",
        nodes: 5,
        script: &[Do(1, Change(DEMOTE_4_AND_5)), Settle(&[1, 2, 3, 4, 5])],
        links: &[&[1, 4], &[2, 3]],
        budget: &[at(1, Put), at(4, Read), at(2, Campaign)],
        ..THREE_VOTERS
    },
];

pub(super) const LARGER: &[Scenario] = &[
    Scenario {
        name: "three voters become two",
        script: &[Do(1, Put)],
        links: &[&[1, 2]],
        budget: &[at(1, Change(REMOVE_3)), at(2, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "two reads at the leader, with reports of both followers",
        slow_disks: &[2, 3],
        script: &[Do(1, Put), Deliver { from: 1, to: 2 }, Deliver { from: 1, to: 3 }],
        budget: &[at(1, Read), at(1, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a second read at a follower, with both responses to the first",
        script: &[Do(1, Put), Do(3, Read), Deliver { from: 3, to: 1 }, Deliver { from: 1, to: 3 }],
        budget: &[at(3, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a read while the committing follower crashes",
        slow_disks: &[2],
        script: &[Do(1, Put)],
        budget: &[at(3, Read), at(2, Crash)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "two writes and a read on slow disks",
        nodes: 2,
        slow_disks: &[1, 2],
        script: &[Do(1, Put)],
        budget: &[at(1, Put), at(1, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a read while the leader and a follower crash",
        nodes: 2,
        slow_disks: &[1, 2],
        budget: &[at(1, Put), at(2, Read), at(1, Crash), at(2, Crash)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "repeated heartbeats and read requests",
        nodes: 2,
        script: &[Do(1, Put)],
        budget: &[at(1, Tick), at(2, Tick), at(2, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "several events in one turn",
        nodes: 2,
        script: &[Do(1, Put)],
        budget: &[at(1, LongTurn), at(2, LongTurn), at(1, Read), at(2, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a new term in the middle of a turn",
        script: &[Do(1, Put)],
        links: &[&[1, 2], &[2, 3]],
        budget: &[at(1, LongTurn), at(2, LongTurn), at(3, Campaign), at(1, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "an election with a pre-vote during a write",
        slow_disks: &[2],
        script: &[Do(1, Put)],
        links: &[&[1, 2], &[2, 3]],
        budget: &[at(3, Timeout), at(2, Read), at(2, Crash)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "an election on all links during a write",
        script: &[Do(1, Put)],
        budget: &[at(3, Campaign)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "two candidates during a write",
        script: &[Do(1, Put), Deliver { from: 1, to: 2 }],
        links: &[&[1, 3], &[2, 3]],
        budget: &[at(2, Campaign), at(3, Campaign)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a crash and an election on slow disks",
        slow_disks: &[1, 2, 3],
        script: &[Do(1, Put)],
        links: &[&[1, 2], &[2, 3]],
        budget: &[at(3, Campaign), at(2, Crash), at(2, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "a voter campaigns during its removal",
        script: &[Do(1, Put)],
        links: &[&[1, 2], &[2, 3]],
        budget: &[at(1, Change(REMOVE_3)), at(3, Campaign), at(1, Read)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "crashes while three voters become two",
        slow_disks: &[1, 2],
        script: &[Do(1, Put)],
        links: &[&[1, 2]],
        budget: &[at(1, Change(REMOVE_3)), at(1, Crash), at(2, Crash)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "three voters become five",
        nodes: 5,
        script: &[
            Do(1, Change(DEMOTE_4_AND_5)),
            Settle(&[1, 2, 3, 4, 5]),
            Do(1, Change(PROMOTE_4_AND_5)),
        ],
        links: &[&[1, 2], &[3, 4, 5]],
        budget: &[at(1, Put), at(2, Read), at(3, Campaign)],
        ..THREE_VOTERS
    },
    Scenario {
        name: "the first shortcuts after five voters became three",
        nodes: 5,
        // n4 and n5 have missed the whole change.
        script: &[Do(1, Change(DEMOTE_4_AND_5)), Settle(&[1, 2, 3]), LoseMessages],
        links: &[&[1, 2], &[3, 4, 5]],
        budget: &[at(1, Put), at(2, Read), at(3, Campaign), at(4, Campaign)],
        ..THREE_VOTERS
    },
];
