use std::fs;

use super::document;
use crate::native::routes::table::ROUTES;

#[test]
fn document_is_up_to_date() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/openapi.json");
    let (stored, generated) = (fs::read_to_string(path).unwrap(), document::text());
    if stored != generated {
        let may_write = std::env::var_os("REMEX_GOLDEN").is_some();
        assert!(may_write, "openapi.json is outdated; run: cargo golden -p remex-http --lib");
        fs::write(path, generated).unwrap();
    }
}

#[test]
fn each_operation_except_static_files_has_one_description() {
    let described = document::api().operations;
    for row in ROUTES.iter().filter(|row| !row.is_static) {
        for operation in row.operations {
            let of_path = described.iter().filter(|it| it.path == row.path.0);
            let count = of_path.filter(|it| operation.method == it.method).count();
            assert_eq!(count, 1, "descriptions of {}", operation.id);
        }
    }
}
