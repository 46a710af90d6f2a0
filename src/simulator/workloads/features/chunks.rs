//! Messages in chunks, for two consumers of a Shared subscription that have few permits and leave in the
//! middle of messages. Chunk `i` of message `m` has the number `m * CHUNKS + i`.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::BytesMut;

use super::topic_client::{DURABLE, QUIET, TopicClient, number_of};
use crate::broker::SubscriptionType;
use crate::client::{Consumer, MessageId, RawConnection};
use crate::pulsar_protocol::{Command, encode_entry, encode_payload_command, proto};
use crate::runtime::Random;
use crate::simulator::feature_history::CHUNKS;
use crate::simulator::workloads::requests::{ask, connect, receive, refused};
use crate::simulator::workloads::session::{SessionError, consumer_options};

const CHUNK_BYTES: usize = 10;
/// The share of turns in which a consumer is replaced.
const LEAVES: f64 = 0.3;

/// A consumer that acknowledges the chunks of a message once it has all, as Pulsar's clients do.
struct Assembler {
    consumer: Consumer,
    /// Its index in the history.
    session: usize,
    held: BTreeMap<usize, Vec<MessageId>>,
}

impl Assembler {
    async fn open(client: &TopicClient) -> Result<Self, SessionError> {
        let options = consumer_options(SubscriptionType::Shared, CHUNKS as u32 - 1);
        let consumer = client.consumer_with(DURABLE, options).await?;
        let session = client.record(|history| {
            history.chunks.received.push(Vec::new());
            history.chunks.received.len() - 1
        });
        Ok(Self { consumer, session, held: BTreeMap::new() })
    }

    /// Takes chunks until none arrives.
    async fn consume(&mut self, client: &TopicClient) -> Result<(), SessionError> {
        while let Some(chunk) = self.consumer.receive(QUIET).await? {
            let number = number_of(&chunk).ok_or_else(|| SessionError::new("no number"))?;
            let message = number / CHUNKS;
            // Any part of an acknowledgement without a receipt may be lost.
            if client.record(|history| history.chunks.assembled.contains(&message)) {
                self.consumer.acknowledge_later(&[chunk.id]);
                continue;
            }
            client.record(|history| history.chunks.received[self.session].push(number));
            let held = self.held.entry(message).or_default();
            held.push(chunk.id);
            if held.len() == CHUNKS {
                client.record(|history| history.chunks.assembled.insert(message));
                self.consumer.acknowledge_later(held);
            }
        }
        Ok(())
    }
}

pub(super) async fn run(client: &TopicClient, random: &Random) -> Result<(), SessionError> {
    client.pause(random, 4000).await;
    let mut consumers = [Assembler::open(client).await?, Assembler::open(client).await?];
    let topic = client.feature.topic();
    let mut connection = connect(&client.context, &client.pulsar.lookup(&topic).await?).await?;
    let request = Command::Producer(proto::CommandProducer { topic, ..Default::default() });
    let name = match ask(&mut connection, request).await? {
        Command::ProducerSuccess(answer) => answer.producer_name,
        other => return Err(refused(&other)),
    };
    loop {
        publish(client, &mut connection, &name).await?;
        client.pause(random, 10_000).await;
        for consumer in &mut consumers {
            if random.chance(LEAVES) {
                *consumer = Assembler::open(client).await?;
            } else {
                consumer.consume(client).await?;
            }
        }
    }
}

/// Publishes a message. Each chunk waits for the receipt of the one before, so the log has no gaps.
async fn publish(
    client: &TopicClient,
    connection: &mut RawConnection,
    producer_name: &str,
) -> Result<(), SessionError> {
    let message = client.record(|history| {
        history.chunks.begun += 1;
        history.chunks.begun - 1
    });
    let sequence_id = message as u64;
    for index in 0..CHUNKS {
        let metadata = proto::MessageMetadata {
            producer_name: producer_name.to_owned(),
            sequence_id,
            publish_time: client.context.runtime.clock.wall().0,
            uuid: Some(format!("{producer_name}-{message}")),
            chunk_id: Some(index as i32),
            num_chunks_from_msg: Some(CHUNKS as i32),
            total_chunk_msg_size: Some((CHUNKS * CHUNK_BYTES) as i32),
            ..Default::default()
        };
        let payload = format!("{:CHUNK_BYTES$}", message * CHUNKS + index);
        let send = Command::Send(proto::CommandSend { sequence_id, ..Default::default() });
        let mut frame = BytesMut::new();
        encode_payload_command(&send, &encode_entry(&metadata, payload.as_bytes()), &mut frame);
        connection.send_bytes(&frame).await?;
        let answer = receive(connection).await?;
        let Command::SendReceipt(_) = answer else { return Err(refused(&answer)) };
    }
    client.record(|history| history.chunks.committed.insert(message));
    Ok(())
}

/// Consumes until every committed message is assembled, or time is over.
pub(super) async fn finish(client: &TopicClient, deadline: Duration) -> Result<(), SessionError> {
    let mut consumers = [Assembler::open(client).await?, Assembler::open(client).await?];
    let is_done = || client.record(|all| all.chunks.committed.is_subset(&all.chunks.assembled));
    while !is_done() && client.now() < deadline {
        for consumer in &mut consumers {
            consumer.consume(client).await?;
        }
    }
    Ok(())
}
