//! Turns the library's tree of errors into one short line.

use boon::{ErrorKind, ValidationError};

/// Number of mismatches in a message.
const MISMATCHES_MAX: usize = 3;
/// Maximum length of a place or a reason. Both can contain any amount of the user's text.
const CHARS_MAX: usize = 200;

/// Returns the first places that do not match as JSON Pointers, with the reasons.
pub(super) fn describe(error: &ValidationError<'_, '_>) -> String {
    let mut mismatches = Vec::new();
    collect(error, &mut mismatches);
    let mut parts: Vec<_> = mismatches.iter().take(MISMATCHES_MAX).map(|it| locate(it)).collect();
    if mismatches.len() > MISMATCHES_MAX {
        parts.push(format!("and {} more", mismatches.len() - MISMATCHES_MAX));
    }
    parts.join("; ")
}

/// Finds the errors that a person can act on.
fn collect<'e, 's, 'v>(
    error: &'e ValidationError<'s, 'v>,
    found: &mut Vec<&'e ValidationError<'s, 'v>>,
) {
    match error.kind {
        ErrorKind::Schema { .. }
        | ErrorKind::Group
        | ErrorKind::Reference { .. }
        | ErrorKind::AllOf => {
            error.causes.iter().for_each(|cause| collect(cause, found));
        }
        // The alternative that got furthest into the value is probably the intended one.
        ErrorKind::AnyOf | ErrorKind::OneOf(None) => {
            match error.causes.iter().rev().max_by_key(|it| reach(it)) {
                Some(best) if reach(best) > error.instance_location.tokens.len() => {
                    collect(best, found)
                }
                _ => found.push(error),
            }
        }
        _ => found.push(error),
    }
}

/// Returns the level of the deepest place in an error.
fn reach(error: &ValidationError<'_, '_>) -> usize {
    error.causes.iter().map(reach).fold(error.instance_location.tokens.len(), usize::max)
}

fn locate(error: &ValidationError<'_, '_>) -> String {
    let reason = reason(error);
    if let ErrorKind::PropertyName { .. } = error.kind {
        // The library reports the name, but not the place of its object.
        return reason;
    }
    match error.instance_location.to_string().as_str() {
        "" => format!("at the top level: {reason}"),
        pointer => format!("at {}: {reason}", shorten(pointer)),
    }
}

fn reason(error: &ValidationError<'_, '_>) -> String {
    let reason = match &error.kind {
        // These two leave out the string, which may be long or secret.
        ErrorKind::Pattern { want, .. } => format!("must match the pattern `{want}`"),
        ErrorKind::Format { want, .. } => format!("must have the format `{want}`"),
        ErrorKind::FalseSchema | ErrorKind::Not => "the schema forbids this value".to_owned(),
        ErrorKind::AnyOf | ErrorKind::OneOf(None) => {
            let reasons: Vec<_> = error.causes.iter().take(MISMATCHES_MAX).map(reason).collect();
            format!("no alternative matches ({})", reasons.join("; "))
        }
        ErrorKind::Group | ErrorKind::Reference { .. } | ErrorKind::AllOf => {
            error.causes.first().map(reason).unwrap_or_default()
        }
        other => other.to_string(),
    };
    shorten(&reason)
}

pub(super) fn shorten(text: &str) -> String {
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}
