//! Tests that recordings decode to the totals that their profilers' own tools report.

use super::fixture::{Chunk, DURATION_NS, LABELS, STACK, START_NS, Summary, Value, recording, summary};
use super::*;
use crate::IncomingSeries;
use crate::tests::{frames, limits, source};

const MS: i64 = 1_000_000;

fn series(
    recording: &[u8],
    labels: Option<&[u8]>,
    source: &IngestQueryParams,
    limits: DecodeLimits,
) -> Result<Vec<IncomingSeries>, FormatError> {
    super::series(recording, labels, source, limits).map(|decoded| decoded.series)
}

/// Checks all totals of a recording, keyed by `name:type:unit`.
#[track_caller]
fn check(recording: &[u8], expected: &[(&str, i64)]) {
    let series = series(recording, None, &source("a"), limits()).unwrap();
    let totals: Vec<(String, i64)> = series.iter().flat_map(|series| summary(series).totals).collect();
    let mut expected: Vec<(String, i64)> = expected.iter().map(|(name, total)| ((*name).to_owned(), *total)).collect();
    expected.sort();
    let mut totals = totals;
    totals.sort();
    assert_eq!(totals, expected);
}

fn only(recording: &[u8], source: &IngestQueryParams) -> Summary {
    let series = series(recording, None, source, limits()).unwrap();
    assert_eq!(series.len(), 1);
    summary(&series[0])
}

const CPU: &str = "process_cpu:cpu:nanoseconds";
const WALL: &str = "wall:wall:nanoseconds";
const EXECUTION: &str = "jdk.ExecutionSample";

#[test]
fn a_recording_becomes_a_series_per_kind() {
    let twice = recording().repeat(2);
    let series = series(&twice, Some(LABELS), &source("my.app"), limits()).unwrap();
    let label = |at: usize, name: &str| {
        series[at].labels.iter().find(|(own, _)| own == name).map_or("", |(_, value)| value).to_owned()
    };
    assert_eq!(series.len(), 2);
    assert_eq!((label(0, "__name__"), label(1, "__name__")), ("process_cpu".to_owned(), "memory".to_owned()));
    assert_eq!((label(0, "jfr_event"), label(0, "service_name")), ("cpu".to_owned(), "my.app".to_owned()));
    assert!(series.iter().all(|series| frames(series).len() == 1));
    let texts = summary(&series[0]).texts;
    let has = |wanted: &str| texts.iter().any(|text| text == wanted);
    assert!(["shop/Main.work", "shop/Main.run", "thread", "main"].into_iter().all(has), "{texts:?}");
}

#[test]
fn equal_samples_of_two_recordings_are_no_retry() {
    let id = |chunk: Chunk| {
        let body = chunk.samples(1, "STATE_RUNNABLE").bytes().into();
        crate::body::decode_profile_body(&body, "", None, &source("a"), limits()).unwrap().series[0].profiles[0]
            .id
            .clone()
    };
    assert_eq!(id(Chunk::default()), id(Chunk::default()));
    assert_ne!(id(Chunk::default()), id(Chunk::default().setting("jdk.CPULoad", "period", "1 s")));
}

#[test]
fn an_agent_reports_the_start_of_its_jvm_and_a_heap_that_its_last_collection_left_full() {
    let find = |spy: &str, summaries: &[(i64, bool, i64)]| {
        let mut chunk = Chunk::default().samples(1, "STATE_RUNNABLE");
        chunk = chunk.event("jdk.JVMInformation", 1, &[("jvmStartTime", Value::Long(1234))]);
        for (ticks, is_after, used) in summaries {
            let fields = [
                ("startTime", Value::Long(*ticks)),
                ("when", Value::IsAfterCollection(*is_after)),
                ("heapSpace", Value::Space(1000)),
                ("heapUsed", Value::Long(*used)),
            ];
            chunk = chunk.event("jdk.GCHeapSummary", 1, &fields);
        }
        let source = IngestQueryParams { spy: spy.to_owned(), ..source("a") };
        let series = series(&chunk.bytes(), None, &source, limits()).unwrap();
        ["__run__", "__full_heap__"].map(|name| series[0].label(name).to_owned())
    };
    assert_eq!(find("javaspy", &[]), ["1234", ""]);
    assert_eq!(find("javaspy", &[(2, true, 950), (1, true, 500)]), ["1234", "true"]);
    assert_eq!(find("javaspy", &[(2, true, 500), (1, true, 950)]), ["1234", ""], "a later collection has made room");
    assert_eq!(find("javaspy", &[(1, true, 500), (2, false, 990)]), ["1234", ""], "full of garbage");
    assert_eq!(find("unknown", &[(1, true, 950)]), ["", ""], "an upload");
}

#[test]
fn a_stack_that_was_cut_off_says_so() {
    for is_truncated in [false, true] {
        let mut chunk = Chunk::default().samples(1, "STATE_RUNNABLE");
        chunk.is_truncated = is_truncated;
        let stored = crate::shown::render(&series(&chunk.bytes(), None, &source("a"), limits()).unwrap());
        assert_eq!(stored.contains("\n  [truncated];"), is_truncated, "{stored}");
    }
}

#[test]
fn the_recording_states_its_interval() {
    let samples = |chunk: Chunk| chunk.samples(100, "STATE_RUNNABLE");
    // These are OpenJDK's settings. The periods of other events must be ignored.
    let jdk = samples(Chunk::default()).setting(EXECUTION, "period", "20 ms").setting("jdk.CPULoad", "period", "1 s");
    check(&jdk.bytes(), &[(CPU, 2000 * MS)]);
    // These are async-profiler's settings, where the interval 0 selects the default.
    check(&samples(Chunk::default().setting(EXECUTION, "interval", "1000000")).bytes(), &[(CPU, 100 * MS)]);
    check(&samples(Chunk::default().setting(EXECUTION, "interval", "0")).bytes(), &[(CPU, 1000 * MS)]);
    // The request's sample rate applies only if the recording has no setting.
    let at_50_hz = IngestQueryParams { sample_rate: 50, ..source("a") };
    let plain = only(&samples(Chunk::default()).bytes(), &at_50_hz);
    assert_eq!((plain.totals[CPU], plain.period), (2000 * MS, 20 * MS));
    let stated = only(&samples(Chunk::default().setting(EXECUTION, "interval", "1000000")).bytes(), &at_50_hz);
    assert_eq!((stated.totals[CPU], stated.period), (100 * MS, MS));
}

#[test]
fn a_later_chunk_may_change_the_interval_or_keep_silent() {
    let chunk =
        |interval: &str| Chunk::default().samples(10, "STATE_RUNNABLE").setting(EXECUTION, "interval", interval);
    let silent = Chunk::default().samples(10, "STATE_RUNNABLE");
    let recording = [chunk("1000000").bytes(), chunk("5000000").bytes(), silent.bytes()].concat();
    check(&recording, &[(CPU, (10 + 50 + 50) * MS)]);
}

#[test]
fn cpu_and_wall_clock_are_two_profiles() {
    let settings = |event: &str, interval: &str| {
        Chunk::default().setting("jdk.ActiveRecording", "event", event).setting(EXECUTION, "interval", interval)
    };
    let states = |chunk: Chunk| chunk.samples(5, "STATE_RUNNABLE").samples(100, "STATE_SLEEPING");
    // async-profiler 2 writes these settings for `asprof -e cpu --wall 200ms`.
    let both = states(settings("cpu", "0").setting(EXECUTION, "wall", "200000000"));
    check(&both.bytes(), &[(CPU, 50 * MS), (WALL, 20_000 * MS)]);
    // Since version 3, CPU samples have no thread state.
    let both = states(settings("cpu", "0").setting(EXECUTION, "wall", "0").samples(7, "STATE_DEFAULT"));
    check(&both.bytes(), &[(CPU, 70 * MS), (WALL, 105 * 50 * MS)]);
    // With `asprof -e wall`, running threads provide the CPU time.
    check(&states(settings("wall", "0")).bytes(), &[(CPU, 250 * MS), (WALL, 105 * 50 * MS)]);
    check(&states(settings("wall", "10000000")).bytes(), &[(CPU, 50 * MS), (WALL, 1050 * MS)]);
}

#[test]
fn wall_clock_samples_stand_for_several() {
    let samples = |chunk: Chunk, state: &str, samples: i64| {
        let fields = [("stackTrace", STACK), ("state", Value::State(state)), ("samples", Value::Long(samples))];
        chunk.event("profiler.WallClockSample", 2, &fields)
    };
    let all = |chunk: Chunk| samples(samples(chunk, "STATE_RUNNABLE", 1), "STATE_SLEEPING", 40);
    let wall = all(Chunk::default().setting("", "event", "wall").setting(EXECUTION, "interval", "0"));
    check(&wall.bytes(), &[(CPU, 100 * MS), (WALL, 82 * 50 * MS)]);
    let beside = Chunk::default().setting(EXECUTION, "interval", "0").setting(EXECUTION, "wall", "20000000");
    check(&all(beside.samples(3, "STATE_DEFAULT")).bytes(), &[(CPU, 30 * MS), (WALL, 82 * 20 * MS)]);
}

#[test]
fn counters_are_counted_and_not_timed() {
    let counted = |event: &str, interval: &str| {
        let chunk = Chunk::default().setting("jdk.ActiveRecording", "event", event);
        chunk.setting(EXECUTION, "interval", interval).samples(3, "STATE_RUNNABLE").bytes()
    };
    check(&counted("cycles", "0"), &[("perf:cycles:count", 3_000_000)]);
    check(&counted("page-faults", "0"), &[("perf:page-faults:count", 3)]);
    check(&counted("cache-misses", "500"), &[("perf:cache-misses:count", 1500)]);
    check(&counted("itimer", "0"), &[(CPU, 30 * MS)]);
}

/// Checks a recording with four copies of one event, on a clock with 2.5 ticks per nanosecond.
#[track_caller]
fn check_event(name: &str, fields: &[(&str, Value<'_>)], expected: &[(&str, i64)]) {
    let fields = [&[("stackTrace", STACK)][..], fields].concat();
    check(&Chunk::default().ticks_per_s(2_500_000_000).event(name, 4, &fields).bytes(), expected);
}

#[test]
fn durations_are_ticks_unless_the_field_says_otherwise() {
    let enter = |duration, expected| {
        let expected = [("mutex:contentions:count", 4), ("mutex:delay:nanoseconds", expected)];
        check_event("jdk.JavaMonitorEnter", &[("duration", duration)], &expected);
    };
    enter(Value::Time(250, "TICKS"), 400);
    enter(Value::Long(250), 400);
    enter(Value::Time(3, "MILLISECONDS"), 12 * MS);
    enter(Value::Time(3, "NANOSECONDS"), 12);
}

#[test]
fn every_event_with_a_cost_has_its_place() {
    use Value::{Double, Float, Long, Time};
    let duration = ("duration", Time(250, "TICKS"));
    let waits = |name: &str| {
        let expected = [(format!("{name}:contentions:count"), 4), (format!("{name}:delay:nanoseconds"), 400)];
        expected.map(|(name, total)| (&*name.leak(), total))
    };
    check_event("profiler.NativeLock", &[duration, ("address", Long(7))], &waits("mutex"));
    check_event("jdk.ThreadPark", &[duration, ("timeout", Time(9, "NANOSECONDS"))], &waits("block"));
    check_event("jdk.JavaMonitorWait", &[duration, ("timeout", Time(9, "MILLISECONDS"))], &waits("wait"));
    check_event("jdk.ThreadSleep", &[duration], &waits("sleep"));
    check_event("jdk.VirtualThreadPinned", &[duration], &waits("pinned"));
    for (event, field, kind) in [
        ("jdk.FileRead", "bytesRead", "file_read"),
        ("jdk.FileWrite", "bytesWritten", "file_write"),
        ("jdk.SocketRead", "bytesRead", "socket_read"),
        ("jdk.SocketWrite", "bytesWritten", "socket_write"),
    ] {
        let time = format!("io:{kind}:nanoseconds");
        let bytes = format!("io:{kind}_bytes:bytes");
        check_event(event, &[duration, (field, Long(1000))], &[(&time, 400), (&bytes, 4000)]);
    }
    let force = [("io:file_force:nanoseconds", 400), ("io:file_force_calls:count", 4)];
    check_event("jdk.FileForce", &[duration], &force);
    check_event("jdk.MethodTrace", &[duration], &[("method:calls:count", 4), ("method:duration:nanoseconds", 400)]);

    let memory = |objects: &str, count: i64, size: &str, bytes: i64| {
        let expected = [(format!("memory:{objects}:count"), count), (format!("memory:{size}:bytes"), bytes)];
        expected.map(|(name, total)| (&*name.leak(), total))
    };
    let sizes = [("allocationSize", Long(24)), ("tlabSize", Long(4096))];
    let in_tlab = memory("alloc_in_new_tlab_objects", 4, "alloc_in_new_tlab_bytes", 16384);
    check_event("jdk.ObjectAllocationInNewTLAB", &sizes, &in_tlab);
    let outside = memory("alloc_outside_tlab_objects", 4, "alloc_outside_tlab_bytes", 96);
    check_event("jdk.ObjectAllocationOutsideTLAB", &sizes[..1], &outside);
    let sampled = |count, bytes| memory("alloc_sample_objects", count, "alloc_sample_bytes", bytes);
    check_event("jdk.ObjectAllocationSample", &[("weight", Long(1 << 20))], &sampled(4, 4 << 20));
    let live = |count, bytes| memory("live", count, "live_bytes", bytes);
    check_event("profiler.LiveObject", &sizes[..1], &live(4, 96));
    check_event("jdk.OldObjectSample", &[("objectSize", Long(24))], &live(4, 96));
    check_event(
        "profiler.Malloc",
        &[("address", Long(9)), ("size", Long(100))],
        &memory("malloc_objects", 4, "malloc_bytes", 400),
    );

    // Datadog's weight is the number of objects or samples that an event represents.
    let weighted = |weight| [("size", Long(100)), ("weight", weight)];
    check_event("datadog.ObjectSample", &weighted(Float(2.25)), &sampled(9, 900));
    check_event("datadog.ObjectSample", &weighted(Double(1.5)), &sampled(6, 600));
    check_event("datadog.ObjectSample", &weighted(Float(f32::INFINITY)), &sampled(4, 400));
    check_event("datadog.ObjectSample", &weighted(Long(3)), &sampled(12, 1200));
    check_event("datadog.HeapLiveObject", &weighted(Float(1.5)), &live(6, 600));
    check_event("datadog.ExecutionSample", &[("weight", Long(2))], &[(CPU, 80 * MS)]);
    check_event("datadog.MethodSample", &[("weight", Long(5))], &[(WALL, 200 * MS)]);
    check_event("jdk.JavaExceptionThrow", &[], &[("exceptions:exceptions:count", 4)]);
    check_event("jdk.JavaErrorThrow", &[], &[("exceptions:exceptions:count", 4)]);
}

#[test]
fn each_sample_of_cpu_time_has_its_own_period() {
    let sample = |period: i64| [("stackTrace", STACK), ("samplingPeriod", Value::Time(period, "TICKS"))];
    let chunk = Chunk::default().ticks_per_s(2_000_000_000);
    let chunk = chunk.event("jdk.CPUTimeSample", 10, &sample(20 * MS)).event("jdk.CPUTimeSample", 1, &sample(60 * MS));
    let failed = [("stackTrace", Value::Stack(&[])), ("samplingPeriod", Value::Time(20 * MS, "TICKS"))];
    check(&chunk.clone().event("jdk.CPUTimeSample", 2, &failed).bytes(), &[(CPU, 150 * MS)]);
    // With both samplers enabled, the time must not be counted twice.
    check(&chunk.samples(12, "STATE_RUNNABLE").bytes(), &[(CPU, 130 * MS)]);
}

#[test]
fn datadog_states_two_intervals() {
    let samples =
        |chunk: Chunk, name: &str| chunk.event(name, 10, &[("stackTrace", STACK), ("weight", Value::Long(1))]);
    let chunk = samples(samples(Chunk::default(), "datadog.ExecutionSample"), "datadog.MethodSample");
    let chunk = chunk.setting("datadog.ExecutionSample", "interval", "9000000");
    check(&chunk.setting("datadog.MethodSample", "interval", "50000000").bytes(), &[(CPU, 90 * MS), (WALL, 500 * MS)]);
}

#[test]
fn samples_of_datadog_have_their_spans() {
    let fields = [("stackTrace", STACK), ("spanId", Value::Long(-2)), ("localRootSpanId", Value::Long(7))];
    let chunk = Chunk::default().event("datadog.ExecutionSample", 3, &fields);
    let frame = frames(&series(&chunk.bytes(), None, &source("a"), limits()).unwrap()[0]).remove(0);
    assert_eq!(frame.sample_spans, [(-2_i64).cast_unsigned().swap_bytes()]);
    assert_eq!(frame.sample_traces, [7_u128.to_be_bytes()]);
}

#[test]
fn samples_of_pyroscopes_agent_have_their_trace() {
    let fields = [("stackTrace", STACK), ("traceIdHi", Value::Long(-2)), ("traceIdLo", Value::Long(7))];
    let chunk = Chunk::default().event("jdk.ExecutionSample", 3, &fields);
    let frame = frames(&series(&chunk.bytes(), None, &source("a"), limits()).unwrap()[0]).remove(0);
    assert_eq!(frame.sample_traces, [0xffff_ffff_ffff_fffe_0000_0000_0000_0007_u128.to_be_bytes()]);
}

#[test]
fn an_allocation_ends_in_its_class() {
    let allocate = |chunk: Chunk, class| {
        let fields = [("stackTrace", STACK), ("objectClass", Value::Class(class)), ("weight", Value::Long(8))];
        chunk.event("jdk.ObjectAllocationSample", 1, &fields)
    };
    let classes = ["[J", "[J", "[[Ljava/lang/String;", "shop/Cart"];
    let recording = classes.into_iter().fold(Chunk::default(), allocate).bytes();
    let read = |spy: &str, add_allocated_classes| {
        let source = IngestQueryParams { spy: spy.to_owned(), ..source("a") };
        summary(&series(&recording, None, &source, DecodeLimits { add_allocated_classes, ..limits() }).unwrap()[0])
    };
    for named in [read("unknown", false), read("javaspy", true)] {
        assert_eq!((named.samples, named.totals["memory:alloc_sample_bytes:bytes"]), (3, 32));
        for frame in ["new long[]", "new java.lang.String[][]", "new shop.Cart"] {
            assert!(named.texts.contains(&frame.to_owned()), "{frame}");
            assert!(!flamelake_frame_kinds::package::is_application_code(frame), "{frame}");
        }
    }
    assert_eq!(read("javaspy", false).samples, 1);
}

#[test]
fn a_pool_of_threads_is_one_label_if_the_tenant_wants_it() {
    let sample = |chunk: Chunk, thread| {
        chunk.event(
            EXECUTION,
            1,
            &[
                ("stackTrace", STACK),
                ("state", Value::State("STATE_RUNNABLE")),
                ("sampledThread", Value::Thread(thread)),
            ],
        )
    };
    let recording = ["http-nio-8080-exec-1", "http-nio-8080-exec-27", "GC Thread#0", "main"]
        .into_iter()
        .fold(Chunk::default(), sample)
        .bytes();
    let read = |add_thread_names| {
        summary(&series(&recording, None, &source("a"), DecodeLimits { add_thread_names, ..limits() }).unwrap()[0])
    };
    let named = read(true);
    let plain = read(false);
    assert_eq!((named.samples, plain.samples, named.totals[CPU]), (3, 1, plain.totals[CPU]));
    assert!(
        ["thread_name", "http-nio-8080-exec", "GC Thread", "main"]
            .iter()
            .all(|text| named.texts.contains(&(*text).to_owned()))
    );
}

#[test]
fn names_of_oracles_jdk_9_are_known() {
    let fields = [("stackTrace", STACK), ("tlabSize", Value::Long(4096))];
    let chunk = Chunk::default().oracle().event("jdk.ObjectAllocationInNewTLAB", 4, &fields);
    let summary = only(&chunk.bytes(), &source("a"));
    assert_eq!(summary.totals["memory:alloc_in_new_tlab_bytes:bytes"], 16384);
    assert!(summary.texts.iter().any(|text| text == "shop/Main.work"));
}

#[test]
fn events_without_a_stack_keep_their_value() {
    let alloc = |stack| [("stackTrace", stack), ("weight", Value::Long(1 << 20))];
    let chunk = Chunk::default().event("jdk.ObjectAllocationSample", 3, &alloc(Value::Stack(&[])));
    let summary = only(&chunk.event("jdk.ObjectAllocationSample", 1, &alloc(STACK)).bytes(), &source("a"));
    assert_eq!(
        (summary.totals["memory:alloc_sample_bytes:bytes"], summary.samples, summary.stackless),
        (4 << 20, 2, 1)
    );
}

#[test]
fn equal_stacks_of_many_chunks_are_one() {
    let summary = only(&Chunk::default().samples(3, "STATE_RUNNABLE").bytes().repeat(20), &source("a"));
    assert_eq!((summary.samples, summary.totals[CPU]), (1, 600 * MS));
}

#[test]
fn a_recording_is_filed_when_it_was_made() {
    const HOUR: i64 = 3600 * 1000 * MS;
    let now = |now_ns| IngestQueryParams { from_ns: now_ns, until_ns: now_ns, has_time: false, ..source("a") };
    let time = |source: &IngestQueryParams| {
        let body = Chunk::default().samples(1, "STATE_RUNNABLE").bytes().into();
        let Summary { time_ns, duration_ns, .. } =
            summary(&crate::decode_profile_body(&body, "", None, source, limits()).unwrap().series[0]);
        (time_ns, duration_ns)
    };
    assert_eq!(time(&now(START_NS + HOUR / 2)), (START_NS, DURATION_NS));
    // A recording that is too old or in the future gets the current time.
    assert_eq!(time(&now(START_NS + 2 * HOUR)), (START_NS + 2 * HOUR, DURATION_NS));
    assert_eq!(time(&now(START_NS - 2 * HOUR)), (START_NS - 2 * HOUR, DURATION_NS));
    // If only the end is recent enough, the end is used.
    assert_eq!(time(&now(START_NS + HOUR / 60 * 59 + DURATION_NS / 2)), (START_NS + DURATION_NS, DURATION_NS));
    let said = IngestQueryParams { from_ns: 7, until_ns: 9, ..source("a") };
    assert_eq!(time(&said), (7, 2));
}

#[test]
fn each_chunk_of_a_long_recording_has_its_own_time() {
    const MINUTE: i64 = 60_000 * MS;
    let chunk = |number: i64| {
        let mut bytes = Chunk::default().samples(number as usize + 1, "STATE_RUNNABLE").bytes();
        bytes[32..40].copy_from_slice(&(START_NS + 2 * number * MINUTE).to_be_bytes());
        bytes[40..48].copy_from_slice(&((number + 1) * 1000 * MS).to_be_bytes());
        bytes
    };
    let recording = [chunk(0), chunk(1), chunk(2)].concat();
    // Summarises each profile as its start in minutes after `origin`, its duration in seconds, and
    // its number of samples.
    let stored = |source: &IngestQueryParams, origin: i64| -> Vec<[i64; 3]> {
        let all = series(&recording, None, source, limits()).unwrap();
        let row =
            |one: Summary| [(one.time_ns - origin) / MINUTE, one.duration_ns / 1000 / MS, one.totals[CPU] / 10 / MS];
        all.iter().map(summary).map(row).collect()
    };
    let from_ns = source("a").from_ns;
    let apart = [[0, 1, 1], [2, 2, 2], [4, 3, 3]];
    assert_eq!(stored(&IngestQueryParams { has_time: false, ..source("a") }, START_NS), apart);
    assert_eq!(stored(&IngestQueryParams { until_ns: from_ns + 5 * MINUTE, ..source("a") }, from_ns), apart);
    // The recording becomes one profile if its chunks do not fit into the request's range, or if
    // the request gives only a point in time.
    assert_eq!(stored(&IngestQueryParams { until_ns: from_ns + MINUTE, ..source("a") }, from_ns), [[0, 60, 6]]);
    assert_eq!(stored(&IngestQueryParams { is_now: true, ..source("a") }, from_ns), [[0, 6, 6]]);
}

#[test]
fn complete_chunks_count_where_the_last_is_not() {
    let whole = Chunk::default().samples(3, "STATE_RUNNABLE").bytes();
    let expected = [(CPU, 30 * MS)];
    let told = |recording: &[u8]| super::series(recording, None, &source("a"), limits()).unwrap().skipped;
    let left_out = |bytes: usize| {
        vec![format!(
            "the recording is unfinished: its last {bytes} bytes are not a complete JFR chunk and were skipped"
        )]
    };
    assert!(told(&whole).is_empty());
    for cut in 1..whole.len() {
        let recording = [&whole[..], &whole[..cut]].concat();
        check(&recording, &expected);
        assert_eq!(told(&recording), left_out(cut));
    }
    // The JVM is still recording. The data that the header covers is complete, and the bytes after it are not.
    let open = Chunk::default().samples(2, "STATE_RUNNABLE").open();
    let going_on = [&whole[..], &open, b"\x05events"].concat();
    check(&going_on, &[(CPU, 50 * MS)]);
    assert_eq!((told(&going_on), told(&open)), (left_out(7), Vec::new()));
    let torn = [&open[..68], &[0xff; 8], &open[76..]].concat();
    check(&[whole.clone(), torn.clone()].concat(), &expected);
    assert_eq!(told(&[whole.clone(), torn.clone()].concat()), left_out(torn.len()));
    // async-profiler declares a chunk size of 1 GiB until it finishes the chunk.
    let mut promised = whole.clone();
    promised[8..16].copy_from_slice(&(1_u64 << 30).to_be_bytes());
    check(&[whole, promised].concat(), &expected);
}

#[test]
fn what_is_refused_says_why() {
    let good = recording();
    let refused = |bytes: &[u8]| series(bytes, None, &source("a"), limits()).unwrap_err().to_string();
    assert_eq!(refused(b""), "the JFR recording is empty: it has 0 bytes");
    assert_eq!(refused(&[&[0][..], &good[1..]].concat()), "this is not a JFR recording: it does not start with FLR");
    for cut in 1..good.len() {
        assert!(refused(&good[..cut]).starts_with("the recording is unfinished"), "{cut}");
    }
    let mut old = good.clone();
    old[4..8].copy_from_slice(&[0, 0, 0, 9]);
    assert!(refused(&old).starts_with("this is a JFR recording of version 0.9, as Oracle's JDK 7 and 8 write it"));
    old[4..8].copy_from_slice(&[0, 3, 0, 1]);
    assert_eq!(refused(&old), "JFR version 3.1 is unknown: versions 1 and 2 can be read");
    let more = refused(&[&good[..], b"more"].concat());
    assert_eq!(more, "the JFR recording is broken: a chunk is followed by data that is not a JFR chunk");
}

#[test]
fn an_empty_recording_is_an_answer_to_agents_alone() {
    let idle = Chunk::default().setting(EXECUTION, "interval", "0").bytes();
    assert!(series(&idle, None, &source("a"), limits()).unwrap().is_empty());
    let person = IngestQueryParams { has_time: false, ..source("a") };
    let error = series(&idle, None, &person, limits()).unwrap_err().to_string();
    assert!(error.starts_with("the recording has no samples"), "{error}");
}

/// Uses recordings of real programs, if they are available. The expected totals come from `jfr print`, or from the settings and sample
/// counts.
#[test]
fn real_recordings_say_what_the_tools_of_their_profilers_say() {
    const TOLERANCE: u64 = 1000;
    type Totals<'a> = &'a [(&'a str, i64)];
    let files: &[(&str, Totals<'_>)] = &[
        (
            "jdk17ea",
            &[
                ("mutex:delay:nanoseconds", 3_487_687),
                ("wait:delay:nanoseconds", 853_660_648_023),
                ("memory:alloc_in_new_tlab_bytes:bytes", 20_795_792),
                ("memory:alloc_outside_tlab_bytes:bytes", 661_072),
                ("memory:alloc_sample_bytes:bytes", 26_369_040),
            ],
        ),
        (
            "jdk21",
            &[
                ("mutex:delay:nanoseconds", 65_068_928),
                ("block:delay:nanoseconds", 189_200_166_285),
                ("memory:alloc_sample_bytes:bytes", 5_135_074_896),
            ],
        ),
        (
            "jdk9u0",
            &[
                ("memory:alloc_in_new_tlab_bytes:bytes", 2_843_488),
                ("memory:alloc_outside_tlab_bytes:bytes", 133_808),
                ("io:socket_read:nanoseconds", 9_202_902_250),
                ("io:socket_write_bytes:bytes", 8215),
            ],
        ),
        ("recorded-jdk25-only-cputime", &[(CPU, 2130 * MS), ("memory:alloc_sample_bytes:bytes", 854_928_728)]),
        ("recorded-jdk25-settings-default", &[(CPU, 119 * 20 * MS)]),
        ("jfr-parser-dd-trace-java", &[("block:delay:nanoseconds", 53_239_880_942)]),
        ("jfr-parser-object-allocation-sample", &[("block:delay:nanoseconds", 362_425_381_359)]),
        ("jfr-parser-nativemem", &[("memory:malloc_objects:count", 57), ("memory:malloc_bytes:bytes", 34_861)]),
        ("jfr-parser-wall", &[(CPU, 834 * 10 * MS), (WALL, (834 + 25_412) * 10 * MS)]),
        ("jfr-parser-wall_tick_sample", &[(CPU, 129 * 50 * MS), (WALL, (129 + 2450) * 50 * MS)]),
        ("jfr-parser-async-profiler", &[(CPU, 110 * 10 * MS), (WALL, (2 + 199_549) * 200 * MS)]),
    ];
    for (name, expected) in files {
        let Some(packed) =
            flamelake_testkit::read_shared_test_data_or_skip("jfr", &format!("field/files/jfr/{name}.jfr.gz"))
        else {
            return;
        };
        let recording = flamelake_testkit::profile::gunzip(&packed);
        let series = series(&recording, None, &source("a"), limits()).unwrap();
        let totals: std::collections::BTreeMap<String, i64> =
            series.iter().flat_map(|series| summary(series).totals).collect();
        for (total, expected) in *expected {
            let found = totals.get(*total).copied().unwrap_or_default();
            assert!(found.abs_diff(*expected) < TOLERANCE, "{name}: {total} is {found}, not {expected}: {totals:#?}");
        }
    }
}
