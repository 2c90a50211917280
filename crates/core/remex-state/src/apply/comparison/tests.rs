//! Checks that documents give the results of `serde_json::Value`, which nodes of earlier releases use.

use std::cmp::Ordering;

use fastrand::Rng;
use serde_json::Value;

use super::Comparer;
use super::document::{Document, Part};
use super::parser::{EMBEDDED, embedded_bytes_max};

const SCALARS: &str = r#"0 -0 0.0 1 1.0 10e-1 1E+0 -1 01 1. 1e999 1e-999 9007199254740993 9007199254740992.0
    18446744073709551615 18446744073709551616 true false null "" "a" "\u0061" "ä" "\ud83d\ude00" "\ud83d" "\"" "\\" "[1]" "1"
    "😀" "\uD83D\uDE00" "\ude00" "\ud83d\u0061" "\ud83d\n" "\ud83d\ud83d" "\u+061" "\x" "1\u0000}" "\/" "/" "\b\f\n\r\t"
    "\u0008\u000c\u000A\u000d\u0009" - -01 +1 .5 1e 1e+ 1.e1 -0.0e-00 9e99 1e308 2e308 0e99999999999 nul truefalse"#;
const NAMES: [&str; 7] = ["a", r"\u0061", "0", "", "~/", "~1", EMBEDDED];
const POINTERS: [&str; 13] =
    ["", "/", "a", "/a", "/0", "/1", "/01", "/+1", "/-", "/~0~1", "/~01", "/a/0", "/0/a"];

fn generate(rng: &mut Rng, depth: u8, scalars: &[&str], names: &[&str]) -> String {
    let (kind, length) = (if depth == 0 { 0 } else { rng.u8(..3) }, rng.usize(..4));
    if kind == 0 {
        return scalars[rng.usize(..scalars.len())].to_owned();
    }
    let items = (0..length).map(|_| {
        let value = generate(rng, depth - 1, scalars, names);
        if kind == 1 { value } else { format!("\"{}\": {value}", rng.choice(names).unwrap()) }
    });
    let items = items.collect::<Vec<_>>().join(",");
    if kind == 1 { format!("[{items}]") } else { format!("{{{items}}}") }
}

fn damage(rng: &mut Rng, text: String) -> Vec<u8> {
    let (position, mut bytes) = (rng.usize(..text.len()), text.into_bytes());
    match rng.u8(..8) {
        0 => drop(bytes.drain(position..=position)),
        1 => bytes.insert(position + 1, *rng.choice(b",:[]{}\"\\ \n\x0c\0\x7f\xff-e0").unwrap()),
        _ => {}
    }
    bytes
}

fn check(stored: &[u8], operand: &[u8]) {
    let shown = || [stored, operand].map(String::from_utf8_lossy);
    let trees = [stored, operand].map(|it| serde_json::from_slice::<Value>(it).ok());
    let documents = [stored, operand].map(Document::parse);
    assert_eq!(documents[0].is_some(), trees[0].is_some(), "{:?}", shown());
    let ([Some(a), Some(b)], [Some(stored), Some(operand)]) = (trees, documents) else { return };
    for pointer in POINTERS {
        let part = stored.root().unwrap().select(pointer);
        let order = part.map(|part| part.compare(operand.root().unwrap()));
        assert_eq!(
            order,
            a.pointer(pointer).map(|a| compare_json(a, &b)),
            "{pointer} {:?}",
            shown()
        );
    }
}

/// The name is special only with a feature of the library, which the program has.
fn library_embeds() -> bool {
    serde_json::from_str::<Value>(&format!("{{\"{EMBEDDED}\":0}}")).is_err()
}

/// Embeds a text, below this number of arrays.
fn embed(text: &str, arrays: usize) -> String {
    let escaped = text.replace('\\', r"\u005c").replace('"', r"\u0022").replace('\0', r"\u0000");
    format!(r#"{}{{"{EMBEDDED}":"{escaped}"}}{}"#, "[".repeat(arrays), "]".repeat(arrays))
}

fn check_embedded_texts(rounds: u32) {
    let (mut rng, scalars) = (Rng::with_seed(2), Vec::from_iter(SCALARS.split_whitespace()));
    for _ in (0..rounds).filter(|_| library_embeds()) {
        let operand = generate(&mut rng, 1, &scalars, &NAMES);
        let stored = (0..rng.u8(1..12)).fold(operand.clone(), |text, _| {
            let arrays = [1, 126, 127].get(rng.usize(..30)).copied().unwrap_or_default();
            embed(&String::from_utf8_lossy(&damage(&mut rng, text)), arrays)
        });
        check(stored.as_bytes(), operand.as_bytes());
        check(format!("[{stored},{operand}]").as_bytes(), stored.as_bytes());
    }
}

#[test]
fn few_embedded_texts_compare_like_trees() {
    check_embedded_texts(300);
}

#[test]
#[ignore = "slow"]
fn embedded_texts_compare_like_trees() {
    check_embedded_texts(4000);
}

#[test]
fn deepest_embedded_texts_need_no_stack_and_count_as_work() {
    let texts = ["1", "1.0"].map(|core| (0..200).fold(core.to_owned(), |it, _| embed(&it, 126)));
    let [a, b] = texts.each_ref().map(|text| Document::parse(text.as_bytes()).unwrap());
    assert_eq!(a.root().unwrap().compare(b.root().unwrap()), Some(Ordering::Equal));
    for (start, is_name) in [("$s", true), (r"\u0024s", true), (r"$\u0073", true), ("$S", false)] {
        let text = texts[0].replacen("$s", start, 1);
        assert_eq!(embedded_bytes_max(text.as_bytes()) >= 200 * text.len(), is_name, "{start}");
    }
}

#[test]
fn alternating_values_stay_parsed_up_to_a_limit() {
    for (values, bytes, kept) in [(2, 1_500_000, 2), (6, 1_500_000, 4), (20, 10, 9)] {
        let mut comparer = Comparer::default();
        for number in (0..values).chain(0..values) {
            let value =
                remex_model::Value::json(format!(r#"["{number}","{}"]"#, "v".repeat(bytes)));
            assert_eq!(comparer.select(&value, "/0"), Some(Part::string(&number.to_string())));
        }
        assert_eq!(comparer.parsed.len(), kept);
    }
}

#[test]
fn long_numbers_compare_like_trees() {
    for digits in 190..320 {
        for suffix in ["", ".5", "e99", "e-99"] {
            check(("9".repeat(digits) + suffix).as_bytes(), b"1e300");
        }
    }
}

fn check_random_texts(rounds: u32) {
    let (mut rng, scalars) = (Rng::with_seed(1), Vec::from_iter(SCALARS.split_whitespace()));
    let names = &NAMES[..6 + usize::from(library_embeds())];
    for _ in 0..rounds {
        // Few scalars and names make equal values likely.
        let scalars = &scalars[rng.usize(..scalars.len() - 2)..][..3];
        let names = &names[rng.usize(..names.len() - 1)..][..2];
        let [stored, operand] = [3, 1].map(|depth| generate(&mut rng, depth, scalars, names));
        let damaged = damage(&mut rng, stored.clone());
        check(&damaged, operand.as_bytes());
        check(&damaged, stored.as_bytes());
    }
}

#[test]
fn few_random_texts_compare_like_trees() {
    check_random_texts(5_000);
}

#[test]
#[ignore = "slow"]
fn random_texts_compare_like_trees() {
    check_random_texts(60_000);
}

#[test]
fn deep_texts_compare_like_trees() {
    for depth in [126, 127, 128, 129, 100_000] {
        for (open, close) in [("[", "]"), ("{\"a\":", "}")] {
            let nest = |core: &str| open.repeat(depth) + core + &close.repeat(depth);
            check(nest("1").as_bytes(), nest("1.0").as_bytes());
        }
    }
}

fn compare_json(a: &Value, b: &Value) -> Option<Ordering> {
    match (a, b) {
        (Value::Number(a), Value::Number(b)) => match (a.as_i128(), b.as_i128()) {
            (Some(a), Some(b)) => Some(a.cmp(&b)),
            _ => a.as_f64()?.partial_cmp(&b.as_f64()?),
        },
        (Value::String(a), Value::String(b)) => Some(a.cmp(b)),
        (Value::Array(a), Value::Array(b)) => {
            let is_equal = a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_equal_json(a, b));
            is_equal.then_some(Ordering::Equal)
        }
        (Value::Object(a), Value::Object(b)) => {
            let is_equal = a.len() == b.len()
                && a.iter().all(|(key, a)| b.get(key).is_some_and(|b| is_equal_json(a, b)));
            is_equal.then_some(Ordering::Equal)
        }
        _ => (a == b).then_some(Ordering::Equal),
    }
}

fn is_equal_json(a: &Value, b: &Value) -> bool {
    compare_json(a, b) == Some(Ordering::Equal)
}
