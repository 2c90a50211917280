//! Command lines of this program in messages: how a shell finds the program, and quoting.

use std::borrow::Cow;
use std::env;
use std::path::{Path, PathBuf};

pub(crate) use remex_client::shell_quoted as quoted;
use remex_dialects::IMITATED_STORES;

use super::{front_page, target};

/// The default of `--endpoint`.
pub(crate) const DEFAULT_ENDPOINT: &str = "http://127.0.0.1:7480";

/// Returns the word that starts this program in a shell: `remex` if the executable is on `PATH`,
/// otherwise the path of the executable, relative to the working directory if possible.
pub(crate) fn program() -> String {
    let Some(executable) = executable_off_path() else { return "remex".to_owned() };
    let directory = env::current_dir().unwrap_or_default();
    match executable.strip_prefix(directory) {
        Ok(relative) => Path::new(".").join(relative).display().to_string(),
        Err(_) => executable.display().to_string(),
    }
}

/// Returns the quoted word that starts this program from any working directory.
pub(crate) fn program_anywhere() -> String {
    let executable = executable_off_path();
    executable.map_or("remex".to_owned(), |path| quoted(&path.display().to_string()))
}

/// Replaces `remex` in the commands of a message by [`program`] and the option for the cluster, so that the commands work
/// as printed.
pub(crate) fn runnable(text: &str) -> Cow<'_, str> {
    if !text.contains("remex ") {
        return Cow::Borrowed(text);
    }
    Cow::Owned(with_program(text, &quoted(&program()), target::option().as_deref()))
}

/// Replaces the word `remex` by `program` if a command or an option of `remex` follows. Adds the option `cluster` to the
/// commands that need it.
fn with_program(text: &str, program: &str, cluster: Option<&str>) -> String {
    const NAME: &str = "remex";
    let (mut done, mut rest) = (String::new(), text);
    while let Some(at) = rest.find(NAME) {
        done.push_str(&rest[..at]);
        rest = &rest[at + NAME.len()..];
        let is_word = !done.ends_with(|last: char| last.is_alphanumeric() || "-_./".contains(last));
        let next = rest.strip_prefix(' ').unwrap_or_default();
        let command = next.split(|c: char| !c.is_ascii_lowercase()).next().unwrap_or_default();
        let is_command =
            next.starts_with("--") || front_page::commands().any(|name| name == command);
        done.push_str(if is_word && is_command { program } else { NAME });
        if let Some(option) =
            cluster.filter(|_| is_word && is_command && target::lacks_cluster(next))
        {
            done.push_str(&format!(" {option}"));
        }
    }
    done + rest
}

/// Returns the path of the running executable. Returns `None` if the shell finds the same file under the name `remex`.
fn executable_off_path() -> Option<PathBuf> {
    let executable = env::current_exe().ok()?;
    // Linux appends this word after the file was replaced.
    let replaced = executable.to_str().and_then(|path| path.strip_suffix(" (deleted)"));
    let executable = replaced.map(PathBuf::from).unwrap_or(executable);
    let canonical = executable.canonicalize().ok();
    let path = env::var_os("PATH").unwrap_or_default();
    let mut found = env::split_paths(&path).map(|directory| directory.join("remex"));
    let is_on_path = canonical.is_some() && found.any(|file| file.canonicalize().ok() == canonical);
    // A copy with the name of another store has only the command line of that store.
    (!is_on_path && imitated_system(&executable).is_none()).then_some(executable)
}

/// Returns the system of `remex as` that a link or a copy of this program is named after, such as `TailFeather.exe`.
pub(crate) fn imitated_system(program: &Path) -> Option<&'static str> {
    let file = program.file_name()?.to_str()?.to_ascii_lowercase();
    let name = file.strip_suffix(".exe").unwrap_or(&file);
    let stores = IMITATED_STORES.iter().map(|store| store.protocol.name);
    stores.chain(["etcd"]).find(|system| *system == name)
}

/// Returns the option ` -e URL`, or nothing if a command without options contacts this URL.
pub(crate) fn endpoint_option(url: &str) -> String {
    let is_default = url == DEFAULT_ENDPOINT && !target::has_default_context();
    if is_default { String::new() } else { format!(" -e {url}") }
}

/// Returns the option `--cacert` of `remex` and `curl` after a space, or an empty text without a file.
pub(crate) fn cacert_option(file: Option<&std::path::Path>) -> String {
    file.map(|file| format!(" --cacert {}", quoted(&file.display().to_string())))
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_program_replaces_only_commands() {
        let here = |text| with_program(text, "./target/release/remex", None);
        for (text, want) in [
            ("run: remex --help", "run: ./target/release/remex --help"),
            ("remex ls; remex get a", "./target/release/remex ls; ./target/release/remex get a"),
            ("(remex cluster add h:1)", "(./target/release/remex cluster add h:1)"),
        ] {
            assert_eq!(here(text), want);
        }
        for text in ["remex", "a remex node", "/bin/remex ls", "in ./remex-data ls", "my-remex ls"]
        {
            assert_eq!(here(text), text);
        }
    }

    #[test]
    fn with_program_names_the_cluster_only_where_it_is_missing() {
        let named = |text| with_program(text, "remex", Some("--context prod"));
        assert_eq!(
            named("run: remex cluster remove n1; remex ls -e h"),
            "run: remex --context prod cluster remove n1; remex ls -e h"
        );
        for text in ["remex serve --name n1", "remex del --help", "remex --context dev ls"] {
            assert_eq!(named(text), text);
        }
    }

    #[test]
    fn shell_reads_quoted_text_as_one_word() {
        for text in ["plain-1.2/3:4,5=6", "", "a b", "it's", "$HOME `x` \"y\" \\ * ; & | #", "é"] {
            let script = format!("printf %s {}", quoted(text));
            let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
            assert_eq!(String::from_utf8(output.stdout).unwrap(), text, "{script}");
        }
        assert_eq!(quoted("--join=a:1,b:2"), "--join=a:1,b:2");
        assert_eq!(quoted("it's"), "'it'\\''s'");
    }
}
