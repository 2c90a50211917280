//! Reads flags as Go's `flag` package does, which four of the imitated programs use.
//!
//! A flag begins with one dash or two. Its value follows `=` or is the next argument; the value of a
//! switch can only follow `=`. Numbers may be written as `0x4`. The flags end at the first argument that
//! is not a flag, or at `--`. Error messages are those of Go, followed by the list of flags.

use std::collections::BTreeMap;

use super::UsageError;

/// The flags of a program.
#[derive(Debug)]
pub(crate) struct Program {
    /// The first line of the list of flags.
    pub(crate) usage: &'static str,
    /// The flags, sorted by name.
    pub(crate) flags: &'static [Flag],
}

#[derive(Debug)]
pub(crate) struct Flag {
    pub(crate) name: &'static str,
    kind: Kind,
    default: &'static str,
    help: &'static str,
}

/// The kind of a flag's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    /// Any text.
    Text,
    /// A number of 64 bits with a sign.
    Int,
    /// A number of 64 bits without a sign.
    Uint,
    /// On or off.
    Switch,
}

/// Defines a flag.
pub(crate) const fn flag(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    help: &'static str,
) -> Flag {
    Flag { name, kind, default, help }
}

/// The arguments of a program.
#[derive(Debug)]
pub(crate) struct Arguments {
    program: &'static Program,
    given: BTreeMap<&'static str, String>,
    /// The arguments after the flags.
    pub(crate) rest: Vec<String>,
}

impl Arguments {
    /// Returns the value of a flag, or its default.
    pub(crate) fn get(&self, name: &str) -> &str {
        let default = || self.program.flag(name).map_or("", |flag| flag.default);
        self.given(name).unwrap_or_else(default)
    }

    /// Returns the value of a flag that was given.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        self.given.get(name).map(String::as_str)
    }

    /// Returns whether a switch is on.
    pub(crate) fn is_on(&self, name: &str) -> bool {
        self.get(name) == "true"
    }

    /// Returns the names of the flags that were given.
    pub(crate) fn names(&self) -> impl Iterator<Item = &'static str> {
        self.given.keys().copied()
    }
}

impl Program {
    /// Returns whether the program has a flag of this name.
    pub(crate) fn has(&self, name: &str) -> bool {
        self.flag(name).is_some()
    }

    fn flag(&self, name: &str) -> Option<&'static Flag> {
        self.flags.iter().find(|flag| flag.name == name)
    }

    /// Reads the arguments of the program.
    pub(crate) fn read(&'static self, arguments: &[String]) -> Result<Arguments, UsageError> {
        self.parse(arguments).map_err(|mistake| UsageError {
            message: format!("{mistake}\n{}", self.help().trim_end()),
            is_from_flag_package: true,
        })
    }

    /// Reads arguments. The error is a message without the list of flags.
    pub(crate) fn parse(&'static self, arguments: &[String]) -> Result<Arguments, String> {
        let find = |name: &str| self.flag(name).map(|flag| (flag.name, flag.kind));
        let (given, rest) = parse(arguments, find)?;
        Ok(Arguments { program: self, given, rest })
    }

    /// Returns the list of flags as Go prints it.
    pub(crate) fn help(&self) -> String {
        let mut text = format!("{}\n", self.usage);
        for Flag { name, kind, default, help } in self.flags {
            let value = match kind {
                Kind::Text => " string",
                Kind::Int => " int",
                Kind::Uint => " uint",
                Kind::Switch => "",
            };
            text.push_str(&format!("  -{name}{value}\n    \t{help}"));
            match (kind, *default) {
                (_, "" | "0" | "false") => {}
                (Kind::Text, default) => text.push_str(&format!(" (default \"{default}\")")),
                (_, default) => text.push_str(&format!(" (default {default})")),
            }
            text.push('\n');
        }
        text
    }
}

/// Reads arguments as Go's `flag` package does. `find` returns the name under which a flag is stored, and its kind. Returns
/// the values of the flags, and the arguments after them.
///
/// # Errors
/// Returns the message of Go, without the list of flags.
pub fn parse(
    arguments: &[String],
    find: impl Fn(&str) -> Option<(&'static str, Kind)>,
) -> Result<(BTreeMap<&'static str, String>, Vec<String>), String> {
    let mut given = BTreeMap::new();
    let mut arguments = arguments.iter().map(String::as_str).peekable();
    while let Some(argument) = arguments.next_if(|next| next.len() > 1 && next.starts_with('-')) {
        if argument == "--" {
            break;
        }
        let text = argument.strip_prefix("--").unwrap_or(&argument[1..]);
        if text.starts_with(['-', '=']) {
            return Err(format!("bad flag syntax: {argument}"));
        }
        let (name, value) = text.split_once('=').map_or((text, None), |(a, b)| (a, Some(b)));
        let (known, kind) =
            find(name).ok_or_else(|| format!("flag provided but not defined: -{name}"))?;
        let value = match (kind, value) {
            (_, Some(value)) => value,
            (Kind::Switch, None) => "true",
            (_, None) => {
                arguments.next().ok_or_else(|| format!("flag needs an argument: -{name}"))?
            }
        };
        given.insert(known, kind.normalize(name, value)?);
    }
    Ok((given, arguments.map(str::to_owned).collect()))
}

impl Kind {
    /// Checks a value. Returns a number in decimal, and a switch as `true` or `false`.
    ///
    /// # Errors
    /// Returns the message of Go for the flag `name`.
    pub fn normalize(self, name: &str, value: &str) -> Result<String, String> {
        let range = match self {
            Self::Text => return Ok(value.to_owned()),
            Self::Switch => {
                return match value {
                    "1" | "t" | "T" | "true" | "TRUE" | "True" => Ok("true".to_owned()),
                    "0" | "f" | "F" | "false" | "FALSE" | "False" => Ok("false".to_owned()),
                    _ => Err(format!("invalid boolean value \"{value}\" for -{name}: parse error")),
                };
            }
            Self::Int => i64::MIN.into()..=i64::MAX.into(),
            Self::Uint => 0..=u64::MAX.into(),
        };
        let has_wrong_sign = self == Self::Uint && value.starts_with(['-', '+']);
        let mistake = match integer(value).filter(|_| !has_wrong_sign) {
            Some(number) if range.contains(&number) => return Ok(number.to_string()),
            Some(_) => "value out of range",
            None => "parse error",
        };
        Err(format!("invalid value \"{value}\" for flag -{name}: {mistake}"))
    }
}

/// Reads an integer like a literal in Go: decimal, or with one of the prefixes `0x`, `0b`, `0o` and `0`,
/// and with `_` between digits. Returns the largest number for more digits than fit.
pub(crate) fn integer(text: &str) -> Option<i128> {
    let (sign, unsigned) = match text.strip_prefix('-') {
        Some(unsigned) => (-1, unsigned),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let lower = unsigned.to_ascii_lowercase();
    let prefixes = [("0x", 16), ("0b", 2), ("0o", 8), ("0", 8)];
    let prefixed =
        prefixes.iter().find_map(|(prefix, radix)| Some((*radix, lower.strip_prefix(prefix)?)));
    let (radix, digits) = prefixed.filter(|_| lower != "0").unwrap_or((10, &lower));
    // An underscore may follow a prefix such as `0x`, but cannot be the first character of a decimal number.
    let is_misplaced = digits.ends_with('_') || digits.contains("__") || lower.starts_with('_');
    if digits.is_empty() || is_misplaced || !digits.chars().all(|c| c.is_digit(radix) || c == '_') {
        return None;
    }
    let magnitude = i128::from_str_radix(&digits.replace('_', ""), radix).unwrap_or(i128::MAX);
    Some(sign * magnitude)
}

#[cfg(test)]
mod tests {
    use super::super::arguments;
    use super::*;

    static PROGRAM: Program = Program {
        usage: "Usage of test:",
        flags: &[
            flag("id", Kind::Int, "1", "node ID"),
            flag("join", Kind::Switch, "false", "join"),
            flag("port", Kind::Uint, "0", "port"),
            flag("url", Kind::Text, "http://a", "where"),
        ],
    };

    fn parse(line: &str) -> Result<Arguments, String> {
        PROGRAM.parse(&arguments(line))
    }

    #[test]
    fn flag_has_one_dash_or_two_and_its_value_after_a_space_or_an_equals_sign() {
        for line in ["-id 4 -url b", "--id=4 --url=b", "-id=0x4 --url b", "-id 2 -id 04 -url b"] {
            let read = parse(line).unwrap();
            assert_eq!((read.get("id"), read.get("url")), ("4", "b"), "{line}");
            assert!(read.rest.is_empty() && !read.is_on("join"), "{line}");
        }
        let read = parse("").unwrap();
        assert_eq!((read.get("id"), read.get("url"), read.given("url")), ("1", "http://a", None));
    }

    #[test]
    fn switch_takes_a_value_only_after_an_equals_sign() {
        assert!(parse("-join").unwrap().is_on("join"));
        assert!(parse("--join=T").unwrap().is_on("join"));
        assert!(!parse("-join=0").unwrap().is_on("join"));
        let read = parse("-join false -id 2").unwrap();
        assert!(read.is_on("join"));
        assert_eq!(read.rest, ["false", "-id", "2"]);
    }

    #[test]
    fn flags_end_at_the_first_other_argument() {
        assert_eq!(parse("-id 2 path -id 3").unwrap().rest, ["path", "-id", "3"]);
        assert_eq!(parse("-id 2 -- -id").unwrap().rest, ["-id"]);
        assert_eq!(parse("- -id").unwrap().rest, ["-", "-id"]);
        assert_eq!(parse("-id 2 path -id 3").unwrap().names().collect::<Vec<_>>(), ["id"]);
    }

    #[test]
    fn error_messages_are_those_of_go() {
        for (line, want) in [
            ("-nope", "flag provided but not defined: -nope"),
            ("--nope=1", "flag provided but not defined: -nope"),
            ("-id", "flag needs an argument: -id"),
            ("---id 1", "bad flag syntax: ---id"),
            ("-=1", "bad flag syntax: -=1"),
            ("-id x", "invalid value \"x\" for flag -id: parse error"),
            (
                "-id 99999999999999999999",
                "invalid value \"99999999999999999999\" for flag -id: value out of range",
            ),
            ("-port -1", "invalid value \"-1\" for flag -port: parse error"),
            ("-join=x", "invalid boolean value \"x\" for -join: parse error"),
        ] {
            assert_eq!(parse(line).unwrap_err(), want);
        }
    }

    #[test]
    fn integer_accepts_prefixes_and_underscores() {
        for (text, number) in [
            ("0", Some(0)),
            ("-7", Some(-7)),
            ("+7", Some(7)),
            ("0x_1F", Some(31)),
            ("0b101", Some(5)),
            ("0o17", Some(15)),
            ("017", Some(15)),
            ("08", None),
            ("1_000", Some(1000)),
            ("0_7", Some(7)),
            ("_1", None),
            ("1_", None),
            ("0x", None),
            ("-", None),
            ("", None),
            ("1__0", None),
            ("ü", None),
        ] {
            assert_eq!(integer(text), number, "{text}");
        }
    }

    #[test]
    fn help_has_the_format_of_go() {
        assert_eq!(
            PROGRAM.help(),
            "Usage of test:\n  -id int\n    \tnode ID (default 1)\n  -join\n    \tjoin\n  \
             -port uint\n    \tport\n  -url string\n    \twhere (default \"http://a\")\n"
        );
    }
}
