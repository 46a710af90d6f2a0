//! Targets that talk to a node without access control, where everybody reaches everything: requests are
//! served or refused, and never end a part of the node.

use std::time::Duration;

use bytes::{BufMut, BytesMut};
use prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, encode_key, encode_varint, skip_field,
};
use seawall::domain::TopicName;
use seawall::pulsar_protocol::{Command, encode_command, next_frame, proto};

use super::Check;
use super::calls::{Caller, METHODS};
use super::place::NodePlace;

/// The time in which a node performs most requests.
pub const PATIENCE: Duration = Duration::from_millis(3);
/// The number of inputs after which a node is replaced, before it is full of what they have created.
const INPUTS_MAX: u32 = 5_000;

/// An open node with the topic `t`.
fn open_node() -> NodePlace {
    let place = NodePlace::new(|_, config| config.broker.defaults.auto_topic_creation = false);
    create_topic(&place);
    place
}

/// Creates the topic that requests name, if it does not exist.
pub fn create_topic(place: &NodePlace) {
    let topic = TopicName::parse("t").expect("a name");
    let broker = place.node().broker().expect("a broker");
    // Fails if it exists, or if it was deleted together with its namespace.
    let _ = place.place.run(broker.create_topic(&topic));
}

/// Runs a target on nodes that are replaced now and then.
pub fn on_open_nodes<T: 'static>(
    start: fn(NodePlace) -> T,
    check: impl Fn(&mut T, &[u8]) + 'static,
) -> Check {
    let mut state = Some(start(open_node()));
    let mut inputs = 0;
    Box::new(move |bytes| {
        if inputs == INPUTS_MAX {
            state = None;
            inputs = 0;
        }
        inputs += 1;
        check(state.get_or_insert_with(|| start(open_node())), bytes);
    })
}

/// Takes a length of two bytes, and so many bytes or what is left of them.
pub fn take<'a>(rest: &mut &'a [u8]) -> &'a [u8] {
    let Some((length, after)) = rest.split_first_chunk::<2>() else {
        return std::mem::take(rest);
    };
    let length = usize::from(u16::from_be_bytes(*length)).min(after.len());
    let (taken, after) = after.split_at(length);
    *rest = after;
    taken
}

/// Takes a message in the same form, and leaves out what cannot be a field. A wrong length would otherwise
/// hide most changes.
fn take_message(rest: &mut &[u8]) -> Vec<u8> {
    let (mut fields, mut message) = (take(rest), Vec::new());
    while !fields.is_empty() {
        let mut after = fields;
        match decode_key(&mut after) {
            Ok((tag, WireType::LengthDelimited)) => {
                let length = decode_varint(&mut after).unwrap_or(0);
                let length = usize::try_from(length).map_or(after.len(), |it| it.min(after.len()));
                encode_key(tag, WireType::LengthDelimited, &mut message);
                encode_varint(length as u64, &mut message);
                message.extend_from_slice(&after[..length]);
                fields = &after[length..];
            }
            Ok((tag, kind))
                if skip_field(kind, tag, &mut after, DecodeContext::default()).is_ok() =>
            {
                message.extend_from_slice(&fields[..fields.len() - after.len()]);
                fields = after;
            }
            _ => fields = &fields[1..],
        }
    }
    message
}

/// Puts an input into frames, in parts that end with what later commands may refer to. It has for each command its number, and its message after a length of two bytes. SEND
/// is followed by metadata and payload in the same form. Frames, envelopes and checksums are right, because
/// mistakes there have targets of their own.
fn frames(mut input: &[u8]) -> Vec<BytesMut> {
    /// SUBSCRIBE, PRODUCER and NEW_TXN.
    const OPENING: [u8; 3] = [4, 5, 50];
    let mut parts = vec![BytesMut::new()];
    encode_command(&Command::Connect(proto::CommandConnect::default()), &mut parts[0]);
    while let Some((&number, after)) = input.split_first() {
        input = after;
        let message = take_message(&mut input);
        let mut command = vec![0x08, number];
        encode_varint(u64::from(number) << 3 | 2, &mut command);
        encode_varint(message.len() as u64, &mut command);
        command.extend_from_slice(&message);
        let mut entry = BytesMut::new();
        if number == 6 {
            let (metadata, payload) = (take_message(&mut input), take(&mut input));
            let mut checked = BytesMut::new();
            checked.put_u32(metadata.len() as u32);
            checked.put_slice(&metadata);
            checked.put_slice(payload);
            entry.put_u16(0x0e01);
            entry.put_u32(crc32c::crc32c(&checked));
            entry.put_slice(&checked);
        }
        let buffer = parts.last_mut().expect("there is always one");
        buffer.put_u32((4 + command.len() + entry.len()) as u32);
        buffer.put_u32(command.len() as u32);
        buffer.put_slice(&command);
        buffer.put_slice(&entry);
        if OPENING.contains(&number) {
            parts.push(BytesMut::new());
        }
    }
    parts
}

/// Performs the commands of a Pulsar client.
pub fn pulsar_commands() -> Check {
    on_open_nodes(std::convert::identity, |place, bytes| {
        let parts = frames(bytes);
        let parts: Vec<&[u8]> = parts.iter().map(|part| &**part).collect();
        let address = place.node().pulsar_address().expect("a broker");
        let mut answer = BytesMut::from(&*place.exchange(address, &parts, PATIENCE));
        while let Some(frame) = next_frame(&mut answer, usize::MAX).expect("a good frame") {
            Command::decode(&frame.command).expect("a good command");
        }
    })
}

/// Performs the calls of a gRPC client. The first byte chooses the method, and the messages follow, each after
/// a length of two bytes.
pub fn grpc_commands() -> Check {
    on_open_nodes(Caller::new, |caller, bytes| {
        let Some((method, mut rest)) = bytes.split_first() else { return };
        let mut body = Vec::new();
        while !rest.is_empty() {
            let message = take_message(&mut rest);
            body.push(0);
            body.put_u32(message.len() as u32);
            body.extend_from_slice(&message);
        }
        caller.call(METHODS[usize::from(*method) % METHODS.len()], &body);
    })
}

fn check_answer(answer: &[u8]) {
    let text = String::from_utf8_lossy(answer);
    assert!(text.starts_with("HTTP/1.1 ") && !text.starts_with("HTTP/1.1 500"), "{text}");
}

/// Performs a request to the admin interface: method and path, and after a line break the body.
pub fn http_requests() -> Check {
    on_open_nodes(std::convert::identity, |place, bytes| {
        let end = bytes.iter().position(|byte| *byte == b'\n').unwrap_or(bytes.len());
        let (line, body) = (&bytes[..end], bytes.get(end + 1..).unwrap_or_default());
        let is_printable = line.iter().all(|byte| (b' '..=b'~').contains(byte));
        if !is_printable || line.iter().filter(|byte| **byte == b' ').count() != 1 {
            return;
        }
        let head = format!(
            " HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n",
            body.len()
        );
        // The next request keeps the stream open until this one is answered.
        let next = b"GET /health/live HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n";
        let sent = [line, head.as_bytes(), body, next].concat();
        check_answer(&place.exchange(place.node().http_address(), &[&sent], PATIENCE));
        create_topic(place);
    })
}

/// Opens a WebSocket and sends messages, one in each line after the first. That has the path after `/ws/v2/`.
pub fn websocket() -> Check {
    on_open_nodes(std::convert::identity, |place, bytes| {
        let mut lines = bytes.split(|byte| *byte == b'\n');
        let path = lines.next().unwrap_or_default();
        if !path.iter().all(|byte| (b'!'..=b'~').contains(byte)) {
            return;
        }
        let mut sent = [b"GET /ws/v2/", path, b" HTTP/1.1\r\nhost: a\r\n"].concat();
        sent.extend_from_slice(b"connection: upgrade\r\nupgrade: websocket\r\n");
        sent.extend_from_slice(b"sec-websocket-version: 13\r\nsec-websocket-key: a\r\n\r\n");
        for line in lines {
            // A complete text with a key that changes nothing.
            sent.extend_from_slice(&[0x81, 0x80 | 126]);
            let length = u16::try_from(line.len()).unwrap_or(u16::MAX);
            sent.extend_from_slice(&length.to_be_bytes());
            sent.extend_from_slice(&[0; 4]);
            sent.extend_from_slice(&line[..usize::from(length)]);
        }
        // The end of the session.
        sent.extend_from_slice(&[0x88, 0x80, 0, 0, 0, 0]);
        check_answer(&place.exchange(place.node().http_address(), &[&sent], PATIENCE));
    })
}
