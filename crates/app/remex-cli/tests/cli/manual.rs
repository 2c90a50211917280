//! The manual pages.

use crate::cli::run;

#[test]
fn every_page_has_examples_and_global_options() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().join("man/man1");
    run(&["man", "--dir", directory.to_str().unwrap()]).expect(0, "");
    for name in ["remex", "remex-serve", "remex-auth-user-remove", "remex-context-add"] {
        assert!(directory.join(format!("{name}.1")).exists(), "{name}");
    }
    for file in directory.read_dir().unwrap() {
        let page = std::fs::read_to_string(file.unwrap().path()).unwrap();
        let (options, examples) = page.split_once("\n.SH EXAMPLES\n").unwrap();
        assert!(options.contains(r"\-\-context") && examples.contains("remex "), "{page}");
    }
}
