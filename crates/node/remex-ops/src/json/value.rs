//! [`Json`]: the checked text of a JSON value.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::fmt;

use serde_json::value::RawValue;

use super::number::Decimal;
use super::scan::{self, children, is_space, split_head};

/// Maximum number of nested arrays and objects.
pub const DEPTH_MAX: usize = 128;

/// A JSON value, as a slice of the text that contains it. `==` compares the texts, and [`Json::is_equal`] the values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Json<'a>(pub(super) &'a str);

/// The top level of a [`Json`].
// Exhaustive: JSON has no other types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content<'a> {
    /// A number, a string, `true`, `false` or `null`.
    Scalar,
    /// The items of an array.
    Array(Vec<Json<'a>>),
    /// The members of an object, in the order of the text. A repeated name appears once, with its last value.
    Object(Vec<Member<'a>>),
}

/// A member of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member<'a> {
    /// The name without quotes and escapes.
    pub name: Cow<'a, str>,
    /// The name as the text has it, with quotes.
    pub quoted_name: &'a str,
    /// The value of the member.
    pub value: Json<'a>,
}

/// Why bytes are not a [`Json`]. It is displayed as a predicate: "the value {invalid}".
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invalid(String);

impl fmt::Display for Invalid {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

impl std::error::Error for Invalid {}

impl<'a> Json<'a> {
    /// Checks a text.
    ///
    /// # Errors
    /// The bytes are not JSON, or have more than [`DEPTH_MAX`] levels.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Invalid> {
        let raw: &RawValue = serde_json::from_slice(bytes)
            .map_err(|error| Invalid(format!("is not JSON: {error}")))?;
        let text = raw.get().trim_matches(is_space);
        match scan::measure(text).depth {
            ..=DEPTH_MAX => Ok(Self(text)),
            depth => Err(Invalid(format!("has {depth} levels; the limit is {DEPTH_MAX}"))),
        }
    }

    /// Returns the text, without the white space around it.
    pub fn text(self) -> &'a str {
        self.0
    }

    /// Returns the text without white space between its tokens.
    pub fn compact(self) -> Cow<'a, str> {
        if !self.0.contains(is_space) {
            return Cow::Borrowed(self.0);
        }
        let (mut compact, mut rest) = (String::new(), self.0);
        while let Some(start) = rest.find(|character| character == '"' || is_space(character)) {
            let (before, after) = rest.split_at(start);
            let (string, after) = after.split_at(scan::measure(after).bytes);
            compact.extend([before, string]);
            rest = scan::split_space(after).1;
        }
        Cow::Owned(compact + rest)
    }

    /// Returns the children. This reads the whole text.
    pub fn open(self) -> Content<'a> {
        if self.is_object() {
            Content::Object(self.members())
        } else if self.is_array() {
            Content::Array(self.items().collect())
        } else {
            Content::Scalar
        }
    }

    /// Returns whether the value is an object.
    pub fn is_object(self) -> bool {
        self.0.starts_with('{')
    }

    /// Returns whether the value is an array.
    pub fn is_array(self) -> bool {
        self.0.starts_with('[')
    }

    /// Returns the characters of a string. `None` for all other types.
    pub fn as_str(self) -> Option<Cow<'a, str>> {
        self.0.starts_with('"').then(|| unquote(self.0))
    }

    /// Returns whether two values are equal as in RFC 6902: `1.0` equals `1`, and the order of names, escapes and white space
    /// do not matter.
    pub fn is_equal(self, other: Json<'_>) -> bool {
        self.is_equal_by(other, |number, other| {
            let decimals = Decimal::parse(number).zip(Decimal::parse(other));
            decimals.is_some_and(|(number, other)| number.is_equal(&other))
        })
    }

    /// Like [`Json::is_equal`], but `is_same_number` decides for two numbers with different texts.
    pub fn is_equal_by(self, other: Json<'_>, is_same_number: fn(&str, &str) -> bool) -> bool {
        if self.0 == other.0 {
            return true;
        }
        let is_equal = |own: Json<'_>, other: Json<'_>| own.is_equal_by(other, is_same_number);
        match (self.kind(), other.kind()) {
            (Kind::Array, Kind::Array) => {
                let mut others = other.items();
                let has_all =
                    self.items().all(|item| others.next().is_some_and(|it| is_equal(item, it)));
                has_all && others.next().is_none()
            }
            (Kind::Object, Kind::Object) => {
                let members = self.sorted_members();
                let others = other.sorted_members();
                let mut values = members.values().zip(others.values());
                members.keys().eq(others.keys())
                    && values.all(|(own, other)| is_equal(*own, *other))
            }
            (Kind::Number, Kind::Number) => is_same_number(self.0, other.0),
            (Kind::String, Kind::String) => decode(self.0) == decode(other.0),
            _ => false,
        }
    }

    /// Returns the items of an array, or the values of an object.
    pub(super) fn items(self) -> impl Iterator<Item = Json<'a>> {
        children(self.0).map(|child| Json(child.value))
    }

    /// Returns the members of an object, as [`Content::Object`] has them.
    pub(super) fn members(self) -> Vec<Member<'a>> {
        let (mut members, mut positions) = (Vec::new(), HashMap::new());
        for child in children(self.0) {
            let quoted_name = split_head(child.head).1;
            let (name, value) = (unquote(quoted_name), Json(child.value));
            let position = *positions.entry(name.clone()).or_insert(members.len());
            match members.get_mut(position) {
                Some(Member { value: earlier, .. }) => *earlier = value,
                None => members.push(Member { name, quoted_name, value }),
            }
        }
        members
    }

    /// Returns the members of an object by name. A repeated name has its last value.
    fn sorted_members(self) -> BTreeMap<Decoded<'a>, Json<'a>> {
        let mut members = BTreeMap::new();
        for child in children(self.0) {
            let quoted_name = split_head(child.head).1;
            members.insert(decode(quoted_name), Json(child.value));
        }
        members
    }

    pub(super) fn kind(self) -> Kind {
        match self.0.as_bytes().first() {
            Some(b'{') => Kind::Object,
            Some(b'[') => Kind::Array,
            Some(b'"') => Kind::String,
            Some(b't' | b'f') => Kind::Boolean,
            Some(b'n') => Kind::Null,
            _ => Kind::Number,
        }
    }
}

/// The type of a JSON value. It displays with its article.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Object,
    Array,
    String,
    Boolean,
    Null,
    Number,
}

impl fmt::Display for Kind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Object => "an object",
            Self::Array => "an array",
            Self::String => "a string",
            Self::Boolean => "a boolean",
            Self::Null => "null",
            Self::Number => "a number",
        })
    }
}

impl fmt::Display for Json<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.0)
    }
}

/// The characters of a JSON string. A string with half of a surrogate pair is not Unicode, so it is an error with its text.
type Decoded<'a> = Result<Cow<'a, str>, &'a str>;

fn decode(quoted: &str) -> Decoded<'_> {
    match quoted.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(plain) if !plain.contains('\\') => Ok(Cow::Borrowed(plain)),
        _ => serde_json::from_str(quoted).map(Cow::Owned).or(Err(quoted)),
    }
}

/// Returns the characters of a JSON string. A string that is not Unicode keeps its quotes and escapes.
pub(super) fn unquote(quoted: &str) -> Cow<'_, str> {
    decode(quoted).unwrap_or(Cow::Borrowed(quoted))
}
