//! Generates the OpenAPI document. Only tests compile this module, so the program contains just the result: the file
//! `openapi.json` of this crate. After a change of the API, describe it here and run `cargo golden -p remex-http`.
//!
//! | part of the document | source |
//! |---|---|
//! | paths, methods, and the operations without credentials | the table of routes |
//! | the parameters and responses of each operation | the files of this folder that are named after a topic, such as `keys` |
//! | schemas | the types of the bodies, with their documentation |
//! | the status of each error | the conversion of an error to a `Problem` |
//!
//! The test `cluster::openapi` of `remex-cli` compares the query parameters with a running node, and the acceptance test
//! `schemathesis` compares the responses.

mod backups;
mod cluster;
mod coordination;
mod document;
mod history;
mod keys;
mod kube;
mod monitoring;
mod operation;
mod parameters;
mod schemas;
mod security;
mod tests;
mod transfer;
