//! Targets that talk to ports which need a login, without one: nothing is served, and nothing is left behind.

use std::time::Duration;

use rcgen::generate_simple_self_signed;
use seawall::access::AccessConfig;
use seawall::connection::tls::{NodeTlsConfig, TlsConfig, TlsServer, node_networks};
use seawall::pulsar_protocol::{Command, next_frame};

use super::Check;
use super::calls::{Caller, METHODS};
use super::logins::SECRET;
use super::pipes::pipe;
use super::place::{NodePlace, Place, read_through};

/// The beginnings of paths that answer everybody.
const PUBLIC: [&str; 4] = ["/health/", "/status.html", "/console", "/admin/v2/openapi"];

/// Returns a node that only knows clients with tokens.
pub fn secured_node() -> NodePlace {
    NodePlace::new(|place, config| {
        let token_keys = place.write("token.key", SECRET);
        config.access = AccessConfig { enabled: true, token_keys, ..AccessConfig::default() };
    })
}

pub fn check_nothing_is_left(place: &NodePlace) {
    let broker = place.node().broker().expect("a broker");
    assert!(broker.loaded_topics().is_empty(), "a stranger has opened a topic");
}

/// Reads the first bytes of a Pulsar client.
pub fn pulsar_port() -> Check {
    let place = secured_node();
    let address = place.node().pulsar_address().expect("a broker").to_owned();
    Box::new(move |bytes| {
        let mut answer =
            bytes::BytesMut::from(&*place.exchange(&address, &[bytes], Duration::ZERO));
        while let Some(frame) = next_frame(&mut answer, usize::MAX).expect("a good frame") {
            let command = Command::decode(&frame.command).expect("a good command");
            // The C++ client is refused with the answer to its first request.
            let is_late = bytes.windows(10).any(|part| part == b"Pulsar-CPP")
                && (matches!(command, Command::Connected(_))
                    || format!("{command:?}").contains("Unable to authenticate"));
            assert!(matches!(command, Command::Error(_)) || is_late, "a stranger got {command:?}");
        }
        check_nothing_is_left(&place);
    })
}

/// Reads HTTP requests, also those that would open a WebSocket.
pub fn http_port() -> Check {
    let place = secured_node();
    let address = place.node().http_address().to_owned();
    Box::new(move |bytes| {
        let answer = place.exchange(&address, &[bytes], Duration::ZERO);
        let (answer, sent) = (String::from_utf8_lossy(&answer), String::from_utf8_lossy(bytes));
        let is_served = ["HTTP/1.1 101", "HTTP/1.1 2"].iter().any(|good| answer.starts_with(good));
        let is_public = PUBLIC.iter().any(|path| sent.contains(path));
        assert!(!is_served || is_public, "a stranger got {answer}");
        assert!(!answer.starts_with("HTTP/1.1 500"), "{answer}");
        check_nothing_is_left(&place);
    })
}

/// Reads the bytes of a gRPC client, which speaks HTTP/2.
pub fn grpc_port() -> Check {
    let place = secured_node();
    let address = place.node().grpc_address().expect("a broker").to_owned();
    Box::new(move |bytes| {
        place.exchange(&address, &[bytes], Duration::ZERO);
        check_nothing_is_left(&place);
    })
}

/// Reads the messages of gRPC calls. The first byte chooses the method.
pub fn grpc_calls() -> Check {
    let place = secured_node();
    let mut caller = Caller::new(place);
    Box::new(move |bytes| {
        let Some((method, body)) = bytes.split_first() else { return };
        let method = METHODS[usize::from(*method) % METHODS.len()];
        let status = caller.call(method, body);
        assert_ne!(status.as_deref(), Some("0"), "a stranger was served by {method}");
        check_nothing_is_left(caller.place());
    })
}

/// Reads the first bytes of a TLS client, whose server name chooses a certificate.
pub fn tls_port() -> Check {
    let place = Place::new();
    let [certificate, key, other] = certificates(&place);
    let config =
        TlsConfig { certificate, key, more_certificates: vec![other], ..TlsConfig::default() };
    let server = place.run(TlsServer::start(&place.runtime, config, place.stop.signal()));
    let server = server.expect("good files");
    Box::new(move |bytes| {
        let (near, far) = pipe();
        let plain = place.run(read_through(near, server.wrap(far, "stranger", false), bytes));
        assert!(plain.is_empty(), "bytes without a handshake");
    })
}

/// Reads the first bytes at a port that clients without TLS share with nodes that use it.
pub fn shared_port() -> Check {
    let place = Place::new();
    let [certificate, key, _] = certificates(&place);
    let authorities = certificate.clone();
    let config = NodeTlsConfig { certificate, key, authorities, ..NodeTlsConfig::default() };
    let networks = place.run(node_networks(&place.runtime, &config, place.stop.signal()));
    let network = networks.expect("good files").shared;
    let listener = place.run(network.listen("127.0.0.1:0")).expect("listening");
    Box::new(move |bytes| {
        let plain = place.run(async {
            let near = place.runtime.network.connect(&listener.local_address()).await;
            let far = listener.accept().await.expect("connected").stream;
            read_through(near.expect("connected"), far, bytes).await
        });
        // The first byte of a handshake.
        let is_encrypted = bytes.first() == Some(&0x16);
        assert_eq!(plain, if is_encrypted { b"" } else { bytes });
    })
}

/// Writes a certificate, its key, and another certificate with its key.
fn certificates(place: &Place) -> [std::path::PathBuf; 3] {
    let [one, other] = ["localhost", "other.example"].map(|name| {
        let made = generate_simple_self_signed([name.to_owned()]).expect("a certificate");
        (made.cert.pem(), made.signing_key.serialize_pem())
    });
    let both = format!("{}{}", other.0, other.1);
    [("certificate.pem", &one.0), ("key.pem", &one.1), ("other.pem", &both)]
        .map(|(name, content)| place.write(name, content.as_bytes()))
}
