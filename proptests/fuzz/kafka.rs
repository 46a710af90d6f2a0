//! Targets for Kafka's protocol.

use std::time::Duration;

use bytes::{BufMut, BytesMut};
use seawall::kafka_protocol::{Batch, RequestHeader, next_frame};

use super::Check;
use super::guests::{PATIENCE, create_topic, on_open_nodes, take};
use super::place::NodePlace;
use super::strangers::{check_nothing_is_left, secured_node};

const PRODUCE: i16 = 0;
/// SaslHandshake, ApiVersions and SaslAuthenticate.
const FOR_STRANGERS: [i16; 3] = [17, 18, 36];

/// Checks a record batch, which is given from its attributes on. Length and checksum are right.
pub fn kafka_batches() -> Check {
    Box::new(|bytes| {
        let mut set = BytesMut::zeroed(8);
        set.put_u32(bytes.len() as u32 + 9);
        set.put_slice(&[0, 0, 0, 0, 2]);
        set.put_u32(crc32c::crc32c(bytes));
        set.put_slice(bytes);
        let Ok(batch) = Batch::of_producer(set.freeze(), |_| {}) else { return };
        let plain = batch.records().expect("accepted");
        let records: Vec<_> = plain.iter().map(|record| record.expect("accepted")).collect();
        assert_eq!(records.len(), batch.header.count as usize);
        let again = Batch::of_records(batch.header, &records).and_then(|batch| batch.records());
        assert!(again.expect("encoded").iter().eq(records.into_iter().map(Ok)));
    })
}

/// Sends bytes and returns the keys of the requests that were answered, which must happen in their order.
fn answered(place: &NodePlace, sent: &[u8], patience: Duration) -> Vec<i16> {
    let address = place.node().kafka_address().expect("a broker");
    let mut received = BytesMut::from(&*place.exchange(address, &[sent], patience));
    let mut sent = BytesMut::from(sent);
    let mut requests = std::iter::from_fn(|| RequestHeader::split(next_frame(&mut sent)?).ok());
    let mut keys = Vec::new();
    while let Some(response) = next_frame(&mut received) {
        let fits =
            |header: &RequestHeader| response.starts_with(&header.correlation_id.to_be_bytes());
        // Only Produce may go without an answer, and then the next request may have the same id.
        let may_skip = keys.contains(&PRODUCE);
        let request =
            requests.find(|(header, _)| fits(header) || (header.key != PRODUCE && !may_skip));
        let (header, _) = request.expect("a response has a request");
        assert!(fits(&header), "{header:?} is not answered");
        keys.push(header.key);
    }
    keys
}

/// Reads the first bytes of a client that has no login.
pub fn kafka_port() -> Check {
    let place = secured_node();
    Box::new(move |bytes| {
        let keys = answered(&place, bytes, Duration::ZERO);
        assert!(keys.iter().all(|key| FOR_STRANGERS.contains(key)), "a stranger got {keys:?}");
        check_nothing_is_left(&place);
    })
}

/// Performs requests, each after a length of two bytes.
pub fn kafka_requests() -> Check {
    on_open_nodes(std::convert::identity, |place, mut rest| {
        let mut sent = Vec::new();
        while !rest.is_empty() {
            let request = take(&mut rest);
            sent.put_u32(request.len() as u32);
            sent.put_slice(request);
        }
        answered(place, &sent, PATIENCE);
        create_topic(place);
    })
}
