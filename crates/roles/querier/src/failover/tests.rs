//! Tests which ingester answers in place of an unresponsive one, and how long a query waits.

use std::pin::Pin;

use async_trait::async_trait;
use flamelake_api::roles::{
    ClusterMemberClient, IngesterMembershipSnapshot, IngesterQuery, IngesterQueryApi, QueryIngesterLocator,
};
use flamelake_model::selector::Selector;
use flamelake_model::{TenantId, TimeRange, TimestampMs};
use flamelake_query_model::query::{PartialResult, Query, QueryStats, Selection, kind};
use flamelake_runtime::clock::Clock;
use flamelake_runtime::query_memory::QueryMemoryAccount;
use parking_lot::Mutex;

use super::*;

/// The paused clock of the test runtime, which advances whenever all tasks are waiting.
#[derive(Debug)]
struct TestClock(tokio::time::Instant);

impl Clock for TestClock {
    fn unix_nanos(&self) -> i64 {
        0
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }

    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'static>> {
        Box::pin(tokio::time::sleep(duration))
    }
}

/// How a fake ingester responds to a query.
#[derive(Clone, Copy)]
enum Behaviour {
    Answer,
    /// Refuses the given number of connections, then answers.
    Refuse(u32),
    Hang,
    Fail(ErrorCode),
}

struct Fake {
    name: &'static str,
    own: Mutex<Behaviour>,
    for_others: Behaviour,
}

impl Fake {
    async fn act(&self, behaviour: Behaviour, what: String) -> Result<PartialAnswer, StatusError> {
        match behaviour {
            Behaviour::Answer => {
                let result = PartialResult::Strings(std::iter::once(what).collect());
                Ok(PartialAnswer { result, stats: QueryStats::default() })
            }
            Behaviour::Refuse(_) => Err(StatusError::unavailable("connection refused")),
            Behaviour::Hang => std::future::pending().await,
            Behaviour::Fail(code) => Err(StatusError::new(code, "cannot")),
        }
    }
}

#[async_trait]
impl IngesterQueryApi for Fake {
    async fn query(&self, _: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        let behaviour = *self.own.lock();
        if let Behaviour::Refuse(times) = behaviour {
            *self.own.lock() = if times > 1 { Behaviour::Refuse(times - 1) } else { Behaviour::Answer };
        }
        self.act(behaviour, self.name.to_owned()).await
    }

    async fn query_for(&self, missing: &str, _: IngesterQuery) -> Result<PartialAnswer, StatusError> {
        self.act(self.for_others, format!("{} for {missing}", self.name)).await
    }
}

/// A ring in which the first ingester is queried and the others are its stand-ins.
struct Fakes {
    ingesters: Vec<Arc<Fake>>,
    is_there: bool,
}

impl Fakes {
    fn member(fake: &Arc<Fake>) -> ClusterMemberClient<dyn IngesterQueryApi> {
        ClusterMemberClient { name: fake.name.to_owned(), api: Arc::clone(fake) as Arc<dyn IngesterQueryApi> }
    }
}

#[async_trait]
impl QueryIngesterLocator for Fakes {
    fn all(&self) -> IngesterMembershipSnapshot {
        IngesterMembershipSnapshot {
            epoch: 1,
            members: self.ingesters.iter().map(Self::member).collect(),
            marking: Default::default(),
        }
    }

    async fn catch_up(&self, _: u64) -> Result<(), StatusError> {
        Ok(())
    }

    fn stand_ins(&self, _: &str) -> Vec<ClusterMemberClient<dyn IngesterQueryApi>> {
        self.ingesters.iter().skip(1).map(Self::member).collect()
    }

    async fn is_reachable(&self, _: &str) -> bool {
        self.is_there
    }

    fn is_recoverable(&self, _: &str) -> bool {
        true
    }
}

/// Runs a query. Returns the answer or the error code, and the elapsed seconds.
#[expect(clippy::disallowed_methods, reason = "the paused clock of the test runtime")]
async fn ask(own: Behaviour, is_there: bool, stand_ins: &[Behaviour]) -> (String, u64) {
    let fake = |name, own, for_others| Arc::new(Fake { name, own: Mutex::new(own), for_others });
    let mut ingesters = vec![fake("a", own, Behaviour::Hang)];
    ingesters
        .extend(["b", "c"].into_iter().zip(stand_ins).map(|(name, behaviour)| fake(name, Behaviour::Hang, *behaviour)));
    let member = Fakes::member(&ingesters[0]);
    let clock: SharedClock = Arc::new(TestClock(tokio::time::Instant::now()));
    let begun = clock.monotonic();
    let ring = Arc::new(Fakes { ingesters, is_there });
    let failover =
        FailoverDeadline { ring, epoch: 1, clock: Arc::clone(&clock), until: begun + Duration::from_secs(60) };
    let range = TimeRange::new(TimestampMs(0), TimestampMs(1)).unwrap();
    let query = Query::new(Selection { profile_type: None, selector: Selector::all(), range }, kind::LabelNames);
    let tenant = TenantId::parse("t").unwrap();
    let request = IngesterQuery {
        tenant,
        catalog_version: 1,
        watermarks: Vec::new(),
        offered_blocks: Vec::new(),
        query,
        is_background: false,
        memory: QueryMemoryAccount::default(),
    };
    let answer = match failover.query(&member, &request).await {
        Ok(PartialAnswer { result: PartialResult::Strings(found), .. }) => found.into_iter().collect(),
        Ok(other) => panic!("{other:?}"),
        Err(error) => error.code.name().to_owned(),
    };
    (answer, clock.monotonic().saturating_sub(begun).as_secs())
}

#[tokio::test(start_paused = true)]
async fn one_answers_for_another() {
    let check = |(answer, seconds): (String, u64), expected: &str, at: u64| {
        assert_eq!((answer.as_str(), seconds), (expected, at));
    };
    check(ask(Behaviour::Answer, true, &[Behaviour::Answer]).await, "a", 0);
    // A single refusal may come from a stale connection.
    check(ask(Behaviour::Refuse(1), true, &[Behaviour::Answer]).await, "a", 0);
    check(ask(Behaviour::Refuse(99), false, &[Behaviour::Answer]).await, "b for a", 0);
    check(ask(Behaviour::Hang, false, &[Behaviour::Answer]).await, "b for a", 1);
    // If a stand-in cannot read the log, is unreachable or lacks memory, the next one is tried.
    for code in [ErrorCode::Unimplemented, ErrorCode::Unavailable, ErrorCode::ResourceExhausted] {
        check(ask(Behaviour::Refuse(99), false, &[Behaviour::Fail(code), Behaviour::Answer]).await, "c for a", 0);
    }
    // The watermarks of the log have moved, so the query must be planned again.
    let moved = Behaviour::Fail(ErrorCode::FailedPrecondition);
    check(ask(Behaviour::Refuse(99), false, &[moved, Behaviour::Answer]).await, "failed_precondition", 0);
}

#[tokio::test(start_paused = true)]
async fn nobody_can_answer_and_the_query_waits() {
    let none = Behaviour::Fail(ErrorCode::Unimplemented);
    // The ingester is back for the fifth request.
    let (answer, seconds) = ask(Behaviour::Refuse(4), false, &[none]).await;
    assert!(answer == "a" && seconds <= 1, "{answer} after {seconds} s");
    let (answer, seconds) = ask(Behaviour::Refuse(999), false, &[none]).await;
    assert!(answer == "unavailable" && (50..=60).contains(&seconds), "{answer} after {seconds} s");
}
