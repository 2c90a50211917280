//! [`Terminal`]: a real terminal for the tests of interactive commands.

use std::path::{Path, PathBuf};
use std::process::Command;

use remex_testkit::cluster::new_command;
use remex_testkit::wait;

/// A shell in a session of tmux. Dropping the value ends the session.
pub(crate) struct Terminal(PathBuf);

impl Terminal {
    /// Starts a shell that has this home directory, and `remex` in its `PATH`.
    pub(crate) fn start(home: &Path, shell: &str, (columns, lines): (u16, u16)) -> Self {
        let terminal = Self(home.to_owned());
        let folder = crate::binary().parent().unwrap();
        let programs = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
        let mut start = terminal.tmux();
        start.env_clear().env("PATH", programs).env("HOME", home).env("LANG", "C.UTF-8");
        start.env("REMEX_REQUEST_TIMEOUT", format!("{}s", wait::TEST_TIMEOUT.as_secs()));
        start.args([
            "new-session",
            "-d",
            "-x",
            &columns.to_string(),
            "-y",
            &lines.to_string(),
            shell,
        ]);
        assert!(start.current_dir(home).status().unwrap().success());
        terminal
    }

    fn tmux(&self) -> Command {
        let mut command = new_command("tmux");
        command.args(["-f", "/dev/null", "-S"]).arg(self.0.join("tmux"));
        command
    }

    pub(crate) fn screen(&self) -> String {
        let screen = self.tmux().args(["capture-pane", "-pJ"]).output().unwrap().stdout;
        String::from_utf8_lossy(&screen).into_owned()
    }

    /// Waits until the text is on the screen.
    pub(crate) fn wait_for(&self, text: &str) {
        wait::until(&format!("{text:?} on the screen"), || self.find(text));
    }

    /// Returns the position of a text on the screen, or else the whole screen.
    pub(crate) fn find(&self, text: &str) -> Result<usize, String> {
        let screen = self.screen();
        screen.find(text).ok_or(screen)
    }

    pub(crate) fn type_line(&self, text: &str) {
        let status = self.tmux().args(["send-keys", "-l", &format!("{text}\r")]).status();
        assert!(status.unwrap().success());
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        self.tmux().arg("kill-server").output().ok();
    }
}
