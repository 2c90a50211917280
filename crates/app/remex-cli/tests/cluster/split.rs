//! `remex import --split`. The rules of the formats have their tests in `remex-document`.

use std::fs;

use crate::cluster::users::User;
use crate::cluster::{expect_success, run_on, start};

#[test]
fn document_arrives_in_one_revision_with_the_kinds_of_its_values() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let file = cluster.directory().join("app.yaml");
    let import = |document: &str, options: &[&str]| {
        fs::write(&file, document).unwrap();
        run_on(node, &[&["import", file.to_str().unwrap(), "--prefix", "db/"], options].concat())
    };
    let tree = || expect_success(run_on(node, &["tree", "db/db/"]));
    let first = "db: {host: a, port: '5432'}";
    assert!(import(first, &[]).stderr.contains("add --split"));
    assert!(expect_success(import(first, &["--split"])).starts_with("revision 2: 2 added"));
    assert!(expect_success(import(first, &["--split"])).starts_with("nothing to change"));

    let ambiguous = import("db: {new: 1}\ndb: 2", &["--split"]);
    assert_eq!(ambiguous.code, Some(2));
    assert!(ambiguous.stderr.contains("app.yaml: line 2, column 1: the key `db` occurs twice"));
    assert_eq!(import("# nothing", &["--split", "--prune", "--yes"]).code, Some(9));
    let second = "db: {port: 5432}";
    let preview = expect_success(import(second, &["--split", "--prune", "--dry-run"]));
    assert!(preview.contains("1 changed, 1 removed"), "{preview}");
    assert_eq!(tree(), "db/db/\n├── host = \"a\"\n└── port = \"5432\"\n");

    expect_success(import(second, &["--split", "--prune", "--yes"]));
    assert_eq!(tree(), "db/db/\n└── port = 5432\n");
}

#[test]
fn standard_input_needs_its_format() {
    let cluster = start(1);
    let user = User(&cluster.nodes()[0], "");
    assert!(user.run("import - --split", "").stderr.contains("--from env"));
    expect_success(user.run("import - --split --from properties", "a.b=1"));
    assert_eq!(expect_success(user.run("tree a/", "")), "a/\n└── b = \"1\"\n");
}
