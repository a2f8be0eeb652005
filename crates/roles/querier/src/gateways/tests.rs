//! Tests which store-gateways a query reaches when some are silent or slow, or when a block is popular. Time is paused.

use std::sync::atomic::{AtomicUsize, Ordering};

use flamelake_model::selector::Selector;
use flamelake_model::{TimeRange, TimestampMs};
use flamelake_query_model::query::{PartialResult, QueryStats, Selection, kind};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_testkit::TokioClock;
use futures::future::join_all;

use self::Behaviour::{After, Fails, Paused};
use super::*;

#[derive(Clone, Copy, Debug)]
enum Behaviour {
    /// Answers pings at once, and queries after this many milliseconds.
    After(u64),
    /// Answers pings at once, and fails queries after this many milliseconds.
    Fails(u64, ErrorCode),
    /// Answers neither pings nor queries for this many milliseconds.
    Paused(u64),
}

/// Answers with its name and the blocks. It reports one profile per block, and a million samples for block 0.
struct Fake {
    name: String,
    behaviour: Behaviour,
    blocks_requested: AtomicUsize,
}

#[async_trait]
impl StoreGatewayApi for Fake {
    async fn query(&self, request: StoreGatewayQuery) -> Result<PartialAnswer, StatusError> {
        self.blocks_requested.fetch_add(request.blocks.len(), Ordering::Relaxed);
        let (After(ms) | Fails(ms, _) | Paused(ms)) = self.behaviour;
        tokio::time::sleep(Duration::from_millis(ms)).await;
        if let Fails(_, code) = self.behaviour {
            return Err(StatusError::new(code, "down"));
        }
        let found = request.blocks.iter().map(|block| format!("{}:{block}", self.name)).collect();
        let samples = if request.blocks.iter().any(|block| block == "0") { 1_000_000 } else { 0 };
        let stats = QueryStats { profiles: request.blocks.len() as u64, samples, ..QueryStats::default() };
        Ok(PartialAnswer { result: PartialResult::Strings(found), stats })
    }
}

/// The store-gateways `a`, `b` and so on. Number `n` owns block `n`, and the following ones are its fallbacks.
struct Fakes(Vec<Arc<Fake>>);

#[async_trait]
impl StoreGatewayLocator for Fakes {
    fn for_block(&self, block: &str) -> Vec<ClusterMemberClient<dyn StoreGatewayApi>> {
        let member = |fake: &Arc<Fake>| ClusterMemberClient {
            name: fake.name.clone(),
            api: Arc::clone(fake) as Arc<dyn StoreGatewayApi>,
        };
        let mut all: Vec<_> = self.0.iter().map(member).collect();
        all.rotate_left(block.parse::<usize>().unwrap() % self.0.len());
        all
    }

    async fn ping(&self, name: &str) {
        if self.0.iter().any(|fake| fake.name == name && matches!(fake.behaviour, Paused(_))) {
            std::future::pending::<()>().await;
        }
    }
}

struct World {
    fakes: Arc<Fakes>,
    gateways: ShardedStoreGatewayClient,
}

impl World {
    fn new(behaviours: &[Behaviour]) -> Self {
        let fake = |(name, behaviour): (char, &Behaviour)| {
            Arc::new(Fake { name: name.to_string(), behaviour: *behaviour, blocks_requested: AtomicUsize::new(0) })
        };
        let fakes = Arc::new(Fakes(('a'..='z').zip(behaviours).map(fake).collect()));
        Self { gateways: ShardedStoreGatewayClient::new(Arc::clone(&fakes) as _, false, TokioClock::shared()), fakes }
    }

    /// Returns which store-gateway answered for each block, or the error code, and the elapsed milliseconds. Asserts that each block counts
    /// once.
    async fn query(&self, blocks: &[u32]) -> String {
        let range = TimeRange::new(TimestampMs(0), TimestampMs(1)).unwrap();
        let request = StoreGatewayQuery {
            tenant: TenantId::parse("t").unwrap(),
            blocks: blocks.iter().map(u32::to_string).collect(),
            query: Query::new(Selection { profile_type: None, selector: Selector::all(), range }, kind::LabelNames),
            exclude_missing: false,
            is_background: false,
            memory: QueryMemoryAccount::default(),
        };
        let started = self.gateways.clock.monotonic();
        let outcome = match self.gateways.query(request).await {
            Ok(PartialAnswer { result: PartialResult::Strings(found), stats }) => {
                assert_eq!((found.len(), stats.profiles), (blocks.len(), blocks.len() as u64));
                assert!(stats.excluded.is_empty());
                found.into_iter().collect::<Vec<_>>().join(" ")
            }
            Ok(_) => panic!("the query returns strings"),
            Err(error) => format!("{:?}", error.code),
        };
        format!("{outcome} in {}", (self.gateways.clock.monotonic() - started).as_millis())
    }

    fn blocks_requested(&self) -> Vec<usize> {
        self.fakes.0.iter().map(|fake| fake.blocks_requested.load(Ordering::Relaxed)).collect()
    }
}

const DOWN: ErrorCode = ErrorCode::Unavailable;

#[tokio::test(start_paused = true)]
async fn after_a_second_without_an_answer_the_first_complete_answer_counts() {
    let table: [(&[Behaviour], &str); 11] = [
        (&[After(900), After(10)], "a:0 in 900"),
        (&[Paused(20_000), After(10)], "b:0 in 1010"),
        (&[After(20_000), After(10)], "b:0 in 1010"),
        (&[Paused(1200), After(200)], "a:0 in 1200"),
        (&[Paused(20_000)], "a:0 in 20000"),
        (&[Paused(20_000), Paused(20_000), After(10)], "c:0 in 2010"),
        (&[Paused(20_000), Paused(20_000), Paused(20_000), After(10)], "a:0 in 20000"),
        (&[Fails(1200, DOWN), After(500)], "b:0 in 1500"),
        (&[After(3000), Fails(10, ErrorCode::ResourceExhausted)], "a:0 in 3000"),
        (&[Fails(3000, DOWN), Fails(10, DOWN)], "Unavailable in 3000"),
        (&[Paused(20_000), Fails(10, ErrorCode::NotFound)], "NotFound in 1010"),
    ];
    for (behaviours, expected) in table {
        assert_eq!(World::new(behaviours).query(&[0]).await, expected, "{behaviours:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn partial_results_do_not_give_up_a_store_gateway_that_may_still_answer() {
    let mut world = World::new(&[Paused(3000), Fails(10, DOWN)]);
    world.gateways.partial = true;
    assert_eq!(world.query(&[0]).await, "a:0 in 3000");
}

#[tokio::test(start_paused = true)]
async fn a_silent_store_gateway_delays_only_the_first_queries() {
    let world = World::new(&[Paused(60_000), After(10), After(10)]);
    let first = join_all((0..8).map(|_| world.query(&[0, 1, 2, 3]))).await;
    assert_eq!(first, ["b:0 b:1 b:3 c:2 in 1010"; 8]);
    assert_eq!(world.query(&[6]).await, "b:6 in 10");
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(world.query(&[6]).await, "b:6 in 1010", "the owner is tried again");
}

#[tokio::test(start_paused = true)]
async fn heavy_queries_are_rarely_repeated() {
    let world = World::new(&[After(10_000); 3]);
    let queries = async |first: u32| {
        let world = &world;
        join_all((first..first + 30).map(|block| async move { world.query(&[block]).await })).await;
        world.blocks_requested().into_iter().sum::<usize>()
    };
    assert_eq!(queries(0).await, 30 + 4);
    assert_eq!(queries(30).await, 60 + 5, "one more in 15 seconds");
}

#[tokio::test(start_paused = true)]
async fn repeats_that_help_are_not_limited() {
    let world = World::new(&[After(60_000), After(10)]);
    for block in (0..20).step_by(2) {
        assert_eq!(world.query(&[block]).await, format!("b:{block} in 1010"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_popular_block_is_spread() {
    for at_once in [1, 4] {
        let world = World::new(&[After(10); 4]);
        for _ in 0..40 / at_once {
            join_all((0..at_once).map(|_| world.query(&[0]))).await;
        }
        let requested = world.blocks_requested();
        assert!(requested[0] <= 22 && requested[1] >= 9 && requested[2] >= 9 && requested[3] == 0, "{requested:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_heavy_block_is_spread_among_many_light_queries() {
    let world = World::new(&[After(10); 3]);
    let mut at_owner = 0;
    for round in 0..40 {
        world.query(&(1..=30).map(|block| 30 * round + block).collect::<Vec<_>>()).await;
        at_owner += usize::from(world.query(&[0]).await.starts_with('a'));
    }
    assert!(at_owner <= 22, "{at_owner}");
}

#[tokio::test(start_paused = true)]
async fn popular_blocks_stay_with_owners_that_have_similar_work() {
    let world = World::new(&[After(10); 3]);
    for _ in 0..100 {
        assert_eq!(world.query(&[1, 2, 3, 4, 5, 6, 9]).await, "a:3 a:6 a:9 b:1 b:4 c:2 c:5 in 10");
    }
}
