//! Generates the profiles of the demo's services. Values depend only on the time since the demo began, so each run has
//! the same findings.

use std::f64::consts::TAU;
use std::hash::{DefaultHasher, Hash, Hasher as _};

use flamelake_api::google::v1::{Function, Label, Line, Location, Profile, Sample, ValueType};
use flamelake_api::push::v1::RawProfileSeries;
use flamelake_client::push;
use flamelake_frame_kinds::package::package_of;
use flamelake_model::{HOUR_MS, MINUTE_MS};
use prost::Message as _;
use uuid::Uuid;

use super::fleet::{
    COLLECTOR, HEAP, LEAK, LOCKS, Language, OUTLIER, PYTHON_SERVER, REGRESSION, SERVER, SERVICES, SLOW_REQUEST,
    SLOW_SPAN, SLOW_TRACE, Service,
};

const SAMPLE_NS: i64 = 10_000_000;

/// The demo data contains one slow request. This is how long before the start of the demo it occurs, and `SLOW_NS` is its CPU time.
const SLOW_AGO_MS: i64 = 20 * MINUTE_MS;
const SLOW_NS: i64 = 420 * SAMPLE_NS;

/// The contention for a lock begins this long before the start of the demo. Until then, a pod waits at most `UNCONTENDED_SECONDS` per second.
const CONTENDED_AGO_MS: i64 = 40 * MINUTE_MS;
const UNCONTENDED_SECONDS: f64 = 0.01;

/// A stack with the labels of its samples.
type Stack = (String, Vec<(&'static str, &'static str)>);

/// The constant parts of a demo profile: its encoded symbols, and its samples without their values.
#[derive(Debug)]
struct Template {
    symbols: Vec<u8>,
    samples: Vec<Sample>,
}

impl Template {
    fn new([kind, unit, period_type, period_unit]: [&str; 4], stacks: &[Stack]) -> Self {
        let mut profile = Profile {
            string_table: ["", kind, unit, period_type, period_unit].map(str::to_owned).into(),
            sample_type: vec![ValueType { r#type: 1, unit: 2 }],
            period_type: Some(ValueType { r#type: 3, unit: 4 }),
            period: match kind {
                "cpu" => SAMPLE_NS,
                "delay" => 1,
                _ => 512 << 10,
            },
            ..Profile::default()
        };
        let mut known = std::collections::BTreeMap::new();
        let mut locate = |frame: &str| {
            let (name, line) = frame.rsplit_once(':')?;
            Some(*known.entry(frame.to_owned()).or_insert_with(|| {
                let id = profile.location.len() as u64 + 1;
                let at = profile.string_table.len() as i64;
                let package = package_of(name);
                let (file, name) = match name.split_once(' ') {
                    Some((file, name)) => (file.to_owned(), name),
                    None => (format!("{package}/{}.go", package.rsplit('/').next().unwrap_or(package)), name),
                };
                profile.string_table.extend([name.to_owned(), file]);
                profile.function.push(Function { id, name: at, filename: at + 1, ..Function::default() });
                let line = vec![Line { function_id: id, line: line.parse().unwrap_or(0) }];
                profile.location.push(Location { id, line, ..Location::default() });
                id
            }))
        };
        let to_sample = |(frames, _): &Stack| Sample {
            location_id: frames.rsplit(';').filter_map(&mut locate).collect(),
            ..Sample::default()
        };
        let mut samples: Vec<_> = stacks.iter().map(to_sample).collect();
        for (sample, (_, labels)) in samples.iter_mut().zip(stacks) {
            for (name, value) in labels {
                let key = profile.string_table.len() as i64;
                profile.string_table.extend([name, value].map(|text| (*text).to_owned()));
                sample.label.push(Label { key, str: key + 1, ..Label::default() });
            }
        }
        Self { symbols: profile.encode_to_vec(), samples }
    }

    /// Encodes a profile with the given sample values. The encoded symbols are simply prepended, because protobuf
    /// merges concatenated messages.
    fn fill(&self, values: Vec<i64>, at_ms: i64, length_ms: i64) -> Vec<u8> {
        let sample =
            self.samples.iter().zip(values).map(|(sample, value)| Sample { value: vec![value], ..sample.clone() });
        let rest = Profile {
            sample: sample.collect(),
            time_nanos: at_ms * 1_000_000,
            duration_nanos: length_ms * 1_000_000,
            ..Profile::default()
        };
        [&self.symbols[..], &rest.encode_to_vec()].concat()
    }
}

#[derive(Debug)]
pub(super) struct Generator {
    began_ms: i64,
    /// The CPU profile template of each service, in the order of `SERVICES`.
    cpu: Vec<Template>,
    heap: Template,
    locks: Template,
}

/// Lists the call stacks of a demo service, each as `(frames, endpoint, CPU cores)`. `frames` has three parts: the request handler, the
/// function that it calls, and the frames below that function.
fn list_stacks(service: &Service) -> impl Iterator<Item = ([&'static str; 3], &'static str, f64)> {
    let calls = service
        .tasks
        .iter()
        .flat_map(|(endpoint, handler, calls)| calls.iter().map(move |call| (*endpoint, *handler, call)));
    calls.flat_map(|(endpoint, handler, (call, callee, cores))| {
        callee.iter().map(move |(rest, share)| ([handler, *call, *rest], endpoint, cores * share))
    })
}

/// Returns a deterministic pseudo-random number from -1 to 1 for a key.
fn noise(key: impl Hash) -> f64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish() as i64 as f64 / i64::MAX as f64
}

impl Generator {
    pub(super) fn new(began_ms: i64) -> Self {
        let in_request = |frames: &str, labels| (format!("{SERVER};{frames}"), labels);
        let cpu = |service: &Service| {
            let is_go = service.language == Language::Go;
            let server = if is_go { SERVER } else { PYTHON_SERVER };
            let usual = list_stacks(service)
                .map(|(parts, endpoint, _)| (format!("{server};{}", parts.join(";")), vec![("span_name", endpoint)]));
            let mut stacks: Vec<_> = usual.chain(is_go.then(|| (COLLECTOR.to_owned(), Vec::new()))).collect();
            if service.name == "checkout" {
                let labels = vec![("span_name", "GET /cart"), ("trace_id", SLOW_TRACE), ("span_id", SLOW_SPAN)];
                stacks.push(in_request(SLOW_REQUEST, labels));
            }
            Template::new(["cpu", "nanoseconds", "cpu", "nanoseconds"], &stacks)
        };
        let held: Vec<_> =
            HEAP.iter().map(|(stack, _)| *stack).chain([LEAK]).map(|stack| in_request(stack, Vec::new())).collect();
        let locks = LOCKS.map(|(stack, _)| in_request(stack, Vec::new()));
        Self {
            began_ms,
            cpu: SERVICES.iter().map(cpu).collect(),
            heap: Template::new(["inuse_space", "bytes", "space", "bytes"], &held),
            locks: Template::new(["delay", "nanoseconds", "contentions", "count"], &locks),
        }
    }

    pub(super) fn profile_fleet(&self, at_ms: i64, length_ms: i64) -> Vec<RawProfileSeries> {
        let age_ms = at_ms - self.began_ms;
        let mut all = Vec::new();
        let hours = age_ms as f64 / HOUR_MS as f64;
        for (service, cpu) in SERVICES.iter().zip(&self.cpu) {
            for number in 0..service.pods {
                // A rollout replaces a pod every two minutes.
                let release =
                    service.versions.iter().rposition(|(_, ago)| hours + ago >= number as f64 / 30.0).unwrap_or(0);
                let pod = format!("{}-{}{number}", service.name, ["a", "b", "c"][release]);
                let labels = [
                    ("service_name", service.name),
                    ("version", service.versions[release].0),
                    ("pod", &pod),
                    ("env", "demo"),
                ];
                let is_go = service.language == Language::Go;
                let sdk = (!is_go).then_some(("pyroscope_spy", "pyspy"));
                let mut add = |name, profile| {
                    all.push(push::build_push_series(
                        labels.into_iter().chain(sdk).chain([("__name__", name)]),
                        profile,
                        Uuid::new_v4(),
                    ))
                };
                let fault = |call: &str| match call {
                    REGRESSION if release + 1 < service.versions.len() => 0.0,
                    OUTLIER if number == 3 => 12.0,
                    _ => 1.0,
                };
                let mut values: Vec<_> = list_stacks(service)
                    .map(|(stack @ [handler, call, _], _, cores)| {
                        // The load follows a daily cycle, plus a faster wave for each handler and some noise.
                        let waves =
                            0.25 * (TAU * (hours + 7.0) / 24.0).sin() + 0.05 * (hours * (3.0 + noise(handler))).sin();
                        let load = 1.0
                            + waves
                            + 0.04 * noise((handler, age_ms))
                            + 0.03 * noise((handler, &pod, age_ms))
                            + 0.02 * noise(&pod);
                        let samples = cores * fault(call) * load * (length_ms * 1_000_000 / SAMPLE_NS) as f64;
                        (samples + 1.7 * samples.sqrt() * noise((stack, &pod, age_ms))) as i64 * SAMPLE_NS
                    })
                    .collect();
                // Append the CPU time of the garbage collector as the next sample value. The values must be in the order of the template's
                // stacks, where the garbage collector follows the request handlers.
                values.extend(is_go.then(|| values[0] / SAMPLE_NS / 7 * SAMPLE_NS));
                if service.name == "checkout" {
                    values.extend((number == 1 && age_ms == -SLOW_AGO_MS).then_some(SLOW_NS));
                    let most = if age_ms >= -CONTENDED_AGO_MS { f64::MAX } else { UNCONTENDED_SECONDS };
                    let waits =
                        LOCKS.map(|(stack, seconds)| seconds.min(most) * (1.0 + 0.15 * noise((stack, &pod, age_ms))));
                    let waits = waits.map(|seconds| (seconds * 1e6) as i64 * length_ms);
                    add("mutex", self.locks.fill(waits.into(), at_ms, length_ms));
                }
                add("process_cpu", cpu.fill(values, at_ms, length_ms));
                if is_go && age_ms % (10 * MINUTE_MS) == 0 {
                    // Each leaking pod runs out of memory and restarts after 30 hours.
                    let leaked = if service.name == "sessions" {
                        60.0 * (hours + 16.0 + 5.0 * number as f64).rem_euclid(30.0)
                    } else {
                        0.0
                    };
                    let held = HEAP.iter().map(|(stack, mib)| mib * (1.0 + 0.05 * noise((stack, &pod, age_ms))));
                    let held = held.chain([leaked]).map(|mib| (mib * f64::from(1 << 20)) as i64);
                    add("memory", self.heap.fill(held.collect(), at_ms, 0));
                }
            }
        }
        all
    }
}
