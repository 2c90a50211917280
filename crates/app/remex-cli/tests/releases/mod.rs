//! The promises to the users of each release: their programs compile, and their data opens whole.
//!
//! Each release has a folder with the name of its commit: `e368541c` is 0.1, `8e65259d` is 0.2, `172ec683` is 0.3,
//! `a592fc25` is 0.4, `3974b372` is 0.5, and `93c839ed` is 0.6. `cargo xtask freeze` has written these files:
//!
//! | file | content |
//! |---|---|
//! | `api.rs` | a use of every public item, with its fields, variants and signature |
//! | `programs.rs` | the examples, and the programs in documents and comments |
//! | `directory.hex`, `backup.snapshot` | the data directory of a killed node, and a snapshot of it |
//! | `remex-*.snapshot`, `etcdctl.snapshot` | its backup, and its file of `etcdctl snapshot save` |
//! | `responses.ndjson` | requests, and what the release responded before it was killed |
//! | `adopted.hex`, `adopted.ndjson` | a directory of etcd that the release has adopted, and its responses |
//!
//! From 0.4 on, `api.rs` and `programs.rs` have only what is new in their release.
//!
//! If one of these files no longer compiles or opens, fix the product and not the file. The only
//! edits are the steps of docs/how-to/upgrade.md in `e368541c`: `programs.rs` marks each of them,
//! and `api.rs` lacks the items that they replace, and the crate `remex-http`.
//!
//! Of `e61fdbbc`, only the data is promised. Its server never raises the cluster version, so an
//! embedded node of that commit wrote with `Batch::if_value` before each of the two parts.

mod data;

/// Puts each item into its own scope, in which all names of a crate are imported.
macro_rules! uses {
    ($library:ident; $($item:item)*) => {
        const _: () = {
            use ::$library::*;
            $(const _: () = { $item };)*
        };
    };
}

#[expect(clippy::allow_attributes, reason = "`expect` cannot cover all warnings")]
#[allow(
    warnings,
    clippy::all,
    clippy::restriction,
    reason = "frozen code, which only has to compile"
)]
mod e368541c {
    include!("e368541c/api.rs");
    include!("e368541c/programs.rs");
}

#[expect(clippy::allow_attributes, reason = "`expect` cannot cover all warnings")]
#[allow(
    warnings,
    clippy::all,
    clippy::restriction,
    reason = "frozen code, which only has to compile"
)]
mod _8e65259d {
    include!("8e65259d/api.rs");
    include!("8e65259d/programs.rs");
}

#[expect(clippy::allow_attributes, reason = "`expect` cannot cover all warnings")]
#[allow(
    warnings,
    clippy::all,
    clippy::restriction,
    reason = "frozen code, which only has to compile"
)]
mod _172ec683 {
    include!("172ec683/api.rs");
    include!("172ec683/programs.rs");
}

#[expect(clippy::allow_attributes, reason = "`expect` cannot cover all warnings")]
#[allow(
    warnings,
    clippy::all,
    clippy::restriction,
    reason = "frozen code, which only has to compile"
)]
mod _a592fc25 {
    include!("a592fc25/api.rs");
    include!("a592fc25/programs.rs");
}

#[expect(clippy::allow_attributes, reason = "`expect` cannot cover all warnings")]
#[allow(
    warnings,
    clippy::all,
    clippy::restriction,
    reason = "frozen code, which only has to compile"
)]
mod _3974b372 {
    include!("3974b372/api.rs");
    include!("3974b372/programs.rs");
}

#[expect(clippy::allow_attributes, reason = "`expect` cannot cover all warnings")]
#[allow(
    warnings,
    clippy::all,
    clippy::restriction,
    reason = "frozen code, which only has to compile"
)]
mod _93c839ed {
    include!("93c839ed/api.rs");
    include!("93c839ed/programs.rs");
}
