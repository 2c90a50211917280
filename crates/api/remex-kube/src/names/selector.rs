//! [`Selector`]: objects as a user names them, and how these names become a [`Selection`].

use std::collections::BTreeMap;

use remex_model::{Consistency, Error, ErrorCode};
use remex_ops::Call;
use serde::Deserialize;

use super::discovery::{self, ALL, Definition, Scoped};
use super::labels::Labels;
use super::registry::{Registry, is_name};
use super::release::Release;
use super::resource::BuiltIn;
use super::selection::{Part, Selection};
use crate::object::Object;

/// The built-in kinds that `kubectl get all` lists.
const KINDS_IN_ALL: [&str; 10] =
    ["po", "rc", "svc", "ds", "deploy", "rs", "sts", "hpa", "cj", "jobs"];

/// Maximum number of items in a list of kinds. Each custom kind needs a search among the definitions.
const ITEMS_MAX: usize = 64;

/// Objects as a user names them. The default stands for all objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    /// Where the objects are stored.
    pub registry: Registry,
    /// A list with commas, whose items are `KIND`, `KIND/NAME` or `all`. A kind has any name that `kubectl` accepts.
    pub kind: Option<String>,
    /// One object of each kind.
    pub name: Option<String>,
    /// `None` stands for all namespaces, but with a name for `default`. A kind without namespaces ignores it.
    pub namespace: Option<String>,
    /// A label selector such as `app=web`.
    pub labels: Option<String>,
    /// The name of a Helm release in the namespace. Its objects are selected wherever they are.
    pub release: Option<String>,
    /// Objects that are not selected, as a list like `kind`.
    pub except: Option<String>,
}

/// An item of a list of kinds.
struct Item<'a> {
    kind: &'a str,
    name: Option<&'a str>,
}

/// For each word that is no built-in kind, the custom resources that have this name.
type CustomKinds<'a> = BTreeMap<&'a str, Vec<Scoped>>;

impl Selector {
    /// Finds the resources of the kinds. A custom resource is also found if its definition was deleted.
    ///
    /// # Errors
    /// [`ErrorCode::BadRequest`] if a name is invalid, or a kind is unknown or ambiguous. See also [`Call::list`].
    pub async fn resolve(&self, call: &Call, consistency: Consistency) -> Result<Selection, Error> {
        let call = call.clone().with_follow_up(true);
        let mut custom = CustomKinds::new();
        for word in self.custom_words()? {
            let found = Box::pin(discovery::find(&call, &self.registry, word, consistency)).await?;
            custom.insert(word, found);
        }
        self.select(&custom)
    }

    /// Like [`Selector::resolve`], but knows only the custom resources of these definitions.
    ///
    /// # Errors
    /// See [`Selector::resolve`].
    pub fn resolve_among(
        &self,
        definitions: impl Iterator<Item = Object>,
    ) -> Result<Selection, Error> {
        let words = self.custom_words()?;
        let mut custom = CustomKinds::new();
        // All definitions together can need gigabytes when they are decoded, so only their names are kept.
        for object in definitions {
            let Ok(definition) = Definition::deserialize(object.json()) else { continue };
            for word in &words {
                custom.entry(word).or_default().extend(definition.select(word));
            }
        }
        self.select(&custom)
    }

    /// Returns the kinds that are not built in. They include `all`, to which a definition can add its resource.
    fn custom_words(&self) -> Result<Vec<&str>, Error> {
        let mut items = parse_list(self.kind.as_deref())?;
        items.extend(parse_list(self.except.as_deref())?);
        let words = items.into_iter().map(|item| item.kind);
        Ok(words.filter(|word| BuiltIn::find(word).is_none()).collect())
    }

    fn select(&self, custom: &CustomKinds<'_>) -> Result<Selection, Error> {
        self.check_names()?;
        let namespace = self.namespace.clone();
        let release = self.release.clone().map(|name| Release { name, namespace });
        // The objects of a release are not confined to its namespace.
        let namespace = if release.is_some() { None } else { self.namespace.clone() };
        let mut parts = Vec::new();
        for item in parse_list(self.kind.as_deref())? {
            let name = item.name.or(self.name.as_deref());
            let place = match name {
                Some(_) => Some(self.namespace.as_deref().unwrap_or("default")),
                None => namespace.as_deref(),
            };
            parts.extend(self.find_parts(&Item { name, ..item }, place, custom)?);
        }
        parts.sort();
        parts.dedup();
        let mut excepted = Vec::new();
        for item in parse_list(self.except.as_deref())? {
            excepted.extend(self.find_parts(&item, None, custom)?);
        }
        let labels = self.labels.as_deref().map(Labels::parse).transpose()?.unwrap_or_default();
        Ok(Selection {
            registry: self.registry.clone(),
            namespace,
            parts,
            excepted,
            labels,
            release,
        })
    }

    fn check_names(&self) -> Result<(), Error> {
        for (what, text) in
            [("name", &self.name), ("namespace", &self.namespace), ("release", &self.release)]
        {
            if let Some(text) = text
                && !is_name(text)
            {
                let detail = format!("the {what} '{text}' is empty or has a slash");
                return Err(invalid(detail).hint(format!("use the {what} that kubectl shows")));
            }
        }
        match (&self.kind, &self.name) {
            (None, Some(name)) => Err(invalid(format!("the name '{name}' has no kind"))
                .hint("add a kind, such as deployment")),
            (Some(kind), Some(name)) if kind.contains('/') => {
                Err(invalid(format!("'{kind}' already has a name, so '{name}' is one too many"))
                    .hint("write each object as KIND/NAME"))
            }
            _ => Ok(()),
        }
    }

    /// Returns one part for an item, and several for `all`.
    fn find_parts(
        &self,
        item: &Item<'_>,
        namespace: Option<&str>,
        custom: &CustomKinds<'_>,
    ) -> Result<Vec<Part>, Error> {
        let mut kinds = custom.get(item.kind).cloned().unwrap_or_default();
        if item.kind == ALL {
            kinds.extend(KINDS_IN_ALL.into_iter().filter_map(BuiltIn::find).map(Scoped::from));
        } else {
            kinds = vec![self.choose(item.kind, kinds)?];
        }
        let to_part = |kind: Scoped| Part {
            namespace: if kind.is_namespaced { namespace.map(str::to_owned) } else { None },
            is_namespaced: kind.is_namespaced,
            resource: kind.resource,
            name: item.name.map(str::to_owned),
            is_implied: item.kind == ALL,
        };
        Ok(kinds.into_iter().map(to_part).collect())
    }

    /// Returns the one resource that a word stands for. `custom` are the custom resources with this name.
    fn choose(&self, word: &str, mut custom: Vec<Scoped>) -> Result<Scoped, Error> {
        if let Some(built_in) = BuiltIn::find(word) {
            return Ok(built_in.into());
        }
        // A group may be abbreviated, so a full name can also be the start of another one.
        if let Some(exact) = custom.iter().find(|kind| kind.resource.to_string() == word) {
            return Ok(exact.clone());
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

/// Parses a list such as `cm,deploy/web`.
fn parse_list(list: Option<&str>) -> Result<Vec<Item<'_>>, Error> {
    let Some(list) = list else { return Ok(Vec::new()) };
    let mut items = Vec::new();
    for text in list.split(',').map(str::trim) {
        let item = match text.split_once('/') {
            Some((kind, name)) => Item { kind, name: Some(name) },
            None => Item { kind: text, name: None },
        };
        if item.kind.is_empty() || !item.name.is_none_or(is_name) {
            return Err(invalid(format!("'{text}' is not a kind or an object"))
                .hint("write KIND or KIND/NAME, such as deployment/web"));
        }
        if items.len() == ITEMS_MAX {
            return Err(invalid(format!("the list has more than {ITEMS_MAX} kinds and objects"))
                .hint("select the objects by their namespace or their labels"));
        }
        items.push(item);
    }
    Ok(items)
}

fn invalid(detail: String) -> Error {
    Error::new(ErrorCode::BadRequest, detail)
}
