//! Seeded fuzzing with well-formed but false frames of a faulty member. `REMEX_FUZZ_SEEDS` sets the number of seeds.
//!
//! Raft cannot tolerate a member that votes twice or acts as the current leader. So the faulty member grants no votes,
//! and its messages of a leader have a false sender, a false receiver or an impossible term.

use fastrand::Rng;
use remex_consensus::{Mark, Message};
use remex_model::{Encoder, Incarnation, Index, Member, NodeId, Term};
use remex_replica::{Stamp, Vitals};
use remex_testkit::embedded::Cluster;

use super::authentication::identity;
use super::false_reports::{ASK, connect, connect_as, handshake, receive, send};
use super::{put, value};

struct Fuzzer {
    random: Rng,
    cluster: u64,
    /// The faulty member, the receiver, and the third member.
    ids: [u64; 3],
    term: u64,
    last: u64,
}

impl Fuzzer {
    fn pick(&mut self, numbers: &[u64]) -> u64 {
        numbers[self.random.usize(..numbers.len())]
    }

    fn number(&mut self) -> u64 {
        let Self { term, last, .. } = *self;
        self.pick(&[0, 1, term, last - 1, last, last + 1, 1 << 32, 1 << 62, u64::MAX - 1, u64::MAX])
    }

    fn id(&mut self) -> u64 {
        self.pick(&[self.ids[0], self.ids[1], self.ids[2], 0, u64::MAX])
    }

    fn raft_message(&mut self) -> Vec<u8> {
        let kind = [1, 2, 2, 2, 3, 4, 5, 6, 6, 7, 8, 10, 11][self.random.usize(..13)];
        let honest = [self.ids[0], self.ids[1]];
        let ends = if self.random.u8(..4) == 0 { [self.id(), self.id()] } else { honest };
        let term = match [1, 5, 10, 11].contains(&kind) && ends == honest {
            true => self.pick(&[0, self.term - 1, 1 << 62]),
            false => self.pick(&[0, self.term - 1, self.term, self.term, self.term, 1 << 62]),
        };
        let mut out = vec![1, kind];
        let mut encoder = Encoder::new(&mut out);
        ends.into_iter().chain([term]).for_each(|number| encoder.u64(number));
        (0..4).for_each(|_| encoder.u64(self.number()));
        encoder.bool([4, 8].contains(&kind) || self.random.bool());
        encoder.u64(self.number());
        encoder.bytes(&self.number().to_le_bytes()[..self.random.usize(..3) * 4]);
        encoder.count(0);
        out
    }

    fn vitals(&mut self) -> Vitals {
        let [sent_us, echo_us, held_us, index, term, hash] = [(); 6].map(|()| self.number());
        let mark = Mark { term: Term(term), index: Index(index) };
        Vitals {
            leads: self.random.bool(),
            stamp: Stamp { sent_us, echo_us, held_us },
            checkpoint: Some((Index(index), hash)),
            marks: [(NodeId(self.id()), mark)].into_iter().collect(),
            run_ids: vec![(NodeId(self.id()), self.number())],
            ..Vitals::default()
        }
    }

    /// Returns `None` for a frame that is not well-formed, because such a frame would only close the connection.
    fn frame(&mut self) -> Option<Vec<u8>> {
        let [run_id, batch, number] = [(); 3].map(|()| self.number());
        let mut out = Vec::new();
        match self.random.u8(..16) {
            0 => self.vitals().encode(&mut out),
            1 => Message::Forward { run_id, batch, term: Term(self.term), commands: Vec::new() }
                .encode(&mut out),
            2 => Message::ForwardRefused { run_id, batch }.encode(&mut out),
            3 => Message::ReadRequest {
                run_id,
                context: batch,
                term: self.random.bool().then_some(Term(self.term)),
            }
            .encode(&mut out),
            4 => Message::ReadResponse { run_id, context: batch, index: Index(number) }
                .encode(&mut out),
            5 => Message::Synced { term: Term(self.term), index: Index(number) }.encode(&mut out),
            _ => {
                return Some(self.raft_message())
                    .filter(|it| Message::decode(it.clone().into()).is_ok());
            }
        }
        Some(out)
    }

    fn request(&mut self, sender: &Member) -> Vec<u8> {
        let kind = [0, 1, 2, 3, 5, 6, 8, 9, 10, 11, 12][self.random.usize(..11)];
        let mut out = vec![kind];
        let mut encoder = Encoder::new(&mut out);
        if ![0, 8].contains(&kind) {
            encoder.u64(self.pick(&[self.cluster, self.cluster, 0, u64::MAX]));
        }
        match kind {
            1 | 3 => {
                encoder.count(1);
                sender.encode(&mut encoder);
            }
            6 => {
                encoder.bool(true);
                encoder.u8(self.random.u8(1..=3));
                encoder.bytes(b"n1");
            }
            9 | 11 => encoder.u64(self.id()),
            12 => encoder.u32(u32::MAX),
            _ => {}
        }
        out
    }

    async fn attack(&mut self, address: &str, faulty: &Member) {
        let mut stream = connect_as(address, self.cluster, faulty).await;
        // The node closes the connection after the last frame, which has an unknown type.
        for frame in (0..2000).filter_map(|_| self.frame()).chain([vec![0xff]]) {
            send(&mut stream, &frame).await;
        }
        assert_eq!(receive(&mut stream).await, None);
        for _ in 0..20 {
            let (id, incarnation) = (NodeId(self.id().max(1)), Incarnation(self.number()));
            let sender = Member { id, incarnation, ..faulty.clone() };
            let (mut stream, _) = connect(address, &handshake(ASK, self.cluster, &sender)).await;
            send(&mut stream, &self.request(&sender)).await;
            receive(&mut stream).await.expect("a response");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_keeps_members_and_data_after_false_frames() {
    let seeds = std::env::var("REMEX_FUZZ_SEEDS").map_or(8, |text| text.parse().unwrap());
    let trio = ["n1", "n2", "n3"];
    let mut cluster = Cluster::founded(&trio).await;
    let (id, faulty) = identity(&cluster, "n3");
    let [n1, n2, n3] = trio.map(|name| identity(&cluster, name).1.id.get());
    cluster.stop("n3").await;
    for seed in 0..seeds {
        for (name, ids) in [("n1", [n3, n1, n2]), ("n2", [n3, n2, n1])] {
            put(&cluster.service(name), &format!("{seed}"), name).await;
            let status = cluster.node(name).admin().status();
            let (term, last) = (status.term.get(), status.log.last_index.get());
            let mut fuzzer = Fuzzer { random: Rng::with_seed(seed), cluster: id, ids, term, last };
            fuzzer.attack(&cluster.address(name), &faulty).await;
        }
    }
    for (name, id) in [("n1", n1), ("n2", n2)] {
        for seed in 0..seeds {
            assert_eq!(
                value(&cluster.service(name), &format!("{seed}")).await.as_deref(),
                Some("n2")
            );
        }
        assert_eq!(identity(&cluster, name).1.id.get(), id, "{name} has rejoined");
        cluster.until_voters(name, &trio).await;
    }
}
