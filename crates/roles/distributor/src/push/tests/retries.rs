//! Tests which refusals a client should retry, and what is stored of a refused request.

use flamelake_rpc::RpcError;

use super::*;

impl Harness {
    /// Pushes as the OTLP route does.
    async fn export(
        &self,
        series: Vec<IncomingSeries>,
        idle: Vec<IncomingSeries>,
    ) -> Result<Option<(usize, String)>, RpcError> {
        let tenant = TenantId::anonymous();
        let limits = self.distributor.limits.for_tenant(&tenant);
        self.distributor.push_decoded(&limits, &tenant, series, idle).await?.into_partial_result()
    }
}

/// Creates a distributor with a rate limit of 1 KiB per second and a burst of 16 KiB.
fn slow() -> Harness {
    Harness::limited(|limits| {
        limits.ingestion_rate_mb = 1.0 / 1024.0;
        limits.ingestion_burst_size_mb = 1.0 / 64.0;
    })
}

/// A profile of a little more than 3 KiB.
fn padded() -> Vec<u8> {
    cpu().folded_stacks("main 1").with_unused_string(&"x".repeat(3 << 10)).gzip()
}

fn several(count: usize) -> Vec<IncomingSeries> {
    (0..count).map(|service| series(&format!("s{service}"), vec![padded()])).collect()
}

fn idle() -> Vec<IncomingSeries> {
    vec![series("idle", vec![cpu().gzip()])]
}

#[tokio::test]
async fn the_rate_limit_refuses_a_request_as_a_whole_and_says_when_it_passes() {
    // A request of 8 profiles is larger than the burst size.
    for count in [3, 8] {
        let harness = slow();
        harness.push(several(3)).await.unwrap();
        let RpcError { status, retry_after } = harness.export(several(count), idle()).await.unwrap_err();
        assert_eq!((status.code, harness.frames().len()), (ErrorCode::ResourceExhausted, 3));
        assert_eq!(status.message.matches("push rate limit").count(), 1, "{status}");
        let wait = retry_after.unwrap();
        let moment = Duration::from_millis(10);
        harness.clock.advance(wait - moment);
        harness.export(several(count), idle()).await.unwrap_err();
        harness.clock.advance(2 * moment);
        assert_eq!(harness.export(several(count), idle()).await, Ok(None));
        assert_eq!(harness.frames().len(), 3 + count + 1);
    }
}

#[tokio::test]
async fn a_long_wait_is_capped() {
    let harness = slow();
    harness.push(several(100)).await.unwrap();
    assert_eq!(harness.export(several(100), idle()).await.unwrap_err().retry_after, Some(Duration::from_secs(30)));
}

#[tokio::test]
async fn profiles_that_are_larger_than_their_gzip_trailer_says_are_paid_for() {
    let harness = slow();
    harness.push(vec![series("s", vec![gzip(&padded(), 1); 8])]).await.unwrap();
    assert_eq!(harness.push_one(good()).await.unwrap_err().code, ErrorCode::ResourceExhausted);
    harness.clock.advance(Duration::from_secs(12));
    harness.push_one(good()).await.unwrap();
}

#[tokio::test]
async fn an_invalid_profile_does_not_hide_a_failure_that_passes() {
    let harness = Harness::new();
    let request = |last: &str| vec![series("s", vec![b"no pprof".to_vec(), good()]), series(last, vec![good()])];
    let full = harness.export(request("refuse"), Vec::new()).await.unwrap_err();
    assert_eq!((full.status.code, full.retry_after), (ErrorCode::ResourceExhausted, Some(Duration::from_secs(2))));
    assert_eq!(harness.push(request("refuse")).await.unwrap_err().code, ErrorCode::ResourceExhausted);
    let [first, again] = harness.frames().try_into().unwrap();
    assert_eq!(first, again, "the ingester recognises the stored profile by its id");
    *harness.ingester.down.lock() = Some(StatusError::unavailable("no log"));
    assert_eq!(harness.export(request("s"), Vec::new()).await.unwrap_err().status.code, ErrorCode::Unavailable);
}

#[tokio::test]
async fn too_many_bytes_in_flight_pass_with_time() {
    let harness = Harness::with(|_| {}, |config| config.inflight_bytes_max.0 = 10, Ingester::default());
    let other = harness.distributor.inflight.reserve(&TenantId::anonymous(), 5).unwrap();
    let busy = harness.export(several(2), idle()).await.unwrap_err();
    assert_eq!((busy.status.code, busy.retry_after), (ErrorCode::ResourceExhausted, Some(Duration::from_secs(2))));
    assert!(harness.frames().is_empty());
    drop(other);
    assert_eq!(harness.export(several(2), idle()).await, Ok(None));
}

#[tokio::test]
async fn the_limit_of_services_is_not_waited_for() {
    let harness = Harness::limited(|limits| limits.max_services_per_tenant = 1);
    harness.push(several(1)).await.unwrap();
    let (refused, message) = harness.export(several(3), Vec::new()).await.unwrap().unwrap();
    assert_eq!((refused, harness.frames().len()), (2, 2), "{message}");
    let all = harness.export(vec![series("new", vec![good()])], Vec::new()).await.unwrap_err();
    assert_eq!((all.status.code, all.retry_after), (ErrorCode::ResourceExhausted, None));
}
