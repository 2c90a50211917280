//! Tests of the API of huffleraft, a Go package with a replicated store.

use crate::dialects::Sandbox;

#[path = "../../examples/huffleraft.rs"]
#[expect(dead_code, reason = "the test calls the walk, not the program's `main`")]
mod example;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn h3_h4_every_embedded_store_serves_the_requests_of_huffleraft() {
    let folder = tempfile::tempdir().unwrap();
    example::walk(folder.path()).await.unwrap();
}

#[test]
fn h1_huffleraft_has_no_command_line_and_the_hint_names_hraftd() {
    let ended = Sandbox::new().run(&["as", "huffleraft"]);
    assert_eq!(ended.code, Some(2), "{ended:?}");
    assert!(ended.stderr.contains("remex as hraftd -id node0 ./node0"), "{}", ended.stderr);
}
