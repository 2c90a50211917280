//! How the program names its version, its commit and its kind of build.

/// The first digits of the Git commit, if the build script has found it.
pub(crate) const COMMIT: Option<&str> = option_env!("COMMIT_OF_REMEX");

/// What to do about a debug build, which `cargo dev` and `cargo build` produce.
pub(crate) const DEBUG_BUILD_REMEDY: &str =
    "for full speed, build with --release, as in: cargo run --release -- dev";

/// Returns a text such as `0.4.0 (1a2b3c4d)`.
pub(crate) fn describe(version: &str, commit: Option<&str>) -> String {
    commit.map_or_else(|| version.to_owned(), |commit| format!("{version} ({commit})"))
}

/// Returns the version and the commit of this program.
pub(crate) fn describe_own() -> String {
    describe(remex::VERSION, COMMIT)
}
