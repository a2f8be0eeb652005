//! Tests that every window yields exactly one value, even if processes crash, are suspended or run twice.

mod chaos;
mod idle;
mod kept;

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};

use async_trait::async_trait;
use bytes::Bytes;
use flamelake_api::flamelake::prometheus::v1::WriteRequest;
use flamelake_api::roles::{ProfileAbsenceQuery, ProfileTotalsQuery, SeriesGroupAggregate};
use flamelake_api::types::v1::LabelPair;
use flamelake_config::Limits;
use flamelake_object_storage::faulty::{FaultyStore, StorageFaults};
use flamelake_object_storage::{BucketDependencies, RetryPolicy};
use flamelake_runtime::clock::Clock as _;
use flamelake_tenant_rules::recording_rule::{ConfiguredRecordingRules, RecordingRuleSpec};
use flamelake_testkit::FakeClock;
use object_store::memory::InMemory;
use parking_lot::Mutex;
use prost::Message as _;

use super::remote_write::WriteError;
use super::*;

const CPU: &str = r#"{__profile_type__="process_cpu:cpu:nanoseconds:cpu:nanoseconds"}"#;
const MINUTE: Duration = Duration::from_secs(60);

/// A fake querier that returns a new value on every call, which reveals any window that is evaluated twice.
#[derive(Debug, Default)]
struct FakeQuerier {
    calls: AtomicI64,
    /// If set, queries find no profiles.
    is_empty: AtomicBool,
    /// If set, queries whose selector contains `unsure` fail.
    is_unavailable: AtomicBool,
    idle: idle::FakeAbsence,
}

#[async_trait]
impl ProfileTotalsReader for FakeQuerier {
    async fn is_silent(&self, query: ProfileAbsenceQuery) -> bool {
        self.idle.answer(query.is_confirmed, self.is_empty.load(Ordering::Relaxed))
    }

    async fn window_totals(
        &self,
        query: ProfileTotalsQuery,
    ) -> Result<flamelake_model::PossiblyIncompleteAnswer<Vec<SeriesGroupAggregate>>, StatusError> {
        self.idle.queries.fetch_add(1, Ordering::Relaxed);
        let selector = query.selector.to_string();
        let has = |word: &str| selector.contains(&format!("\"{word}\""));
        if has("broken") || (has("unsure") && self.is_unavailable.load(Ordering::Relaxed)) {
            return Err(StatusError::unavailable("ingester one: no"));
        }
        let groups = match self.is_empty.load(Ordering::Relaxed) {
            true => 0,
            false if has("many") => 5,
            false => usize::from(!has("nothing")),
        };
        let total = |number: usize| SeriesGroupAggregate {
            group: query.group_by.iter().map(|_| Some(format!("g{number}"))).collect(),
            total: match &query.function {
                Some(name) => name.len() as i64,
                None => self.calls.fetch_add(1, Ordering::Relaxed),
            },
        };
        let excluded = if has("gaps") { vec!["ingester x: away".to_owned()] } else { Vec::new() };
        Ok(flamelake_model::PossiblyIncompleteAnswer { value: (0..groups).map(total).collect(), excluded })
    }
}

/// How the fake receiver handles a request.
#[derive(Clone, Debug)]
enum Answer {
    Take,
    /// Accepts the samples, but reports a failure.
    TakeAndFail,
    Fail,
    Refuse,
}

/// A fake receiver that records each accepted sample: tenant and series, time in milliseconds, and value.
#[derive(Debug, Default)]
struct FakeReceiver {
    samples: Mutex<Vec<(String, i64, f64)>>,
    /// The series that were marked as stale, and when.
    ended: Mutex<Vec<(String, i64)>>,
    /// The responses to the next requests. After these, all requests are accepted.
    answers: Mutex<VecDeque<Answer>>,
}

impl FakeReceiver {
    fn of(&self, metric: &str) -> Vec<(i64, f64)> {
        let named = format!("__name__={metric}");
        let all = self.samples.lock();
        all.iter().filter(|(series, _, _)| series.contains(&named)).map(|(_, at, value)| (*at, *value)).collect()
    }
}

#[async_trait]
impl Receiver for FakeReceiver {
    async fn write(&self, tenant: &TenantId, body: Bytes) -> Result<(), WriteError> {
        let answer = self.answers.lock().pop_front().unwrap_or(Answer::Take);
        let later = WriteError::Retryable { why: "503".to_owned(), after: None };
        match answer {
            Answer::Fail => return Err(later),
            Answer::Refuse => return Err(WriteError::Permanent { why: "400".to_owned() }),
            Answer::Take | Answer::TakeAndFail => {}
        }
        let plain = snap::raw::Decoder::new().decompress_vec(&body).unwrap();
        for series in WriteRequest::decode(plain.as_slice()).unwrap().timeseries {
            assert!(series.labels.is_sorted_by_key(|label| label.name.clone()));
            let labels: Vec<String> =
                series.labels.iter().map(|label| format!("{}={}", label.name, label.value)).collect();
            let [sample] = series.samples[..] else { panic!("one sample a series") };
            let series = format!("{tenant} {}", labels.join(" "));
            if sample.value.is_nan() {
                // Prometheus treats only this particular NaN as a stale marker.
                assert_eq!(sample.value.to_bits(), 0x7ff0_0000_0000_0002);
                self.ended.lock().push((series, sample.timestamp));
            } else {
                self.samples.lock().push((series, sample.timestamp, sample.value));
            }
        }
        if matches!(answer, Answer::TakeAndFail) { Err(later) } else { Ok(()) }
    }
}

struct World {
    bucket: Bucket,
    faults: StorageFaults,
    clock: FakeClock,
    profiles: Arc<FakeQuerier>,
    receiver: Arc<FakeReceiver>,
    config: RecordingRulesConfig,
    limits: Limits,
}

impl World {
    /// The clock starts on a whole minute.
    fn new(config: RecordingRulesConfig) -> Self {
        let faults = StorageFaults::default();
        let store = FaultyStore::new(Arc::new(InMemory::new()), faults.clone());
        let bucket = Bucket::from_store(Arc::new(store), RetryPolicy::single_attempt(), BucketDependencies::default());
        // Start near the real time, because the in-memory store uses the system clock.
        let now = flamelake_runtime::clock::SystemClock::shared().unix_nanos();
        let clock = FakeClock::at_unix_nanos(now - now % 60_000_000_000 + 60_000_000_000);
        Self {
            bucket,
            faults,
            clock,
            profiles: Arc::default(),
            receiver: Arc::default(),
            config,
            limits: Limits { max_recording_rules: 3, ..Limits::default() },
        }
    }

    fn rules(&self) -> RecordingRules {
        let deps = RecordingRulesDeps {
            querier: Arc::clone(&self.profiles) as Arc<dyn ProfileTotalsReader>,
            bucket: self.bucket.clone(),
            limits: Arc::new(Arc::new(self.limits.clone())),
            ownership: Arc::new(StandaloneRuleOwnership),
            clock: self.clock.to_shared_clock(),
            registry: Registry::new(),
        };
        let receiver = Arc::clone(&self.receiver) as Arc<dyn Receiver>;
        RecordingRules::with_receiver(self.config.clone(), deps, receiver).unwrap()
    }

    fn now_ms(&self) -> i64 {
        self.clock.unix_nanos() / 1_000_000
    }

    /// Advances the clock one second at a time, and lets all due work run.
    async fn pass(&self, time: Duration) {
        for _ in 0..time.as_secs() {
            self.clock.advance(Duration::from_secs(1));
            settle().await;
        }
    }
}

/// Yields until all tasks are idle.
async fn settle() {
    for _ in 0..300 {
        tokio::task::yield_now().await;
    }
}

fn tenant(name: &str) -> TenantId {
    TenantId::parse(name).unwrap()
}

fn rule(metric: &str, word: &str) -> v1::UpsertRecordingRuleRequest {
    v1::UpsertRecordingRuleRequest {
        metric_name: metric.to_owned(),
        matchers: vec![CPU.to_owned(), format!("{{word=\"{word}\"}}")],
        group_by: vec!["pod".to_owned()],
        ..v1::UpsertRecordingRuleRequest::default()
    }
}

fn run(rules: &RecordingRules) -> (tokio::task::JoinHandle<()>, CancellationToken) {
    let stop = CancellationToken::new();
    (tokio::spawn(rules.clone().run(stop.clone())), stop)
}

/// The end times of `count` windows. The first ends a minute after `start_ms`.
fn ends(start_ms: i64, count: i64) -> Vec<i64> {
    (1..=count).map(|number| start_ms + number * 60_000).collect()
}

fn times(samples: &[(i64, f64)]) -> Vec<i64> {
    samples.iter().map(|(at, _)| *at).collect()
}

#[tokio::test]
async fn each_window_is_sent_once_after_its_delay() {
    let world =
        World::new(RecordingRulesConfig { tenant_label: "tenant".to_owned(), ..RecordingRulesConfig::default() });
    let rules = world.rules();
    let start = world.now_ms();
    let request = v1::UpsertRecordingRuleRequest {
        external_labels: vec![LabelPair { name: "team".to_owned(), value: "x".to_owned() }],
        ..rule("m", "some")
    };
    rules.upsert(&tenant("a"), request).await.unwrap();
    rules.upsert(&tenant("b"), rule("n", "many")).await.unwrap();
    rules.upsert(&tenant("b"), rule("o", "nothing")).await.unwrap();
    let (task, stop) = run(&rules);
    world.pass(MINUTE * 2 - Duration::from_secs(1)).await;
    assert!(world.receiver.samples.lock().is_empty());
    world.pass(Duration::from_secs(1)).await;
    assert_eq!(times(&world.receiver.of("m")), ends(start, 1));
    world.pass(MINUTE * 4).await;
    assert_eq!(times(&world.receiver.of("m")), ends(start, 5));
    assert_eq!(world.receiver.of("n").len(), 5 * 5);
    assert_eq!(world.receiver.of("o"), []);
    let series: std::collections::BTreeSet<String> =
        world.receiver.samples.lock().iter().map(|(series, _, _)| series.clone()).collect();
    assert_eq!(series.len(), 6);
    assert!(series.contains("a __name__=m pod=g0 team=x tenant=a") && series.contains("b __name__=n pod=g4 tenant=b"));
    stop.cancel();
    task.await.unwrap();
}

#[tokio::test]
async fn unavailable_receivers_are_retried_and_rejected_windows_are_dropped() {
    let world = World::new(RecordingRulesConfig::default());
    let rules = world.rules();
    let start = world.now_ms();
    rules.upsert(&tenant("a"), rule("m", "some")).await.unwrap();
    let _task = run(&rules);
    world.receiver.answers.lock().extend(vec![Answer::Fail; 12]);
    world.pass(MINUTE * 4).await;
    assert!(world.receiver.of("m").is_empty());
    assert!(rules.ruler.lag_seconds() >= 60.0, "{}", rules.ruler.lag_seconds());
    world.receiver.answers.lock().clear();
    world.pass(MINUTE * 2).await;
    assert_eq!(times(&world.receiver.of("m")), ends(start, 5));
    assert!(rules.ruler.lag_seconds() < 60.0);
    world.receiver.answers.lock().push_back(Answer::Refuse);
    world.pass(MINUTE * 2).await;
    assert_eq!(times(&world.receiver.of("m")), [ends(start, 5), vec![start + 7 * 60_000]].concat());
}

#[tokio::test]
async fn the_next_process_resends_a_stored_window_unchanged() {
    let world = World::new(RecordingRulesConfig::default());
    let start = world.now_ms();
    let first = world.rules();
    first.upsert(&tenant("a"), rule("m", "some")).await.unwrap();
    let (task, stop) = run(&first);
    // The receiver accepts the window, but the process sees a failure and then stops.
    world.receiver.answers.lock().push_back(Answer::TakeAndFail);
    world.pass(MINUTE * 2).await;
    stop.cancel();
    task.await.unwrap();
    let before = world.receiver.of("m");
    assert_eq!(times(&before), ends(start, 1));
    let _task = run(&world.rules());
    world.pass(MINUTE).await;
    let after = world.receiver.of("m");
    assert_eq!(after[1], before[0], "the same sample once more");
    assert_eq!(times(&after[1..]), ends(start, 2));
}

#[tokio::test]
async fn a_downtime_is_made_up_for_within_bounds() {
    let world = World::new(RecordingRulesConfig { catch_up: MINUTE * 10, ..RecordingRulesConfig::default() });
    let rules = world.rules();
    let start = world.now_ms();
    rules.upsert(&tenant("a"), rule("m", "some")).await.unwrap();
    let (task, stop) = run(&rules);
    world.pass(MINUTE * 2).await;
    stop.cancel();
    task.await.unwrap();
    world.clock.advance(MINUTE * 5);
    let (task, stop) = run(&rules);
    world.pass(Duration::from_secs(1)).await;
    assert_eq!(times(&world.receiver.of("m"))[1..], ends(start, 6), "the last once more, then what was missed");
    stop.cancel();
    task.await.unwrap();
    world.clock.advance(MINUTE * 100);
    world.receiver.samples.lock().clear();
    let _task = run(&rules);
    world.pass(Duration::from_secs(1)).await;
    let now = world.now_ms();
    let sent = times(&world.receiver.of("m"));
    assert_eq!(sent.len(), 10, "{sent:?}");
    assert_eq!(sent[9], now - now % 60_000 - 60_000);
    assert_eq!(rules.ruler.skipped_windows(), 90);
}

#[tokio::test]
async fn a_rule_that_does_not_work_holds_up_no_other() {
    let world = World::new(RecordingRulesConfig { series_max: 4, ..RecordingRulesConfig::default() });
    let rules = world.rules();
    let start = world.now_ms();
    for (metric, word) in [("m", "some"), ("n", "broken"), ("o", "many")] {
        rules.upsert(&tenant("a"), rule(metric, word)).await.unwrap();
    }
    let _task = run(&rules);
    world.pass(MINUTE * 6).await;
    assert_eq!(times(&world.receiver.of("m")), ends(start, 5));
    assert!(world.receiver.of("n").is_empty() && world.receiver.of("o").is_empty());
    let window = rules.store.windows.read_newest(&tenant("a")).await.unwrap().unwrap().1;
    let failed: Vec<&str> = window.rules.iter().filter_map(|outcome| outcome.failed.as_deref()).collect();
    let says = |word: &str| failed.iter().any(|why| why.contains(word));
    assert!(failed.len() == 2 && says("ingester one") && says("max-series-per-rule"), "{failed:?}");
}

#[tokio::test]
async fn an_incomplete_result_is_retried_and_then_accepted() {
    let world = World::new(RecordingRulesConfig::default());
    let rules = world.rules();
    let start = world.now_ms();
    rules.upsert(&tenant("a"), rule("m", "gaps")).await.unwrap();
    let _task = run(&rules);
    world.pass(MINUTE * 2 + Duration::from_secs(13)).await;
    assert!(world.receiver.of("m").is_empty());
    world.pass(Duration::from_secs(10)).await;
    assert_eq!(times(&world.receiver.of("m")), ends(start, 1));
}

#[tokio::test]
async fn a_function_has_its_total() {
    let world = World::new(RecordingRulesConfig::default());
    let rules = world.rules();
    let start = world.now_ms();
    let filter = v1::StacktraceFilter {
        function_name: Some(v1::StacktraceFilterFunctionName { function_name: "work".to_owned(), metric_type: 0 }),
    };
    let request = v1::UpsertRecordingRuleRequest { stacktrace_filter: Some(filter), ..rule("m", "some") };
    rules.upsert(&tenant("a"), request).await.unwrap();
    let _task = run(&rules);
    world.pass(MINUTE * 2).await;
    assert_eq!(world.receiver.of("m"), [(start + 60_000, 4.0)], "as long as its name");
}

#[tokio::test]
async fn two_rules_do_not_write_one_series() {
    let world = World::new(RecordingRulesConfig::default());
    let rules = world.rules();
    rules.upsert(&tenant("a"), rule("m", "some")).await.unwrap();
    world.pass(Duration::from_secs(1)).await;
    rules.upsert(&tenant("a"), rule("m", "many")).await.unwrap();
    let _task = run(&rules);
    world.pass(MINUTE * 3).await;
    assert_eq!(world.receiver.of("m").len(), 2, "only those of the first");
}

#[tokio::test]
async fn without_rules_nothing_is_sent_and_new_ones_begin_where_they_are() {
    let world = World::new(RecordingRulesConfig::default());
    let rules = world.rules();
    let a = tenant("a");
    let id = rules.upsert(&a, rule("m", "some")).await.unwrap().rule.unwrap().id;
    let _task = run(&rules);
    world.pass(MINUTE * 3).await;
    assert_eq!(world.receiver.of("m").len(), 2);
    rules.delete(&a, &id).await.unwrap();
    world.pass(MINUTE * 5).await;
    assert_eq!(world.receiver.of("m").len(), 2);
    let now = world.now_ms();
    rules.upsert(&a, rule("n", "some")).await.unwrap();
    world.pass(MINUTE * 3).await;
    assert_eq!(times(&world.receiver.of("n")), ends(now, 2));
}

#[tokio::test]
async fn a_series_that_ends_is_marked_once() {
    let world = World::new(RecordingRulesConfig::default());
    let rules = world.rules();
    let start = world.now_ms();
    rules.upsert(&tenant("a"), rule("m", "some")).await.unwrap();
    let (task, stop) = run(&rules);
    world.pass(MINUTE * 3).await;
    assert_eq!(*world.receiver.ended.lock(), []);
    world.profiles.is_empty.store(true, Ordering::Relaxed);
    // The response to the stale marker is lost, so the next process sends the marker again.
    world.receiver.answers.lock().push_back(Answer::TakeAndFail);
    world.pass(MINUTE).await;
    let marked = ("a __name__=m pod=g0".to_owned(), start + 3 * 60_000);
    assert_eq!(world.receiver.ended.lock()[0], marked);
    stop.cancel();
    task.await.unwrap();
    let _task = run(&world.rules());
    world.pass(MINUTE * 3).await;
    assert!(world.receiver.ended.lock().iter().all(|again| *again == marked));
    assert_eq!(times(&world.receiver.of("m")), ends(start, 2));
    world.profiles.is_empty.store(false, Ordering::Relaxed);
    world.pass(MINUTE * 2).await;
    assert_eq!(world.receiver.of("m").len(), 4, "it begins again");
}

#[tokio::test]
async fn series_of_a_deleted_rule_end_and_those_of_a_failed_one_wait() {
    let world = World::new(RecordingRulesConfig::default());
    let rules = world.rules();
    let start = world.now_ms();
    let a = tenant("a");
    let mut ids = Vec::new();
    for (metric, word) in [("m", "some"), ("n", "unsure")] {
        ids.push(rules.upsert(&a, rule(metric, word)).await.unwrap().rule.unwrap().id);
    }
    let _task = run(&rules);
    world.pass(MINUTE * 3).await;
    world.profiles.is_unavailable.store(true, Ordering::Relaxed);
    world.pass(MINUTE * 3).await;
    assert_eq!(world.receiver.of("n").len(), 2, "it has no values now");
    assert_eq!(*world.receiver.ended.lock(), [], "but it may have some again");
    world.profiles.is_unavailable.store(false, Ordering::Relaxed);
    rules.delete(&a, &ids[0]).await.unwrap();
    world.pass(MINUTE).await;
    let marked = |metric: &str, minute: i64| (format!("a __name__={metric} pod=g0"), start + minute * 60_000);
    assert_eq!(*world.receiver.ended.lock(), [marked("m", 6)]);
    rules.delete(&a, &ids[1]).await.unwrap();
    world.pass(MINUTE * 5).await;
    assert_eq!(*world.receiver.ended.lock(), [marked("m", 6), marked("n", 7)], "without any rule, too");
    assert!(rules.ruler.lag_seconds() < 60.0);
}

/// Rules from the configuration count from when they are first seen, survive restarts and downtime, and cannot be changed through the API.
#[tokio::test]
async fn rules_of_the_configuration_are_rules_too() {
    let mut world = World::new(RecordingRulesConfig::default());
    let a = tenant("a");
    let spec = |metric: &str| RecordingRuleSpec {
        metric_name: metric.to_owned(),
        matchers: rule(metric, "some").matchers,
        group_by: vec!["pod".to_owned()],
        ..RecordingRuleSpec::default()
    };
    world.limits.recording_rules = ConfiguredRecordingRules::new([spec("m")]).unwrap();
    // Default rules apply to every tenant that has data.
    world.bucket.put("tenants/a/catalog/x", Bytes::new()).await.unwrap();
    let rules = world.rules();
    let start = world.now_ms();
    let (task, stop) = run(&rules);
    world.pass(MINUTE * 3).await;
    assert_eq!(times(&world.receiver.of("m")), ends(start, 2));
    stop.cancel();
    task.await.unwrap();
    // Add a second rule after a downtime. The first rule catches up on missed windows, and the second starts now.
    world.clock.advance(MINUTE * 5);
    world.limits.recording_rules = ConfiguredRecordingRules::new([spec("m"), spec("n")]).unwrap();
    let rules = world.rules();
    let again = world.now_ms();
    let _task = run(&rules);
    world.receiver.samples.lock().clear();
    world.pass(MINUTE * 3).await;
    assert_eq!(times(&world.receiver.of("m"))[1..], ends(start, 10)[2..], "the last once more, then what was missed");
    assert_eq!(times(&world.receiver.of("n")), ends(again, 2));
    assert_eq!(rules.ruler.skipped_windows(), 0);

    let listed = rules.list(&a).await.unwrap().rules;
    assert!(listed.len() == 2 && listed.iter().all(|rule| rule.provisioned), "{listed:?}");
    let id = listed[0].id.clone();
    assert_eq!(rules.get(&a, &id).await.unwrap().rule.unwrap(), listed[0]);
    let change = v1::UpsertRecordingRuleRequest { id: id.clone(), generation: 1, ..rule("o", "some") };
    for error in [rules.upsert(&a, change).await.unwrap_err(), rules.delete(&a, &id).await.unwrap_err()] {
        assert!(
            error.code == ErrorCode::FailedPrecondition && error.message.contains("recording-rules.static"),
            "{error}"
        );
    }
    let own = rules.upsert(&a, rule("p", "some")).await.unwrap().rule.unwrap();
    assert!(!own.provisioned && rules.list(&a).await.unwrap().rules.len() == 3);
}
