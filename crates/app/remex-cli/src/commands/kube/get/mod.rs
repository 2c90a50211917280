//! `remex kube get`: prints objects as `kubectl get` does.

mod table;

use std::collections::BTreeSet;

use clap::Args;
use remex_client::{KubeGet, KubeObjectPage, KubeObjects, Moment};
use remex_kube::{Registry, to_yaml};
use remex_model::Key;
use serde_json::{Value, json};

use self::table::Tables;
use super::scope::{Content, qualify};
use super::{Scope, changes};
use crate::options::{self, Globals};
use crate::requester::Requester;
use crate::terminal::exit::Failure;
use crate::terminal::output::{self, Format};
use crate::terminal::shell;

/// List or print objects, also earlier ones
#[derive(Debug, Args)]
#[command(after_help = "\
Prints what `kubectl get -o yaml` would, but a list is a table on a terminal. Without -n or -A, the
namespace is default. Unknown fields appear by number, and encrypted or damaged values are only
described.

Exit code 3 if the object or the namespace does not exist, or if TIME is not in the history.
Output formats: yaml (default), table (default for a list on a terminal), json, ndjson, name.

Examples:
  remex kube get deployment/web -n shop
  remex kube get cm,secrets -n shop --at 10m
  remex kube get all -n shop -l app=web -o name
  remex kube get secret db -n shop --show-secrets -o json")]
pub(super) struct Get {
    /// Kinds such as deploy, cm,secrets or all, or objects such as deployment/web
    #[arg(value_name = "KIND[/NAME]", required = true)]
    objects: Vec<String>,
    #[command(flatten)]
    scope: Scope,
    #[command(flatten)]
    content: Content,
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
        let get = self.parse(globals)?;
        let is_list = get.objects.name.is_none();
        // The first format is the default.
        let offered = match is_list {
            true => [Format::Table, Format::Yaml, Format::Json, Format::Ndjson, Format::Name],
            false => [Format::Yaml, Format::Table, Format::Json, Format::Ndjson, Format::Name],
        };
        let format = output::choose(globals.output, &offered)?;
        let printed = self.print(get, format, globals).await?;
        if is_list && matches!(format, Format::Yaml | Format::Json) {
            output::write(format_end(printed.count == 0, format).as_bytes())?;
        }
        printed.notes.iter().for_each(|note| globals.note(note));
        if printed.is_masked && !matches!(format, Format::Table | Format::Name) {
            globals.note("the values of Secrets are masked; to see them, add --show-secrets");
        } else if printed.count == 0 && !self.scope.all_namespaces {
            globals.note("no objects; to look in all namespaces, use -A");
        } else if printed.count == 0 && format == Format::Table {
            globals.note("no objects");
        }
        Ok(())
    }

    fn parse(&self, globals: &Globals) -> Result<KubeGet, Failure> {
        let mut get = KubeGet::default();
        get.objects = self.content.restrict(self.scope.select(&self.objects)?);
        if !self.scope.all_namespaces && get.objects.name.is_none() {
            get.objects.namespace.get_or_insert_with(|| "default".to_owned());
        }
        get.at = self.at;
        get.consistency = globals.consistency;
        get.show_secrets = self.show_secrets;
        get.managed_fields = self.show_managed_fields;
        Ok(get)
    }

    async fn print(
        &self,
        mut get: KubeGet,
        format: Format,
        globals: &Globals,
    ) -> Result<Printed, Failure> {
        let objects = &get.objects;
        let registry = objects.etcd_prefix.as_deref().map(Registry::new).unwrap_or_default();
        let is_list = objects.name.is_none();
        let has_kinds = objects.kind.as_deref().is_some_and(|it| it == "all" || it.contains(','));
        let mut tables = Tables::new(self.scope.all_namespaces, has_kinds);
        let requester = Requester::open(globals)?;
        let mut printed = Printed::default();
        loop {
            let response = requester.send(&get.call()).await;
            let page: KubeObjectPage =
                response.map_err(|it| explain(it, &get.objects, globals))?.json()?;
            for item in page.items {
                let text = match (format, registry.parse(&Key::new(item.key.to_string()))) {
                    (Format::Table, Some(id)) => tables.add(&id, &item.object),
                    (Format::Name, Some(id)) => {
                        let name = qualify(&id.to_string(), item.object["kind"].as_str());
                        output::on_a_line(&name, usize::MAX) + "\n"
                    }
                    // The key has no name that kubectl could show.
                    (Format::Table | Format::Name, None) => continue,
                    (Format::Yaml | Format::Json, _) if is_list => {
                        format_item(item.object, printed.count == 0, format)
                    }
                    _ => format_object(&item.object, format),
                };
                output::write(text.as_bytes())?;
                printed.count += 1;
                printed.is_masked |= item.masked;
            }
            printed.notes.extend(page.notes);
            get.cursor = page.next;
            if get.cursor.is_none() {
                output::write(tables.take().as_bytes())?;
                return Ok(printed);
            }
        }
    }
}

#[derive(Default)]
struct Printed {
    count: usize,
    is_masked: bool,
    notes: BTreeSet<String>,
}

/// Adds a hint to an error. For a missing object, it is the `kube log` command with the same selection.
fn explain(error: remex_client::Error, objects: &KubeObjects, globals: &Globals) -> Failure {
    if !error.is_not_found() {
        return changes::explain(error);
    }
    let KubeObjects { kind, name, namespace, etcd_prefix, .. } = objects;
    let kind = kind.as_deref().unwrap_or_default();
    let words = match name {
        Some(name) => vec![format!("{kind}/{name}")],
        // `Scope::select` passes several objects as `KIND/NAME,KIND/NAME`.
        None if kind.contains('/') => kind.split(',').map(str::to_owned).collect(),
        // Without a name, the namespace is unknown, and the node has the hint.
        None => return error.into(),
    };
    let mut command = "kube log".to_owned();
    command.extend(words.iter().map(|word| format!(" {}", shell::quoted(word))));
    for (option, value) in [("-n", namespace), ("--etcd-prefix", etcd_prefix)] {
        command.extend(value.as_ref().map(|value| format!(" {option} {}", shell::quoted(value))));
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
        Format::Yaml | Format::Value | Format::Table | Format::Name => to_yaml(object),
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

/// Formats the text after the last item. An empty list also needs the fields that [`format_item`] prints before the first one.
fn format_end(is_empty: bool, format: Format) -> String {
    let mut rest = json!({ "kind": "List", "metadata": { "resourceVersion": "" } });
    if is_empty {
        rest["apiVersion"] = json!("v1");
        rest["items"] = json!([]);
    }
    let text = format_object(&rest, format);
    if format == Format::Json && !is_empty {
        // The outer object is already open, so the end of `items` replaces the opening brace.
        return text.replacen('{', "\n    ],", 1);
    }
    text
}
