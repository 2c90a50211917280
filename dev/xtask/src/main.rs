//! Command line of `cargo xtask`.

use std::env;

use anyhow::bail;
use xtask::{commands, dist, freeze, fuzz, kube_schema, long_tests, nightly, packages};

const USAGE: &str = "usage: cargo xtask COMMAND
  verify [--no-test]    check format, repository rules, clippy, tests and rustdoc; changes no files
  fix-all               apply the automatic fixes of clippy and rustfmt
  golden [ARGS]         rewrite the expected output of golden tests; review the diff
  sim SEED              replay one seed in the simulator
  sim --seeds N         run N seeds in the simulator; accepts all its options
  throughput [ARGS]     measure Remex beside etcd, and write the figures of docs/performance.md; --help lists the options
  soak [ARGS]           run an hour of mixed load with killed nodes, and draw memory, disk, open files and p99; see --help
  range-delete [ARGS]   measure the latency of puts while many keys are deleted (--keys N)
  nightly [--short] [STEP...]  run the checks that are too slow for CI; see docs/explanation/testing.md
  fuzz [--seconds N] [TARGET...]  fuzz the parsers, each for ten minutes; needs a C++ compiler and openssl
  fuzz --replay TARGET FILE  run one input that the fuzzer has saved
  crash [TEST] [ARGS]   run fault injection tests; see docs/explanation/testing.md
  acceptance [NAME...]  run the acceptance tests (--store remex|etcd, --program PATH, --timed, --fuzz S, --runs N, --jobs N),
                        and the Rust tests that need root or other programs (--seed N, --operations N)
  upgrade COMMIT        upgrade a cluster from an earlier commit under load, and downgrade it
  build-commit COMMIT   only build the program that `upgrade` needs
  dist [--program PATH] [--output DIR]  build a Debian package and a tar archive in target/packages;
                        for ARM, add --target aarch64-unknown-linux-gnu
  freeze PART RELEASE [FROM]  record the `api`, `programs` or `data` of a release for the tests
  kube-schema PROGRAM   regenerate the table of the fields of Kubernetes objects from a kube-apiserver for Linux
  mutations [N [SEEDS]] delete N random statements of the replica, and count how many the simulator notices
  packages              check the files in deploy with helm, kubectl, hadolint and other tools
  rehearse [PART] [--binary F]  run the pods of the `manifests` and of the `chart` as local processes; needs Linux and root
  tidy                  check the rules of this repository";

fn main() -> anyhow::Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["verify"] => commands::verify(true),
        ["verify", "--no-test"] => commands::verify(false),
        ["fix-all"] => commands::fix_all(),
        ["golden", rest @ ..] => commands::golden(rest),
        ["sim", rest @ ..] if !rest.is_empty() => commands::sim(rest),
        ["throughput", rest @ ..] => commands::benchmark("comparison", rest),
        ["soak", ..] => commands::benchmark("comparison", &arguments),
        ["range-delete", rest @ ..] => commands::benchmark("range_delete", rest),
        ["fuzz", rest @ ..] => fuzz::run(rest),
        ["crash", rest @ ..] => long_tests::crash(rest),
        ["acceptance", rest @ ..] => long_tests::acceptance(rest),
        ["upgrade", commit] => long_tests::upgrade(commit),
        ["build-commit", commit] => long_tests::build_commit(commit).map(drop),
        ["dist", rest @ ..] => dist::run(rest),
        ["nightly", rest @ ..] => nightly::run_steps(rest),
        ["freeze", part, release] => freeze::run(part, release, None),
        ["freeze", part, release, from] => freeze::run(part, release, Some(from)),
        ["kube-schema", program] => kube_schema::generate(&commands::root(), program),
        ["mutations"] => commands::mutations("100", "2000"),
        ["mutations", count] => commands::mutations(count, "2000"),
        ["mutations", count, seeds] => commands::mutations(count, seeds),
        ["packages"] => packages::check(&commands::root()),
        ["rehearse", rest @ ..] => commands::rehearse(rest),
        ["tidy"] => commands::tidy(),
        _ => bail!("{USAGE}"),
    }
}
