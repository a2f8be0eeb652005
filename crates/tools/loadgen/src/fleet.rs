//! Generates the load: four kinds of series from two services. Each pod sends a profile every 15 s, up to the present.

use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use flamelake_api::push::v1::{PushRequest, RawProfileSeries, RawSample};
use flamelake_api::types::v1::LabelPair;
use flamelake_testkit::ProfileBuilder;
use flamelake_testkit::profile::{at_time, gunzip, gzip};
use prost::Message as _;

/// Maximum number of pods per shape.
const PODS_MAX: usize = 100;
pub(crate) const HOUR_NS: i64 = 3_600_000_000_000;
/// How often each pod sends a profile.
const INTERVAL_NS: i64 = 15_000_000_000;

/// One kind of profile from one service.
#[derive(Clone, Copy, Debug)]
struct Shape {
    /// The name of the corpus file, without `.pb.gz`.
    file: &'static str,
    /// The number of profiles at scale 1.
    profiles: usize,
    service: &'static str,
    name: &'static str,
}

const SHAPES: [Shape; 4] = [
    Shape { file: "go-cpu-small", profiles: 2000, service: "checkout", name: "process_cpu" },
    Shape { file: "go-heap-medium", profiles: 200, service: "checkout", name: "memory" },
    Shape { file: "java-cpu", profiles: 400, service: "billing", name: "process_cpu" },
    Shape { file: "go-heap-small", profiles: 200, service: "billing", name: "memory" },
];

impl Shape {
    /// The number of pods per service.
    fn pods(&self, load: &Load) -> usize {
        (self.profiles * load.scale / 4).clamp(1, PODS_MAX).div_ceil(load.copies())
    }
}

/// Encoded requests in the order they are pushed.
#[derive(Debug)]
pub(crate) struct Requests(Vec<Vec<u8>>);

impl Requests {
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.iter().map(Vec::len).sum()
    }

    pub(crate) fn into_vec(self) -> Vec<Vec<u8>> {
        self.0
    }
}

/// Nanoseconds since the epoch.
#[allow(clippy::disallowed_methods, reason = "a tool outside of the server")]
pub(crate) fn now_ns() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_nanos()).unwrap_or(i64::MAX)
}

/// How many profiles are sent, and how they are spread over services and time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// A multiplier for the standard load of 2,800 profiles.
    pub(crate) scale: usize,
    /// The number of services, which should be even. The first two are `checkout` and `billing`; the others add a number to these names.
    pub(crate) services: usize,
    /// If set, the profiles are spread evenly over this many hours. Otherwise each pod sends one every 15 s.
    pub(crate) hours: Option<u32>,
}

impl Load {
    /// The time range that covers all profiles, in milliseconds.
    pub(crate) fn range_ms(&self, now_ns: i64) -> (i64, i64) {
        let rounds = |shape: &Shape| (shape.profiles * self.scale).div_ceil(shape.pods(self) * self.copies());
        let longest = SHAPES.iter().map(rounds).max().unwrap_or(1);
        let span_ns = self.span_ns().unwrap_or((longest as i64 + 1) * INTERVAL_NS);
        ((now_ns - span_ns) / 1_000_000, now_ns / 1_000_000)
    }

    /// The number of services per shape.
    fn copies(&self) -> usize {
        (self.services / 2).max(1)
    }

    fn span_ns(&self) -> Option<i64> {
        self.hours.map(|hours| i64::from(hours) * HOUR_NS)
    }
}

/// The name of a pod that is part of every load.
pub(crate) const POD: &str = "checkout-process-cpu-0";

/// Encodes all requests of a load, sorted by time. Compressing them is slow, so it is done before the measurement starts.
pub(crate) fn requests(load: &Load, now_ns: i64) -> anyhow::Result<Requests> {
    let copies = load.copies();
    let mut jobs = Vec::new();
    for shape in SHAPES {
        let plain = Arc::new(profile(shape));
        let (pods, count) = (shape.pods(load), shape.profiles * load.scale);
        let senders = pods * copies;
        let rounds = count.div_ceil(senders);
        for at in 0..count {
            let (copy, pod, round) = (at % copies, at / copies % pods, at / senders);
            // Stagger the pods, so that they do not send in the same nanosecond.
            let since_ns = match load.span_ns() {
                Some(span_ns) => span_ns / count as i64 * (count - at) as i64,
                None => (rounds - round) as i64 * INTERVAL_NS - (at % senders) as i64 * 1_000_003,
            };
            jobs.push((now_ns - since_ns, shape, Sender { copy, pod }, Arc::clone(&plain)));
        }
    }
    jobs.sort_by_key(|(time_ns, ..)| *time_ns);
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let encoded: Vec<Vec<u8>> = std::thread::scope(|scope| {
        let chunks = jobs.chunks(jobs.len().div_ceil(threads).max(1));
        let workers: Vec<_> = chunks
            .map(|chunk| {
                scope.spawn(move || {
                    chunk.iter().map(|(t, s, from, plain)| encode(s, *from, *t, plain)).collect::<Vec<_>>()
                })
            })
            .collect();
        workers
            .into_iter()
            .map(|worker| worker.join().ok().context("a thread that zips profiles panicked"))
            .collect::<anyhow::Result<Vec<_>>>()
    })?
    .concat();
    Ok(Requests(encoded))
}

/// Identifies a pod within a shape: the index of its service, and its index in that service.
#[derive(Clone, Copy, Debug)]
struct Sender {
    copy: usize,
    pod: usize,
}

fn encode(shape: &Shape, Sender { copy, pod }: Sender, time_ns: i64, plain: &[u8]) -> Vec<u8> {
    let service = if copy == 0 { shape.service.to_owned() } else { format!("{}-{copy}", shape.service) };
    let kind = shape.name.replace('_', "-");
    let labels = [
        ("__name__", shape.name.to_owned()),
        ("pod", format!("{service}-{kind}-{pod}")),
        ("service_name", service),
        ("namespace", "shop".to_owned()),
        ("region", if pod.is_multiple_of(2) { "eu" } else { "us" }.to_owned()),
        ("version", "1.2.3".to_owned()),
    ];
    let labels = labels.into_iter().map(|(name, value)| LabelPair { name: name.to_owned(), value }).collect();
    let raw_profile = gzip(&at_time(plain, time_ns), 1).into();
    let samples = vec![RawSample { raw_profile, id: String::new() }];
    PushRequest { series: vec![RawProfileSeries { labels, samples, annotations: Vec::new() }] }.encode_to_vec()
}

/// Loads the shape's profile from the corpus, or generates one of about the same size if the corpus is missing.
fn profile(shape: Shape) -> Vec<u8> {
    match flamelake_testkit::shared_file(shape.file, &format!("corpus/pprof/{}.pb.gz", shape.file)) {
        Some(bytes) => gunzip(&bytes),
        None => synthetic(shape.name == "memory"),
    }
}

/// Generates a tree of 12 levels with shared prefixes, which resembles the profile of a busy service.
fn synthetic(heap: bool) -> Vec<u8> {
    let (builder, columns, stacks) =
        if heap { (ProfileBuilder::heap(), 4, 2000) } else { (ProfileBuilder::cpu(), 1, 600) };
    (0..stacks)
        .fold(builder, |builder, number: u64| {
            let frames: Vec<String> =
                (0..12).map(|depth| format!("pkg/level{depth}.function{}", number >> (11 - depth).min(10))).collect();
            builder.stack(&frames.join(";"), &vec![1 + (number % 97) as i64; columns])
        })
        .plain()
}
