//! The objects that a command is about.

use remex_model::{Consistency, Error, ErrorCode, KeyRange, Revision};
use remex_ops::Call;
use serde::Deserialize;

use super::discovery::{self, Definition, Scoped};
use super::registry::{ObjectId, Registry, is_name};
use super::resource::{BUILT_IN, BuiltIn, Resource};
use crate::object::Object;

/// Objects as a user names them. The default stands for all objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    /// Where the objects are stored.
    pub registry: Registry,
    /// A plural, singular or short name, with or without a group.
    pub kind: Option<String>,
    /// One object of the kind.
    pub name: Option<String>,
    /// `None` stands for all namespaces, but with a name for `default`. A kind without namespaces ignores it.
    pub namespace: Option<String>,
}

impl Selector {
    /// Finds the resource of the kind. A custom resource is also found if its definition was deleted.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] if a name is invalid, or the kind is unknown or ambiguous. See also [`Call::list`].
    pub async fn resolve(&self, call: &Call, consistency: Consistency) -> Result<Selection, Error> {
        let mut custom = Vec::new();
        if let Some(word) = self.kind.as_deref().filter(|word| BuiltIn::find(word).is_none()) {
            let call = call.clone().with_follow_up(true);
            custom = Box::pin(discovery::find(&call, &self.registry, word, consistency)).await?;
        }
        self.select(custom)
    }

    /// Like [`Selector::resolve`], but knows only the custom resources of these definitions.
    ///
    /// # Errors
    /// See [`Selector::resolve`].
    pub fn resolve_among(&self, definitions: &[Object]) -> Result<Selection, Error> {
        let select =
            |it: &Object| Definition::deserialize(it.json()).ok()?.select(self.kind.as_ref()?);
        self.select(definitions.iter().filter_map(select).collect())
    }

    fn select(&self, custom: Vec<Scoped>) -> Result<Selection, Error> {
        let Self { registry, kind, name, namespace } = self.clone();
        for (what, text) in [("name", &name), ("namespace", &namespace)] {
            if let Some(text) = text.as_ref().filter(|text| !is_name(text)) {
                let detail = format!("the {what} '{text}' is empty or has a slash");
                return Err(invalid(detail).hint(format!("use the {what} that kubectl shows")));
            }
        }
        let Some(word) = kind else {
            return match name {
                Some(name) => Err(invalid(format!("the name '{name}' has no kind"))
                    .hint("add a kind, such as deployment")),
                None => Ok(Selection { registry, resource: None, namespace, name }),
            };
        };
        let Scoped { resource, is_namespaced } = self.choose(&word, custom)?;
        let namespace =
            namespace.or(name.as_ref().map(|_| "default".to_owned())).filter(|_| is_namespaced);
        Ok(Selection { registry, resource: Some(resource), namespace, name })
    }

    fn choose(&self, word: &str, mut custom: Vec<Scoped>) -> Result<Scoped, Error> {
        let exact = custom.iter().find(|it| it.resource.to_string() == word).cloned();
        if let Some(found) = BuiltIn::find(word).map(Scoped::from).or(exact) {
            return Ok(found);
        }
        custom.sort_by(|one, other| one.resource.cmp(&other.resource));
        custom.dedup_by(|one, other| one.resource == other.resource);
        match custom.as_slice() {
            [only] => Ok(only.clone()),
            [] => Err(invalid(format!("the kind '{word}' is not built in, and not defined under {}", self.registry.prefix()))
                .hint("use a name that `kubectl api-resources` lists, and the --etcd-prefix of the API server")),
            [one, other, ..] => Err(invalid(format!("{} kinds have the name '{word}'", custom.len()))
                .hint(format!("add the group, as in {} or {}", one.resource, other.resource))),
        }
    }
}

fn invalid(detail: String) -> Error {
    Error::new(ErrorCode::BadRequest, detail)
}

/// A [`Selector`] whose kind is known. A field that is `None` does not restrict the objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// Where the objects are stored.
    pub registry: Registry,
    /// The kind of the objects.
    pub resource: Option<Resource>,
    /// Without a resource, this also selects the object of the namespace itself.
    pub namespace: Option<String>,
    /// Only set together with a resource.
    pub name: Option<String>,
}

impl Selection {
    /// Returns the object if the selection names a single one.
    pub fn object(&self) -> Option<ObjectId> {
        Some(ObjectId {
            name: self.name.clone()?,
            resource: self.resource.clone()?,
            namespace: self.namespace.clone(),
        })
    }

    /// Returns whether an object is selected.
    pub fn contains(&self, id: &ObjectId) -> bool {
        let namespace =
            if id.resource.is("", "namespaces") { Some(&id.name) } else { id.namespace.as_ref() };
        self.resource.as_ref().is_none_or(|it| *it == id.resource)
            && self.name.as_ref().is_none_or(|it| *it == id.name)
            && self.namespace.as_ref().is_none_or(|it| Some(it) == namespace)
    }

    /// Returns the smallest range with all selected objects. Without a resource, this is the whole registry.
    pub fn range(&self) -> KeyRange {
        match (self.object(), &self.resource) {
            (Some(id), _) => KeyRange::single(&self.registry.key(&id)),
            (None, Some(resource)) => self.registry.range_of(resource, self.namespace.as_deref()),
            (None, None) => self.registry.range(),
        }
    }

    /// Returns one range for each selected resource, in order. Without a resource, these are the built-in ones, those
    /// with a current or deleted definition, and those with objects at one of the revisions `at`. The reads are stale.
    ///
    /// # Errors
    /// See [`Call::list`].
    pub async fn ranges(&self, call: &Call, at: &[Revision]) -> Result<Vec<KeyRange>, Error> {
        let Self { registry, resource: None, namespace, .. } = self else {
            return Ok(vec![self.range()]);
        };
        let (call, namespace) = (call.clone().with_follow_up(true), namespace.as_deref());
        let mut all = Vec::from_iter(BUILT_IN.iter().map(Scoped::from));
        for revision in at {
            all.extend(
                discovery::list_stored(&call, registry, Some(*revision), Consistency::Stale)
                    .await?,
            );
        }
        all.retain(|it| it.is_namespaced || namespace.is_none());
        let mut resources = discovery::list_defined(&call, registry).await?;
        resources.extend(all.into_iter().map(|it| it.resource));
        let mut ranges =
            Vec::from_iter(resources.iter().map(|it| registry.range_of(it, namespace)));
        ranges.extend(
            namespace.map(|name| KeyRange::single(&registry.key(&ObjectId::namespace(name)))),
        );
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        Ok(ranges)
    }
}
