//! [`Scope`]: the arguments that select objects, as in `kubectl`.

use clap::Args;
use remex_client::KubeObjects;
use remex_kube::Resource;

use crate::terminal::exit::Failure;

// `remex kube` has these options too. They are global, so that its values reach the command after it.
#[derive(Debug, Default, Args)]
pub(super) struct Scope {
    /// Select this namespace; without it, a NAME is in the namespace default
    #[arg(short, long, global = true, value_name = "NAMESPACE")]
    pub(super) namespace: Option<String>,
    /// Select all namespaces
    #[arg(short = 'A', long, global = true, conflicts_with = "namespace")]
    pub(super) all_namespaces: bool,
    /// The option of the API server with the same name [default: /registry]
    #[arg(long, global = true, value_name = "P")]
    pub(super) etcd_prefix: Option<String>,
}

impl Scope {
    /// Adds the words, if there are any: `KIND[,KIND…] [NAME…]`, or several times `KIND/NAME`.
    pub(super) fn select(&self, words: &[String]) -> Result<KubeObjects, Failure> {
        // clap misses the conflict if the verb is between the two options.
        if self.all_namespaces && self.namespace.is_some() {
            return Err(Failure::usage("-A cannot be used with -n").hint("remove one of them"));
        }
        let mut objects = KubeObjects::default();
        objects.namespace = self.namespace.clone();
        objects.etcd_prefix = self.etcd_prefix.clone();
        let items = list_items(words)?;
        if self.all_namespaces && items.iter().any(|item| item.name.is_some()) {
            return Err(Failure::usage("an object with a name is in only one namespace")
                .hint("replace -A with -n NAMESPACE"));
        }
        match items.as_slice() {
            [] => {}
            // An older node knows no lists, and the name of a role may contain a comma.
            [only] => {
                objects.kind = Some(only.kind.to_owned());
                objects.name = only.name.map(str::to_owned);
            }
            _ => objects.kind = Some(Vec::from_iter(items.iter().map(Item::to_text)).join(",")),
        }
        Ok(objects)
    }
}

/// The options that select objects by their content.
#[derive(Debug, Default, Args)]
pub(super) struct Content {
    /// Select the objects with these labels, such as app=web or 'tier in (a,b)'
    #[arg(short = 'l', long, value_name = "LABELS")]
    selector: Option<String>,
    /// Select the objects of this Helm release
    #[arg(long, value_name = "NAME")]
    release: Option<String>,
}

impl Content {
    pub(super) fn restrict(&self, mut objects: KubeObjects) -> KubeObjects {
        objects.labels.clone_from(&self.selector);
        objects.release.clone_from(&self.release);
        objects
    }
}

/// Adds the group to a name such as `deployment/web`, as `kubectl get -o name` does. `kind` is that of the decoded object.
pub(super) fn qualify(object: &str, kind: Option<&str>) -> String {
    let (word, name) = object.split_once('/').unwrap_or((object, ""));
    let built_in = if word.contains('.') { None } else { Resource::built_in(word) };
    let (word, group) = match &built_in {
        Some(resource) => (word.to_owned(), resource.group()),
        None => {
            let (plural, group) = word.split_once('.').unwrap_or((word, ""));
            (kind.unwrap_or(plural).to_ascii_lowercase(), group)
        }
    };
    let dot = if group.is_empty() { "" } else { "." };
    format!("{word}{dot}{group}/{name}")
}

/// A kind, or one object.
struct Item<'a> {
    kind: &'a str,
    name: Option<&'a str>,
}

impl Item<'_> {
    fn to_text(&self) -> String {
        match self.name {
            Some(name) => format!("{}/{name}", self.kind),
            None => self.kind.to_owned(),
        }
    }
}

fn list_items(words: &[String]) -> Result<Vec<Item<'_>>, Failure> {
    let Some((first, names)) = words.split_first() else { return Ok(Vec::new()) };
    let invalid = || {
        Failure::usage(format!("'{}' is not a list of kinds or of objects", words.join(" ")))
            .hint("write KIND or KIND/NAME, such as cm,secrets or deployment/web service/web")
    };
    let mut items = Vec::new();
    if first.contains('/') {
        for word in words {
            let (kind, name) = word.split_once('/').ok_or_else(invalid)?;
            items.push(Item { kind, name: Some(name) });
        }
    } else {
        for kind in first.split(',') {
            if names.is_empty() {
                items.push(Item { kind, name: None });
            }
            items.extend(names.iter().map(|name| Item { kind, name: Some(name) }));
        }
    }
    let is_word = |text: &str| !text.is_empty() && !text.contains('/');
    if !items.iter().all(|item| is_word(item.kind) && item.name.is_none_or(is_word)) {
        return Err(invalid());
    }
    Ok(items)
}
