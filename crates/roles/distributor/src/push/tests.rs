//! Tests of pushes against a fake ingester that records its frames.

mod series_limits;
mod retries;
mod sampling;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use flamelake_api::push::v1::PushRequest;
use flamelake_api::roles::{AppendRequest, Budget, IngesterAppendApi, ProfileToAppend};
use flamelake_config::Limits;
use flamelake_model::{ErrorCode, StatusError, TenantId};
use flamelake_pprof::frame::ProfileFrame;
use flamelake_testkit::profile::gzip;
use flamelake_testkit::{FakeClock, ProfileBuilder};
use parking_lot::Mutex;
use prometheus::Registry;

use crate::{
    Distributor, DistributorConfig, DistributorCountFn, DistributorDeps, IncomingSeries, ProfileContent, PushBatch,
    UnvalidatedProfile,
};

pub(super) const NOW: i64 = 1_795_359_600_000_000_000;
const HOUR: i64 = 3_600_000_000_000;
const MINUTE: i64 = 60_000_000_000;

/// Records the frames that it receives. It refuses those of the service `refuse`, or all of them while `down` is set.
#[derive(Debug, Default)]
struct Ingester {
    frames: Mutex<Vec<ProfileFrame>>,
    down: Mutex<Option<StatusError>>,
    silent: bool,
}

#[async_trait]
impl IngesterAppendApi for Ingester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        if self.silent {
            std::future::pending::<()>().await;
        }
        if let Some(error) = self.down.lock().clone() {
            return Err(error);
        }
        let store = |frame: ProfileToAppend| {
            let frame = ProfileFrame::decode(&frame.encoded).expect("a frame that decodes");
            if frame.strings.get(frame.service_name) == "refuse" {
                return Err(StatusError::resource_exhausted("the head is full"));
            }
            self.frames.lock().push(frame);
            Ok(())
        };
        Ok(request.frames.into_iter().map(store).collect())
    }
}

pub(super) struct Harness {
    distributor: Arc<Distributor>,
    ingester: Arc<Ingester>,
    clock: FakeClock,
    registry: Registry,
}

impl Harness {
    pub(super) fn new() -> Self {
        Self::with(|_| {}, |_| {}, Ingester::default())
    }

    fn limited(change: impl FnOnce(&mut Limits)) -> Self {
        Self::with(change, |_| {}, Ingester::default())
    }

    fn with(
        change: impl FnOnce(&mut Limits),
        configure: impl FnOnce(&mut DistributorConfig),
        ingester: Ingester,
    ) -> Self {
        let mut limits = Limits::default();
        let mut config = DistributorConfig::default();
        change(&mut limits);
        configure(&mut config);
        let clock = FakeClock::at_unix_nanos(NOW);
        let registry = Registry::new();
        let ingester = Arc::new(ingester);
        let deps = DistributorDeps {
            source_maps: None,
            clock: clock.to_shared_clock(),
            limits: Arc::new(Arc::new(limits)),
            ingester: Arc::clone(&ingester) as Arc<dyn IngesterAppendApi>,
            distributors: DistributorCountFn::single(),
            registry: registry.clone(),
            budget: Budget::without_memory_limit(),
        };
        let distributor = Distributor::new(config, deps);
        Self { distributor, ingester, clock, registry }
    }

    pub(super) async fn push(&self, series: Vec<IncomingSeries>) -> Result<(), StatusError> {
        self.distributor.push(&TenantId::anonymous(), PushBatch { series }).await
    }

    pub(super) async fn push_one(&self, pprof: Vec<u8>) -> Result<(), StatusError> {
        self.push(vec![series("s", vec![pprof])]).await
    }

    /// Pushes one profile. Returns the error message without its prefix, and the reason under which it was counted.
    async fn refused(&self, pprof: Vec<u8>) -> (String, String) {
        self.refused_with(&[("__name__", "process_cpu"), ("service_name", "s")], pprof).await
    }

    async fn refused_with(&self, labels: &[(&str, &str)], pprof: Vec<u8>) -> (String, String) {
        let error = self.push(vec![with_labels(labels, vec![pprof])]).await.expect_err("must be refused");
        let text = &error.message;
        assert!(self.frames().is_empty());
        (text.to_owned(), self.discarded())
    }

    pub(super) fn frames(&self) -> Vec<ProfileFrame> {
        self.ingester.frames.lock().clone()
    }

    /// The discard counters as `reason=profiles`, separated by spaces.
    fn discarded(&self) -> String {
        let families = self.registry.gather();
        let family = families.iter().find(|family| family.name() == "flamelake_discarded_profiles_total");
        let metrics = family.map(|family| family.get_metric().to_vec()).unwrap_or_default();
        let one = |metric: &prometheus::proto::Metric| {
            let reason = metric.get_label().iter().find(|label| label.name() == "reason").unwrap().value().to_owned();
            format!("{reason}={}", metric.get_counter().get_value())
        };
        metrics.iter().map(one).collect::<Vec<_>>().join(" ")
    }
}

fn with_labels(labels: &[(&str, &str)], pprofs: Vec<Vec<u8>>) -> IncomingSeries {
    IncomingSeries {
        labels: labels.iter().map(|(n, v)| ((*n).to_owned(), (*v).to_owned())).collect(),
        profiles: pprofs
            .into_iter()
            .map(|p| UnvalidatedProfile { content: ProfileContent::Pprof(p.into()), id: String::new() })
            .collect(),
    }
}

pub(super) fn series(service: &str, pprofs: Vec<Vec<u8>>) -> IncomingSeries {
    with_labels(&[("service_name", service), ("__name__", "process_cpu")], pprofs)
}

fn cpu() -> ProfileBuilder {
    ProfileBuilder::cpu().time_ns(NOW)
}

fn good() -> Vec<u8> {
    cpu().folded_stacks("main;a 1").gzip()
}

fn labels(frame: &ProfileFrame, group: usize) -> String {
    let text = |(name, value): &(u32, u32)| format!("{}={}", frame.strings.get(*name), frame.strings.get(*value));
    frame.groups[group].labels.iter().map(text).collect::<Vec<_>>().join(" ")
}

const BASE: &str = "__name__=process_cpu __period_type__=cpu __period_unit__=nanoseconds __service_name__=s";

#[tokio::test]
async fn a_profile_becomes_a_frame() {
    let harness = Harness::new();
    harness.push_one(good()).await.unwrap();
    let [frame] = harness.frames().try_into().unwrap();
    assert_eq!(labels(&frame, 0), format!("{BASE} service_name=s"));
    assert_eq!((frame.time_ns, frame.sample_values), (NOW, vec![1]));
    assert_eq!(harness.discarded(), "");
}

#[tokio::test]
async fn gzip_and_plain_are_one() {
    let harness = Harness::new();
    harness.push_one(cpu().folded_stacks("main;a 1").encode_uncompressed()).await.unwrap();
    harness.push_one(good()).await.unwrap();
    let [plain, zipped] = harness.frames().try_into().unwrap();
    assert_eq!(plain, zipped, "the frames must be equal, including their ids");
}

#[tokio::test]
async fn samples_are_split_by_their_labels() {
    let harness = Harness::new();
    let profile = cpu()
        .add_sample_with_labels("main;a", &[1], |s| {
            s.label("pod", "x").numeric_label("bytes", 7);
        })
        .add_sample_with_labels("main;b", &[2], |s| {
            s.label("service_name", "loses").span_id_label(0x0102);
        });
    harness.push_one(profile.gzip()).await.unwrap();
    let [frame] = harness.frames().try_into().unwrap();
    let mut groups: Vec<_> = (0..frame.groups.len()).map(|at| labels(&frame, at)).collect();
    groups.sort();
    assert_eq!(groups, [format!("{BASE} pod=x service_name=s"), format!("{BASE} service_name=s")]);
}

#[tokio::test]
async fn internal_labels_are_not_stored() {
    let harness = Harness::new();
    let sent = [
        ("__name__", "process_cpu"),
        ("service_name", "s"),
        ("__delta__", "false"),
        ("__order__", "x"),
        ("__session_id__", "0b00000000000000"),
    ];
    harness.push(vec![with_labels(&sent, vec![good()])]).await.unwrap();
    assert_eq!(labels(&harness.frames()[0], 0), format!("{BASE} service_name=s"));
}

#[tokio::test]
async fn a_missing_service_name_is_set() {
    let harness = Harness::new();
    harness.push(vec![with_labels(&[("__name__", "cpu"), ("service_name", "")], vec![good()])]).await.unwrap();
    let frame = &harness.frames()[0];
    assert_eq!(frame.strings.get(frame.service_name), "unknown_service");
}

#[tokio::test]
async fn a_profile_without_samples_is_a_success_that_stores_no_samples() {
    let harness = Harness::new();
    harness.push_one(cpu().folded_stacks("main;a 0\nmain;b -1").gzip()).await.unwrap();
    harness.push_one(cpu().gzip()).await.unwrap();
    let [frame] = harness.frames().try_into().unwrap();
    assert_eq!((labels(&frame, 0), frame.sample_values), (format!("{BASE} service_name=s"), vec![]));
    // Neither a label that breaks a rule nor a full ingester turns the success into an error.
    harness
        .push(vec![with_labels(&[("a", "b")], vec![cpu().gzip()]), series("refuse", vec![cpu().gzip()])])
        .await
        .unwrap();
    assert_eq!((harness.frames().len(), harness.discarded().as_str()), (1, "negative_values=1"));
}

#[tokio::test]
async fn nothing_at_all_is_refused() {
    for empty in [vec![], vec![series("s", vec![])]] {
        let error = Harness::new().push(empty).await.unwrap_err();
        assert_eq!((error.code, error.message.as_str()), (ErrorCode::InvalidArgument, "no profiles received"));
    }
}

#[tokio::test]
async fn good_profiles_are_stored_beside_bad_ones() {
    let harness = Harness::new();
    let bad = vec![0xff];
    let error = harness
        .push(vec![series("a", vec![good(), bad.clone()]), series("refuse", vec![good()]), series("b", vec![good()])])
        .await
        .unwrap_err();
    assert_eq!(error.code, ErrorCode::ResourceExhausted, "the transient failure decides the code");
    assert!(error.message.starts_with("2 errors: series 0: "), "{error}");
    assert!(error.message.ends_with("; series 1: the head is full"), "{error}");
    assert_eq!(harness.frames().len(), 2);
    assert_eq!(harness.discarded(), "malformed_profile=1 server_failure=1");
}

#[tokio::test]
async fn failures_of_storage_keep_their_code() {
    let harness = Harness::new();
    *harness.ingester.down.lock() = Some(StatusError::unavailable("the log is sealed"));
    let error = harness.push_one(good()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::Unavailable);
    assert_eq!(error.message, "the log is sealed");
}

#[tokio::test]
async fn a_profile_that_is_not_stored_counts_as_the_failure_of_the_server() {
    let harness = Harness::new();
    harness.push(vec![series("s", vec![good()]), series("refuse", vec![good()])]).await.unwrap_err();
    assert_eq!(harness.discarded(), "server_failure=1");
    let arrivals = harness.distributor.list_arrivals(&TenantId::anonymous());
    assert!(arrivals.accepted_ms.keys().eq(["s"]) && arrivals.failed_ms.keys().eq(["refuse"]), "{arrivals:?}");
    assert!(arrivals.refused_ms.is_empty());
}

#[tokio::test]
async fn a_client_that_has_waited_in_vain_counts_as_a_failure_too() {
    for (seconds, expected) in [(0, ""), (3, "server_failure=1")] {
        let harness = Harness::with(|_| {}, |_| {}, Ingester { silent: true, ..Ingester::default() });
        let wait = async {
            harness.clock.wait_for_pending_sleeps(1).await;
            harness.clock.advance(Duration::from_secs(seconds));
        };
        tokio::select! {
            _ = harness.push_one(good()) => unreachable!("the ingester is silent"),
            () = wait => {}
        }
        assert_eq!(harness.discarded(), expected);
    }
}

#[tokio::test]
async fn an_ingester_that_does_not_answer_is_not_waited_for_for_ever() {
    let silent = Ingester { silent: true, ..Ingester::default() };
    let harness = Arc::new(Harness::with(|_| {}, |_| {}, silent));
    let push = tokio::spawn({
        let harness = Arc::clone(&harness);
        async move { harness.push_one(good()).await }
    });
    harness.clock.wait_for_pending_sleeps(1).await;
    harness.clock.advance(Duration::from_secs(5));
    assert_eq!(push.await.unwrap().unwrap_err().code, ErrorCode::DeadlineExceeded);
}

#[tokio::test]
async fn what_cannot_be_decoded_is_malformed() {
    let whole = good();
    for bytes in [b"no pprof".to_vec(), vec![0xff; 10], whole[..whole.len() / 2].to_vec(), gzip(&[0xff; 50], 1)] {
        let harness = Harness::new();
        let error = harness.push_one(bytes).await.unwrap_err();
        assert_eq!(error.code, ErrorCode::InvalidArgument);
        assert_eq!(harness.discarded(), "malformed_profile=1", "{error}");
    }
}

#[tokio::test]
async fn both_ends_of_the_window_are_outside() {
    for (time_ns, inside) in [
        (NOW - HOUR, false),
        (NOW - HOUR + 1, true),
        (NOW + 10 * MINUTE - 1, true),
        (NOW + 10 * MINUTE, false),
        (0, true),
        (-5, true),
    ] {
        let harness = Harness::new();
        let answer = harness.push_one(cpu().folded_stacks("main 1").time_ns(time_ns).gzip()).await;
        assert_eq!(answer.is_ok(), inside, "{time_ns}: {answer:?}");
        if inside {
            assert_eq!(harness.frames()[0].time_ns, if time_ns > 0 { time_ns } else { NOW });
        } else {
            assert_eq!(harness.discarded(), "not_in_ingestion_window=1");
        }
    }
}

#[tokio::test]
async fn a_window_can_be_switched_off() {
    let harness = Harness::limited(|limits| {
        limits.reject_older_than = Duration::ZERO;
        limits.retention_period = Duration::ZERO;
    });
    harness.push_one(cpu().folded_stacks("main 1").time_ns(1).gzip()).await.unwrap();
    assert!(harness.push_one(cpu().folded_stacks("main 1").time_ns(NOW + HOUR).gzip()).await.is_err());
}

#[tokio::test]
async fn size_of_a_profile() {
    let profile = cpu().folded_stacks("main 1").encode_uncompressed();
    let bytes = profile.len();
    let fits = Harness::limited(|limits| limits.max_profile_size_bytes = bytes);
    fits.push_one(gzip(&profile, 1)).await.unwrap();
    fits.push_one(profile.clone()).await.unwrap();
    for pprof in [gzip(&profile, 1), profile.clone()] {
        let (_, counted) = Harness::limited(|limits| limits.max_profile_size_bytes = bytes - 1).refused(pprof).await;
        assert_eq!(counted, "profile_size_limit=1");
    }
    Harness::limited(|limits| limits.max_profile_size_bytes = 0).push_one(gzip(&profile, 1)).await.unwrap();
}

#[tokio::test]
async fn a_gzip_bomb_is_cut_off() {
    let (_, counted) = Harness::new().refused(gzip(&vec![0; 64 << 20], 9)).await;
    assert_eq!(counted, "profile_size_limit=1");
}

#[tokio::test]
async fn the_parts_of_a_recording_pass_the_rate_limit_and_the_window_together() {
    let harness = Harness::limited(|limits| limits.ingestion_burst_size_mb = 0.0001);
    let recording = |id: &str| {
        let part = |hours: i64| {
            let parts =
                crate::decode_ingest_body("name=s", "", &"main 1".into(), &Limits::default(), NOW - hours * HOUR);
            let mut part = parts.unwrap().remove(0);
            part.profiles[0].id = id.to_owned();
            part
        };
        (0..5).map(part).collect()
    };
    harness.push(recording("first")).await.unwrap();
    assert_eq!(harness.push(recording("second")).await.unwrap_err().code, ErrorCode::ResourceExhausted);
    assert_eq!((harness.frames().len(), harness.discarded().as_str()), (5, "rate_limited=5"));
}

#[tokio::test]
async fn profiles_that_are_too_large_together_are_refused_together() {
    let harness = Harness::limited(|limits| {
        limits.ingestion_body_limit_mb = 1.0;
        limits.ingestion_rate_mb = 0.0;
    });
    let big = |fill: &str| cpu().folded_stacks("main 1").with_unused_string(&fill.repeat(600 << 10)).gzip();
    let limits = |limits: &mut Limits| {
        limits.ingestion_body_limit_mb = 1.0;
        limits.ingestion_rate_mb = 0.0;
    };
    let error = harness.push(vec![series("a", vec![big("x")]), series("b", vec![big("y")])]).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::InvalidArgument);
    assert!(harness.frames().is_empty());
    assert_eq!(harness.discarded(), "body_size_limit_exceeded=2");
    Harness::limited(limits).push_one(big("x")).await.unwrap();
}

#[tokio::test]
async fn number_of_samples() {
    let two = || cpu().folded_stacks("a 1\nb 1").gzip();
    Harness::limited(|limits| limits.max_profile_stacktrace_samples = 2).push_one(two()).await.unwrap();
    Harness::limited(|limits| limits.max_profile_stacktrace_samples = 0).push_one(two()).await.unwrap();
    let (_, counted) = Harness::limited(|limits| limits.max_profile_stacktrace_samples = 1).refused(two()).await;
    assert_eq!(counted, "samples_limit=1");
}

#[tokio::test]
async fn labels_of_a_sample_count_numbers_too() {
    let two = || {
        let labelled = cpu().add_sample_with_labels("a", &[1], |s| {
            s.label("k", "v").numeric_label("n", 1);
        });
        labelled.gzip()
    };
    Harness::limited(|limits| limits.max_profile_stacktrace_sample_labels = 2).push_one(two()).await.unwrap();
    let (_, counted) = Harness::limited(|limits| limits.max_profile_stacktrace_sample_labels = 1).refused(two()).await;
    assert_eq!(counted, "sample_labels_limit=1");
}

#[tokio::test]
async fn deep_stacks_lose_their_middle() {
    let stack: Vec<String> = (0..1001).map(|depth| format!("f{depth}")).collect();
    let harness = Harness::new();
    harness.push_one(cpu().add_sample(&stack.join(";"), &[1]).gzip()).await.unwrap();
    let frame = &harness.frames()[0];
    let names: Vec<&str> = frame
        .locations_of_stack(0)
        .iter()
        .flat_map(|at| frame.location_lines(&frame.locations[*at as usize]))
        .map(|line| frame.strings.get(frame.functions[line.function as usize].name))
        .collect();
    assert_eq!((names.len(), names[0], names[500], names[999]), (1000, "f1000", "[truncated]", "f0"));
}

#[tokio::test]
async fn profiles_that_contradict_themselves_are_malformed() {
    for (what, pprof) in [
        ("two values, one type", cpu().add_sample("a", &[1, 2]).gzip()),
        ("a type twice", ProfileBuilder::new(&[("a", "count"); 2]).add_sample("a", &[1, 2]).time_ns(NOW).gzip()),
        ("no type", ProfileBuilder::new(&[]).time_ns(NOW).gzip()),
    ] {
        let (_, counted) = Harness::new().refused(pprof).await;
        assert_eq!(counted, "malformed_profile=1", "{what}");
    }
}

#[tokio::test]
async fn labels_are_checked_with_those_of_samples() {
    let labels = [("__name__", "process_cpu"), ("service_name", "s"), ("a", "1")];
    let profile = || {
        let labelled = cpu().add_sample("a", &[1]).add_sample_with_labels("b", &[1], |s| {
            s.label("b", "2").label("span_id", "0102030405060708");
        });
        labelled.gzip()
    };
    let harness = Harness::limited(|limits| limits.max_label_names_per_series = 4);
    harness.push(vec![with_labels(&labels, vec![profile()])]).await.unwrap();
    let (text, counted) =
        Harness::limited(|limits| limits.max_label_names_per_series = 3).refused_with(&labels, profile()).await;
    assert_eq!(counted, "max_label_names_per_series=1");
    let shown = r#"{__name__="process_cpu", a="1", b="2", service_name="s"}"#;
    assert_eq!(text, format!("profile series '{shown}' has 4 label names; limit 3"));
}

#[tokio::test]
async fn labels_that_are_not_stored_count_too() {
    let labels = [("__name__", "process_cpu"), ("service_name", "s"), ("__delta__", "false")];
    let (_, counted) =
        Harness::limited(|limits| limits.max_label_names_per_series = 2).refused_with(&labels, good()).await;
    assert_eq!(counted, "max_label_names_per_series=1");
}

#[tokio::test]
async fn the_address_space_of_a_go_process_tells_it_from_the_next_one_in_its_pod() {
    let find = async |spy: &str, pod: &str, address: u64| {
        let harness = Harness::limited(|limits| limits.max_label_names_per_series = 4);
        let own = [("__name__", "process_cpu"), ("service_name", "s"), ("pyroscope_spy", spy), ("pod", pod)];
        let profile = cpu().add_sample("a", &[1]).add_binary_mapping("[vdso]", "", address, address + 8192, false);
        harness.push(vec![with_labels(&own, vec![profile.gzip()])]).await.unwrap();
        let stored = labels(&harness.frames()[0], 0);
        stored.split(' ').find_map(|label| label.strip_prefix("__run__=")).map(str::to_owned)
    };
    let first = find("gospy", "a", 1 << 40).await;
    assert!(first.is_some());
    assert_eq!(find("gospy", "a", 1 << 40).await, first);
    assert_ne!(find("gospy", "a", 1 << 41).await, first);
    assert_eq!(find("gospy", "", 1 << 40).await, None, "replicas that share their labels");
    assert_eq!(find("pyspy", "a", 1 << 40).await, None);
}

#[tokio::test]
async fn labels_with_two_values_are_refused() {
    let labels = [("__name__", "process_cpu"), ("service_name", "s"), ("a", "1"), ("a", "2")];
    let (text, counted) = Harness::new().refused_with(&labels, good()).await;
    assert_eq!(counted, "duplicate_label_names=1");
    assert!(text.ends_with("has duplicate label name: 'a'"), "{text}");
    let labels = [("__name__", "process_cpu"), ("service_name", "s"), ("service_name", "s"), ("a", "1"), ("a", "1")];
    Harness::new().push(vec![with_labels(&labels, vec![good()])]).await.unwrap();
}

#[tokio::test]
async fn a_profile_needs_a_name() {
    let (text, counted) = Harness::new().refused_with(&[("service_name", "s")], good()).await;
    assert_eq!(counted, "invalid_labels=1");
    assert_eq!(text, r#"invalid labels '{service_name="s"}' with error: invalid metric name"#);
}

#[tokio::test]
async fn the_profile_is_judged_before_its_labels() {
    let old = cpu().folded_stacks("main 1").time_ns(NOW - 2 * HOUR).gzip();
    let (_, counted) = Harness::new().refused_with(&[("service_name", "s")], old).await;
    assert_eq!(counted, "not_in_ingestion_window=1");
}

#[tokio::test]
async fn the_rate_limit_refuses_until_time_has_passed() {
    let harness = Harness::limited(|limits| {
        limits.ingestion_rate_mb = 1.0;
        limits.ingestion_burst_size_mb = 1.0;
    });
    let half = || cpu().folded_stacks("main 1").with_unused_string(&"x".repeat(600 << 10)).gzip();
    harness.push_one(half()).await.unwrap();
    let error = harness.push_one(half()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::ResourceExhausted);
    let text = "push rate limit (1.0 MiB) exceeded while adding 600 KiB: send less, or ask the operator for a higher ingestion_rate_mb";
    assert_eq!(error.message, text);
    assert_eq!(harness.discarded(), "rate_limited=1");
    harness.clock.advance(Duration::from_secs(1));
    harness.push_one(half()).await.unwrap();
}

#[tokio::test]
async fn the_rate_is_taken_before_the_profile_is_judged() {
    let harness = Harness::limited(|limits| {
        limits.ingestion_rate_mb = 1.0;
        limits.ingestion_burst_size_mb = 1.0;
    });
    let old = cpu().folded_stacks("main 1").with_unused_string(&"x".repeat(600 << 10)).time_ns(1).gzip();
    harness.push_one(old.clone()).await.unwrap_err();
    harness.push_one(old).await.unwrap_err();
    assert_eq!(harness.discarded(), "not_in_ingestion_window=1 rate_limited=1");
}

#[tokio::test]
async fn bytes_in_flight_are_bounded() {
    let silent = Ingester { silent: true, ..Ingester::default() };
    let harness = Arc::new(Harness::with(|_| {}, |config| config.inflight_bytes_max.0 = 10, silent));
    let waiting = tokio::spawn({
        let harness = Arc::clone(&harness);
        async move { harness.push_one(good()).await }
    });
    harness.clock.wait_for_pending_sleeps(1).await;
    let error = harness.push_one(good()).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::ResourceExhausted);
    assert!(error.message.contains("distributor.inflight-bytes-max"), "{error}");
    assert_eq!(harness.discarded(), "inflight_bytes=1");
    harness.clock.advance(Duration::from_secs(5));
    waiting.await.unwrap().unwrap_err();
    let again = tokio::spawn({
        let harness = Arc::clone(&harness);
        async move { harness.push_one(good()).await }
    });
    harness.clock.wait_for_pending_sleeps(1).await;
    again.abort();
}

#[tokio::test]
async fn ids_are_stable_over_retries_and_apart_within_a_request() {
    let harness = Harness::new();
    for _ in 0..2 {
        harness.push(vec![series("s", vec![good(), good()])]).await.unwrap();
    }
    harness.push(vec![series("other", vec![good()])]).await.unwrap();
    let ids: Vec<_> = harness.frames().iter().map(|frame| frame.id).collect();
    assert_eq!(ids[..2], ids[2..4]);
    assert_ne!(ids[0], ids[1]);
    assert_ne!(ids[0], ids[4]);
}

#[tokio::test]
async fn profiles_without_a_time_get_random_ids() {
    let harness = Harness::new();
    for _ in 0..2 {
        harness.push_one(cpu().folded_stacks("main 1").time_ns(0).gzip()).await.unwrap();
    }
    let frames = harness.frames();
    assert_ne!(frames[0].id, frames[1].id);
}

#[tokio::test]
async fn the_service_version_goes_into_build_ids() {
    let harness = Harness::new();
    let labels = [("__name__", "process_cpu"), ("service_name", "s"), ("service_git_ref", "v1")];
    harness.push(vec![with_labels(&labels, vec![good()])]).await.unwrap();
    let frame = &harness.frames()[0];
    assert_eq!(frame.strings.get(frame.mappings[0].build_id), r#"{"git_ref":"v1"}"#);
    assert!(labels_contain(frame, "service_git_ref=v1"));
}

fn labels_contain(frame: &ProfileFrame, text: &str) -> bool {
    labels(frame, 0).split(' ').any(|label| label == text)
}

/// Checks that every `Push` request in the golden data gets its recorded status. The end-to-end tests check what is stored.
#[tokio::test]
async fn golden_pushes_get_their_status() {
    let Some(shared) = flamelake_testkit::shared_test_data_dir_or_skip("golden_pushes_get_their_status") else {
        return;
    };
    let harness = Harness::limited(|limits| {
        limits.reject_older_than = Duration::ZERO;
        limits.retention_period = Duration::ZERO;
        limits.reject_newer_than = Duration::ZERO;
        limits.ingestion_rate_mb = 1000.0;
        limits.ingestion_burst_size_mb = 2000.0;
        // The server from which the golden data was recorded had this limit, and one push exceeds it.
        limits.max_profile_stacktrace_samples = 16_000;
    });
    let mut pushed = 0;
    for scenario in std::fs::read_dir(shared.join("golden")).unwrap() {
        let Ok(rows) = std::fs::read_to_string(scenario.unwrap().path().join("pushes.jsonl")) else { continue };
        for row in rows.lines() {
            let row: serde_json::Value = serde_json::from_str(row).unwrap();
            let Some(request) = row.get("request") else { continue };
            let request: PushRequest = serde_json::from_value(request.clone()).unwrap();
            let answer = harness.distributor.push(&TenantId::anonymous(), request.into()).await;
            let status = match &answer {
                Ok(()) => 200,
                Err(error) if error.code == ErrorCode::InvalidArgument => 400,
                Err(error) if error.code == ErrorCode::ResourceExhausted => 429,
                Err(_) => 500,
            };
            let accepted = row["accept_status"].as_array().cloned().unwrap_or_default();
            assert!(row["status"] == status || accepted.iter().any(|a| *a == status), "{answer:?}: {}", row["status"]);
            pushed += 1;
        }
    }
    assert!(pushed > 50);
}

#[tokio::test]
async fn profiles_of_the_corpus_pass() {
    let Some(shared) = flamelake_testkit::shared_test_data_dir_or_skip("profiles_of_the_corpus_pass") else { return };
    let harness = Harness::limited(|limits| {
        limits.reject_older_than = Duration::ZERO;
        limits.retention_period = Duration::ZERO;
        limits.ingestion_rate_mb = 0.0;
        limits.max_profile_stacktrace_samples = 0;
    });
    let mut pushed = 0;
    for entry in std::fs::read_dir(shared.join("corpus/pprof")).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        if !name.ends_with(".pb.gz") {
            continue;
        }
        let answer = harness.push_one(std::fs::read(&path).unwrap()).await;
        let bad = name == "dotnet-pprof-3.pb.gz";
        assert_eq!(answer.is_err(), bad, "{name}: {answer:?}");
        pushed += 1;
    }
    assert!(pushed > 20);
}
