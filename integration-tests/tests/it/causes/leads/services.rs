//! Made-up services with pods, earlier days and sampling noise.

use std::collections::BTreeMap;

use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, push_request};
use flamelake_testkit::ProfileBuilder;
use rand::RngExt as _;
use rand::rngs::StdRng;

pub(super) const SERVE: &str = "net/http.(*conn).serve;net/http.HandlerFunc.ServeHTTP";
/// The usual stacks of a request, with their shares of the CPU time.
const MIX: [(&str, f64); 9] = [
    ("main.listOrders;encoding/json.Marshal", 0.2),
    ("main.listOrders;database/sql.(*Rows).Scan", 0.15),
    ("main.checkout;main.price", 0.1),
    ("main.checkout;main.price;sort.Slice", 0.05),
    ("main.checkout;main.save;syscall.write", 0.15),
    ("main.search;strings.Index", 0.1),
    ("main.search;main.rank", 0.1),
    ("main.search;runtime.mallocgc", 0.05),
    ("main.auth;crypto/sha256.block", 0.1),
];
/// The profiles of each day begin this many minutes before the end of the range.
const FIRST_MINUTE: i64 = -100;
const PROFILE_SECONDS: i64 = 30;

/// The place and time of one profile. `minute` is 0 at the end of the range, and `day` is 1 for yesterday.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    pub(super) pod: usize,
    pub(super) day: i64,
    pub(super) minute: f64,
}

impl Moment {
    /// Whether this is today, at most `minutes` before the end of the range.
    pub(super) fn is_in_last(self, minutes: f64) -> bool {
        self.day == 0 && self.minute >= -minutes
    }
}

/// What one pod does during one profile.
#[derive(Clone, Default)]
pub(super) struct Activity {
    /// The cores that the usual mix of requests takes.
    cores: f64,
    /// Further stacks with their cores.
    extra: Vec<(String, f64)>,
    version: &'static str,
    /// Whether the pod sends its wall clock with idle time in place of CPU time, as the SDK for Node.js does.
    is_node: bool,
    /// The stacks of other kinds of profile, with their bytes or their seconds per second.
    others: Vec<(&'static str, String, f64)>,
}

/// Returns the activity of a pod that serves the usual mix of requests.
pub(super) fn serve(cores: f64) -> Activity {
    Activity { cores, version: "1.0", ..Activity::default() }
}

impl Activity {
    pub(super) fn with(mut self, stack: &str, cores: f64) -> Self {
        self.extra.push((stack.to_owned(), cores));
        self
    }

    /// Adds a stack to the profile of `kind`, which is `block` or `inuse_space`.
    pub(super) fn with_other(mut self, kind: &'static str, stack: &str, value: f64) -> Self {
        self.others.push((kind, stack.to_owned(), value));
        self
    }

    pub(super) fn in_version(self, version: &'static str) -> Self {
        Self { version, ..self }
    }

    pub(super) fn on_node(self) -> Self {
        let busy = self.cores + self.extra.iter().map(|(_, cores)| cores).sum::<f64>();
        Self { is_node: true, ..self.with(":(idle):0", 1.0 - busy) }
    }

    fn to_cpu_profile(&self, random: &mut StdRng) -> ProfileBuilder {
        let load = self.cores * random.random_range(0.85..1.15);
        let usual = MIX.map(|(stack, share)| (format!("{SERVE};{stack}"), share * load));
        let mut profile = match self.is_node {
            true => ProfileBuilder::new(&[("wall", "nanoseconds")]).period("wall", "nanoseconds", 10_000_000),
            false => ProfileBuilder::cpu(),
        };
        for (stack, cores) in usual.iter().chain(&self.extra) {
            let mean = cores * 100.0 * PROFILE_SECONDS as f64;
            // The sum of three even draws from -1 to 1 has a standard deviation of 1.
            let noise: f64 = (0..3).map(|_| random.random_range(-1.0..1.0)).sum();
            let samples = (mean + noise * mean.sqrt()).round() as i64;
            if samples > 0 {
                profile = profile.add_sample(stack, &[samples * 10_000_000]);
            }
        }
        profile
    }

    /// Returns the name of each profile of this activity, with the profile.
    fn to_profiles(&self, random: &mut StdRng) -> Vec<(&'static str, ProfileBuilder)> {
        let mut profiles = vec![(if self.is_node { "wall" } else { "process_cpu" }, self.to_cpu_profile(random))];
        for same in self.others.chunk_by(|left, right| left.0 == right.0) {
            let (name, mut profile, scale) = match same[0].0 {
                "inuse_space" => {
                    ("memory", ProfileBuilder::new(&[("inuse_space", "bytes")]).period("space", "bytes", 1), 1.0)
                }
                name => {
                    (name, ProfileBuilder::new(&[("delay", "nanoseconds")]).period("contentions", "count", 1), 30e9)
                }
            };
            for (_, stack, value) in same {
                profile = profile.add_sample(stack, &[(value * scale * random.random_range(0.95..1.05)) as i64]);
            }
            profiles.push((name, profile));
        }
        profiles
    }
}

/// A kind of service. `activity` returns `None` while a pod does not run.
pub(super) struct Story {
    pub(super) name: &'static str,
    pub(super) pods: usize,
    pub(super) earlier_days: i64,
    pub(super) activity: Box<dyn Fn(Moment) -> Option<Activity>>,
}

pub(super) fn story(
    name: &'static str,
    pods: usize,
    earlier_days: i64,
    activity: impl Fn(Moment) -> Option<Activity> + 'static,
) -> Story {
    Story { name, pods, earlier_days, activity: Box::new(activity) }
}

impl Story {
    /// Pushes all profiles of the story as `service`. Today's end at `end_s`, in Unix seconds.
    pub(super) async fn push(
        &self,
        client: &Client,
        service: &str,
        end_s: i64,
        random: &mut StdRng,
    ) -> anyhow::Result<()> {
        for pod in 0..self.pods {
            let mut series = BTreeMap::<_, Vec<_>>::new();
            for (day, second) in
                (0..=self.earlier_days).flat_map(|day| (FIRST_MINUTE * 2..0).map(move |at| (day, at * PROFILE_SECONDS)))
            {
                let Some(activity) = (self.activity)(Moment { pod, day, minute: second as f64 / 60.0 }) else {
                    continue;
                };
                for (name, profile) in activity.to_profiles(random) {
                    let profile = profile
                        .time_ns((end_s - day * 86_400 + second) * 1_000_000_000)
                        .duration_ns(PROFILE_SECONDS * 1_000_000_000);
                    series.entry((name, activity.version)).or_default().push((profile.encode_uncompressed(), ""));
                }
            }
            for ((name, version), profiles) in series {
                let pod = format!("pod-{pod}");
                let labels = [
                    ("__name__", name),
                    ("__delta__", "false"),
                    ("service_name", service),
                    ("pod", &pod),
                    ("version", version),
                    ("pyroscope_spy", if name == "wall" { "nodespy" } else { "gospy" }),
                ];
                for some in profiles.chunks(200) {
                    push(client, &push_request(&labels, some.to_vec())).await??;
                }
            }
        }
        Ok(())
    }
}
