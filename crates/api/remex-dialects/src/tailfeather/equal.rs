//! Compares JSON texts by their meaning: the order of members, white space and escapes do not matter.
//! Integers are equal if their digits are, however long they are. Other numbers are compared as `f64`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::value::RawValue;

/// Maximum nesting that is compared by meaning. Deeper JSON must be identical. The limit bounds the work:
/// the comparison parses nested JSON again at each level.
const DEPTH_MAX: usize = 64;

#[derive(PartialEq, Eq, PartialOrd, Ord, Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Returns whether two JSON texts have the same meaning.
pub(crate) fn equal(one: &str, other: &str) -> bool {
    equal_at(one.trim(), other.trim(), DEPTH_MAX)
}

fn equal_at(one: &str, other: &str, depth: usize) -> bool {
    if one == other {
        return true;
    }
    let Some(depth) = depth.checked_sub(1) else { return false };
    let equal = |(one, other): (&&RawValue, &&RawValue)| equal_at(one.get(), other.get(), depth);
    match (one.as_bytes().first(), other.as_bytes().first()) {
        (Some(b'{'), Some(b'{')) => {
            both::<BTreeMap<Text<'_>, &RawValue>>(one, other).is_some_and(|(one, other)| {
                one.keys().eq(other.keys()) && one.values().zip(other.values()).all(equal)
            })
        }
        (Some(b'['), Some(b'[')) => {
            both::<Vec<&RawValue>>(one, other).is_some_and(|(one, other)| {
                one.len() == other.len() && one.iter().zip(&other).all(equal)
            })
        }
        (Some(b'"'), Some(b'"')) => {
            both::<Text<'_>>(one, other).is_some_and(|(one, other)| one == other)
        }
        _ => {
            let are_integers = !one.contains(['.', 'e', 'E']) && !other.contains(['.', 'e', 'E']);
            // Different integers can have the same `f64`, so equal integers must be identical texts. The only
            // exception is 0 and -0.
            both::<f64>(one, other)
                .is_some_and(|(one, other)| one == other && (one == 0.0 || !are_integers))
        }
    }
}

/// Parses both texts. Returns `None` if one of them is not a `T`.
fn both<'a, T: Deserialize<'a>>(one: &'a str, other: &'a str) -> Option<(T, T)> {
    Some((serde_json::from_str(one).ok()?, serde_json::from_str(other).ok()?))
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
