//! The targets. `cargo xtask fuzz` takes their names from the files in this folder.

mod bbolt;
mod certificates;
mod etcd_log;
mod grpc;
mod kubernetes;
mod log;
mod peer;
mod snapshot;

use crate::Target;

const ALL: &[(&str, Target)] = &[
    ("bbolt", Target { run: bbolt::run, seeds: bbolt::seeds }),
    ("certificates", Target { run: certificates::run, seeds: certificates::seeds }),
    ("etcd_log", Target { run: etcd_log::run, seeds: etcd_log::seeds }),
    ("grpc", Target { run: grpc::run, seeds: grpc::seeds }),
    ("kubernetes", Target { run: kubernetes::run, seeds: kubernetes::seeds }),
    ("log", Target { run: log::run, seeds: log::seeds }),
    ("peer", Target { run: peer::run, seeds: peer::seeds }),
    ("snapshot", Target { run: snapshot::run, seeds: snapshot::seeds }),
];

pub(crate) fn find(name: &str) -> Option<Target> {
    ALL.iter().find(|(known, _)| *known == name).map(|(_, target)| *target)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A target with a wrong checksum would still run, but test almost nothing.
    #[test]
    fn parsers_accept_all_seeds() {
        for (name, target) in ALL.iter().filter(|(name, _)| *name != "certificates") {
            let seeds = (target.seeds)().unwrap();
            assert!(!seeds.is_empty(), "{name}");
            for (number, seed) in seeds.iter().enumerate() {
                let result = (target.run)(seed);
                assert!(result.is_ok(), "seed {number} of {name}: {result:?}");
            }
        }
    }

    #[test]
    #[ignore = "needs openssl"]
    fn chains_are_accepted_with_new_signatures() {
        // All cases would take half a minute.
        let seeds = certificates::create_chains(10).unwrap();
        let accepted = seeds.iter().filter(|seed| certificates::run(seed).is_ok()).count();
        // Many of the chains break a rule on purpose.
        assert!(accepted > seeds.len() / 4, "{accepted} of {}", seeds.len());
    }
}
