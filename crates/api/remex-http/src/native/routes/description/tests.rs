use std::collections::BTreeSet;
use std::fs;

use super::document;
use crate::native::routes::{auth, routes};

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

/// Removes the names of placeholders, and a slash at the end.
fn shape(path: &str) -> String {
    path.trim_end_matches('/').split(['{', '}']).step_by(2).collect::<Vec<_>>().join("{}")
}

#[test]
fn document_has_the_paths_of_the_router() {
    // Only the debug output of a router lists its paths.
    let router = format!("{:?}", routes());
    let routed = router.split('"').filter(|it| it.starts_with('/') && !it.contains("fallback"));
    let below_auth = auth::PATHS.iter().map(|(path, _)| shape(&format!("/v1/auth/{path}")));
    let mut routed: BTreeSet<_> = routed.map(shape).chain(below_auth).collect();
    routed.retain(|path| !["/v1/auth/{}", "/console/{}"].contains(&path.as_str()));
    let described: BTreeSet<_> =
        document::api().operations.iter().map(|it| shape(it.path)).collect();
    let differences: Vec<_> = routed.symmetric_difference(&described).collect();
    assert!(differences.is_empty(), "only routed or only described: {differences:?}");
}
