//! Compares the OpenAPI document with the methods and query parameters that a node accepts.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::cluster::start;

/// Returns the parameters of an operation at a place, such as `query`.
fn parameters<'a>(operation: &'a Value, place: &'a str) -> impl Iterator<Item = &'a Value> {
    operation["parameters"].as_array().unwrap().iter().filter(move |it| it["in"] == place)
}

/// Replaces the placeholders of a path by their examples.
fn example_path(path: &str, operation: &Value) -> String {
    parameters(operation, "path").fold(path.to_owned(), |path, parameter| {
        let placeholder = format!("{{{}}}", parameter["name"].as_str().unwrap());
        path.replace(&placeholder, parameter["schema"]["examples"][0].as_str().unwrap())
    })
}

#[test]
fn document_has_the_methods_and_query_parameters_of_each_path() {
    let cluster = start(1);
    let mut client = cluster.nodes()[0].client();
    let document = client.get("/openapi.json").unwrap().json().unwrap();
    let mut operations = 0;
    for (pattern, methods) in document["paths"].as_object().unwrap() {
        let methods = methods.as_object().unwrap();
        let path = example_path(pattern, methods.values().next().unwrap());
        let reply = client.request("OPTIONS", &path, &[], b"").unwrap();
        let allowed = reply.header("allow").unwrap().to_lowercase();
        let allowed = allowed.split(", ").filter(|it| !["head", "options"].contains(it));
        let described: BTreeSet<_> = methods.keys().map(String::as_str).collect();
        assert_eq!(allowed.collect::<BTreeSet<_>>(), described, "{pattern}");

        // The error for an unknown parameter lists the known ones. The console ignores its query.
        for (method, operation) in methods.iter().filter(|_| pattern != "/console/") {
            let target = format!("{path}?no_such_parameter");
            let reply = client.request(&method.to_uppercase(), &target, &[], b"").unwrap();
            let problem = reply.json().unwrap_or_default();
            assert_eq!(problem["code"], "unknown_parameter", "{method} {pattern}");
            let known = problem["hint"].as_str().unwrap().split_once(" are ");
            let known: BTreeSet<_> = known.into_iter().flat_map(|it| it.1.split(", ")).collect();
            let described = parameters(operation, "query").map(|it| it["name"].as_str().unwrap());
            // The router takes the message of a write before its handler sees the query.
            let described = described.filter(|name| *name != "message");
            assert_eq!(known, described.collect(), "{method} {pattern}");
            operations += 1;
        }
    }
    assert!(operations > 60, "the document has only {operations} operations");
}

#[test]
fn front_page_lists_the_paths_of_the_document() {
    let cluster = start(1);
    let node = &cluster.nodes()[0];
    let document = node.get("/openapi.json").unwrap().json().unwrap();
    let page = node.get("/").unwrap().text();
    // The page summarizes some paths, so only the first two segments must occur.
    for path in document["paths"].as_object().unwrap().keys() {
        let start = path.split('/').take(3).take_while(|it| !it.starts_with('{'));
        assert!(page.contains(&start.collect::<Vec<_>>().join("/")), "GET / lacks {path}");
    }
}
