//! Contexts: their file, their priority, and the nodes that get their credentials.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use remex_testkit::script::{Script, reply};
use tempfile::TempDir;

use crate::cli::{CommandOutput, remex_command};

/// A user with a new folder for the configuration, which is also the working directory.
struct User(TempDir);

impl User {
    fn new() -> Self {
        let user = Self(tempfile::tempdir().unwrap());
        fs::write(user.0.path().join("token"), "of-context\n").unwrap();
        user
    }

    fn file(&self) -> PathBuf {
        self.0.path().join("remex/config.toml")
    }

    /// Runs a line such as `REMEX_CONTEXT=a get k`.
    fn run(&self, line: &str) -> CommandOutput {
        let (variables, words): (Vec<&str>, Vec<&str>) =
            line.split(' ').partition(|it| it.starts_with("REMEX_"));
        let mut command = remex_command(&words);
        command.envs(variables.iter().filter_map(|it| it.split_once('=')));
        command.env("XDG_CONFIG_HOME", self.0.path()).current_dir(self.0.path());
        command.output().unwrap().into()
    }
}

#[test]
fn contexts_are_stored_privately_with_absolute_paths() {
    let user = User::new();
    user.run("context ls").expect(0, "[]\n");
    user.run("context use prod").expect(3, "");
    user.run("context add prod").expect(2, "");
    let refused = user.run("context add prod -e h --token-file rmx_secret");
    assert!(refused.code == Some(2) && !refused.stderr.contains("secret"), "{refused:?}");
    assert!(!user.0.path().join("remex").exists());

    user.run("context add prod -e 127.0.0.1:1 --token-file token").expect(0, "");
    user.run("context add prod -e 127.0.0.1:2").expect(9, "");
    user.run("context add dev -e 127.0.0.1:2").expect(0, "");
    user.run("context use prod").expect(0, "");
    assert_eq!(user.file().metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let (text, token) = (
        fs::read_to_string(user.file()).unwrap(),
        user.0.path().canonicalize().unwrap().join("token"),
    );
    assert!(text.contains(token.to_str().unwrap()) && !text.contains("of-context"), "{text}");
    assert!(
        user.run("context ls -o table")
            .stdout
            .contains("\n*  prod  http://127.0.0.1:1  token-file\n")
    );
    assert!(user.run("get k --context prd").expect(3, "").stderr.contains("did you mean 'prod'?"));

    user.run("context remove prod").expect(0, "");
    user.run("context ls -o value").expect(0, "dev\n");
    assert!(!fs::read_to_string(user.file()).unwrap().contains("prod"));
}

#[test]
fn simultaneous_changes_are_all_stored() {
    let user = User::new();
    std::thread::scope(|scope| {
        for name in ["a", "b", "c", "d"] {
            let user = &user;
            scope.spawn(move || {
                user.run(&format!("context add {name} -e 127.0.0.1:1")).expect(0, "").code
            });
        }
    });
    user.run("context ls -o value").expect(0, "a\nb\nc\nd\n");
}

#[test]
fn token_of_a_context_goes_only_to_its_nodes() {
    // URL is the node that must get the request. The context `own` has this node, and `far` has another one.
    for (current, line, token) in [
        ("own", "get k", Some("of-context")),
        ("far", "REMEX_CONTEXT=own get k", Some("of-context")),
        ("far", "REMEX_CONTEXT=far get k --context own", Some("of-context")),
        (
            "far",
            "REMEX_ENDPOINTS=127.0.0.1:1 REMEX_TOKEN=other get k --context own",
            Some("of-context"),
        ),
        ("far", "REMEX_TOKEN=other get k --context own -e URL", Some("of-context")),
        ("own", "REMEX_TOKEN=other get k", Some("other")),
        ("far", "get k -e URL", None),
        ("far", "get k --context far -e URL", None),
        ("far", "REMEX_CONTEXT=far REMEX_ENDPOINTS=URL get k", None),
    ] {
        let (user, server) = (User::new(), Script::without_sessions(vec![reply("200 OK", "v")]));
        let context = |name, url| {
            format!("[contexts.{name}]\nendpoints = '{url}'\ntoken-file = '../token'\n")
        };
        let text = [context("own", server.url.as_str()), context("far", "127.0.0.1:1")].concat();
        fs::create_dir(user.0.path().join("remex")).unwrap();
        fs::write(user.file(), format!("current = '{current}'\n{text}")).unwrap();
        let output = user.run(&line.replace("URL", &server.url));
        assert_eq!(output.code, Some(0), "{line}: {output:?}");
        let request = server.finish().remove(0);
        assert_eq!(
            request.lines().find_map(|it| it.strip_prefix("authorization: Bearer ")),
            token,
            "{line}"
        );
    }
}

#[test]
fn hints_and_refusals_name_the_cluster() {
    let denied = || reply("403 Forbidden", r#"{"code":"denied","hint":"run: remex auth whoami"}"#);
    let server = Script::without_sessions(vec![
        denied(),
        denied(),
        reply("200 OK", r#"{"deleted":2,"revision":5}"#),
    ]);
    let (user, url) = (User::new(), &server.url);
    user.run(&format!("context add prod -e {url}")).expect(0, "");
    user.run("context use prod").expect(0, "");
    for (line, part) in [
        ("get k".to_owned(), " --context prod auth whoami".to_owned()),
        (format!("get k -e {url}"), format!(" -e {url} auth whoami")),
        ("del --prefix a/".to_owned(), "2 keys under 'a/' in the context prod".to_owned()),
    ] {
        let output = user.run(&line);
        assert!(output.stderr.contains(&part), "{output:?}");
    }
}

#[test]
fn broken_file_stops_only_commands_that_need_it() {
    let (user, server) = (User::new(), Script::without_sessions(vec![reply("200 OK", "v")]));
    fs::create_dir(user.0.path().join("remex")).unwrap();
    let broken = "\u{feff}current = 'a'\r\n[contexts.a]\r\nendpoints = http://h\r\n";
    fs::write(user.file(), broken).unwrap();
    for line in ["get k", "context ls", "context add b -e h"] {
        let output = user.run(line);
        assert!(output.expect(2, "").stderr.contains("config.toml, line 3: "), "{output:?}");
        assert!(output.stderr.contains("hint: correct this line"), "{output:?}");
    }
    assert_eq!(fs::read_to_string(user.file()).unwrap(), broken);
    for line in [
        "version",
        "cert init",
        "config show",
        "completions zsh",
        &format!("get k -e {}", server.url),
    ] {
        assert_eq!(user.run(line).code, Some(0), "{line}");
    }
}
