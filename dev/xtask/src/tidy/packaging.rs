//! Checks that the packaging files match the program: versions, settings and valid YAML.
//!
//! Templates of the Helm chart become YAML only when Helm renders them. `cargo xtask packages`
//! checks them.

use yaml_rust2::YamlLoader;

use super::{Finding, Tree};

/// Packaging files. They may use only existing settings of `remex`.
const PACKAGES: &[&str] = &["deploy/", "Dockerfile", "compose.yaml"];
/// The page with the generated table of all settings of `remex serve`.
const REFERENCE: &str = "docs/reference/cli.md";
/// Environment variables of the program and its build that are not settings of the server.
const OTHER_VARIABLES: &[&str] =
    &["REMEX_COMMIT", "REMEX_CONFIG", "REMEX_ENDPOINTS", "REMEX_OUTPUT"];
/// The manifest with the version of the program.
const PROGRAM: &str = "crates/app/remex-cli/Cargo.toml";
/// Texts that the version of the program must follow in the packaging files.
const VERSIONS: &[(&str, &str)] = &[
    ("Dockerfile", "ARG VERSION="),
    ("compose.yaml", "image: remex:"),
    ("raft-k8s-deploy.yaml", "image: remex:"),
    ("deploy/kubernetes/extra/backup.yaml", "image: remex:"),
    ("deploy/kubernetes/extra/restore.yaml", "image: remex:"),
    ("deploy/kubernetes/kustomization.yaml", "newTag: "),
    ("deploy/helm/remex/Chart.yaml", "appVersion: "),
    ("deploy/helm/remex/Chart.yaml", "version: "),
];

pub(super) fn check(tree: &Tree) -> Vec<Finding> {
    let mut findings = Vec::new();
    check_versions(tree, &mut findings);
    let packaged = |path: &str| PACKAGES.iter().any(|package| path.starts_with(package));
    let settings = settings(tree);
    for (path, text) in tree.files().filter(|(path, _)| packaged(path)) {
        for (number, line) in text.lines().enumerate() {
            for name in variables(line).filter(|name| !is_known(name, &settings)) {
                findings.push(format!("{path}:{}: {name} is no setting", number + 1));
            }
        }
        let is_yaml = path.ends_with(".yaml") && !path.contains("/templates/");
        if let Some(error) = is_yaml.then(|| YamlLoader::load_from_str(text).err()).flatten() {
            findings.push(format!("{path}: {error}"));
        }
        if path.ends_with(".toml") {
            check_keys(path, text, &settings, &mut findings);
        }
    }
    findings
}

fn check_versions(tree: &Tree, findings: &mut Vec<Finding>) {
    let field = |manifest: &str, name: &str| {
        let begin = format!("{name} = \"");
        tree.text(manifest)?.lines().find_map(|line| line.strip_prefix(&begin)?.strip_suffix('"'))
    };
    let expected = VERSIONS.iter().map(|&(path, begin)| (path, begin, field(PROGRAM, "version")));
    let rust = [("Dockerfile", "ARG RUST_VERSION=", field("Cargo.toml", "rust-version"))];
    for (path, begin, version) in expected.chain(rust) {
        // The unit tests of this check have only some of the packaging files.
        let (Some(text), Some(version)) = (tree.text(path), version) else { continue };
        let found = text.lines().find_map(|line| line.trim_start().strip_prefix(begin));
        if found != Some(version) {
            findings.push(format!("{path}: `{begin}` is not followed by {version}"));
        }
    }
}

/// Returns the names of all settings of `remex serve`, from the first column of their table.
fn settings(tree: &Tree) -> Vec<&str> {
    let lines = tree.text(REFERENCE).unwrap_or_default().lines();
    let table = lines.skip_while(|line| !line.starts_with("| setting |"));
    let rows = table.take_while(|line| line.starts_with('|'));
    rows.filter_map(|row| Some(row.strip_prefix("| `")?.split_once('`')?.0)).collect()
}

/// Returns the words of a line that start with `REMEX_`.
fn variables(line: &str) -> impl Iterator<Item = &str> {
    let is_part = |c: char| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_';
    let words = line.split(move |c: char| !is_part(c));
    words.filter(|word| word.starts_with("REMEX_") && word.len() > "REMEX_".len())
}

fn is_known(variable: &str, settings: &[&str]) -> bool {
    let name = variable.trim_start_matches("REMEX_").to_ascii_lowercase().replace('_', "-");
    // Kubernetes sets this variable for a service with the name `remex`.
    let is_link = variable == "REMEX_PORT";
    is_link || OTHER_VARIABLES.contains(&variable) || settings.contains(&name.as_str())
}

fn check_keys(path: &str, text: &str, settings: &[&str], findings: &mut Vec<Finding>) {
    match text.parse::<toml::Table>() {
        Ok(table) => {
            let strangers = table.keys().filter(|key| !settings.contains(&key.as_str()));
            findings.extend(strangers.map(|key| format!("{path}: {key} is no setting")));
        }
        Err(error) => findings.push(format!("{path}: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIST: (&str, &str) = (
        REFERENCE,
        "| `lissten` |\n\n| setting | default |\n|---|---|\n| `data-dir` | `.` |\n| `join` | |\n\n| `datadir` |",
    );

    fn found(path: &str, text: &str) -> Vec<Finding> {
        check(&Tree::of(&[LIST, (path, text)]))
    }

    #[test]
    fn unknown_settings_are_found() {
        assert_eq!(found("Dockerfile", "ENV REMEX_DATA_DIR=/x REMEX_JOIN=a"), [""; 0]);
        let findings = found("compose.yaml", "a: 1\nb: REMEX_DATADIR");
        assert_eq!(findings, ["compose.yaml:2: REMEX_DATADIR is no setting"]);
        let findings = found("deploy/systemd/remex.toml", "data-dir = 'x'\njoin = []\nlissten = 1");
        assert_eq!(findings, ["deploy/systemd/remex.toml: lissten is no setting"]);
        assert_eq!(found("deploy/a.yaml", "a: [").len(), 1);
        assert_eq!(found("deploy/helm/remex/templates/a.yaml", "a: [").len(), 0);
    }

    #[test]
    fn wrong_versions_are_found() {
        let program = (PROGRAM, "version = \"1.2.3\"\n");
        let manifest = ("Cargo.toml", "version = \"0.1.0\"\nrust-version = \"1.95\"\n");
        let check = |text| check(&Tree::of(&[LIST, program, manifest, ("Dockerfile", text)])).len();
        assert_eq!(check("ARG RUST_VERSION=1.95\nARG VERSION=1.2.3"), 0);
        assert_eq!(check("ARG RUST_VERSION=1.94\nARG VERSION=1.2.3"), 1);
        assert_eq!(check("ARG VERSION=1.2.4"), 2);
    }
}
