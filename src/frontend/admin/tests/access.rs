//! Every route for every role.
#![allow(clippy::disallowed_methods, reason = "writes a key for the node to read")]

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Body;
use http::{Request, StatusCode};
use serde_json::json;
use tower::ServiceExt;

use super::routes::Server;
use crate::access::{
    AccessConfig, Gate, Permissions, Right, SigningKey, SubscriptionAuthMode, TokenClaims,
};
use crate::broker::{BrokerConfig, Policies, PolicyLevel, Tenant};
use crate::domain::NamespaceName;
use crate::frontend::admin::routes;
use crate::runtime::{Shutdown, real};

const SECRET: &[u8] = b"the secret of this test has more than 32 bytes";

fn token(role: &str, expires: u64) -> String {
    let claims = json!({ "sub": role, "exp": expires });
    let claims: TokenClaims = serde_json::from_value(claims).unwrap();
    SigningKey::parse(SECRET).unwrap().sign(None, &claims).unwrap()
}

/// Returns a server with a tenant `t`, whose namespace `n` some roles may use.
async fn server(test: &str) -> Server {
    let key =
        std::env::temp_dir().join(format!("seawall-access-{test}-{}.key", std::process::id()));
    std::fs::write(&key, SECRET).unwrap();
    let config = AccessConfig {
        enabled: true,
        token_keys: key.clone(),
        superusers: vec!["superuser".to_owned()],
        ..AccessConfig::default()
    };
    let gate = Gate::start(&real::runtime(), config, Shutdown::new().signal()).await.unwrap();
    std::fs::remove_file(key).unwrap();
    let server = Server::with(BrokerConfig { gate, ..BrokerConfig::default() }, |state| {
        routes::table().without_handlers().router(&state).with_state(Arc::clone(&state))
    });
    for (tenant, admin) in [("t", "admin"), ("other", "other admin")] {
        let tenant_settings =
            Tenant { admin_roles: [admin.to_owned()].into(), allowed_clusters: BTreeSet::new() };
        server.broker.create_tenant(tenant, tenant_settings).await.unwrap();
    }
    let name = NamespaceName::parse("t/n").unwrap();
    server.broker.create_namespace(&name, None, &Policies::default()).await.unwrap();
    let permissions =
        json!({ "namespace_auth": { "producer": ["produce"], "consumer": ["consume"] } });
    let permissions: Permissions = serde_json::from_value(permissions).unwrap();
    let change = |policies: &mut Policies| {
        policies.permissions = Some(permissions.clone());
        Ok(())
    };
    server.broker.change_policies(&PolicyLevel::Namespace(name), change).await.unwrap();
    server
}

#[tokio::test]
async fn every_route_is_open_to_the_roles_with_its_right_only() {
    let server = server("routes").await;
    let mut compared = 0;
    for endpoint in routes::table().endpoints() {
        let path = endpoint.path.replace("{domain}", "persistent").replace("{tenant}", "t");
        let path = path.replace("{namespace}", "n").replace("{subscription}", "s");
        let path = path.replace(['{', '}'], "");
        for (role, rights) in [
            (
                "superuser",
                &[Right::Use, Right::Produce, Right::Consume, Right::Administer, Right::Operate][..],
            ),
            ("admin", &[Right::Use, Right::Produce, Right::Consume, Right::Administer]),
            ("producer", &[Right::Use, Right::Produce]),
            ("consumer", &[Right::Use, Right::Consume]),
            ("other admin", &[]),
            ("stranger", &[]),
            ("expired", &[]),
            ("", &[]),
        ] {
            let expires = if role == "expired" { 1 } else { 1 << 40 };
            let mut request = Request::builder().method(endpoint.method).uri(&path);
            if !role.is_empty() {
                request =
                    request.header("authorization", format!("Bearer {}", token(role, expires)));
            }
            let request = request.body(Body::empty()).unwrap();
            let status = server.router.clone().oneshot(request).await.unwrap().status();
            let expected = match endpoint.right {
                Right::Public => StatusCode::OK,
                _ if ["", "expired"].contains(&role) => StatusCode::UNAUTHORIZED,
                Right::LoggedIn => StatusCode::OK,
                right if rights.contains(&right) => StatusCode::OK,
                _ => StatusCode::FORBIDDEN,
            };
            assert_eq!(status, expected, "{} {path} for {role:?}", endpoint.method);
            compared += 1;
        }
    }
    assert!(compared > 1000, "only {compared} requests made");
}

#[tokio::test]
async fn names_of_subscriptions_begin_with_the_role_where_that_is_required() {
    let server = server("prefix").await;
    let change = |policies: &mut Policies| {
        policies.subscription_mode = Some(SubscriptionAuthMode::Prefix);
        Ok(())
    };
    let level = PolicyLevel::Namespace(NamespaceName::parse("t/n").unwrap());
    server.broker.change_policies(&level, change).await.unwrap();
    for (role, name, expected) in [
        ("consumer", "consumer-s", 200),
        ("consumer", "s-consumer", 403),
        ("producer", "producer-s", 403),
        ("admin", "s", 200),
    ] {
        let request = Request::put(format!("/admin/v2/persistent/t/n/a/subscription/{name}"))
            .header("authorization", format!("Bearer {}", token(role, 1 << 40)));
        let answer = server.router.clone().oneshot(request.body(Body::empty()).unwrap()).await;
        assert_eq!(answer.unwrap().status(), expected, "{name} for {role}");
    }
}

#[tokio::test]
async fn changes_of_the_cluster_are_left_to_superusers() {
    let allowed_to_others = [Right::Public, Right::LoggedIn, Right::Use, Right::Consume];
    for endpoint in routes::table().endpoints() {
        let is_about_tenant = endpoint.path.contains("{tenant}");
        if endpoint.method != "GET" && !is_about_tenant {
            assert_eq!(endpoint.right, Right::Operate, "{} {}", endpoint.method, endpoint.path);
        }
        let is_subscription =
            endpoint.path.contains("ubscri") || endpoint.path.contains("clearBacklog");
        if endpoint.method != "GET" && !is_subscription {
            let is_strict = !allowed_to_others.contains(&endpoint.right);
            assert!(is_strict, "{} {} needs {:?}", endpoint.method, endpoint.path, endpoint.right);
        }
    }
}
