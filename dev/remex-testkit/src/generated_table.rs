//! Tables of the reference that tests generate from the code.

use std::fs;
use std::path::Path;

/// The lines around a generated table.
const BEGIN: &str =
    "<!-- `cargo golden` generates this table from the definitions of the settings. -->\n\n";
const END: &str = "\n<!-- End of the generated table. -->\n";

/// Compares the generated table of a page with the rows, or rewrites it.
pub fn check<const N: usize>(
    page: &str,
    heading: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) {
    let mut table = format!("| {} |\n|{}\n", heading.join(" | "), "---|".repeat(N));
    table.extend(
        rows.map(|row| format!("| {} |\n", row.map(|cell| cell.replace('|', "\\|")).join(" | "))),
    );

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference").join(page);
    let text = fs::read_to_string(&path).expect("the page exists");
    let (before, rest) = text.split_once(BEGIN).expect("the page has a generated table");
    let (found, after) = rest.split_once(END).expect("the generated table has an end");
    if std::env::var_os("REMEX_GOLDEN").is_some() {
        fs::write(&path, [before, BEGIN, &table, END, after].concat())
            .expect("the page is writable");
    } else {
        assert_eq!(found, table, "the table of settings in {page} is outdated; run: cargo golden");
    }
}
