//! Tests of credentials and decisions.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::{array, sample::Index};
use serde_json::{Value, json};

use super::token::{TokenKeys, TokenRules};
use super::{
    AccessConfig, Action, ClusterKey, Credentials, Gate, Grants, Permissions, Principal, Right,
    SigningKey, TokenClaims, create_key_pair, decide, read_unverified, revoke_role, revoke_token,
};
use crate::domain::WallTime;
use crate::runtime::{Shutdown, real};

const NOW: WallTime = WallTime(1_800_000_000_000);
const SECOND: u64 = 1_800_000_000;
const SECRET: &[u8] = b"a secret of thirty-two bytes, at least";

fn claims(value: Value) -> TokenClaims {
    serde_json::from_value(value).unwrap()
}

fn keys(files: &[(&str, &[u8])]) -> Result<TokenKeys, String> {
    let files = files.iter().map(|(name, file)| ((*name).to_owned(), Bytes::copy_from_slice(file)));
    TokenKeys::parse(&files.collect())
}

fn verify(keys: &TokenKeys, token: &str) -> Result<String, String> {
    let rules = TokenRules { role_claim: "sub", audience: "" };
    keys.verify(token, &rules, NOW).map(|proven| proven.role)
}

/// Returns a token with these parts and an HMAC signature over them.
fn forge(header: &str, claims: &str, secret: &[u8]) -> String {
    use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
    let message = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
    let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, secret);
    let signature = BASE64.encode(ring::hmac::sign(&key, message.as_bytes()));
    format!("{message}.{signature}")
}

#[test]
fn tokens_of_every_kind_of_key_are_verified() {
    let (private, public) = create_key_pair().unwrap();
    for (signing, verifying) in [(SECRET, SECRET), (&private, &public)] {
        let keys = keys(&[("main.key", verifying)]).unwrap();
        let signing = SigningKey::parse(signing).unwrap();
        for id in [None, Some("main")] {
            let token = signing.sign(id, &claims(json!({ "sub": "reader" }))).unwrap();
            assert_eq!(verify(&keys, &token).unwrap(), "reader");
            assert_eq!(read_unverified(&token).unwrap().1, claims(json!({ "sub": "reader" })));
        }
        let other = signing.sign(Some("old"), &claims(json!({ "sub": "reader" }))).unwrap();
        assert_eq!(verify(&keys, &other).unwrap_err(), "there is no key \"old\"");
    }
}

#[test]
fn a_rotation_accepts_both_keys_until_the_old_one_is_removed() {
    let (old, new) = (SECRET, b"another secret of thirty-two bytes or more".as_slice());
    let token = |key| SigningKey::parse(key).unwrap().sign(None, &claims(json!({ "sub": "r" })));
    let both = keys(&[("old", old), ("new", new)]).unwrap();
    assert!(verify(&both, &token(old).unwrap()).is_ok());
    assert!(verify(&both, &token(new).unwrap()).is_ok());
    let rotated = keys(&[("new", new)]).unwrap();
    assert!(verify(&rotated, &token(old).unwrap()).is_err());
    assert!(verify(&rotated, &token(new).unwrap()).is_ok());
}

#[test]
fn forged_and_invalid_tokens_are_refused() {
    let (_, public) = create_key_pair().unwrap();
    let public_keys = keys(&[("main.der", &public)]).unwrap();
    let secret_keys = keys(&[("main", SECRET)]).unwrap();
    let claims = r#"{"sub": "admin"}"#;
    let hs256 = r#"{"alg": "HS256"}"#;
    assert!(verify(&secret_keys, &forge(hs256, claims, SECRET)).is_ok(), "the forger works");
    let unsigned = forge(r#"{"alg": "none"}"#, claims, SECRET);
    for (keys, token, what) in [
        (&public_keys, forge(hs256, claims, &public), "signed with the public key as a secret"),
        (&secret_keys, unsigned.clone(), "alg: none"),
        (&secret_keys, format!("{}.", unsigned.rsplit_once('.').unwrap().0), "no signature"),
        (&secret_keys, forge(hs256, claims, b"another secret"), "another key"),
        (&secret_keys, forge(hs256, r#"{"sub": "a", "sub": "admin"}"#, SECRET), "two roles"),
        (&secret_keys, forge(hs256, r#"{"sub": 7}"#, SECRET), "the role is no text"),
        (&secret_keys, forge(hs256, r#"{"sub": ""}"#, SECRET), "the role is empty"),
        (&secret_keys, forge(hs256, "{}", SECRET), "no role"),
        (
            &secret_keys,
            forge(hs256, &format!(r#"{{"sub": "a", "exp": {SECOND}}}"#), SECRET),
            "expired",
        ),
        (&secret_keys, forge(hs256, r#"{"sub": "a", "exp": "never"}"#, SECRET), "exp is no time"),
        (
            &secret_keys,
            forge(hs256, &format!(r#"{{"sub": "a", "nbf": {}}}"#, SECOND + 1), SECRET),
            "not valid yet",
        ),
        (&secret_keys, "a.b".to_owned(), "two parts"),
        (&secret_keys, String::new(), "empty"),
        (&secret_keys, "x".repeat(100_000), "too long"),
    ] {
        assert!(verify(keys, &token).is_err(), "{what}");
    }
}

proptest! {
    /// Changes characters of valid tokens and exchanges their parts: only a token whose signed part is
    /// untouched proves a role, and nothing panics.
    #[test]
    fn changed_tokens_prove_nothing(
        with_secret in any::<bool>(),
        changes in vec((any::<Index>(), any::<u8>()), 0..4),
        parts in array::uniform3(any::<bool>()),
        tail in ".{0,8}",
    ) {
        let (private, public) = create_key_pair().unwrap();
        let (signing, verifying): (&[u8], &[u8]) =
            if with_secret { (SECRET, SECRET) } else { (&private, &public) };
        let keys = keys(&[("main.key", verifying)]).unwrap();
        let signing = SigningKey::parse(signing).unwrap();
        let tokens = ["reader", "admin"].map(|role| {
            signing.sign(None, &claims(json!({ "sub": role, "exp": SECOND + 9 }))).unwrap()
        });
        let split = tokens.each_ref().map(|token| token.split('.').collect::<Vec<_>>());
        let mixed: Vec<&str> =
            (0..3).map(|part| split[usize::from(parts[part])][part]).collect();
        let mut bytes = mixed.join(".").into_bytes();
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        let text = format!("{}{tail}", String::from_utf8_lossy(&bytes));
        let original = tokens.iter().zip(["reader", "admin"]).find(|(token, _)| {
            token.rsplit_once('.').unwrap().0 == text.rsplit_once('.').unwrap_or_default().0
        });
        match verify(&keys, &text) {
            Ok(role) => prop_assert_eq!(Some(&*role), original.map(|(_, role)| role)),
            Err(_) => prop_assert!(!tokens.contains(&text)),
        }
        // Nothing panics.
        let _ = (read_unverified(&text), Credentials::password(&text).is_ok());
    }
}

#[test]
fn an_audience_is_required_if_it_is_configured() {
    let keys = keys(&[("main", SECRET)]).unwrap();
    let rules = TokenRules { role_claim: "sub", audience: "seawall" };
    for (audience, is_accepted) in [
        (json!("seawall"), true),
        (json!(["other", "seawall"]), true),
        (json!("other"), false),
        (json!(null), false),
    ] {
        let claims = claims(json!({ "sub": "a", "aud": audience }));
        let token = SigningKey::parse(SECRET).unwrap().sign(None, &claims).unwrap();
        assert_eq!(keys.verify(&token, &rules, NOW).is_ok(), is_accepted, "{audience}");
    }
}

#[test]
fn files_that_are_no_keys_are_refused() {
    let (private, public) = create_key_pair().unwrap();
    assert!(keys(&[("a", b"short")]).unwrap_err().contains("32 bytes"));
    assert!(keys(&[("a", &private)]).unwrap_err().contains("private"));
    assert!(keys(&[("a", b"-----BEGIN NONSENSE-----\n")]).is_err());
    assert!(keys(&[("a.old", SECRET), ("a.new", SECRET)]).unwrap_err().contains("two keys"));
    assert!(SigningKey::parse(&public).is_err());
}

#[test]
fn a_public_key_is_never_a_secret() {
    use base64::{Engine, engine::general_purpose::STANDARD};
    let (_, public) = create_key_pair().unwrap();
    let text = STANDARD.encode(&public);
    let pem = format!("-----BEGIN PUBLIC KEY-----\n{text}\n-----END PUBLIC KEY-----\n");
    let claims = r#"{"sub": "admin"}"#;
    for file in [pem.clone(), format!("\nBag Attributes\n{pem}"), text.clone(), format!("{text}\n")]
    {
        let keys = keys(&[("main", file.as_bytes())]).unwrap();
        let forged = forge(r#"{"alg": "HS256"}"#, claims, file.as_bytes());
        assert!(verify(&keys, &forged).is_err(), "{file}");
    }
    // Another structure, as other tools write keys.
    let inner = [&[0x30, 66, 0x04, 64], &public[public.len() - 64..]].concat();
    assert!(keys(&[("main", &inner)]).is_err());
}

#[test]
fn a_key_set_of_an_issuer_is_no_secret() {
    use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
    let (private, public) = create_key_pair().unwrap();
    let point = &public[public.len() - 64..];
    let (x, y) = (BASE64.encode(&point[..32]), BASE64.encode(&point[32..]));
    let key = json!({ "kty": "EC", "crv": "P-256", "kid": "k1", "use": "sig", "x": x, "y": y });
    let other = json!({ "kty": "EC", "crv": "P-256", "kid": "k2", "use": "enc", "x": x, "y": y });
    let unknown = json!({ "kty": "future", "kid": "k3" });
    let set = json!({ "keys": [key, other, unknown] }).to_string();
    let files = keys(&[("issuer.json", set.as_bytes()), ("own", SECRET)]).unwrap();
    let token = |id| SigningKey::parse(&private).unwrap().sign(id, &claims(json!({ "sub": "r" })));
    assert_eq!(verify(&files, &token(Some("k1")).unwrap()).unwrap(), "r");
    assert!(verify(&files, &token(Some("k2")).unwrap()).is_err(), "a key for encryption");
    let forged = forge(r#"{"alg": "HS256", "kid": "k1"}"#, r#"{"sub": "r"}"#, set.as_bytes());
    assert!(verify(&files, &forged).is_err());
    let secret = json!({ "keys": [{ "kty": "oct", "kid": "k", "k": BASE64.encode(SECRET) }] });
    for file in [secret, json!({ "keys": [] }), json!({ "keys": [other] }), key] {
        assert!(keys(&[("a", file.to_string().as_bytes())]).is_err(), "{file}");
    }
    assert!(keys(&[("a", b"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAA me@host")]).is_err());
}

#[tokio::test]
async fn revoked_tokens_are_refused() {
    let (runtime, stop) = (real::runtime(), Shutdown::new());
    let folder = std::env::temp_dir().join(format!("seawall-revoked-{}", std::process::id()));
    runtime.disk.create_directory(&folder).await.unwrap();
    let (key, list) = (folder.join("main.key"), folder.join("revoked"));
    runtime.disk.replace_file(&key, Bytes::from_static(SECRET)).await.unwrap();
    runtime.disk.replace_file(&list, Bytes::new()).await.unwrap();
    let config = AccessConfig {
        enabled: true,
        token_keys: key,
        revoked_tokens: list.clone(),
        ..AccessConfig::default()
    };
    let gate = Gate::start(&runtime, config, stop.signal()).await.unwrap();
    let token = |value| SigningKey::parse(SECRET).unwrap().sign(None, &claims(value)).unwrap();
    let (lost, kept) = (token(json!({ "sub": "a", "iat": SECOND })), token(json!({ "sub": "a" })));
    let (old, undated, new) = (
        token(json!({ "sub": "b c", "iat": SECOND })),
        token(json!({ "sub": "b c" })),
        token(json!({ "sub": "b c", "iat": SECOND + 1 })),
    );
    let accepts = |token: &str| gate.authenticate(Credentials::Token(token), NOW).is_ok();
    assert!([&lost, &kept, &old, &undated, &new].into_iter().all(|token| accepts(token)));
    let generation = gate.generation();
    let lines = format!("# lost\n{}{}", revoke_token(&lost, "a"), revoke_role("b c", NOW).unwrap());
    runtime.disk.replace_file(&list, Bytes::from(lines)).await.unwrap();
    gate.look().await;
    assert_eq!(
        [&lost, &kept, &old, &undated, &new].map(|token| accepts(token)),
        [false, true, false, false, true]
    );
    assert!(gate.generation() > generation);
    runtime.disk.replace_file(&list, Bytes::from_static(b"token 7\n")).await.unwrap();
    gate.look().await;
    assert!(!accepts(&lost), "a list that cannot be read revokes what the former one did");
    stop.trigger();
    runtime.disk.remove_directory(&folder).await.unwrap();
}

#[tokio::test]
async fn brokers_know_each_other_by_the_cluster_key() {
    let config = AccessConfig { enabled: true, ..AccessConfig::default() };
    let gate = Gate::start(&real::runtime(), config, Shutdown::new().signal()).await.unwrap();
    let key = ClusterKey::new([7; 32]);
    let token = key.token("one thing", NOW).unwrap();
    assert!(gate.authenticate(Credentials::Token(&token), NOW).is_err(), "no key yet");
    gate.set_cluster_key(key);
    let node = gate.authenticate(Credentials::Token(&token), NOW).unwrap();
    assert!(gate.is_superuser(&node) && node.expires.is_some());
    assert_eq!(node.purpose(), Some("one thing"));
    let other = ClusterKey::new([8; 32]).token("b", NOW).unwrap();
    assert!(gate.authenticate(Credentials::Token(&other), NOW).is_err());
}

#[tokio::test]
async fn changed_keys_are_taken_over_unless_they_cannot_be_used() {
    let (runtime, stop) = (real::runtime(), Shutdown::new());
    let folder = std::env::temp_dir().join(format!("seawall-keys-{}", std::process::id()));
    runtime.disk.create_directory(&folder).await.unwrap();
    let write = async |content: &[u8]| {
        let content = Bytes::copy_from_slice(content);
        runtime.disk.replace_file(&folder.join("main.key"), content).await.unwrap();
    };
    write(SECRET).await;
    let token_keys = folder.clone();
    let config = AccessConfig { enabled: true, token_keys, ..AccessConfig::default() };
    let gate = Gate::start(&runtime, config, stop.signal()).await.unwrap();
    let token =
        |key: &[u8]| SigningKey::parse(key).unwrap().sign(None, &claims(json!({ "sub": "r" })));
    let accepts = |token: &str| gate.authenticate(Credentials::Token(token), NOW).is_ok();
    let (old, new) = (token(SECRET).unwrap(), token(&[b'n'; 32]).unwrap());
    assert!(accepts(&old) && !accepts(&new));
    let generation = gate.generation();
    write(b"too short").await;
    gate.look().await;
    assert!(accepts(&old) && gate.generation() == generation);
    write(&[b'n'; 32]).await;
    gate.look().await;
    assert!(accepts(&new) && !accepts(&old) && gate.generation() > generation);
    stop.trigger();
    runtime.disk.remove_directory(&folder).await.unwrap();
}

#[test]
fn each_role_has_the_rights_it_was_given_and_no_others() {
    let rights = [
        Right::Public,
        Right::LoggedIn,
        Right::Use,
        Right::Produce,
        Right::Consume,
        Right::Administer,
        Right::Operate,
    ];
    let admins: BTreeSet<String> = ["admin".to_owned()].into();
    let of = |role: &str, action| (role.to_owned(), BTreeSet::from([action]));
    let namespace = Permissions {
        roles: BTreeMap::from([of("producer", Action::Produce), of("consumer", Action::Consume)]),
        subscriptions: BTreeMap::from([(
            "theirs".to_owned(),
            BTreeSet::from(["other".to_owned()]),
        )]),
    };
    let topic =
        Permissions { roles: [of("guest", Action::Consume)].into(), ..Permissions::default() };
    let grants = Grants {
        admins: Some(&admins),
        namespace: Some(&namespace),
        topic: Some(&topic),
        subscription: None,
        subscription_mode: None,
    };
    for (role, allowed) in [
        ("stranger", &rights[..2]),
        ("producer", &[Right::Public, Right::LoggedIn, Right::Use, Right::Produce]),
        ("consumer", &[Right::Public, Right::LoggedIn, Right::Use, Right::Consume]),
        ("guest", &[Right::Public, Right::LoggedIn, Right::Use, Right::Consume]),
        ("admin", &rights[..6]),
        ("superuser", &rights[..]),
    ] {
        let principal = Principal::new(role, None);
        for right in rights {
            let decision = decide(&principal, role == "superuser", right, grants);
            assert_eq!(
                decision.is_ok(),
                allowed.contains(&right),
                "{role} {right:?}: {decision:?}"
            );
        }
    }
    let theirs = Grants { subscription: Some("theirs"), ..grants };
    let consumer = Principal::new("consumer", None);
    let refused = decide(&consumer, false, Right::Consume, theirs).unwrap_err();
    assert!(refused.0.contains("subscription theirs"), "{refused}");
}
