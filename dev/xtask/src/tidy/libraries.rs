//! Checks that external libraries are used only by the allowed crates.
//!
//! `deny.toml` has the rules that also hold for the dependencies of libraries.

use super::{Finding, Tree, manifests};

/// Libraries that only some crates may use.
struct LibraryRule {
    libraries: &'static [&'static str],
    crates: &'static [&'static str],
    allowed_in_tests: bool,
    reason: &'static str,
}

const LIBRARY_RULES: &[LibraryRule] = &[
    LibraryRule {
        libraries: &["raft-proto", "slog"],
        crates: &["remex-consensus"],
        allowed_in_tests: false,
        reason: "the Raft library is known to remex-consensus alone",
    },
    LibraryRule {
        libraries: &["protobuf"],
        crates: &["raft-proto"],
        allowed_in_tests: false,
        reason: "only the messages of the Raft library have a protobuf encoding",
    },
    LibraryRule {
        libraries: &["rustls", "tokio-rustls", "x509-parser"],
        crates: &["remex-tls"],
        allowed_in_tests: false,
        reason: "the TLS libraries are known to remex-tls alone",
    },
    LibraryRule {
        libraries: &["yasna"],
        crates: &["remex-tls", "remex-fuzz"],
        allowed_in_tests: false,
        reason: "remex-tls alone reads DER, and the fuzzer signs its certificates again",
    },
    LibraryRule {
        libraries: &["rcgen"],
        crates: &["remex-tls"],
        allowed_in_tests: true,
        reason: "remex-tls alone creates certificates; tests may imitate those of other tools",
    },
    LibraryRule {
        libraries: &["tokio"],
        crates: &[
            "remex",
            "remex-server",
            "remex-http",
            "remex-dialects",
            "remex-etcd",
            "remex-kube",
            "remex-migrate",
            "remex-ops",
            "remex-bench",
            "remex-client",
            "remex-cli",
            "remex-daemon",
            "remex-testkit",
            "remex-tls",
            "comparison",
        ],
        allowed_in_tests: true,
        reason: "log, state, engine and consensus are synchronous, so that they can be simulated",
    },
    LibraryRule {
        libraries: &["axum"],
        crates: &["remex-server", "remex-http", "remex-dialects", "remex-etcd"],
        allowed_in_tests: true,
        reason: "the node knows nothing of HTTP",
    },
    LibraryRule {
        libraries: &["object_store", "reqwest"],
        crates: &["remex-cli"],
        allowed_in_tests: false,
        reason: "S3 is a feature of the program, so that the libraries build without it",
    },
    LibraryRule {
        libraries: &["anyhow"],
        crates: &["remex-cli", "remex-fuzz", "remex-sim", "remex-testkit", "comparison", "xtask"],
        allowed_in_tests: true,
        reason: "a library has an error type of its own, matched exhaustively",
    },
];

/// Only this folder may name the storage library, whose hidden items can change in any release.
const STORAGE_MODULE: &str = "crates/core/remex-engine/src/lsm/library/";

fn check_storage_module(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (path, text) in tree.files_ending(".rs") {
        let is_outside = path.starts_with("crates/") && !path.starts_with(STORAGE_MODULE);
        if is_outside && text.contains("lsm_tree") {
            findings.push(format!("{path}: it names lsm_tree; add a wrapper to {STORAGE_MODULE}"));
        }
    }
    findings
}

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    // The check in `crates` has already reported the manifests that cannot be read.
    let (manifests, _) = manifests::read(tree);
    let mut findings = check_storage_module(tree);
    for (name, manifest) in &manifests {
        let path = &manifest.path;
        if !manifest.inherits_lints {
            findings.push(format!("{path}: it must say `lints.workspace = true`"));
        }
        for rule in LIBRARY_RULES.iter().filter(|rule| !rule.crates.contains(&name.as_str())) {
            let is_used = |library: &&&str| {
                manifest.normal.contains(**library)
                    || (manifest.dev.contains(**library) && !rule.allowed_in_tests)
            };
            for library in rule.libraries.iter().filter(is_used) {
                findings.push(format!("{path}: depends on {library}, but {}", rule.reason));
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(name: &str, rest: &str) -> Vec<Finding> {
        let manifest = format!("[package]\nname = \"{name}\"\n{rest}");
        let path = format!("crates/{name}/Cargo.toml");
        check(&Tree::of(&[(&path, &manifest)]))
    }

    const LINTS: &str = "[lints]\nworkspace = true\n";

    #[test]
    fn library_in_forbidden_crate_is_found() {
        let raft = format!("{LINTS}[dependencies]\nraft-proto.workspace = true");
        assert_eq!(findings("remex-consensus", &raft), Vec::<Finding>::new());
        assert_eq!(findings("remex", &raft).len(), 1);
        let dev = format!("{LINTS}[dev-dependencies]\nraft-proto = \"1\"\ntokio = \"1\"");
        assert_eq!(findings("remex-state", &dev).len(), 1);
        let tokio = format!("{LINTS}[dependencies]\ntokio = \"1\"");
        assert_eq!(findings("remex-state", &tokio).len(), 1);
    }

    #[test]
    fn storage_library_outside_of_its_module_is_found() {
        for (file, count) in [("library/table.rs", 0), ("view.rs", 1)] {
            let path = format!("crates/core/remex-engine/src/lsm/{file}");
            assert_eq!(check(&Tree::of(&[(&path, "use lsm_tree::Table;")])).len(), count);
        }
    }

    #[test]
    fn crate_without_lints_is_found() {
        assert_eq!(findings("remex", "").len(), 1);
        assert_eq!(findings("remex", "[lints]\nworkspace = false").len(), 1);
        assert_eq!(findings("remex", "lints.workspace = true").len(), 1);
    }
}
