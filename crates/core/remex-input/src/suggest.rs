//! Suggestions for mistyped names.
//!
//! A wrong suggestion is worse than no suggestion. So only small differences count as typing errors, and
//! nothing is suggested if two names with different meanings are equally similar.

/// Returns the meaning of the name that is most similar to `word`. `names` are pairs of name and meaning.
pub fn closest<'n, T: PartialEq>(
    word: &str,
    names: impl IntoIterator<Item = (&'n str, T)>,
) -> Option<T> {
    let word = word.replace('_', "-").to_ascii_lowercase();
    let mut best: Option<(usize, T)> = None;
    let mut is_ambiguous = false;
    for (name, meaning) in names {
        let distance = distance(&word, name);
        if distance > distance_max(word.len().min(name.len())) {
            continue;
        }
        match &best {
            Some((least, _)) if distance > *least => {}
            Some((least, same)) if distance == *least => is_ambiguous |= *same != meaning,
            _ => (best, is_ambiguous) = (Some((distance, meaning)), false),
        }
    }
    best.filter(|_| !is_ambiguous).map(|(_, meaning)| meaning)
}

/// Returns how many typing errors a word of this length may have.
fn distance_max(length: usize) -> usize {
    match length {
        0..=1 => 0,
        2..=5 => 1,
        6..=9 => 2,
        _ => 3,
    }
}

/// Returns the optimal string alignment distance: how many characters must be inserted, removed,
/// replaced or swapped with their neighbor to turn one text into the other.
fn distance(a: &str, b: &str) -> usize {
    let (a, b): (Vec<char>, Vec<char>) = (a.chars().collect(), b.chars().collect());
    let mut rows = vec![(0..=b.len()).collect::<Vec<usize>>()];
    for (i, left) in a.iter().enumerate() {
        let above = &rows[i];
        let mut row = vec![i + 1];
        for (j, right) in b.iter().enumerate() {
            let replaced = above[j] + usize::from(left != right);
            let mut least = replaced.min(above[j + 1] + 1).min(row[j] + 1);
            if i > 0 && j > 0 && a[i - 1] == *right && b[j - 1] == *left {
                least = least.min(rows[i - 1][j - 1] + 1);
            }
            row.push(least);
        }
        rows.push(row);
    }
    rows[a.len()][b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distance_counts_edits_in_both_directions() {
        for (a, b, want) in
            [("", "abc", 3), ("kitten", "sitting", 3), ("same", "same", 0), ("statsu", "status", 1)]
        {
            assert_eq!((distance(a, b), distance(b, a)), (want, want), "{a} {b}");
        }
    }

    #[test]
    fn closest_returns_unambiguous_typing_errors_only() {
        let names = || [("get", 1), ("put", 2), ("ls", 3), ("list", 3), ("status", 4)];
        for (word, want) in [
            ("gte", Some(1)),
            ("lst", Some(3)),
            ("Status", Some(4)),
            ("stats", Some(4)),
            ("start", None),
            ("pet", None),
            ("watch", None),
            ("s", None),
            ("", None),
        ] {
            assert_eq!(closest(word, names()), want, "{word}");
        }
    }
}
