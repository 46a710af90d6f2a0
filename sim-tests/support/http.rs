//! Requests of an administrator.

use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::Stage;

/// Sends one HTTP request to a broker and returns status line, headers and body as text.
pub async fn http(stage: &mut Stage, host: &str, method: &str, path: &str) -> String {
    let runtime = stage.client_runtime();
    let (address, request) = (
        format!("{host}:8080"),
        format!("{method} {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n"),
    );
    stage
        .client(async move {
            let mut stream = runtime.network.connect(&address).await.unwrap();
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).await.unwrap();
            String::from_utf8(answer).unwrap()
        })
        .await
}

impl Stage {
    /// Sends a request for a path below `/admin/v2` to the first broker, and returns the JSON answer.
    /// Fails if it is refused.
    pub async fn admin(&mut self, method: &str, path: &str, body: &str) -> Value {
        let (runtime, address) = (self.client_runtime(), self.cluster.broker_address());
        let host = address.split(':').next().unwrap().to_owned();
        let request = format!(
            "{method} /admin/v2{path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\
             content-length: {}\r\n\r\n{body}",
            body.len()
        );
        let answer = self
            .client(async move {
                let mut stream = runtime.network.connect(&format!("{host}:8080")).await.unwrap();
                stream.write_all(request.as_bytes()).await.unwrap();
                let mut answer = Vec::new();
                stream.read_to_end(&mut answer).await.unwrap();
                String::from_utf8(answer).unwrap()
            })
            .await;
        assert!(answer.starts_with("HTTP/1.1 2"), "{method} {path}: {answer}");
        let (_, body) = answer.split_once("\r\n\r\n").unwrap();
        serde_json::from_str(body).unwrap_or_default()
    }

    /// Returns the number of entries that a subscription of the topic has not acknowledged.
    pub async fn backlog(&mut self, subscription: &str) -> u64 {
        let stats = self.admin("GET", "/persistent/public/default/scenario/stats", "").await;
        stats["subscriptions"][subscription]["msgBacklog"].as_u64().expect("a subscription")
    }
}
