//! `remex kube get`: prints objects as `kubectl get` does.

use clap::Args;
use remex_client::{Code, KubeGet, KubeObjectPage, KubeObjects, Moment};
use remex_kube::to_yaml;
use serde_json::{Value, json};

use super::Scope;
use crate::options::{self, Globals};
use crate::session::Session;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// Print objects as YAML or JSON, also earlier ones
#[derive(Debug, Args)]
#[command(after_help = "\
Prints what `kubectl get -o yaml` would. Without -n or -A, the namespace is default. Unknown fields
appear by number, and encrypted or damaged values are only described.

Exit code 3 if the object does not exist, or if TIME is not in the history.
Output formats: yaml (default), json, ndjson (one object per line).

Examples:
  remex kube get deployment/web -n shop
  remex kube get cm -n shop --at 10m
  remex kube get secret db -n shop --show-secrets -o json")]
pub(super) struct Get {
    /// A kind or one object, such as deploy, deployment/web or deploy web
    #[arg(value_name = "KIND[/NAME]", required = true)]
    objects: Vec<String>,
    #[command(flatten)]
    scope: Scope,
    /// Read at a revision, an age such as 10m, or a time
    #[arg(long, alias = "rev", value_name = "TIME", value_parser = options::moment)]
    at: Option<Moment>,
    /// Show the values of Secrets
    #[arg(long)]
    show_secrets: bool,
    /// Keep metadata.managedFields
    #[arg(long)]
    show_managed_fields: bool,
}

impl Get {
    pub(super) async fn run(self, globals: &Globals) -> Result<(), Failure> {
        let format = output::choose(globals.output, &[Format::Yaml, Format::Json, Format::Ndjson])?;
        let mut get = KubeGet::default();
        get.objects = self.scope.select(&self.objects)?;
        if !self.scope.all_namespaces && get.objects.name.is_none() {
            get.objects.namespace.get_or_insert_with(|| "default".to_owned());
        }
        (get.at, get.consistency) = (self.at, globals.consistency);
        (get.show_secrets, get.managed_fields) = (self.show_secrets, self.show_managed_fields);
        let is_list = get.objects.name.is_none() && format != Format::Ndjson;
        let (session, mut is_empty, mut is_masked) = (Session::open(globals)?, true, false);
        loop {
            let response = session.send(&get.call()).await;
            let page: KubeObjectPage =
                response.map_err(|it| explain(it, &get.objects, globals))?.json()?;
            for item in page.items {
                is_masked |= item.masked;
                let text = match is_list {
                    true => format_item(item.object, is_empty, format),
                    false => format_object(&item.object, format),
                };
                output::write(text.as_bytes())?;
                is_empty = false;
            }
            get.cursor = page.next;
            if get.cursor.is_none() {
                break;
            }
        }
        if is_list {
            output::write(format_end(is_empty, format).as_bytes())?;
        }
        if is_masked {
            globals.note("the values of Secrets are masked; to see them, add --show-secrets");
        } else if is_empty && !self.scope.all_namespaces {
            globals.note("no objects; to look in all namespaces, use -A");
        }
        Ok(())
    }
}

fn explain(error: remex_client::Error, objects: &KubeObjects, globals: &Globals) -> Failure {
    if error.code == Code::BAD_REQUEST {
        return Failure { exit: Exit::Usage, ..error.into() };
    }
    if !error.is_not_found() {
        return error.into();
    }
    let KubeObjects { kind, name, namespace, etcd_prefix, .. } = objects;
    let mut command = "kube log".to_owned();
    for (before, word) in
        [(" ", kind), ("/", name), (" -n ", namespace), (" --etcd-prefix ", etcd_prefix)]
    {
        command.extend(word.as_ref().map(|word| format!("{before}{}", shell::quoted(word))));
    }
    Failure::from(error)
        .hint(format!("to see whether it was deleted: {}", globals.suggest(&command)))
}

fn format_object(object: &Value, format: Format) -> String {
    // kubectl indents JSON by four spaces instead of two.
    let widen = |line: &str| " ".repeat(line.len() - line.trim_start().len()) + line + "\n";
    match format {
        Format::Json => format!("{object:#}").lines().map(widen).collect(),
        Format::Ndjson => format!("{object}\n"),
        Format::Yaml | Format::Value | Format::Table => to_yaml(object),
    }
}

/// Formats the next item of a list, which is never in memory as a whole.
fn format_item(object: Value, is_first: bool, format: Format) -> String {
    if format == Format::Json {
        let start = if is_first { "{\n    \"apiVersion\": \"v1\",\n    \"items\": [" } else { "," };
        let indent = |text: String, line: &str| text + "\n        " + line;
        return format_object(&object, format).lines().fold(start.to_owned(), indent);
    }
    let start = if is_first { "apiVersion: v1\nitems:\n" } else { "" };
    start.to_owned() + &to_yaml(&Value::Array(vec![object]))
}

fn format_end(is_empty: bool, format: Format) -> String {
    let mut rest = json!({ "kind": "List", "metadata": { "resourceVersion": "" } });
    if is_empty {
        (rest["apiVersion"], rest["items"]) = (json!("v1"), json!([]));
    }
    let text = format_object(&rest, format);
    if format == Format::Json && !is_empty { text.replacen('{', "\n    ],", 1) } else { text }
}
