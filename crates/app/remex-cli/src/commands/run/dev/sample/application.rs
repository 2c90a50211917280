//! The configuration of a small application, with a history that ends with a mistake.

use remex_client::{Batch, Call, Client, Error, Method, SettingAction};
use serde_json::{Value, json};

pub(in crate::commands::run::dev) const CONFIG_KEY: &str = "app/config";

/// No program renews the leases, and their end would take a revision.
const TTL: &str = "30d";

pub(super) async fn write(client: &Client) -> Result<(), Error> {
    // The setting comes first, so that the audit log records the writes.
    let audit = Call::setting("audit-keys", Some("app/"), SettingAction::Set("on".to_owned()));
    client.send(&audit).await?;
    for batch in history() {
        client.send(&batch.call()).await?;
    }
    let instance = Call::write(Method::PUT, format!("/v1/kv/services/api/10.0.0.7?ttl={TTL}"));
    let calls = [
        instance.body(json!({ "port": 8080 }).to_string()),
        post("/v1/locks/jobs/reindex", &json!({ "ttl": TTL, "value": "worker-2" })),
        // The user has no password, and users stay disabled, so no request needs a login.
        post("/v1/auth/roles", &json!({ "name": "app" })),
        post("/v1/auth/roles/app/grant", &json!({ "verb": "read,write", "prefix": "app/" })),
        post("/v1/auth/users", &json!({ "name": "deploy", "roles": ["app"] })),
    ];
    for call in calls {
        client.send(&call).await?;
    }
    Ok(())
}

/// Returns one batch for each revision.
fn history() -> Vec<Batch> {
    let checkout = |percent: u32| json!({ "enabled": true, "percent": percent });
    vec![
        Batch::new().put(CONFIG_KEY, config(2, "db-1")),
        Batch::new()
            .put_text("app/nginx.conf", &nginx(2))
            .put_text("app/banner", "Free shipping until Sunday")
            .put("app/flags/new-checkout", checkout(5)),
        Batch::new().put(CONFIG_KEY, config(3, "db-1")),
        Batch::new().put("app/flags/new-checkout", checkout(25)),
        Batch::new().put_text("app/nginx.conf", &nginx(8)),
        Batch::new().delete("app/banner"),
        Batch::new().put(CONFIG_KEY, config(30, "db-test")),
    ]
}

fn config(replicas: u32, database: &str) -> Value {
    json!({ "database": database, "replicas": replicas })
}

fn nginx(workers: u32) -> String {
    format!(
        "\
worker_processes {workers};
events {{
  worker_connections 1024;
}}
http {{
  keepalive_timeout 65;
  server {{
    listen 80;
    location / {{
      proxy_pass http://127.0.0.1:8080;
    }}
  }}
}}
"
    )
}

fn post(path: &str, body: &Value) -> Call {
    Call::write(Method::POST, path).body(body.to_string())
}
