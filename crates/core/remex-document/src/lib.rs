//! Reads, writes and checks documents of configuration.
