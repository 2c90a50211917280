//! JSON Patch (RFC 6902).

use remex_model::{Error, ErrorCode, ExtendedError};

use super::pointer::{index, shorten};
use super::scan::{self, children};
use super::tree::{Node, State, Work, failed};
use super::{DEPTH_MAX, Json, Pointer, layout};

/// Work to compare one byte at one level.
const COMPARISON_WORK: usize = 4;

const HINT: &str = r#"write a list such as [{"op":"replace","path":"/replicas","value":3}]"#;

/// One operation of a patch.
#[derive(Debug)]
pub(super) struct Operation<'a> {
    path: Pointer,
    action: Action<'a>,
}

#[derive(Debug)]
enum Action<'a> {
    Add(Json<'a>),
    Remove,
    Replace(Json<'a>),
    Move(Pointer),
    Copy(Pointer),
    Test(Json<'a>),
}

/// Parses all operations of a patch.
pub(super) fn parse(patch: Json<'_>) -> Result<Vec<Operation<'_>>, ExtendedError> {
    if !patch.is_array() {
        let detail = format!("a JSON patch is an array, but this is {}", patch.kind());
        return Err(invalid(detail).into());
    }
    let parse = |(position, json)| Operation::parse(json).map_err(|it| at(position, it.into()));
    patch.items().enumerate().map(parse).collect()
}

/// Applies operations in order. Together they may copy `bytes_max` bytes.
pub(super) fn apply<'a>(
    root: &mut Node<'a>,
    operations: &[Operation<'a>],
    bytes_max: usize,
) -> Result<(), ExtendedError> {
    let mut document = Document { root, work: Work::default(), copied_bytes: 0, bytes_max };
    let apply = |(position, operation)| document.apply(operation).map_err(|it| at(position, it));
    operations.iter().enumerate().try_for_each(apply)
}

fn at(position: usize, mut error: ExtendedError) -> ExtendedError {
    error.error.detail = format!("operation {position}: {}", error.error.detail);
    error
}

fn invalid(detail: impl Into<String>) -> Error {
    Error::new(ErrorCode::BadRequest, detail).hint(HINT)
}

impl<'a> Operation<'a> {
    fn parse(json: Json<'a>) -> Result<Self, Error> {
        if !json.is_object() {
            return Err(invalid(format!("it is {}, not an object", json.kind())));
        }
        let members = json.members();
        if members.len() < children(json.0).count() {
            return Err(invalid("it has a field twice"));
        }
        let field = |name: &str| {
            let member = members.iter().find(|member| member.name == name);
            member.map(|it| it.value).ok_or_else(|| invalid(format!("`{name}` is missing")))
        };
        let text = |name: &str| {
            field(name)?.as_str().ok_or_else(|| invalid(format!("`{name}` is not a string")))
        };
        let action = match &*text("op")? {
            "add" => Action::Add(field("value")?),
            "remove" => Action::Remove,
            "replace" => Action::Replace(field("value")?),
            "move" => Action::Move(Pointer::parse(&text("from")?)?),
            "copy" => Action::Copy(Pointer::parse(&text("from")?)?),
            "test" => Action::Test(field("value")?),
            other => {
                let known = "add, remove, replace, move, copy or test";
                return Err(invalid(format!("`op` is `{}`; it must be {known}", shorten(other))));
            }
        };
        Ok(Self { path: Pointer::parse(&text("path")?)?, action })
    }
}

struct Document<'a, 'b> {
    root: &'b mut Node<'a>,
    work: Work,
    copied_bytes: usize,
    bytes_max: usize,
}

impl<'a> Document<'a, '_> {
    fn apply(&mut self, Operation { path, action }: &Operation<'a>) -> Result<(), ExtendedError> {
        match action {
            Action::Add(value) => self.add(path, Node::new(*value)),
            Action::Remove => self.remove(path).map(drop),
            Action::Replace(value) => self.replace(path, Node::new(*value)),
            Action::Move(from) => self.relocate(from, path),
            Action::Copy(from) => self.copy(from, path),
            Action::Test(value) => self.test(path, *value),
        }
    }

    fn add(&mut self, path: &Pointer, node: Node<'a>) -> Result<(), ExtendedError> {
        let Some((token, parents)) = path.tokens.split_last() else {
            return self.replace(path, node);
        };
        self.check_depth(path, &node)?;
        let work = &mut self.work;
        let parent = self.root.descend(path, parents.len(), work)?;
        let kind = parent.original().kind();
        let missing = || failed(path.explain_missing(parents.len(), kind));
        let container = parent.open(work)?.ok_or_else(missing)?;
        let length = container.entries.len();
        let position = if container.original.is_array() && token != "-" {
            index(token).filter(|index| *index <= length).ok_or_else(missing)?
        } else if let Some(position) = container.find(token, work)? {
            container.entries[position].node = node;
            return Ok(());
        } else {
            length
        };
        Ok(container.insert(position, token, node, work)?)
    }

    fn remove(&mut self, path: &Pointer) -> Result<Node<'a>, ExtendedError> {
        let Some(depth) = path.tokens.len().checked_sub(1) else {
            let error = failed("a patch cannot remove the whole value".to_owned());
            return Err(error.hint("delete the key instead"));
        };
        let work = &mut self.work;
        let (container, position) =
            self.root.descend(path, depth, work)?.locate(path, depth, work)?;
        Ok(container.remove(position, work)?)
    }

    fn replace(&mut self, path: &Pointer, node: Node<'a>) -> Result<(), ExtendedError> {
        self.check_depth(path, &node)?;
        *self.root.descend(path, path.tokens.len(), &mut self.work)? = node;
        Ok(())
    }

    fn relocate(&mut self, from: &Pointer, path: &Pointer) -> Result<(), ExtendedError> {
        if from == path {
            return self.root.descend(path, path.tokens.len(), &mut self.work).map(drop);
        }
        if path.tokens.starts_with(&from.tokens) {
            return Err(failed(format!("{} cannot move into itself", from.describe())));
        }
        let node = self.remove(from)?;
        self.add(path, node.relocated())
    }

    fn copy(&mut self, from: &Pointer, path: &Pointer) -> Result<(), ExtendedError> {
        let source = self.root.descend(from, from.tokens.len(), &mut self.work)?;
        self.copied_bytes += source.measure(&mut self.work)?.bytes;
        if self.copied_bytes > self.bytes_max {
            return Err(layout::too_large(self.bytes_max).into());
        }
        let node = source.clone().relocated();
        self.add(path, node)
    }

    fn test(&mut self, path: &Pointer, expected: Json<'_>) -> Result<(), ExtendedError> {
        let node = self.root.descend(path, path.tokens.len(), &mut self.work)?;
        let written;
        let found = match &node.state {
            State::Text(json) => *json,
            State::Open(_) => {
                node.measure(&mut self.work)?;
                written = layout::write(node, None, self.bytes_max)?;
                Json(&written)
            }
        };
        let levels = if found == expected { 1 } else { scan::measure(expected.0).depth + 1 };
        let bytes = found.0.len() + expected.0.len();
        self.work.add(bytes.saturating_mul(levels * COMPARISON_WORK))?;
        if found.is_equal(expected) {
            return Ok(());
        }
        let [found, expected] = [shorten(&found.compact()), shorten(&expected.compact())];
        Err(failed(format!("the test failed: {} is {found}, not {expected}", path.describe())))
    }

    fn check_depth(&mut self, path: &Pointer, node: &Node<'_>) -> Result<(), ExtendedError> {
        match path.tokens.len() + node.measure(&mut self.work)?.depth {
            ..=DEPTH_MAX => Ok(()),
            depth => Err(failed(format!(
                "the value would have {depth} levels; the limit is {DEPTH_MAX}"
            ))
            .hint("nest fewer arrays and objects")),
        }
    }
}
