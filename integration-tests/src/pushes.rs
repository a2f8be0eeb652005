//! Helpers for building and sending pushes.

use std::time::{SystemTime, UNIX_EPOCH};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use flamelake_api::push::v1::{PushRequest, PushResponse, RawProfileSeries, RawSample};
use flamelake_api::types::v1::LabelPair;
use flamelake_testkit::ProfileBuilder;
use rand::rngs::StdRng;
use rand::{Rng as _, SeedableRng as _};

use crate::client::RpcResult;
use crate::{Client, Protocol};

const PUSH: &str = "push.v1.PusherService/Push";

/// The current time in Unix nanoseconds.
pub fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("the system time is after 1970");
    i64::try_from(since.as_nanos()).expect("before the year 2262")
}

/// The start of the minute that began `minutes` minutes before the current one, in Unix nanoseconds.
///
/// The compactor merges only blocks of one time window, and windows end on whole minutes. So profiles within one minute are merged at any
/// time of day, while profiles at 19:59 and 20:00 are not.
pub fn start_of_past_minute_ns(minutes: i64) -> i64 {
    const MINUTE_NS: i64 = 60_000_000_000;
    (now_ns() / MINUTE_NS - minutes) * MINUTE_NS
}

/// Builds a gzip-compressed CPU profile from folded stacks.
pub fn cpu_profile(folded: &str, time_ns: i64) -> Vec<u8> {
    ProfileBuilder::cpu().folded_stacks(folded).time_ns(time_ns).gzip()
}

/// Returns `count` folded stacks with the value 1 and random function names, which cannot be compressed. Each stack takes about 120 bytes
/// in a block.
pub fn random_stacks(seed: u64, count: u64) -> String {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut bytes = vec![0; 120 * count as usize];
    rng.fill_bytes(&mut bytes);
    bytes.chunks(120).map(|name| format!("main;f{} 1\n", URL_SAFE.encode(name))).collect()
}

/// Builds a request with one series. Each profile is given as its pprof bytes and the id that the client assigns to it.
pub fn push_request(labels: &[(&str, &str)], profiles: Vec<(Vec<u8>, &str)>) -> PushRequest {
    let labels = labels.iter().map(|(n, v)| LabelPair { name: (*n).to_owned(), value: (*v).to_owned() }).collect();
    let samples =
        profiles.into_iter().map(|(pprof, id)| RawSample { raw_profile: pprof.into(), id: id.to_owned() }).collect();
    PushRequest { series: vec![RawProfileSeries { labels, samples, annotations: Vec::new() }] }
}

/// Sends a push over Connect with binary protobuf.
pub async fn push(client: &Client, request: &PushRequest) -> RpcResult<()> {
    let answer: Result<PushResponse, _> = client.call(Protocol::ConnectProto, PUSH, request).await?;
    Ok(answer.map(drop))
}

/// Pushes one CPU profile for a service. Fails if the server rejects it.
pub async fn push_cpu(client: &Client, service: &str, folded: &str, time_ns: i64) -> anyhow::Result<()> {
    let labels = [("__name__", "process_cpu"), ("service_name", service)];
    let request = push_request(&labels, vec![(cpu_profile(folded, time_ns), "")]);
    Ok(push(client, &request).await??)
}
