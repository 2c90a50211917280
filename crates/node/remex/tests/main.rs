//! Tests of nodes in one process: through the embedding API, and through the interfaces that a server uses.

mod embed;
mod nodes;
