//! The filters and methods that templates get in addition to, or in place of, those of the library.

use minijinja::value::ValueKind;
use minijinja::{Environment, Error, ErrorKind, State, Value};

use super::json;

pub(super) fn add_to(environment: &mut Environment<'_>) {
    environment.set_unknown_method_callback(call_map_method);
    environment.add_filter("bool", read_switch);
    environment.add_filter("join", join);
    // The second names are those of Ansible.
    for name in ["tojson", "to_json"] {
        environment.add_filter(name, json::write);
    }
    for name in ["fromjson", "from_json"] {
        environment.add_filter(name, |value: &Value| json::parse(&json::to_text(value)?));
    }
    for name in ["shell", "quote"] {
        environment.add_filter(name, quote_for_shell);
    }
}

/// For the library, the text `false` is true, because it is not empty.
fn read_switch(value: &Value) -> Result<bool, Error> {
    match json::to_text(value)?.trim().to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err(json::invalid("the value is neither true, yes, on or 1, nor false, no, off or 0")),
    }
}

/// The library would join a missing field as empty text.
fn join(items: &Value, separator: Option<&str>) -> Result<String, Error> {
    if items.is_undefined() {
        return Err(ErrorKind::UndefinedError.into());
    }
    let texts = items.try_iter()?.map(|item| json::to_text(&item));
    Ok(texts.collect::<Result<Vec<_>, _>>()?.join(separator.unwrap_or_default()))
}

/// Adds the methods of Python's dictionaries that Jinja templates commonly use.
fn call_map_method(
    state: &mut State<'_, '_>,
    map: &Value,
    method: &str,
    arguments: &[Value],
) -> Result<Value, Error> {
    match (map.kind(), method, arguments) {
        (ValueKind::Map, "items", []) => state.apply_filter("items", std::slice::from_ref(map)),
        (ValueKind::Map, "keys", []) => Ok(map.try_iter()?.collect()),
        (ValueKind::Map, "values", []) => map.try_iter()?.map(|name| map.get_item(&name)).collect(),
        _ => Err(ErrorKind::UnknownMethod.into()),
    }
}

fn quote_for_shell(value: &Value) -> Result<String, Error> {
    let text = json::to_text(value)?;
    if text.contains('\0') {
        return Err(json::invalid("a shell cannot read a value with a zero byte"));
    }
    Ok(remex_input::shell::quoted(&text))
}
