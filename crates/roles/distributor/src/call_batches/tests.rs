//! Tests which pushes share a call, when it is sent, and that each push gets its own outcomes. The time is simulated.

use async_trait::async_trait;
use flamelake_model::ErrorCode;
use flamelake_testkit::TokioClock;
use futures::future::join_all;

use super::*;

const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Answers after `latency`. A frame that begins with `!` is invalid, and a call of the tenant `full` is refused.
struct SlowIngester {
    clock: SharedClock,
    latency: Duration,
    /// Each call as `<milliseconds> <tenant> <frames>`.
    calls: Mutex<Vec<String>>,
    answered: Mutex<usize>,
}

#[async_trait]
impl IngesterAppendApi for SlowIngester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Outcome>, StatusError> {
        let text = |frame: &ProfileToAppend| String::from_utf8_lossy(&frame.encoded).trim_end().to_owned();
        let frames: Vec<String> = request.frames.iter().map(text).collect();
        let at = self.clock.monotonic().as_millis();
        self.calls.lock().push(format!("{at} {} {}", request.tenant, frames.join(",")));
        self.clock.sleep(self.latency).await;
        *self.answered.lock() += 1;
        if request.tenant.as_str() == "full" {
            return Err(StatusError::resource_exhausted("full"));
        }
        let outcome = |frame: String| match frame.starts_with('!') {
            true => Err(StatusError::invalid_argument(frame)),
            false => Ok(()),
        };
        Ok(frames.into_iter().map(outcome).collect())
    }
}

struct World {
    batcher: CallBatcher,
    ingester: Arc<SlowIngester>,
}

impl World {
    fn new(latency: Duration) -> Self {
        let clock = TokioClock::shared();
        let batcher = CallBatcher::new(Arc::clone(&clock));
        let ingester = Arc::new(SlowIngester { clock, latency, calls: Mutex::default(), answered: Mutex::default() });
        Self { batcher, ingester }
    }

    /// Pushes the frames, which commas separate, after `delay_ms`.
    async fn push(&self, delay_ms: u64, tenant: &str, frames: &str) -> Vec<Outcome> {
        self.ingester.clock.sleep(ms(delay_ms)).await;
        let frames = frames.split(',').map(|frame| frame.to_owned().into()).collect();
        let AppendRequest { tenant, frames } = AppendRequest::new(TenantId::parse(tenant).unwrap(), frames);
        let api: Arc<dyn IngesterAppendApi> = Arc::clone(&self.ingester) as _;
        self.batcher.append(&ClusterMemberClient { name: "one".to_owned(), api }, &tenant, frames).await
    }

    async fn push_all(&self, pushes: &[(u64, &str, &str)]) -> Vec<Vec<Outcome>> {
        join_all(pushes.iter().map(|(delay_ms, tenant, frames)| self.push(*delay_ms, tenant, frames))).await
    }

    /// Lists all calls. No lane may be left once they have ended.
    async fn calls(&self) -> Vec<String> {
        self.ingester.clock.sleep(Duration::from_secs(3600)).await;
        assert!(self.batcher.waiting.lock().is_empty());
        self.ingester.calls.lock().clone()
    }
}

#[tokio::test(start_paused = true)]
async fn pushes_that_follow_each_other_do_not_wait() {
    let world = World::new(ms(3));
    for frame in ["a", "b", "c"] {
        assert_eq!(world.push(0, "t", frame).await, [Ok(())]);
    }
    assert_eq!(world.calls().await, ["0 t a", "3 t b", "6 t c"]);
}

#[tokio::test(start_paused = true)]
async fn concurrent_pushes_of_a_tenant_share_a_call_and_keep_their_outcomes() {
    let world = World::new(ms(30));
    let pushes = [(0, "t", "a"), (1, "t", "b,!c"), (2, "u", "x"), (3, "t", "!d"), (4, "t", "e")];
    let invalid = |frame: &str| Err(StatusError::invalid_argument(frame));
    let expected = [vec![Ok(())], vec![Ok(()), invalid("!c")], vec![Ok(())], vec![invalid("!d")], vec![Ok(())]];
    assert_eq!(world.push_all(&pushes).await, expected);
    assert_eq!(world.calls().await, ["0 t a", "2 u x", "30 t b,!c,!d,e"]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_call_is_a_refusal_for_each_of_its_frames() {
    let world = World::new(ms(30));
    let outcomes = world.push_all(&[(0, "full", "a"), (1, "full", "b,c"), (2, "full", "d")]).await;
    assert_eq!(outcomes.iter().map(Vec::len).collect::<Vec<_>>(), [1, 2, 1]);
    assert!(outcomes.concat().into_iter().all(|outcome| outcome.unwrap_err().code == ErrorCode::ResourceExhausted));
}

#[tokio::test(start_paused = true)]
async fn a_slow_call_delays_later_pushes_only_for_a_moment() {
    let world = World::new(ms(20_000));
    world.push_all(&[(0, "t", "a"), (10, "t", "b"), (90, "t", "c"), (110, "t", "d"), (450, "t", "e")]).await;
    assert_eq!(world.calls().await, ["0 t a", "100 t b,c", "200 t d", "450 t e"]);
}

#[tokio::test(start_paused = true)]
async fn large_pushes_and_full_batches_do_not_wait() {
    let world = World::new(ms(30));
    let padded = |name: &str, bytes: usize| name.to_owned() + &" ".repeat(bytes - name.len());
    let large = padded("large", ALONE_BYTES);
    let third = padded("third", FULL_BYTES / 3 + 1);
    let pushes = [(0, "t", "a"), (1, "t", &third), (2, "t", &large), (3, "t", &third), (4, "t", &third), (5, "t", "b")];
    world.push_all(&pushes).await;
    assert_eq!(world.calls().await, ["0 t a", "2 t large", "4 t third,third,third", "30 t b"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_push_does_not_affect_the_others() {
    let world = World::new(ms(30));
    let give_up = |after_ms, push| tokio::time::timeout(ms(after_ms), push);
    let (_, unsent, sent, patient) = tokio::join!(
        world.push(0, "t", "a"),
        give_up(20, world.push(1, "t", "unsent")),
        give_up(40, world.push(2, "t", "!sent")),
        world.push(3, "t", "b"),
    );
    assert!(unsent.is_err() && sent.is_err());
    assert_eq!(patient, [Ok(())]);
    assert_eq!(world.calls().await, ["0 t a", "30 t !sent,b"]);
}

#[tokio::test(start_paused = true)]
async fn a_call_ends_with_its_last_push() {
    let world = World::new(ms(20_000));
    let pushes = [(0, "t", "a"), (1, "t", "b"), (2, "t", "c")];
    tokio::time::timeout(ms(5000), world.push_all(&pushes)).await.unwrap_err();
    assert_eq!(world.calls().await, ["0 t a", "100 t b,c"]);
    assert_eq!(*world.ingester.answered.lock(), 0);
}
