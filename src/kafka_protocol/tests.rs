//! Tests of the codec against recorded frames, and against damaged ones.

use bytes::{Bytes, BytesMut};
use proptest::prelude::*;

use super::messages::*;
use super::*;

fn recorded() -> Vec<Bytes> {
    let lines = include_str!("recorded_frames.txt").lines().skip(1);
    let byte = |pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap();
    lines.map(|line| line.as_bytes().chunks(2).map(byte).collect()).collect()
}

/// Decodes a request and its response, and encodes them again.
fn recode(request: &Bytes, response: &Bytes) -> Result<[Bytes; 2], DecodeError> {
    let (header, rest) = RequestHeader::split(request.slice(4..))?;
    macro_rules! any_of {
        ($($api:ident)*) => {$(
            if header.key == $api::Request::KEY {
                let request: $api::Request = decode_request(rest, header.version)?;
                let (_, response) =
                    decode_response::<$api::Request>(response.slice(4..), header.version)?;
                let response = encode_response::<$api::Request>(&header, &response);
                return Ok([encode_request(&header, &request), response]);
            }
        )*};
    }
    any_of!(api_versions metadata create_topics produce list_offsets fetch find_coordinator);
    any_of!(join_group sync_group heartbeat offset_fetch offset_commit leave_group);
    any_of!(consumer_group_heartbeat init_producer_id add_partitions_to_txn add_offsets_to_txn);
    any_of!(txn_offset_commit end_txn sasl_handshake sasl_authenticate);
    Err(DecodeError("not recorded"))
}

#[test]
fn recorded_frames_are_encoded_as_they_were() {
    for pair in recorded().chunks(2) {
        assert_eq!(recode(&pair[0], &pair[1]).unwrap(), pair);
    }
}

#[test]
fn damaged_frames_cause_no_panic() {
    for pair in recorded().chunks(2) {
        for place in 4..pair[0].len() {
            assert!(recode(&pair[0].slice(..place), &pair[1]).is_err());
            for value in [0, 0x7f, 0xff] {
                let mut damaged = pair[0].to_vec();
                damaged[place] = value;
                let _ = recode(&damaged.into(), &pair[1]);
            }
        }
    }
}

#[test]
fn a_declared_count_allocates_nothing() {
    let body = Bytes::from_static(&[0x7f, 0xff, 0xff, 0xff]);
    let refused = decode_request::<metadata::Request>(body, 1);
    assert_eq!(refused, Err(DecodeError("too many elements")));
}

fn record_set(compression: Compression, records: &[Record<'_>]) -> Bytes {
    let last_offset_delta = records.len() as u32 - 1;
    let header = BatchHeader { compression, last_offset_delta, ..BatchHeader::default() };
    let mut set = BytesMut::new();
    Batch::of_records(header, records).unwrap().put(0, -1, &mut set);
    set.freeze()
}

#[test]
fn compression_bombs_are_refused() {
    let zeros = vec![0; 33 << 20];
    for compression in [Compression::Snappy, Compression::Zstd] {
        let set = record_set(compression, &[Record { value: Some(&zeros), ..Record::default() }]);
        assert_eq!(Batch::of_producer(set, |_| {}), Err(BatchError::TooLarge));
    }
}

proptest! {
    #[test]
    fn batches_are_read_back_and_damage_is_noticed(
        compression in proptest::sample::select(&Compression::ALL[..]),
        parts in proptest::collection::vec(any::<(i64, Option<Vec<u8>>, Option<Vec<u8>>)>(), 1..5),
        place in any::<proptest::sample::Index>(),
    ) {
        let records = (0..).zip(&parts).map(|(offset_delta, (timestamp, key, value))| Record {
            offset_delta,
            timestamp: *timestamp,
            key: key.as_deref(),
            value: value.as_deref(),
            headers: key.iter().map(|name| (&name[..], value.as_deref())).collect(),
        });
        let records: Vec<_> = records.collect();
        let set = record_set(compression, &records);
        let batch = Batch::of_producer(set.clone(), |_| {}).unwrap();
        prop_assert_eq!(&batch.stored, &set[16..]);
        let found = batch.records().unwrap();
        prop_assert_eq!(found.iter().collect::<Result<Vec<_>, _>>().unwrap(), records);

        let mut damaged = set.to_vec();
        damaged[16 + place.index(set.len() - 16)] ^= 0x41;
        let damaged = Bytes::from(damaged);
        prop_assert!(Batch::of_producer(damaged.clone(), |_| {}).is_err(), "damage passes");
        // A client can send the same with a correct checksum.
        let records = Batch::of_stored(damaged.slice(16..)).and_then(|batch| batch.records());
        let _ = records.map(|records| records.iter().count());
    }
}
