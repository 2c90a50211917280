//! Checks that external libraries are used only by the allowed crates.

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
        libraries: &["raft", "raft-proto", "slog"],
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
        libraries: &["lsm-tree"],
        crates: &["remex-engine"],
        allowed_in_tests: false,
        reason: "the storage library is known to remex-engine alone",
    },
    LibraryRule {
        libraries: &["rustls", "tokio-rustls", "x509-parser", "yasna"],
        crates: &["remex-tls"],
        allowed_in_tests: false,
        reason: "the TLS libraries are known to remex-tls alone",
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
            "remex-ops",
            "remex-bench",
            "remex-client",
            "remex-cli",
            "remex-testkit",
            "remex-tls",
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
        crates: &["remex-cli", "remex-sim", "remex-testkit", "xtask"],
        allowed_in_tests: true,
        reason: "a library has an error type of its own, matched exhaustively",
    },
];

/// Libraries that no dependency may use. They need more than a C compiler to build, or duplicate
/// `ring` and `rustls`.
const BANNED: &[&str] = &["aws-lc-rs", "aws-lc-sys", "native-tls", "openssl", "openssl-sys"];

/// The registry of all dependencies.
const REGISTRY: &str = "registry+https://github.com/rust-lang/crates.io-index";

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    // The check in `crates` has already reported the manifests that cannot be read.
    let (manifests, _) = manifests::read(tree);
    let mut findings = Vec::new();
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
    findings.extend(check_lock_file(tree));
    findings
}

fn check_lock_file(tree: &Tree) -> Vec<Finding> {
    let Some(text) = tree.text("Cargo.lock") else {
        return vec!["Cargo.lock: it is missing; it belongs to the repository".to_owned()];
    };
    let table: toml::Table = match text.parse() {
        Ok(table) => table,
        Err(error) => return vec![format!("Cargo.lock: {error}")],
    };
    let packages = table.get("package").and_then(toml::Value::as_array);
    let mut findings = Vec::new();
    for package in packages.into_iter().flatten() {
        let field = |name: &str| package.get(name).and_then(toml::Value::as_str);
        let name = field("name").unwrap_or_default();
        if BANNED.contains(&name) {
            findings.push(format!("Cargo.lock: {name} is banned; find who brings it in with `cargo tree -i {name}` and turn that feature off"));
        }
        if field("source").is_some_and(|source| source != REGISTRY) {
            findings.push(format!("Cargo.lock: {name} does not come from crates.io"));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(name: &str, rest: &str, lock: &str) -> Vec<Finding> {
        let manifest = format!("[package]\nname = \"{name}\"\n{rest}");
        let path = format!("crates/{name}/Cargo.toml");
        check(&Tree::of(&[(&path, &manifest), ("Cargo.lock", lock)]))
    }

    const LINTS: &str = "[lints]\nworkspace = true\n";

    #[test]
    fn library_in_forbidden_crate_is_found() {
        let raft = format!("{LINTS}[dependencies]\nraft.workspace = true");
        assert_eq!(findings("remex-consensus", &raft, ""), Vec::<Finding>::new());
        assert_eq!(findings("remex", &raft, "").len(), 1);
        let dev = format!("{LINTS}[dev-dependencies]\nraft = \"1\"\ntokio = \"1\"");
        assert_eq!(findings("remex-state", &dev, "").len(), 1);
        let tokio = format!("{LINTS}[dependencies]\ntokio = \"1\"");
        assert_eq!(findings("remex-state", &tokio, "").len(), 1);
    }

    #[test]
    fn crate_without_lints_is_found() {
        assert_eq!(findings("remex", "", "").len(), 1);
        assert_eq!(findings("remex", "[lints]\nworkspace = false", "").len(), 1);
        assert_eq!(findings("remex", "lints.workspace = true", "").len(), 1);
    }

    #[test]
    fn banned_library_and_foreign_registry_are_found() {
        let package = |name: &str, source: &str| {
            let lock = format!("[[package]]\nname = \"{name}\"\nsource = \"{source}\"\n");
            findings("remex", LINTS, &lock).len()
        };
        assert_eq!(package("bytes", REGISTRY), 0);
        assert_eq!(package("openssl-sys", REGISTRY), 1);
        assert_eq!(package("bytes", "registry+https://mirror.example/index"), 1);
        assert_eq!(package("bytes", "git+https://example.com/bytes"), 1);
    }
}
