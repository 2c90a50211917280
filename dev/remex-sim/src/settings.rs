//! Settings of a run, chosen at random from the seed.
//!
//! Each seed disables about half of the faults and picks extreme values for the rest (swarm
//! testing, Groce and others 2012). Otherwise faults hide each other: a cluster that always crashes
//! never has a long log.

use std::time::Duration;

use remex_consensus::Config;
use remex_model::NodeId;
use remex_replica::watch;
use remex_state::Retention;

use crate::client::OpKind;
use crate::rng::{PerMyriad, Rng};

/// Defines a struct, and a function that chooses its fields at random. A field can depend on the
/// fields before it.
macro_rules! settings {
    ($(#[$attribute:meta])* $name:ident($rng:ident $(, $argument:ident: $type:ty)?) {
        $($(#[$doc:meta])* $field:ident: $kind:ty = $value:expr,)*
    }) => {
        $(#[$attribute])*
        #[derive(Clone, Debug)]
        pub(crate) struct $name { $($(#[$doc])* pub(crate) $field: $kind,)* }

        impl $name {
            pub(crate) fn random($rng: &mut Rng $(, $argument: $type)?) -> Self {
                $(let $field: $kind = $value;)*
                Self { $($field,)* }
            }
        }
    };
}

settings! {
    /// Settings of one run. Times are in microseconds unless the name has another unit.
    Settings(rng, seed: u64) {
        /// Number of nodes that create the cluster.
        initial_nodes: usize = rng.pick(&[1, 1, 3, 3, 3, 3, 3, 5]),
        /// Number of machines, including those without a node at the start.
        machines: usize = initial_nodes + rng.pick(&[0, 1, 1, 2]),
        clients: usize = rng.pick(&[1, 2, 4, 8]),
        keys: usize = rng.pick(&[1, 2, 4, 8]),
        /// Duration of the load and the random faults. Only some runs are long, because most bugs
        /// show up early.
        load_us: u64 = rng.between(4, 12) * rng.pick(&[1, 1, 1, 1, 1, 1, 1, 5]) * 1_000_000,
        /// Mean pause of a client between two operations.
        pause_us: u64 = rng.pick(&[6_000, 20_000, 50_000, 200_000]),
        /// Time limit of a node for a client request.
        client_timeout: Duration = Duration::from_millis(rng.pick(&[200, 1_000, 2_000, 5_000])),
        value_bytes_max: usize = rng.pick(&[16, 16, 200, 2_000]),
        /// Whether some writes have a request key, so that clients can retry them safely.
        request_keys: bool = rng.chance(5_000),
        /// Whether the cluster version supports leases, and a client uses them. Transactions,
        /// sessions and settings need the same cluster version.
        leases: bool = rng.chance(7_000),
        transactions: bool = leases && rng.chance(7_000),
        /// Whether clients number their writes in sessions.
        sessions: bool = leases && rng.chance(5_000),
        /// Whether clients change the limits of the history.
        changes_settings: bool = leases && rng.chance(5_000),
        /// Whether clients set the compaction mark. The choice takes no random number, so known seeds keep their runs.
        compacts: bool = leases && seed % 4 == 1,
        /// Whether clients send some conditional writes as updates or with a guard, like patches and reverts.
        updates: bool = compacts && !sessions,
        /// Whether two more clients send all kinds of operations as users. This choice takes no random number either.
        users: bool = leases && seed % 3 == 1,
        /// Whether the engines also write real files, which is slow. Only clusters with users have the version for value files.
        engine_files: bool = users && seed % 10 == 1,
        /// The kinds that these clients send in addition to writes and changes of the rules.
        user_ops: Vec<OpKind> = OpKind::ALL.iter().copied()
            .filter(|kind| users && match kind {
                OpKind::Writes => true,
                OpKind::QueueDelete | OpKind::ContinueDelete => seed.is_multiple_of(7),
                OpKind::Mirror => seed.is_multiple_of(5),
                _ => rng.chance(5_000),
            }).collect(),
        watchers: usize = rng.pick(&[0, 1, 2, 4]),
        watch: watch::Options = watch::Options {
            queue_bytes_max: rng.pick(&[1_000, 16 << 20]),
            buffer_bytes_max: rng.pick(&[500, 5_000, 64 << 10]),
            page_changes: rng.pick(&[1, 8, 64]),
            ..watch::Options::new(rng.number())
        },
        /// Mean delay until the watch hub of a node runs.
        hub_delay_us: u64 = rng.pick(&[50, 5_000, 100_000]),
        retention: Retention = Retention {
            history_bytes_max: rng.pick(&[0, 1_000, u64::MAX, u64::MAX]),
            history_age_ms: rng.pick(&[0, 1_000, 1_000_000, 1_000_000]),
            ..Retention::UNLIMITED
        },
        /// Size of the log that a node keeps for lagging followers, in bytes.
        keep_bytes: u64 = rng.pick(&[0, 0, 20_000, 200_000]),
        /// Number of parts in which a snapshot is transferred.
        snapshot_pieces: usize = rng.pick(&[1, 4, 20]),
        /// Mean time to transfer one part of a snapshot, without network latency.
        snapshot_piece_us: u64 = rng.pick(&[10, 1_000, 50_000]),
        /// Ticks after which a node saves what it knows about the disks of other members.
        save_marks_ticks: u64 = rng.pick(&[4, 10, 20]),
        /// Whether all members understand shortcuts and short retries. Those of release 0.5 do not.
        is_upgraded: bool = rng.chance(7_500),
        network: NetworkSettings = NetworkSettings::random(rng),
        disk: DiskSettings = DiskSettings::random(rng, value_bytes_max),
        /// Settings of the consensus core. The node sets `id` and `session`.
        core: Config = core_config(rng),
        faults: FaultSettings = FaultSettings::random(rng),
    }
}

settings! {
    NetworkSettings(rng) {
        latency_us: u64 = rng.pick(&[50, 200, 1_000, 10_000]),
        jitter_us: u64 = rng.pick(&[20, 500, 5_000, 60_000]),
        loss: PerMyriad = rng.pick(&[0, 0, 100, 500, 1_500, 3_000]),
        duplication: PerMyriad = rng.pick(&[0, 0, 100, 1_000]),
        replay: PerMyriad = rng.pick(&[0, 0, 20, 200]),
        /// Whether a message may overtake an earlier message on the same link.
        reordering: bool = rng.chance(5_000),
        /// Probability that a client request or its response is lost.
        client_loss: PerMyriad = rng.pick(&[0, 0, 100, 500]),
    }
}

settings! {
    DiskSettings(rng, value_bytes_max: usize) {
        sync_us: u64 = rng.pick(&[20, 300, 2_000, 20_000]),
        /// Longest time for the reads of the engine in one turn that applies entries.
        read_us_max: u64 = rng.pick(&[0, 0, 0, 500, 20_000]),
        /// Whether the driver thread syncs the log itself instead of a separate thread.
        inline_sync: bool = rng.chance(5_000),
        /// The smallest segment takes entries of up to 4 KiB. A batch of long values can be larger.
        segment_bytes: u64 = 1024 * match value_bytes_max {
            0..=1_000 => rng.pick(&[16, 16, 32, 128]),
            _ => rng.pick(&[32, 64]),
        },
        /// A node flushes its changes to the engine when they take this many bytes of memory.
        buffer_bytes: usize = rng.pick(&[1_000, 5_000, 20_000, 100_000, 32 << 20]),
        flush_us: u64 = rng.pick(&[1_000, 50_000, 500_000]),
        /// Probability of a power failure during the recovery of a node.
        power_cut_in_recovery: PerMyriad = rng.pick(&[0, 1_000, 4_000]),
    }
}

settings! {
    /// Kinds and frequency of random faults.
    FaultSettings(rng) {
        /// Mean time between two faults.
        every_us: u64 = rng.pick(&[200_000, 700_000, 2_000_000]),
        /// Mean duration of a fault that ends by itself.
        length_us: u64 = rng.pick(&[100_000, 1_000_000, 3_000_000]),
        /// Mean time until a crashed node restarts.
        down_us: u64 = rng.pick(&[20_000, 500_000, 3_000_000]),
        kinds: Vec<Fault> = Fault::ALL.iter().copied().filter(|_| rng.chance(5_000)).collect(),
        /// Probability that the machine of a newly elected leader loses power.
        power_cut_new_leader: PerMyriad = rng.pick(&[0, 0, 1_000, 4_000]),
        /// Probability that a machine loses power shortly before or after a sync.
        power_cut_at_sync: PerMyriad = rng.pick(&[0, 0, 10, 100]),
        /// Probability that a machine loses power after its node has applied a joint membership.
        power_cut_in_change: PerMyriad = rng.pick(&[0, 0, 1_000, 3_000]),
        /// Probability that a machine loses power after its node has received a part of a snapshot.
        power_cut_in_fetch: PerMyriad = rng.pick(&[0, 0, 300, 1_000]),
    }
}

listed_enum! {
    /// A kind of random fault.
    enum Fault {
        PowerCut,
        PowerCutOfAll,
        PowerCutInWriting,
        Kill,
        SyncFailure,
        DiskFull,
        OneWayCut,
        Partition,
        Pause,
        SlowDisk,
        ClockJump,
        ClockRate,
        SlowLink,
        TransferLeadership,
        /// An operator adds, removes, promotes or demotes a member.
        MembershipChange,
        /// A disk is replaced by an empty one.
        LostDisk,
        /// A disk is backed up, or replaced by an older backup.
        OldDisk,
        /// A bit of the log or the engine flips.
        BitRot,
        /// A block of the log is written to the wrong position.
        MisdirectedWrite,
        /// A node receives a false report about the disk of a member.
        FalseReport,
    }
}

fn core_config(rng: &mut Rng) -> Config {
    let message_bytes_max = rng.pick(&[0, 300, 4_000, 100_000]);
    Config {
        election_ticks: rng.pick(&[10, 20, 20]),
        heartbeat_ticks: rng.pick(&[1, 2, 2, 4]),
        retry_ticks: rng.pick(&[1, 6, 6, 12]),
        snapshot_retry_ticks: rng.pick(&[10, 20, 20]),
        entry_bytes_max: rng.pick(&[1, 100, 1_000, 3_000]),
        message_bytes_max,
        inflight_messages_max: rng.pick(&[1, 2, 8, 64]),
        // The Raft library requires that the limit for uncommitted entries allows at least one
        // message.
        uncommitted_bytes_max: rng.pick(&[500, 500, 10_000, 1_000_000]).max(message_bytes_max),
        tail_bytes_max: rng.pick(&[0, 1_000, 10_000, 1_000_000]),
        apply_entries_max: rng.pick(&[1, 8]),
        ..Config::new(NodeId(0), 0)
    }
}
