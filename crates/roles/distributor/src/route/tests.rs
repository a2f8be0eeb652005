//! Tests where a frame goes when ingesters refuse it, are unreachable, or their responses are lost.

use bytes::Bytes;
use flamelake_api::roles::{AppendRequest, ClusterMemberClient, IngesterAppendApi, ProfileToAppend, PushRouter};
use flamelake_config::ByteSize;
use flamelake_testkit::{FakeClock, ProfileFrameBuilder};
use parking_lot::Mutex;

use super::*;

/// A fault for the next append. When no faults remain, the fake ingester stores frames normally.
#[derive(Clone, Copy)]
enum Fault {
    Refuse(ErrorCode),
    /// The ingester stores the frames, but its response is lost.
    LoseAnswer,
}

#[derive(Default)]
struct FakeIngester {
    plan: Mutex<Vec<Fault>>,
    stored: Mutex<Vec<Bytes>>,
    calls: Mutex<usize>,
}

impl FakeIngester {
    fn store(&self, frames: Vec<ProfileToAppend>) {
        let mut stored = self.stored.lock();
        for ProfileToAppend { encoded: frame, .. } in frames {
            // Like a real ingester, do not store a retried frame again.
            if !stored.contains(&frame) {
                stored.push(frame);
            }
        }
    }
}

#[async_trait]
impl IngesterAppendApi for FakeIngester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Outcome>, StatusError> {
        *self.calls.lock() += 1;
        let count = request.frames.len();
        match self.plan.lock().pop() {
            Some(Fault::Refuse(code)) => Err(StatusError::new(code, "refused")),
            Some(Fault::LoseAnswer) => {
                self.store(request.frames);
                Err(StatusError::unavailable("connection reset"))
            }
            None => {
                self.store(request.frames);
                Ok(vec![Ok(()); count])
            }
        }
    }
}

/// The ring order is 0, 1, 2 for service `a`, and 1, 2, 0 for service `b`.
struct ThreeIngesters([Arc<FakeIngester>; 3]);

#[async_trait]
impl PushRouter for ThreeIngesters {
    fn for_service(
        &self,
        _: &TenantId,
        service_name: &str,
        _: usize,
        count: usize,
    ) -> Vec<ClusterMemberClient<dyn IngesterAppendApi>> {
        let member = |at: usize| ClusterMemberClient {
            name: at.to_string(),
            api: Arc::clone(&self.0[at]) as Arc<dyn IngesterAppendApi>,
        };
        let mut all: Vec<_> = (0..3).map(member).collect();
        all.rotate_left(usize::from(service_name == "b"));
        all.truncate(count);
        all
    }
}

fn three(plans: [&[Fault]; 3]) -> (IngesterRouter, [Arc<FakeIngester>; 3]) {
    let fakes = plans.map(|plan| Arc::new(FakeIngester { plan: Mutex::new(plan.to_vec()), ..FakeIngester::default() }));
    let deps = IngesterRouterDeps {
        members: Arc::new(ThreeIngesters(fakes.clone())),
        clock: FakeClock::default().to_shared_clock(),
        distributors: DistributorCountFn::single(),
        registry: Registry::new(),
    };
    let config = DistributorConfig { service_rate_per_shard: ByteSize(1 << 20), ..DistributorConfig::default() };
    (IngesterRouter::new(&config, deps), fakes)
}

fn frame(service: &str, number: u128) -> Bytes {
    let mut bytes = Vec::new();
    ProfileFrameBuilder::cpu(service)
        .id_from_number(number)
        .start_series(&[])
        .add_sample("main", &[1])
        .build()
        .encode(&mut bytes);
    bytes.into()
}

async fn push(routed: &IngesterRouter, frames: &[Bytes]) -> Vec<Outcome> {
    let tenant = TenantId::parse("t").unwrap();
    routed.append(AppendRequest::new(tenant, frames.to_vec())).await.unwrap()
}

fn stored(fakes: &[Arc<FakeIngester>; 3]) -> [usize; 3] {
    [0, 1, 2].map(|at| fakes[at].stored.lock().len())
}

#[tokio::test]
async fn frames_go_to_their_owners_in_one_call_each() {
    let (routed, fakes) = three([&[], &[], &[]]);
    let outcomes = push(&routed, &[frame("a", 1), frame("b", 2), frame("a", 3), "no frame".into()]).await;
    assert_eq!(outcomes[..3], [Ok(()), Ok(()), Ok(())]);
    assert_eq!(outcomes[3].as_ref().unwrap_err().code, ErrorCode::DataLoss);
    assert_eq!(stored(&fakes), [2, 1, 0]);
    assert_eq!(*fakes[0].calls.lock(), 1);
}

#[tokio::test]
async fn a_refused_frame_goes_to_the_next() {
    for code in [ErrorCode::ResourceExhausted, ErrorCode::FailedPrecondition] {
        let (routed, fakes) = three([&[Fault::Refuse(code)], &[], &[]]);
        assert_eq!(push(&routed, &[frame("a", 1), frame("b", 2)]).await, [Ok(()), Ok(())]);
        assert_eq!(stored(&fakes), [0, 2, 0]);
    }
}

#[tokio::test]
async fn a_lost_answer_is_asked_for_where_it_was_lost() {
    let (routed, fakes) = three([&[Fault::LoseAnswer], &[], &[]]);
    assert_eq!(push(&routed, &[frame("a", 1)]).await, [Ok(())]);
    assert_eq!(stored(&fakes), [1, 0, 0]);
    // After a lost response the frame may be stored. It must not go to another ingester, even if the retry is refused.
    for second in [Fault::LoseAnswer, Fault::Refuse(ErrorCode::ResourceExhausted)] {
        let (routed, fakes) = three([&[second, Fault::LoseAnswer], &[], &[]]);
        let outcome = push(&routed, &[frame("a", 1)]).await.remove(0);
        assert_eq!(outcome.unwrap_err().code, ErrorCode::Unavailable);
        assert_eq!(stored(&fakes), [1, 0, 0]);
    }
}

#[tokio::test]
async fn refused_by_all_is_told_by_the_last_word() {
    let refuse = |code| vec![Fault::Refuse(code)];
    let plans = [
        refuse(ErrorCode::FailedPrecondition),
        refuse(ErrorCode::FailedPrecondition),
        refuse(ErrorCode::ResourceExhausted),
    ];
    let (routed, _) = three([&plans[0], &plans[1], &plans[2]]);
    assert_eq!(push(&routed, &[frame("a", 1)]).await[0].as_ref().unwrap_err().code, ErrorCode::ResourceExhausted);
    let (routed, _) = three([&plans[0], &plans[1], &plans[0]]);
    let outcome = push(&routed, &[frame("a", 1)]).await.remove(0);
    assert_eq!(to_client_error(outcome).unwrap_err().code, ErrorCode::Unavailable);
}

#[tokio::test]
async fn a_hot_service_is_spread_by_labels_and_a_series_stays_where_it_is() {
    let (routed, fakes) = three([&[], &[], &[]]);
    let tenant = TenantId::parse("t").unwrap();
    let send = async |frames: Vec<Bytes>, shard_keys: Vec<u64>| {
        let frames = frames.into_iter().zip(shard_keys);
        let frames = frames
            .map(|(encoded, shard_key)| ProfileToAppend { encoded, shard_key, decoded: None, lineage: None })
            .collect();
        let outcomes = routed.append(AppendRequest { tenant: tenant.clone(), frames }).await.unwrap();
        assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
    };
    send(vec![frame("a", 1), frame("a", 2)], vec![0, 1]).await;
    assert_eq!(stored(&fakes), [2, 0, 0], "a service with a low rate stays on one ingester");
    routed.service_rates.shards(&tenant, "a", 100 << 20);
    send((10..30).map(|number| frame("a", number)).collect(), (0..20).map(|at| at % 2).collect()).await;
    assert_eq!(stored(&fakes), [12, 10, 0]);
    send(vec![frame("b", 40), frame("b", 41)], vec![0, 1]).await;
    assert_eq!(stored(&fakes), [12, 12, 0], "another service is not spread");
}
