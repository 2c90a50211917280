//! Why a text cannot be read, and what the user can do.

use std::{fmt, io};

/// Why a text cannot be read.
#[derive(Debug)]
#[non_exhaustive]
pub enum Cause {
    /// The operating system has refused to open or read the file.
    Io(io::Error),
    /// The path names a directory.
    Directory,
    /// The input has no text, or only white space.
    Empty,
    /// The line that was to be read has no text.
    EmptyLine,
    /// The input is longer than the limit.
    TooLarge {
        /// The limit.
        bytes_max: u64,
    },
    /// The input is compressed.
    Compressed {
        /// Such as `gzip`.
        format: &'static str,
        /// The program that unpacks the format.
        program: &'static str,
    },
    /// The input has zero bytes, which no text has.
    Binary,
    /// The input has an encoding such as Latin-1.
    NotUtf8 {
        /// The first line with an invalid byte, counted from 1.
        line: usize,
    },
    /// The input starts as UTF-16, but does not continue so.
    BrokenUtf16,
    /// The input is UTF-32.
    Utf32,
}

impl Cause {
    /// Returns the error for the input with this name, such as a path or `standard input`.
    pub fn of(self, name: impl fmt::Display) -> Error {
        Error { name: name.to_string(), cause: self }
    }
}

impl From<io::Error> for Cause {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::IsADirectory { Self::Directory } else { Self::Io(error) }
    }
}

/// An input that cannot be read. `Display` writes the message and the remedy in one line.
#[derive(Debug)]
pub struct Error {
    name: String,
    cause: Cause,
}

impl Error {
    /// Returns why the input cannot be read.
    pub fn cause(&self) -> &Cause {
        &self.cause
    }

    /// Replaces the name of the input, for example because a user may have typed a secret in place of its path.
    #[must_use]
    pub fn named(self, name: impl fmt::Display) -> Self {
        self.cause.of(name)
    }

    /// Returns a sentence with the name of the input and the cause.
    pub fn message(&self) -> String {
        let name = &self.name;
        match &self.cause {
            Cause::Io(error) => format!("cannot read {name}: {error}"),
            Cause::Directory => format!("cannot read {name}: it is a directory"),
            Cause::Empty => format!("{name} is empty"),
            Cause::EmptyLine => format!("{name} is empty, or starts with an empty line"),
            Cause::TooLarge { bytes_max } => format!("{name} has more than {bytes_max} bytes"),
            Cause::Compressed { format, .. } => format!("{name} is compressed with {format}"),
            Cause::Binary => format!("{name} is binary data, not text"),
            Cause::NotUtf8 { line } => {
                format!("{name} is not UTF-8 in line {line}, but probably Latin-1 or Windows-1252")
            }
            Cause::BrokenUtf16 => {
                format!("{name} starts as UTF-16, but is incomplete or mixes two encodings")
            }
            Cause::Utf32 => format!("{name} has the encoding UTF-32"),
        }
    }

    /// Returns what the user can do.
    pub fn remedy(&self) -> String {
        let remedy = match &self.cause {
            Cause::Io(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                "give this user the permission to read the file"
            }
            Cause::Io(_) => "check the path of the file",
            Cause::Directory => "name a file in the directory",
            Cause::Empty | Cause::EmptyLine => "check the command that has written it",
            Cause::TooLarge { .. } | Cause::Binary => "check that this is the right file",
            Cause::Compressed { program, .. } => {
                return format!("unpack it first with `{program}`");
            }
            Cause::NotUtf8 { .. } => {
                "save it as UTF-8, or convert it with `iconv -f WINDOWS-1252 -t UTF-8`"
            }
            Cause::BrokenUtf16 | Cause::Utf32 => "save it as UTF-8",
        };
        remedy.to_owned()
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}; {}", self.message(), self.remedy())
    }
}

impl std::error::Error for Error {}
