//! [`CommandOutput`]: the result of a program that has run to its end.

use std::io::Write;
use std::process::{Command, Output, Stdio};

/// The exit code and the output of a program.
#[derive(Debug)]
pub struct CommandOutput {
    /// `None` if a signal has ended the program.
    pub code: Option<i32>,
    /// The standard output, in which invalid UTF-8 is replaced.
    pub stdout: String,
    /// The standard error output, which must be valid UTF-8.
    pub stderr: String,
}

impl CommandOutput {
    /// Runs a command with this standard input.
    ///
    /// # Panics
    /// Panics if the program does not start, or closes its input early.
    pub fn with_input(command: &mut Command, input: &[u8]) -> Self {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the program starts");
        child.stdin.take().expect("a pipe").write_all(input).expect("the program reads its input");
        child.wait_with_output().expect("the output is readable").into()
    }

    /// Asserts the exit code and the standard output.
    #[track_caller]
    pub fn expect(&self, code: i32, stdout: &str) -> &Self {
        assert_eq!((self.code, &*self.stdout), (Some(code), stdout), "{self:?}");
        self
    }
}

impl From<Output> for CommandOutput {
    fn from(output: Output) -> Self {
        Self {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8(output.stderr).expect("messages are text"),
        }
    }
}
