//! Parses a transaction that is written in lines with `if`, `then` and `else`.

use remex_client::{Field, Keys, Operations, Relation, Transaction};
use remex_model::Value;
use serde_json::value::RawValue;

/// A section of the transaction.
#[derive(Clone, Copy, Debug)]
enum Section {
    If,
    Then,
    Else,
}

/// Parses a transaction. The error has the number of the invalid line.
pub(super) fn parse(text: &str) -> Result<Transaction, String> {
    let (mut transaction, mut section) = (Transaction::new(), None);
    let (mut then, mut otherwise) = (Operations::new(), Operations::new());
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
        if keyword.is_some() {
            (section, line) = (keyword, rest);
        }
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        match section {
            None => return Err(at_line("a transaction starts with `if` or `then`".to_owned())),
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

/// Returns the first word of a line, and the rest without the white space around it.
fn split_word(line: &str) -> (&str, &str) {
    line.split_once(char::is_whitespace).map_or((line, ""), |(word, rest)| (word, rest.trim()))
}

fn operation(operations: Operations, line: &str) -> Result<Operations, String> {
    let (name, arguments) = split_word(line);
    let (key, rest) = split_word(arguments);
    match (name, key, rest) {
        ("del", "--prefix", prefix) if prefix.split_whitespace().count() == 1 => {
            Ok(operations.delete_prefix(prefix))
        }
        ("del", "--prefix", _) => Err("expected: del --prefix P".to_owned()),
        ("put" | "del" | "get" | "ls", option, _) if is_option(option) => {
            Err(format!("{name} has no option {option} in a transaction"))
        }
        ("put", key, value) if !value.is_empty() => put(operations, key, value),
        ("del", key, "") if !key.is_empty() => Ok(operations.delete(key)),
        ("get", key, "") if !key.is_empty() => Ok(operations.get(key)),
        ("ls", prefix, "") => Ok(operations.list(prefix)),
        ("put", ..) => Err("expected: put KEY VALUE".to_owned()),
        ("del", ..) => Err("expected: del KEY, or: del --prefix P".to_owned()),
        ("get", ..) => Err("expected: get KEY".to_owned()),
        ("ls", ..) => Err("expected: ls PREFIX".to_owned()),
        _ => Err(format!("unknown operation '{name}'; it must be put, del, get or ls")),
    }
}

fn put(operations: Operations, key: &str, value: &str) -> Result<Operations, String> {
    check_value(value, &[])?;
    Ok(match serde_json::from_str::<&RawValue>(value) {
        Ok(json) => operations.put_json(key, json),
        Err(_) => operations.put_text(key, value),
    })
}

/// Rejects a value that is not JSON and is probably a mistake. The `keywords` must not follow the first word.
fn check_value(value: &str, keywords: &[&str]) -> Result<(), String> {
    let Err(error) = serde_json::from_str::<&RawValue>(value) else { return Ok(()) };
    let words: Vec<&str> = value.split_whitespace().collect();
    let is_section =
        |pair: &[&str]| matches!(pair, ["then" | "else", "put" | "del" | "get" | "ls"]);
    let mistake = if value.starts_with('@') || value == "-" {
        "a transaction cannot read a value from a file or from standard input"
    } else if value.starts_with("# ") || words.iter().skip(1).any(|word| word.starts_with('#')) {
        "a comment needs its own line"
    } else if words.windows(2).any(is_section)
        || words.iter().skip(1).any(|word| keywords.contains(word))
    {
        "each condition and each operation needs its own line"
    } else if words.iter().any(|word| is_option(word)) {
        "options are not supported in a transaction"
    } else if Value::begins_like_json(value.as_bytes()) {
        return Err(format!("the value begins like JSON, but is not JSON: {error}"));
    } else {
        return Ok(());
    };
    Err(format!("{mistake}; if '{value}' is the value, write it in double quotes"))
}

fn is_option(word: &str) -> bool {
    word.strip_prefix("--").is_some_and(|name| name.starts_with(char::is_alphabetic))
}

fn condition(transaction: Transaction, line: &str) -> Result<Transaction, String> {
    let (first, mut rest) = split_word(line);
    let keys = if first == "--prefix" {
        let (prefix, after) = split_word(rest);
        rest = after;
        Keys::Prefix(prefix.to_owned())
    } else {
        Keys::from(first)
    };
    match rest {
        "exists" => return Ok(transaction.if_exists(keys)),
        "absent" => return Ok(transaction.if_absent(keys)),
        _ => {}
    }
    let (word, after) = split_word(rest);
    let (name, relation, operand) = match relation(word) {
        Some(relation) => ("value", relation, after),
        None => {
            let (operator, operand) = split_word(after);
            let relation = relation(operator).ok_or_else(|| {
                "expected: KEY exists, KEY absent, KEY = VALUE, or KEY FIELD = VALUE".to_owned()
            })?;
            (word, relation, operand)
        }
    };
    if operand.is_empty() {
        return Err("the condition has no value to compare with".to_owned());
    }
    let number = || operand.parse().ok().ok_or_else(|| format!("'{operand}' is not a number"));
    check_value(operand, &["then", "else", "and", "or", "&&", "||"])?;
    let json = || serde_json::from_str(operand).unwrap_or_else(|_| operand.into());
    let field = match name {
        "value" => Field::Value(json()),
        "revision" => Field::Revision(number()?),
        "create_revision" => Field::CreateRevision(number()?),
        "version" => Field::Version(number()?),
        "lease" => Field::Lease(operand.to_owned()),
        path if path.starts_with('/') => Field::Part { path: path.to_owned(), value: json() },
        other => return Err(format!("unknown field '{other}'")),
    };
    Ok(transaction.compare(keys, relation, field))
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
