//! Parses a transaction that is written in lines with `if`, `then` and `else`.

use std::borrow::Cow;

use remex_client::{Field, Keys, Operations, Relation, Transaction};
use remex_input::text::explain_syntax;
use remex_model::Value;
use serde_json::value::RawValue;

use super::words::{
    check_unquoted_value, split_key, split_name, split_prefix, split_quoted, split_word,
};

/// A section of the transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Section {
    If,
    Then,
    Else,
}

/// Parses a transaction. The error has the number of the invalid line.
pub(super) fn parse(text: &str) -> Result<Transaction, String> {
    let (mut transaction, mut section) = (Transaction::new(), None);
    let (mut then, mut otherwise) = (Operations::new(), Operations::new());
    let mut has_conditions = false;
    for (number, line) in (1..).zip(text.lines()) {
        let at_line = |error| format!("line {number}: {error}");
        let mut line = line.trim();
        let (first, rest) = split_word(line);
        let keyword = match first {
            "if" => Some(Section::If),
            "then" => Some(Section::Then),
            "else" => Some(Section::Else),
            _ => None,
        };
        if keyword == Some(Section::If) && has_conditions && section != keyword {
            let error = "a transaction has one `if`, whose conditions apply to all its operations; \
                         move this condition there, or use two transactions";
            return Err(at_line(error.to_owned()));
        }
        has_conditions |= keyword == Some(Section::If);
        if keyword.is_some() {
            (section, line) = (keyword, rest);
        }
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        match section {
            None => {
                let error = etcdctl_condition(line);
                let error = error.unwrap_or("a transaction starts with `if` or `then`");
                return Err(at_line(error.to_owned() + &explain_syntax(line, 1)));
            }
            Some(Section::If) => transaction = condition(transaction, line).map_err(at_line)?,
            Some(Section::Then) => then = operation(then, line).map_err(at_line)?,
            Some(Section::Else) => otherwise = operation(otherwise, line).map_err(at_line)?,
        }
    }
    match section {
        None => Err("the transaction is empty".to_owned()),
        Some(_) => Ok(transaction.then(then).otherwise(otherwise)),
    }
}

fn operation(operations: Operations, line: &str) -> Result<Operations, String> {
    let (name, arguments) = split_word(line);
    let expected = match name {
        "put" => "put KEY VALUE",
        "del" => "del KEY, or: del --prefix P",
        "get" => "get KEY",
        "ls" => "ls PREFIX",
        _ => {
            let cause = explain_syntax(name, 1);
            return Err(format!(
                "unknown operation '{name}'; it must be put, del, get or ls{cause}"
            ));
        }
    };
    let (first, after) = split_word(arguments);
    if (name, first) == ("del", "--prefix") {
        return match split_prefix(after)? {
            (prefix, "") if !after.is_empty() => Ok(operations.delete_prefix(&prefix)),
            _ => Err("expected: del --prefix P".to_owned()),
        };
    }
    if is_option(first) {
        return Err(format!("{name} has no option {first} in a transaction"));
    }
    let (key, rest) = match name {
        "ls" => split_prefix(arguments)?,
        "del" => split_key(arguments)?,
        _ => split_name(arguments)?,
    };
    match (name, key.is_empty(), rest) {
        ("put", false, value) if !value.is_empty() => put(operations, &key, value),
        ("del", false, "") => Ok(operations.delete(&key)),
        ("get", false, "") => Ok(operations.get(&key)),
        ("ls", _, "") => Ok(operations.list(&key)),
        _ => Err(format!("expected: {expected}")),
    }
}

fn put(operations: Operations, key: &str, text: &str) -> Result<Operations, String> {
    if split_word(text).0 == "=" && text != "=" {
        return Err("expected: put KEY VALUE, without =".to_owned());
    }
    let value = value(text, &[])?;
    Ok(match serde_json::from_str::<&RawValue>(&value) {
        Ok(json) => operations.put_json(key, json),
        Err(_) => operations.put_text(key, &value),
    })
}

/// Returns the JSON or the text that the rest of a line stands for. Double quotes stay, because they are JSON.
fn value<'a>(text: &'a str, keywords: &[&str]) -> Result<Cow<'a, str>, String> {
    if serde_json::from_str::<&RawValue>(text).is_ok() {
        return Ok(text.into());
    }
    let value = if text.starts_with(['"', '\'']) {
        let (value, rest) = split_quoted(text)?;
        if !rest.is_empty() {
            check_value(text, keywords)?;
            return Err(format!("{rest} follows the closing quote; put the whole value in quotes"));
        }
        value
    } else {
        check_value(text, keywords)?;
        check_unquoted_value(text)?;
        text.into()
    };
    match serde_json::from_str::<&RawValue>(&value) {
        Err(error) if Value::begins_like_json(value.as_bytes()) => {
            Err(format!("the value begins like JSON, but is not JSON: {error}"))
        }
        _ => Ok(value),
    }
}

/// Rejects text outside of quotes that is probably a mistake. The `keywords` must not follow the first word.
fn check_value(value: &str, keywords: &[&str]) -> Result<(), String> {
    let words: Vec<&str> = value.split_whitespace().collect();
    let starts_operation = |pair: &[&str]| {
        matches!(pair, [before, "put" | "del" | "get" | "ls"]
            if matches!(*before, "then" | "else") || before.ends_with(';'))
    };
    let mistake = if value.starts_with('@') || value == "-" {
        "a transaction cannot read a value from a file or from standard input"
    } else if value.starts_with("# ") || words.iter().skip(1).any(|word| word.starts_with('#')) {
        "a comment needs its own line"
    } else if words.windows(2).any(starts_operation)
        || words.iter().skip(1).any(|word| keywords.contains(word))
    {
        "each condition and each operation needs its own line"
    } else if words.iter().any(|word| is_option(word)) {
        "options are not supported in a transaction"
    } else {
        return Ok(());
    };
    Err(format!("{mistake}; if '{value}' is the value, write it in double quotes"))
}

fn is_option(word: &str) -> bool {
    word.strip_prefix("--").is_some_and(|name| name.starts_with(char::is_alphabetic))
}

fn condition(transaction: Transaction, line: &str) -> Result<Transaction, String> {
    if let Some(error) = etcdctl_condition(line) {
        return Err(error.to_owned());
    }
    let (keys, rest) = match split_word(line) {
        ("--prefix", after) => {
            split_prefix(after).map(|(prefix, rest)| (Keys::Prefix(prefix.into()), rest))?
        }
        _ => split_key(line).map(|(key, rest)| (Keys::Key(key.into()), rest))?,
    };
    if keys == Keys::from("") {
        return Err("the key is empty".to_owned());
    }
    match rest {
        "exists" => return Ok(transaction.if_exists(keys)),
        "absent" => return Ok(transaction.if_absent(keys)),
        _ => {}
    }
    let (word, after) = split_word(rest);
    let (name, relation, operand) = match relation(word) {
        Some(relation) => ("value".into(), relation, after),
        None => {
            let (name, after) = split_name(rest)?;
            let (operator, operand) = split_word(after);
            let relation = relation(operator).ok_or_else(|| {
                "expected: KEY exists, KEY absent, KEY = VALUE, or KEY FIELD = VALUE".to_owned()
            })?;
            (name, relation, operand)
        }
    };
    if operand.is_empty() {
        return Err("the condition has no value to compare with".to_owned());
    }
    let operand = value(operand, &["then", "else", "and", "or", "&&", "||"])?;
    let json = || serde_json::from_str(&operand).unwrap_or_else(|_| operand.as_ref().into());
    let text = serde_json::from_str(&operand).unwrap_or_else(|_| operand.to_string());
    let number = || text.parse().ok().ok_or_else(|| format!("'{text}' is not a number"));
    let field = match name.as_ref() {
        "value" => Field::Value(json()),
        "revision" => Field::Revision(number()?),
        "create_revision" => Field::CreateRevision(number()?),
        "version" => Field::Version(number()?),
        "lease" => Field::Lease(text.clone()),
        path if path.starts_with('/') => Field::Part { path: path.to_owned(), value: json() },
        other => return Err(format!("unknown field '{other}'")),
    };
    Ok(transaction.compare(keys, relation, field))
}

/// Returns the error for a condition in the syntax of `etcdctl`, such as `mod("a") > "0"`.
fn etcdctl_condition(line: &str) -> Option<&'static str> {
    let (field, _) = line.split_once("(\"")?;
    ["value", "val", "mod", "create", "version", "ver", "lease"].contains(&field).then_some(
        "this is the syntax of etcdctl; write `if KEY = VALUE` or `if KEY revision > 0`, and the \
         operations after `then` and `else`",
    )
}

fn relation(operator: &str) -> Option<Relation> {
    match operator {
        "=" => Some(Relation::Equal),
        "!=" => Some(Relation::NotEqual),
        "<" => Some(Relation::Less),
        ">" => Some(Relation::Greater),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn json(text: &str) -> String {
        serde_json::to_string(&parse(text).unwrap()).unwrap()
    }

    #[test]
    fn sections_can_start_on_their_own_line_or_with_an_entry() {
        let lines = "# take a lock\nif\n  lock absent\n\nthen\r\n  put lock me\nelse\n  get lock\n";
        let short = "if lock absent\nthen put lock me\nelse get lock";
        let expected = r#"{"if":[{"key":"lock","op":"=","version":0}],"then":[{"put":{"key":"lock","text":"me"}}],"else":[{"get":{"key":"lock"}}]}"#;
        assert_eq!((json(lines).as_str(), json(short).as_str()), (expected, expected));
    }

    #[test]
    fn operations_are_those_of_the_command_line() {
        let text = "then\nput a {\"n\": 1.50}\nput b two  words\ndel c\ndel --prefix d/\nls e/\nls";
        assert_eq!(
            json(text),
            r#"{"if":[],"then":[{"put":{"key":"a","value":{"n": 1.50}}},{"put":{"key":"b","text":"two  words"}},{"delete":{"key":"c"}},{"delete":{"prefix":"d/"}},{"get":{"prefix":"e/"}},{"get":{"prefix":""}}],"else":[]}"#
        );
    }

    #[test]
    fn conditions_compare_value_part_or_metadata() {
        for (line, condition) in [
            ("a exists", r#"{"key":"a","op":"!=","version":0}"#),
            ("--prefix a/ absent", r#"{"op":"=","prefix":"a/","version":0}"#),
            ("a = on", r#"{"key":"a","op":"=","value":"on"}"#),
            ("a != {\"b\": 1}", r#"{"key":"a","op":"!=","value":{"b":1}}"#),
            ("a /b/0 > 3", r#"{"key":"a","op":">","path":"/b/0","to":3}"#),
            ("a revision = 42", r#"{"key":"a","op":"=","revision":42}"#),
            ("a create_revision < 42", r#"{"create_revision":42,"key":"a","op":"<"}"#),
            ("a lease = 2a", r#"{"key":"a","lease":"2a","op":"="}"#),
        ] {
            let expected = format!(r#"{{"if":[{condition}],"then":[],"else":[]}}"#);
            assert_eq!(json(&format!("if {line}")), expected, "{line}");
        }
    }

    #[test]
    fn quotes_are_not_part_of_a_key() {
        for line in [
            "if @ absent",
            "if --prefix @ exists",
            "if @ /a = 1",
            "then put @ 1",
            "then del @",
            "then del --prefix @",
            "then get @",
            "else ls @",
        ] {
            for (typed, key) in [
                (r#""lock""#, "lock"),
                ("'lock'", "lock"),
                (r#""my  key""#, "my  key"),
                (r#""a \"b\" \\ \u00e4""#, r#"a "b" \ ä"#),
                (r#"'C:\a "b"'"#, r#"C:\a "b""#),
                (r#""--prefix""#, "--prefix"),
                ("'“a”*'", "“a”*"),
                ("o'brien", "o'brien"),
            ] {
                let key = serde_json::json!(key).to_string();
                let expected = json(&line.replace('@', "KEY")).replace("\"KEY\"", &key);
                assert_eq!(json(&line.replace('@', typed)), expected, "{line} {typed}");
            }
        }
    }

    #[test]
    fn value_in_double_quotes_is_json_and_single_quotes_are_removed() {
        for (typed, put, compared) in [
            (r#""a b""#, r#""value":"a b""#, r#""a b""#),
            (r#""5""#, r#""value":"5""#, r#""5""#),
            ("'a  b # c'", r#""text":"a  b # c""#, r#""a  b # c""#),
            (r#"'{"n":1}'"#, r#""value":{"n":1}"#, r#"{"n":1}"#),
            ("''", r#""text":"""#, r#""""#),
            ("it's 'x'", r#""text":"it's 'x'""#, r#""it's 'x'""#),
        ] {
            assert_eq!(
                json(&format!("if k = {typed}\nthen put k {typed}")),
                format!(
                    r#"{{"if":[{{"key":"k","op":"=","value":{compared}}}],"then":[{{"put":{{"key":"k",{put}}}}}],"else":[]}}"#
                )
            );
        }
        assert_eq!(json("if a lease = \"2a\""), json("if a lease = 2a"));
        assert_eq!(json("if a version = '2'"), json("if a version = 2"));
        assert!(json("if a \"/b c\" = 2").contains(r#""path":"/b c""#));
    }

    #[test]
    fn text_that_could_be_misread_is_an_error() {
        for (text, error) in [
            ("if \"lock absent", "is not closed"),
            ("if 'lock\" absent", "is not closed"),
            ("if lock\" absent", "does not enclose"),
            ("if `lock` absent", "does not enclose"),
            ("if “lock” absent", "typographic"),
            ("if \"lock” absent", "typographic"),
            ("if lock\u{200b} absent", "invisible"),
            ("if \"\" absent", "the key is empty"),
            ("if \"a\"b absent", "a space must follow"),
            ("if --prefix app/* absent", "no wildcards"),
            ("if app/* absent", "--prefix \"app/\""),
            ("then del app/*", "no wildcards"),
            ("then put a 1; put b 2", "its own line"),
            ("if a != ‘b’", "typographic"),
            ("if a != \"b\" and c = 1", "its own line"),
            ("value(\"a\") = \"b\"", "etcdctl"),
            ("if a absent\nthen put a 1\nif b absent", "line 3: a transaction has one `if`"),
            ("then put app/'my key' 1", "does not enclose"),
            ("then put my\\ key 1", "backslash"),
            ("then put a \"b", "is not closed"),
            ("then put a b'", "no opening quote"),
            ("then put a \"b\" c", "c follows the closing quote"),
            ("then put a 'it\\'s'", "a space must follow"),
            ("then put a \"C:\\dir\"", "not a JSON string"),
            ("then put a {“b”: 1}", "typographic"),
            ("then put a '{\"b\": }'", "begins like JSON"),
            ("then put a = 1", "without ="),
        ] {
            let found = parse(text).unwrap_err();
            assert!(found.contains(error), "{text:?}: {found}");
        }
    }

    #[test]
    fn error_has_line_and_expected_form() {
        for (text, error) in [
            ("", "the transaction is empty"),
            ("put a 1", "line 1: a transaction starts with `if` or `then`"),
            ("then\n\nput a", "line 3: expected: put KEY VALUE"),
            ("then set a 1", "line 1: unknown operation 'set'; it must be put, del, get or ls"),
            ("then get a b", "line 1: expected: get KEY"),
            ("then del", "line 1: expected: del KEY, or: del --prefix P"),
            ("then put a {\"b\": }", "line 1: the value begins like JSON, but is not JSON"),
            ("if a", "line 1: expected: KEY exists, KEY absent"),
            ("if a revision = x", "line 1: 'x' is not a number"),
            ("if a size = 3", "line 1: unknown field 'size'"),
            ("if a =", "line 1: the condition has no value"),
        ] {
            let found = parse(text).unwrap_err();
            assert!(found.starts_with(error), "{text:?}: {found}");
        }
    }
}
