//! [`Scope`]: the arguments that select objects, as in `kubectl`.

use clap::Args;
use remex_client::KubeObjects;

use crate::terminal::exit::Failure;

#[derive(Debug, Default, Args)]
pub(super) struct Scope {
    /// Select this namespace; without it, a NAME is in the namespace default
    #[arg(short, long, value_name = "NAMESPACE")]
    pub(super) namespace: Option<String>,
    /// Select all namespaces
    #[arg(short = 'A', long, conflicts_with = "namespace")]
    pub(super) all_namespaces: bool,
    /// The option of the API server with the same name [default: /registry]
    #[arg(long, value_name = "P")]
    pub(super) etcd_prefix: Option<String>,
}

impl Scope {
    /// Adds the words `KIND`, `KIND/NAME` or `KIND NAME`, if there are any.
    pub(super) fn select(&self, words: &[String]) -> Result<KubeObjects, Failure> {
        let parts: Vec<_> = words.iter().flat_map(|word| word.split('/')).collect();
        if parts.len() > 2 || parts.contains(&"") {
            return Err(Failure::usage(format!(
                "'{}' is not one kind or one object",
                words.join(" ")
            ))
            .hint("write KIND or KIND/NAME, such as deployment/web"));
        }
        if parts.len() == 2 && self.all_namespaces {
            return Err(Failure::usage("an object with a name is in only one namespace")
                .hint("replace -A with -n NAMESPACE"));
        }
        let (mut objects, mut parts) =
            (KubeObjects::default(), parts.into_iter().map(str::to_owned));
        (objects.kind, objects.name) = (parts.next(), parts.next());
        (objects.namespace, objects.etcd_prefix) =
            (self.namespace.clone(), self.etcd_prefix.clone());
        Ok(objects)
    }
}
