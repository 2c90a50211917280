//! The command line of the store TailFeather.
//!
//! With `--Bootstrap`, TailFeather creates a cluster of one node in its data directory and exits. Without
//! `--Bootstrap`, a new node waits until a member receives the request `fly-with-us` and adds the node to its cluster.
//!
//! The command lines in the documentation of TailFeather were written with a word processor. So TailFeather accepts
//! options in any letter case, with one dash or two, also typographical ones, with the value after `=` or a space, and
//! all options in one quoted argument.

use remex_model::check_node_name;

use crate::command_line::address::{Address, port};
use crate::command_line::{
    CommandLine, Machine, OptionNames, Plan, RunMode, UsageError, usage_error,
};

const READY: &str = "Ready & processing requests, press ENTER to sop";
const CREATED: &str = "Setup node as the cluster seed, exiting...";

/// The options of TailFeather, each with its long name, its short name, and its name in messages.
const OPTIONS: [(&str, &str, &str); 4] = [
    ("port", "p", "-p/--port"),
    ("DataPath", "d", "-d/--DataPath"),
    ("Name", "n", "-n/--Name"),
    (BOOTSTRAP, "", "--Bootstrap"),
];
const BOOTSTRAP: &str = "Bootstrap";

const HELP: &str = "\
Usage of TailFeather:
  -p, --port=PORT
    \tport for clients and the other nodes (required)
  -d, --DataPath=DIR
    \tdata directory (required)
  -n, --Name=NAME
    \tname of this node (default MACHINENAME:PORT)
  --Bootstrap
    \tcreate a cluster of one node, and exit
Options can be written in any letter case, and all in one quoted argument.
";

pub(crate) const COMMAND_LINE: CommandLine = CommandLine {
    help: || HELP.to_owned(),
    plan,
    has_option: |name| long_name(name).is_some(),
    option_names: OptionNames::new(&[]),
    has_limits: true,
};

/// Returns the long name of an option.
fn long_name(name: &str) -> Option<&'static str> {
    let is_named = |known: &str| !name.is_empty() && name.eq_ignore_ascii_case(known);
    let found = OPTIONS.iter().find(|(long, short, _)| is_named(long) || is_named(short));
    found.map(|(long, ..)| *long)
}

fn plan(arguments: &[String], machine: &dyn Machine) -> Result<Plan, UsageError> {
    let mut plan = Plan::default();
    let options = read(arguments, &mut plan)?;
    let value = |name: &str| {
        let given = options.iter().rfind(|(known, _)| *known == name);
        given.map(|(_, value)| *value).filter(|value| !value.is_empty())
    };
    let missing = ["port", "DataPath"].into_iter().filter(|name| value(name).is_none());
    let missing: Vec<_> =
        missing.map(|name| format!("{} required option is missing.", shown(name))).collect();
    let (Some(number), Some(path)) = (value("port"), value("DataPath")) else {
        return Err(usage_error(missing.join(" ")));
    };
    let invalid = |name: &str, text: &str, why: String| {
        usage_error(format!("{} option violates format: '{text}': {why}", shown(name)))
    };
    let number = port(number).map_err(|why| invalid("port", number, why))?;
    let default_name = format!("{}:{number}", machine.host_name());
    let name = value("Name").unwrap_or(&default_name);
    check_node_name(name).map_err(|why| invalid("Name", name, why))?;

    plan.set("name", name).set("data-dir", path);
    match value(BOOTSTRAP).map(str::to_ascii_lowercase).as_deref() {
        Some("true") => plan.run_mode = RunMode::CreateCluster { done: CREATED },
        None | Some("false") => {
            plan.switch_on("wait").switch_on("wait-after-removal");
            plan.run_mode = RunMode::ServeUntilEnter { ready: READY };
        }
        Some(_) => {
            return Err(usage_error("--Bootstrap option violates format: it takes no value"));
        }
    }
    let address = Address::any(number);
    let advertised = address.advertised(machine);
    plan.switch_on("single-port")
        .set("listen", address.listen())
        .set("dialect", "tailfeather")
        .set("advertise", format!("http://{advertised}"))
        .set("peer-advertise", advertised);
    Ok(plan)
}

/// Returns the name of an option in messages.
fn shown(name: &str) -> &'static str {
    OPTIONS.iter().find(|(long, ..)| *long == name).map_or("", |(.., shown)| shown)
}

/// Returns the options with their values. Other arguments cause a note for the user, not an error.
fn read<'a>(
    arguments: &'a [String],
    plan: &mut Plan,
) -> Result<Vec<(&'static str, &'a str)>, UsageError> {
    let (mut options, mut ignored) = (Vec::new(), Vec::new());
    let mut parts = arguments.iter().flat_map(|argument| split(argument)).peekable();
    while let Some(part) = parts.next() {
        let Some(text) = without_dashes(part) else {
            ignored.push(part);
            continue;
        };
        let (name, value) = option(text)
            .ok_or_else(|| usage_error(format!("Option '{}' is unknown.", name_of(text))))?;
        let value = match value {
            None | Some("") if name == BOOTSTRAP => "true",
            Some(value) => value,
            None => parts.next_if(|next| without_dashes(next).is_none()).unwrap_or_default(),
        };
        options.push((name, unquoted(value)));
    }
    plan.note_ignored("TailFeather", &ignored);
    Ok(options)
}

/// Splits an argument that contains several options. An option begins after a space, with a dash and a
/// known name. Other spaces belong to values.
fn split(argument: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut begin = 0;
    for (at, _) in argument.char_indices().filter(|(_, c)| c.is_whitespace()) {
        let next = without_dashes(argument[at..].trim_start());
        if next.is_some_and(|text| option(name_of(text)).is_some()) {
            parts.push(argument[begin..at].trim());
            begin = at;
        }
    }
    parts.push(argument[begin..].trim());
    parts.retain(|part| !part.is_empty());
    parts
}

/// Returns an option without its one or two dashes, or `None` if the text is not an option.
fn without_dashes(text: &str) -> Option<&str> {
    // The hyphen, and typographical characters that look like it: non-breaking hyphen, dashes, minus sign.
    let is_dash = |c: char| "-\u{2010}\u{2011}\u{2012}\u{2013}\u{2014}\u{2015}\u{2212}".contains(c);
    let text = text.strip_prefix(is_dash)?;
    let text = text.strip_prefix(is_dash).unwrap_or(text);
    text.starts_with(char::is_alphabetic).then_some(text)
}

/// Returns the name at the beginning of an option without dashes.
fn name_of(text: &str) -> &str {
    text.split(|c: char| "=:".contains(c) || c.is_whitespace()).next().unwrap_or_default()
}

/// Reads an option without dashes: `name`, `name=value`, `name value` or `p9079`.
fn option(text: &str) -> Option<(&'static str, Option<&str>)> {
    let name = name_of(text);
    if let Some(long) = long_name(name) {
        let value = text[name.len()..].trim_start();
        let value = value.strip_prefix(['=', ':']).unwrap_or(value);
        return Some((long, (name.len() < text.len()).then_some(value)));
    }
    // Only the port can follow its short name without a space, as in `-p9079`. For other options, misspelled long names
    // would be read as a short name with a value.
    let digits = text.strip_prefix(['p', 'P'])?;
    digits.parse::<u16>().is_ok().then_some(("port", Some(digits)))
}

/// Removes the quotes around a value, which remain if all options are in one quoted argument.
fn unquoted(value: &str) -> &str {
    let strip = |quote| value.strip_prefix(quote)?.strip_suffix(quote);
    strip('"').or_else(|| strip('\'')).unwrap_or(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command_line::FakeMachine;

    fn read(words: &[&str]) -> Result<Plan, UsageError> {
        let words: Vec<String> = words.iter().map(|&word| word.to_owned()).collect();
        plan(&words, &FakeMachine::default())
    }

    fn native(words: &[&str]) -> String {
        read(words).unwrap().arguments()
    }

    const ONE: &str = "--name One --data-dir One --wait --wait-after-removal --single-port \
                       --listen 0.0.0.0:9079 --dialect tailfeather --advertise http://MACHINE:9079 \
                       --peer-advertise MACHINE:9079";

    #[test]
    fn t2_every_spelling_of_the_documented_line_gives_the_same_plan() {
        for words in [
            &["--port=9079", "--DataPath=One", "--Name=One"][..],
            &["--port=9079 --DataPath=One --Name=One"],
            &["-p", "9079", "-d", "One", "-n", "One"],
            &["-p9079", "-d=One", "-N=One"],
            &["--p=9079", "--d=One", "--n=One"],
            &["-PORT", "9079", "--datapath", "One", "-name=One"],
            &["\u{2013}port=9079", "\u{2014}DataPath", "One", "\u{2013}\u{2013}Name", "One"],
            &["--port 9079 --DataPath 'One' --Name \"One\""],
            &["-p 9079 -d One -n One"],
            &["-d One -p9079 -n One"],
            &[" --port=9079", "--DataPath=One --Name=One "],
            &["--port=1", "--DataPath=One", "--Name=One", "--port=9079"],
        ] {
            assert_eq!(native(words), ONE, "{words:?}");
        }
    }

    #[test]
    fn t2_bootstrap_creates_a_cluster_and_exits() {
        for bootstrap in [
            "--Bootstrap",
            "\u{2013}Bootstrap",
            "-bootstrap",
            "--BOOTSTRAP=true",
            "\u{2014}bootstrap",
        ] {
            let words = ["--port=9079", "--DataPath=One", "--Name=One", bootstrap];
            let plan = read(&words).unwrap();
            assert_eq!(plan.run_mode, RunMode::CreateCluster { done: CREATED }, "{bootstrap}");
            assert_eq!(native(&words), ONE.replace(" --wait --wait-after-removal", ""));
            let together = words.join(" ");
            assert_eq!(read(&[&together]).unwrap(), plan);
        }
        let words = ["-p", "1", "-d", "One", "--Bootstrap=false"];
        assert_eq!(read(&words).unwrap().run_mode, RunMode::ServeUntilEnter { ready: READY });
    }

    #[test]
    fn t4_default_name_is_the_host_name_with_the_port() {
        for words in [&["-p", "9079", "-d", "x"][..], &["--p=9079", "--d=x", "--n="]] {
            assert!(native(words).starts_with("--name MACHINE:9079 --data-dir x "), "{words:?}");
        }
        let words = ["-p".to_owned(), "9079".to_owned(), "-d".to_owned(), "x".to_owned()];
        let machine = FakeMachine { is_unknown: true, ..FakeMachine::default() };
        let native = plan(&words, &machine).unwrap().arguments();
        let told = "--advertise http://127.0.0.1:9079 --peer-advertise 127.0.0.1:9079";
        assert!(native.ends_with(told), "{native}");
    }

    #[test]
    fn spaces_belong_to_a_value_unless_an_option_follows() {
        let plan = read(&["-p", "1", "--DataPath=My Data - two --three"]).unwrap();
        assert_eq!(plan.settings[1], ("data-dir", "My Data - two --three".to_owned()));
        let plan = read(&["--port=1 --DataPath=C:\\My Data --Name=A"]).unwrap();
        assert_eq!(plan.settings[0].1, "A");
        assert_eq!(plan.settings[1].1, "C:\\My Data");
    }

    #[test]
    fn error_names_the_missing_or_invalid_option() {
        for (words, want) in [
            (&[][..], "-p/--port required option is missing. -d/--DataPath required option is"),
            (&["-p", "1"], "-d/--DataPath required option is missing."),
            (&["-d", "x"], "-p/--port required option is missing."),
            (&["-p", "1", "--d="], "-d/--DataPath required option is missing."),
            (&["-p", "-d", "x"], "-p/--port required option is missing."),
            (&["-p", "0", "-d", "x"], "-p/--port option violates format: '0'"),
            (&["-p", "1", "-d", "x", "-n", "a b"], "-n/--Name option violates format: 'a b'"),
            (&["-p", "1", "-d", "x", "--nmae=x"], "Option 'nmae' is unknown."),
            (&["-p", "1", "-d", "x", "--Bootstrap=perhaps"], "takes no value"),
        ] {
            let failure = read(words).unwrap_err();
            assert!(failure.message.contains(want), "{words:?}: {}", failure.message);
            assert!(!failure.is_from_flag_package);
        }
    }

    #[test]
    fn ignored_arguments_are_reported() {
        let plan = read(&["TailFeather.exe", "-p", "1", "-d", "x"]).unwrap();
        assert_eq!(plan.remarks, ["TailFeather ignores these arguments: TailFeather.exe"]);
    }
}
