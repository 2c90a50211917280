//! The administration of users and roles, and what etcd's API shares with the native API.

use permission_type::{READ, READWRITE, WRITE};
use remex_etcd::Code;
use remex_model::auth::Name;

use super::*;

fn user(name: &str, password: &str) -> UserAddRequest {
    let options = Some(UserAddOptions { no_password: password.is_empty() });
    UserAddRequest { name: name.into(), password: password.into(), options, ..Default::default() }
}

fn role(name: &str) -> RoleRequest {
    RoleRequest { role: name.into() }
}

#[tokio::test(flavor = "multi_thread")]
async fn enabling_needs_root_and_then_protects_it() {
    let cluster = Cluster::start(1).await;
    let (client, empty) = (cluster.client(0).await, Empty {});
    assert_eq!(authenticate(&client, "root", "pw").await, Err(Status::AUTH_NOT_ENABLED));
    assert_eq!(client.call(method::AUTH_ENABLE, &empty).await, Err(Status::ROOT_USER_MISSING));
    client.call(method::USER_ADD, &user("root", "pw")).await.unwrap();
    assert_eq!(client.call(method::AUTH_ENABLE, &empty).await, Err(Status::ROOT_ROLE_MISSING));
    assert!(client.call(method::ROLE_LIST, &empty).await.unwrap().roles.is_empty());
    grant_role(&client, "root", "root").await.unwrap();
    client.call(method::ROLE_ADD, &named("root")).await.unwrap();
    grant(&client, "root", permission(READ, "a", "")).await.unwrap();
    client.call(method::AUTH_ENABLE, &empty).await.unwrap();

    for (name, password) in [("root", "wrong"), ("stranger", "pw"), ("a b", "pw"), ("", "")] {
        assert_eq!(authenticate(&client, name, password).await, Err(Status::AUTHENTICATION_FAILED));
    }
    let root = with_token(&client, &authenticate(&client, "root", "pw").await.unwrap());
    let before = root.call(method::AUTH_STATUS, &empty).await.unwrap();
    root.call(method::AUTH_ENABLE, &empty).await.unwrap();
    let revoke = UserRevokeRoleRequest { name: "root".into(), role: "root".into() };
    for refused in [
        root.call(method::USER_DELETE, &named("root")).await,
        root.call(method::ROLE_DELETE, &role("root")).await,
        root.call(method::USER_REVOKE_ROLE, &revoke).await,
    ] {
        assert_eq!(refused, Err(Status::INVALID_AUTH_MANAGEMENT));
    }
    assert_eq!(root.call(method::AUTH_STATUS, &empty).await.unwrap(), before);

    root.call(method::AUTH_DISABLE, &empty).await.unwrap();
    let after = client.call(method::AUTH_STATUS, &empty).await.unwrap();
    assert_eq!(
        (before.enabled, after.enabled, after.auth_revision),
        (true, false, before.auth_revision + 1)
    );
    root.call(method::PUT, &put("any token is ignored")).await.unwrap();
    client.call(method::ROLE_DELETE, &role("root")).await.unwrap();
    assert!(client.call(method::USER_GET, &named("root")).await.unwrap().roles.is_empty());

    // Such a root has a client certificate.
    client.call(method::USER_DELETE, &named("root")).await.unwrap();
    client.call(method::USER_ADD, &user("root", "")).await.unwrap();
    grant_role(&client, "root", "root").await.unwrap();
    client.call(method::AUTH_ENABLE, &empty).await.unwrap();
    assert_eq!(authenticate(&client, "root", "").await, Err(Status::AUTHENTICATION_FAILED));
    assert_eq!(root.call(method::PUT, &put("a")).await, Err(Status::INVALID_TOKEN));
}

#[tokio::test(flavor = "multi_thread")]
async fn names_are_sorted_and_have_the_errors_of_etcd() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    for name in ["zoe", "root", "ada"] {
        add_user(&client, name, &[]).await;
    }
    grant_role(&client, "zoe", "ada").await.unwrap();
    assert_eq!(
        client.call(method::USER_LIST, &Empty {}).await.unwrap().users,
        ["ada", "root", "zoe"]
    );
    assert_eq!(
        client.call(method::ROLE_LIST, &Empty {}).await.unwrap().roles,
        ["ada", "root", "zoe"]
    );
    assert_eq!(client.call(method::USER_GET, &named("zoe")).await.unwrap().roles, ["ada", "zoe"]);
    client.call(method::ROLE_DELETE, &role("ada")).await.unwrap();
    let revoke = UserRevokeRoleRequest { name: "zoe".into(), role: "ada".into() };
    let no_permission = RoleGrantPermissionRequest { name: "zoe".into(), perm: None };
    for (result, expected) in [
        (client.call(method::USER_ADD, &user("", "")).await, Status::USER_EMPTY),
        (client.call(method::USER_ADD, &user("ada", "")).await, Status::USER_EXISTS),
        (client.call(method::USER_DELETE, &named("a b")).await, Status::USER_NOT_FOUND),
        (client.call(method::USER_REVOKE_ROLE, &revoke).await, Status::ROLE_NOT_GRANTED),
        (client.call(method::ROLE_ADD, &named("")).await, Status::ROLE_EMPTY),
        (client.call(method::ROLE_ADD, &named("zoe")).await, Status::ROLE_EXISTS),
        (client.call(method::ROLE_DELETE, &role("ada")).await, Status::ROLE_NOT_FOUND),
        (
            client.call(method::ROLE_GRANT_PERMISSION, &no_permission).await,
            Status::PERMISSION_NOT_GIVEN,
        ),
    ] {
        assert_eq!(result, Err(expected));
    }
    assert_eq!(grant_role(&client, "bob", "ada").await, Err(Status::USER_NOT_FOUND));
    assert_eq!(grant_role(&client, "zoe", "ada").await, Err(Status::ROLE_NOT_FOUND));
    let invalid = client.call(method::ROLE_ADD, &named("a\nb")).await.unwrap_err();
    assert!(
        invalid.code() == Code::InvalidArgument && invalid.message().contains("use 1 to 255 bytes")
    );

    let same = named("same");
    let results =
        futures_util::future::join_all((0..8).map(|_| client.call(method::ROLE_ADD, &same)));
    let errors: Vec<_> = results.await.into_iter().filter_map(Result::err).collect();
    assert_eq!(errors, vec![Status::ROLE_EXISTS; 7]);
}

#[tokio::test(flavor = "multi_thread")]
async fn role_has_one_type_for_each_exact_range() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let granted = [
        permission(READWRITE, "b", "c"),
        permission(READ, "b", ""),
        permission(WRITE, "a", "\0"),
        permission(READ, "\0", "\0"),
        permission(WRITE, "b", "c"),
        permission(READWRITE, "b", ""),
    ];
    add_user(&client, "ada", &granted).await;
    let stored = async || client.call(method::ROLE_GET, &role("ada")).await.unwrap().perm;
    assert_eq!(stored().await, [3, 2, 4, 5].map(|it| granted[it].clone()));
    let native = http(&cluster, "GET /v1/auth/roles/ada", "", "").await;
    assert!(native.to_string().contains("read on all keys"), "{native}");

    let revoke = async |key, end| {
        let request = RoleRevokePermissionRequest {
            role: "ada".into(),
            key: bytes(key),
            range_end: bytes(end),
        };
        client.call(method::ROLE_REVOKE_PERMISSION, &request).await.map(drop)
    };
    for (key, end) in [("a", ""), ("b", "\0"), ("b", "bb"), ("", "")] {
        assert_eq!(revoke(key, end).await, Err(Status::PERMISSION_NOT_GRANTED));
    }
    for (key, end) in [("b", ""), ("\0", "\0"), ("a", "\0")] {
        revoke(key, end).await.unwrap();
    }
    for (key, end) in [("", ""), ("b", "a"), ("b", "b")] {
        let result = grant(&client, "ada", permission(READ, key, end)).await;
        assert_eq!(result, Err(Status::INVALID_AUTH_MANAGEMENT));
    }
    http(&cluster, "POST /v1/auth/roles/ada/grant", "", r#"{"verb":"admin","prefix":""}"#).await;
    assert_eq!(stored().await, [permission(READWRITE, "\0", "\0"), permission(WRITE, "b", "c")]);
}

#[tokio::test(flavor = "multi_thread")]
async fn passwords_tokens_audit_and_quotas_are_shared_with_the_native_api() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client(0).await;
    let short =
        http(&cluster, "POST /v1/auth/users", "", r#"{"name":"bob","password":"pw"}"#).await;
    assert_eq!(short["code"], "bad_request");
    http(&cluster, "PUT /v1/quotas/small", "", r#"{"prefix":"a","keys":1}"#).await;
    enable(&client).await;
    let native =
        http(&cluster, "POST /v1/auth/login", "", r#"{"user":"root","password":"U*U"}"#).await;
    let root = with_token(&client, native["token"].as_str().unwrap());
    let token = authenticate(&client, "ada", PASSWORD).await.unwrap();
    assert_eq!(
        http(&cluster, "GET /v1/auth/whoami", &format!("Bearer {token}"), "").await["user"],
        "ada"
    );

    let ada = with_token(&client, &token);
    ada.call(method::PUT, &put("a1")).await.unwrap();
    let over = ada.call(method::PUT, &put("a2")).await.unwrap_err();
    assert!(over.code() == Code::ResourceExhausted && over.message().contains("small"), "{over}");

    let change = UserChangePasswordRequest {
        name: "ada".into(),
        password: "new".into(),
        ..Default::default()
    };
    root.call(method::USER_CHANGE_PASSWORD, &change).await.unwrap();
    assert_eq!(ada.call(method::PUT, &put("a1")).await, Err(Status::INVALID_TOKEN));
    assert_eq!(authenticate(&client, "ada", PASSWORD).await, Err(Status::AUTHENTICATION_FAILED));
    authenticate(&client, "ada", "new").await.unwrap();

    let context = Context::of_node(Instant::now() + TEST_TIMEOUT);
    let records = cluster.node(0).admin().read_audit(&context, 1).await.unwrap().records;
    let newest =
        records.iter().rev().take(2).map(|(_, it)| (&it.action[..], it.user, it.address.is_some()));
    let expected =
        [("auth.login", Name::new("ada").ok(), true), ("user.password", Some(Name::ROOT), true)];
    assert_eq!(newest.collect::<Vec<_>>(), expected);
}
