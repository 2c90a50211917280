//! Compares JSON texts by their meaning. Integers are equal if their digits are, and other numbers are compared as `f64`.

use remex_ops::json::Json;

/// Returns whether two JSON texts have the same meaning.
pub(crate) fn equal(one: &str, other: &str) -> bool {
    match (Json::parse(one.as_bytes()), Json::parse(other.as_bytes())) {
        (Ok(one), Ok(other)) => one.is_equal_by(other, is_same_number),
        // The nesting is too deep for a comparison by meaning.
        _ => one.trim() == other.trim(),
    }
}

fn is_same_number(one: &str, other: &str) -> bool {
    let are_integers = !one.contains(['.', 'e', 'E']) && !other.contains(['.', 'e', 'E']);
    let parse = |text| serde_json::from_str::<f64>(text).ok();
    let Some((one, other)) = parse(one).zip(parse(other)) else { return false };
    // Long integers can have the same `f64`. The only equal integers with different texts are 0 and -0.
    one == other && (one == 0.0 || !are_integers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn t15_texts_with_the_same_meaning_are_equal() {
        for (one, other) in [
            ("null", " null "),
            ("{\"a\":1,\"b\":[true,{}]}", "{ \"b\" : [ true , { } ], \"a\" : 1 }"),
            (r#""\u00e4\/""#, "\"ä/\""),
            (r#"{"\u0061":[]}"#, r#"{"a":[ ]}"#),
            ("1.0", "1"),
            ("0.1", "0.10000000000000001"),
            ("1e2", "100"),
            ("-0", "0"),
            ("12345678901234567890123", "12345678901234567890123"),
            ("{\"a\":1,\"a\":2}", "{\"a\":2}"),
        ] {
            assert!(equal(one, other) && equal(other, one), "{one} {other}");
        }
    }

    #[test]
    fn t15_texts_with_another_meaning_differ() {
        for (one, other) in [
            ("null", "0"),
            ("null", "false"),
            ("null", "\"null\""),
            ("1", "\"1\""),
            ("1", "2"),
            (r#""\ud800""#, r#""\"\\ud800\"""#),
            (r#"{"\ud800":1}"#, r#"{"\"\\ud800\"":1}"#),
            ("{}", "[]"),
            ("{\"a\":1}", "{\"a\":1,\"b\":1}"),
            ("{\"a\":1}", "{\"b\":1}"),
            ("[1,2]", "[2,1]"),
            ("[1]", "[1,1]"),
            ("12345678901234567890123", "12345678901234567890124"),
            ("\"a\"", "\"A\""),
        ] {
            assert!(!equal(one, other) && !equal(other, one), "{one} {other}");
        }
    }

    #[test]
    fn deep_nesting_does_not_overflow_the_stack() {
        let deep = |core: &str| ["[".repeat(8_000), core.to_owned(), "]".repeat(8_000)].concat();
        assert!(equal(&deep("1"), &deep("1")));
        assert!(!equal(&deep("1"), &deep("2")));
    }
}
