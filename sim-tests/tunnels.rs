//! Protects clients that can reach one broker only: it passes them on to all others, and to nobody else.

use std::time::Duration;

use seawall::client::{
    ClientOptions, ConsumerOptions, OutgoingMessage, ProducerOptions, PulsarClient, RawConnection,
    publish_frame,
};
use seawall::pulsar_protocol::{Command, proto};
use seawall::simulator::plan::{Plan, Topology};

use crate::support::{Stage, scenario_with};

/// Enough for several brokers to serve some.
const TOPICS: usize = 12;
const LIMIT: Duration = Duration::from_secs(10);

fn three_brokers(plan: &mut Plan) {
    plan.shape.brokers = 3;
    plan.tunnel = true;
}

#[test]
fn one_reachable_broker_is_enough() {
    scenario_with(Topology::Cluster, three_brokers, |mut stage| async move {
        stage.ask_only(Some("broker-0"));
        for hidden in ["broker-1", "broker-2"] {
            stage.hide_from_clients(hidden);
        }
        let runtime = stage.client_runtime();
        let publishing = async move {
            let options = ClientOptions::default();
            let client = PulsarClient::connect(&runtime, "broker-0:6650", options).await.unwrap();
            let mut brokers = Vec::new();
            for number in 0..TOPICS {
                let topic = format!("t{number}");
                let consumer = client.consumer(&topic, "s", ConsumerOptions::default());
                let mut consumer = consumer.await.unwrap();
                let producer = client.producer(&topic, ProducerOptions::default()).await.unwrap();
                // More than a tunnel holds at a time.
                let body = vec![7; 60_000];
                for _ in 0..5 {
                    let sent = producer.send(OutgoingMessage::new(body.clone())).await.unwrap();
                    sent.await.unwrap();
                }
                for _ in 0..5 {
                    let message = consumer.receive(LIMIT).await.unwrap().expect("a message");
                    assert_eq!(message.payload, body);
                    consumer.acknowledge(&[message.id]).await.unwrap();
                }
                brokers.push(producer.broker().to_owned());
            }
            brokers
        };
        let brokers = stage.client(publishing).await;
        assert!(brokers.iter().any(|broker| broker != "broker-0:6650"), "{brokers:?}");
        // Administrators need no other address either.
        for number in 0..TOPICS {
            let path = format!("/persistent/public/default/t{number}/stats");
            let stats = stage.admin("GET", &path, "").await;
            assert_eq!(stats["msgInCounter"], 5, "{stats}");
        }
    });
}

#[test]
fn a_client_without_tunnels_is_relayed() {
    scenario_with(Topology::Cluster, three_brokers, |mut stage| async move {
        stage.ask_only(Some("broker-0"));
        for number in 0..TOPICS {
            let topic = format!("/persistent/public/default/t{number}");
            stage.admin("PUT", &topic, "").await;
            // Gives the topic an owner, as a lookup does.
            stage.admin("GET", &format!("{topic}/stats"), "").await;
        }
        let runtime = stage.client_runtime();
        let publishing = async move {
            let mut client =
                RawConnection::connect(&runtime, "broker-0:6650", LIMIT).await.unwrap();
            client.handshake().await.unwrap();
            for producer_id in 0..TOPICS as u64 {
                let topic = format!("t{producer_id}");
                let open = proto::CommandProducer { topic, producer_id, ..Default::default() };
                client.send_command(&Command::Producer(open)).await.unwrap();
                let answer = client.next_command().await.unwrap();
                assert!(matches!(answer, Command::ProducerSuccess(_)), "{answer:?}");
            }
            // The relays must answer the pings of the other brokers.
            for _ in 0..150 {
                runtime.clock.sleep(Duration::from_secs(1)).await;
                client.send_command(&Command::Pong(proto::CommandPong {})).await.unwrap();
            }
            let message = OutgoingMessage::new(vec![7; 60_000]);
            for id in 0..TOPICS as u64 {
                client.send_bytes(&publish_frame(id, 0, "p", 1, &message)).await.unwrap();
            }
            let mut receipts = 0;
            while receipts < TOPICS {
                let answer = client.next_command().await.unwrap();
                receipts += usize::from(matches!(answer, Command::SendReceipt(_)));
            }
        };
        stage.client(publishing).await;
    });
}

/// Returns the answer of the first broker to a client that asks for this address.
async fn answer(stage: &mut Stage, target: &str) -> Command {
    let (runtime, target) = (stage.client_runtime(), target.to_owned());
    let asking = async move {
        let mut connection =
            RawConnection::connect(&runtime, "broker-0:6650", LIMIT).await.unwrap();
        let connect = proto::CommandConnect {
            client_version: "test".to_owned(),
            proxy_to_broker_url: Some(target),
            ..Default::default()
        };
        connection.send_command(&Command::Connect(connect)).await.unwrap();
        connection.next_command().await.unwrap()
    };
    stage.client(asking).await
}

fn is_refused(command: &Command) -> bool {
    matches!(command, Command::Error(error) if error.error() == proto::ServerError::ServiceNotReady)
}

#[test]
fn tunnels_lead_to_brokers_only() {
    scenario_with(Topology::Cluster, three_brokers, |mut stage| async move {
        for target in ["broker-0:6650", "broker-1:6650"] {
            let answer = answer(&mut stage, target).await;
            assert!(matches!(answer, Command::Connected(_)), "{target}: {answer:?}");
        }
        // Other ports of nodes, and other spellings.
        for target in ["metadata-0:7000", "broker-1:8080", "broker-1", "pulsar://broker-1:6650"] {
            let answer = answer(&mut stage, target).await;
            assert!(is_refused(&answer), "{target}: {answer:?}");
        }
    });
    scenario_with(
        Topology::Cluster,
        |plan| plan.shape.brokers = 2,
        |mut stage| async move {
            assert!(is_refused(&answer(&mut stage, "broker-1:6650").await), "tunnels are off");
        },
    );
}
