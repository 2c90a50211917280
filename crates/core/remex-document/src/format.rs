//! [`Format`]: the syntax of a document.

use std::fmt;
use std::str::FromStr;

use crate::error::{Error, shown};

/// The syntax of a document.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Lines of `NAME=value`, as in a file `.env`.
    Env,
    /// JSON without comments.
    Json,
    /// YAML 1.2, with the merge key `<<`.
    Yaml,
    /// TOML. The reader accepts version 1.1, and the writer needs only 1.0.
    Toml,
    /// The properties of Java.
    Properties,
}

impl Format {
    /// Returns the format that the name of a file or a key shows, such as `conf/app.yml` or `.env.production`.
    pub fn of_name(name: &str) -> Option<Self> {
        let file = name.rsplit('/').next()?;
        let (_, extension) = file.rsplit_once('.')?;
        extension.parse().ok().or_else(|| file.starts_with(".env.").then_some(Self::Env))
    }
}

impl FromStr for Format {
    type Err = Error;

    fn from_str(name: &str) -> Result<Self, Error> {
        match name.to_ascii_lowercase().as_str() {
            "env" | ".env" => Ok(Self::Env),
            "json" => Ok(Self::Json),
            "yaml" | "yml" => Ok(Self::Yaml),
            "toml" => Ok(Self::Toml),
            "properties" => Ok(Self::Properties),
            _ => Err(Error::new(format!(
                "{} is not env, json, yaml, toml or properties",
                shown(name)
            ))),
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Env => "env",
            Self::Json => "json",
            Self::Yaml => "yaml",
            Self::Toml => "toml",
            Self::Properties => "properties",
        })
    }
}
