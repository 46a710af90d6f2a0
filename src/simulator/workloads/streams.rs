//! Writers of one stream over gRPC: conditional appends, fencing tokens, and trimming.

use std::time::Duration;

use bytes::Bytes;

use super::WorkloadContext;
use crate::client::{StreamClient, StreamError};
use crate::rpc::generated::public::NewRecord;
use crate::rpc::generated::public::read_stream_request::Start;
use crate::runtime::Random;
use crate::simulator::stream_history::{StreamAppend, StreamFate};

const STREAM: &str = "persistent://public/default/stream";
/// Time limit of one call, and of reading everything.
const LIMIT: Duration = Duration::from_secs(15);
/// Most records of one append.
const RECORDS_MAX: u64 = 4;
/// Most records that a trim leaves.
const KEPT_MAX: u64 = 40;

fn client(context: &WorkloadContext) -> Result<StreamClient, StreamError> {
    StreamClient::new(&context.runtime, &context.stream_addresses, STREAM)
}

/// Appends to the stream until stopped.
pub async fn write_stream(context: WorkloadContext, number: u64) {
    let random = context.runtime.random.fork_numbered("stream", number);
    let Ok(client) = client(&context) else { return };
    while !context.stop.is_triggered() {
        // The next attempt asks for the stream's state again.
        let _ = append_once(&context, &client, &random).await;
        context.runtime.clock.sleep(Duration::from_millis(20 + random.below(600))).await;
    }
}

async fn append_once(
    context: &WorkloadContext,
    client: &StreamClient,
    random: &Random,
) -> Result<(), StreamError> {
    let clock = &context.runtime.clock;
    let Ok(facts) = clock.timeout(LIMIT, client.create()).await else { return Ok(()) };
    let facts = facts?;
    if random.chance(0.05) {
        let first = facts.next_number.saturating_sub(random.below(KEPT_MAX));
        {
            let asked = &mut context.history.lock().streams.trim_asked_max;
            *asked = first.max(*asked);
        }
        if let Ok(Ok(_)) = clock.timeout(LIMIT, client.trim(first)).await {
            let at = context.stamp();
            context.history.lock().streams.trims.push((at, first));
        }
    }
    let token = match random.below(10) {
        0 => Some(facts.token + 1),
        1..4 => Some(facts.token.max(1)),
        4 => Some(1),
        _ => None,
    };
    let is_conditional = random.chance(0.7);
    let mistake = 1 + random.below(10 * RECORDS_MAX);
    let mut records = Vec::new();
    let begin = {
        let mut history = context.history.lock();
        for place in 0..=random.below(RECORDS_MAX) {
            let next = facts.next_number + place + u64::from(place == mistake);
            let expected = is_conditional.then_some(next);
            records.push((history.streams.new_record(), expected));
        }
        let (asked_at, fate) = (context.stamp(), StreamFate::Unknown);
        let appends = records.iter().map(|(record, expected)| {
            let (record, expected) = (*record, *expected);
            StreamAppend { record, expected, token, asked_at, answered_at: 0, fate }
        });
        let begin = history.streams.appends.len();
        history.streams.appends.extend(appends);
        begin
    };
    let mut settled = 0;
    let appending = async {
        let mut appender = client.append(token).await?;
        if let Some(token) = token {
            let at = context.stamp();
            context.history.lock().streams.tokens.push((at, token));
        }
        for (record, expected_number) in &records {
            let payload = Bytes::copy_from_slice(&record.to_be_bytes());
            let expected_number = *expected_number;
            appender.send(NewRecord { payload, expected_number, ..NewRecord::default() }).await;
        }
        appender.finish();
        while let Some(numbers) = appender.next().await? {
            let mut history = context.history.lock();
            for number in numbers {
                if let Some(append) = history.streams.appends.get_mut(begin + settled) {
                    append.fate = StreamFate::Committed(number);
                    append.answered_at = context.stamp();
                }
                settled += 1;
            }
        }
        Ok::<_, StreamError>(())
    };
    let ended = clock.timeout(LIMIT, appending).await;
    // Stored records are a prefix of those sent: behind a refused one nothing is stored.
    if let Ok(Err(error)) = &ended
        && !error.is_unknown()
    {
        let mut history = context.history.lock();
        let rest = begin + settled..begin + records.len();
        history.streams.appends[rest].iter_mut().for_each(|one| one.fate = StreamFate::Rejected);
    }
    Ok(())
}

/// Reads the whole stream after recovery.
pub async fn read_stream(context: &WorkloadContext) -> Result<(), String> {
    let client = client(context).map_err(|error| error.to_string())?;
    let read_at = context.stamp();
    let reading = async {
        let first_number = client.create().await?.first_number;
        let mut reader = client.read(Start::First(true), 0, false).await?;
        let mut log = Vec::new();
        while let Some(records) = reader.next().await? {
            log.extend(records.into_iter().map(|one| {
                let record = one.payload[..].try_into().map_or(0, u64::from_be_bytes);
                (one.number, record)
            }));
        }
        Ok::<_, StreamError>((first_number, log))
    };
    let read = context.runtime.clock.timeout(LIMIT, reading).await;
    let read = read.map_err(|_| "reading the stream timed out".to_owned())?;
    let (first_number, log) =
        read.map_err(|error| format!("the stream cannot be read: {error}"))?;
    let mut history = context.history.lock();
    (history.streams.read_at, history.streams.first_number) = (read_at, first_number);
    history.streams.log = Some(log);
    Ok(())
}
