//! Generates the profiles that `testdata/answers/fleet.json` describes. They are the same on every run and every date.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, bail};
use flamelake_api::google::v1::Profile;
use flamelake_api::push::v1::PushRequest;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, push_request};
use flamelake_testkit::ProfileBuilder;
use prost::Message as _;
use serde::Deserialize;

use super::answers_folder;

const MINUTE_MS: i64 = 60_000;
const WEEK_MS: i64 = 7 * 24 * 60 * MINUTE_MS;

/// The content of `fleet.json`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Description {
    seed: u64,
    /// The time from which the minutes of groups are counted, in Unix milliseconds.
    origin_ms: i64,
    /// The minute at which the second half of the profiles begins.
    second_half_minute: i64,
    /// The source file of the functions whose names begin with a key. The longest key wins.
    files: BTreeMap<String, String>,
    programs: BTreeMap<String, Vec<Stack>>,
    groups: Vec<Group>,
}

/// A call stack of a program.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Stack {
    /// The stack frames, in the syntax of [`ProfileBuilder`].
    stack: String,
    /// The usual number of samples in a profile.
    cost: i64,
    /// The largest random addition to `cost`. Stacks without noise make ties.
    #[serde(default)]
    noise: u64,
    /// The addition to `cost` per hour.
    #[serde(default)]
    growth: i64,
    /// Repeats the stack. Each copy has its number in place of `#`, and the last digit of that number in place of `%`.
    copies: Option<u64>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    /// If set, every profile whose number is a multiple of this one has a span id and a trace id on the stack.
    traced_every: Option<u64>,
}

/// Pods that run the same program, and push profiles of one kind.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Group {
    tenant: String,
    kind: String,
    program: String,
    labels: BTreeMap<String, String>,
    pods: Vec<String>,
    /// The start and the end of the profiles, in minutes. The end is excluded.
    minutes: [i64; 2],
    every_s: i64,
    duration_s: i64,
    /// The percentage of their usual cost that stacks have if they contain a key. 0 removes them.
    #[serde(default)]
    percent: BTreeMap<String, i64>,
    #[serde(default)]
    lost_percent: u64,
}

/// One of the two parts in which the profiles are pushed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Half {
    First,
    Second,
}

/// The profiles of one pod and one kind that are pushed together.
struct Batch {
    tenant: String,
    half: Half,
    request: PushRequest,
}

/// All profiles, ready to be pushed.
pub(super) struct Fleet {
    batches: Vec<Batch>,
    weeks: BTreeSet<(String, i64)>,
}

impl Fleet {
    pub(super) fn generate() -> anyhow::Result<Self> {
        let text = std::fs::read_to_string(answers_folder().join("fleet.json"))?;
        let description: Description = serde_json::from_str(&text).context("read fleet.json")?;
        let mut fleet = Self { batches: Vec::new(), weeks: BTreeSet::new() };
        for (group_number, group) in (0..).zip(&description.groups) {
            for (pod_number, pod) in (0..).zip(&group.pods) {
                fleet.add_pod(&description, group, pod, group_number * 100 + pod_number)?;
            }
        }
        Ok(fleet)
    }

    fn add_pod(&mut self, description: &Description, group: &Group, pod: &str, process: u64) -> anyhow::Result<()> {
        let random = &mut Random(description.seed << 32 | process);
        let [from_ms, until_ms] = group.minutes.map(|minute| description.origin_ms + minute * MINUTE_MS);
        let second_half_ms = description.origin_ms + description.second_half_minute * MINUTE_MS;
        let every_ms = group.every_s * 1000;
        let first_ms = from_ms + random.below(every_ms as u64) as i64;
        let (name, empty) = start_profile(&group.kind)?;
        let mut profiles = Vec::new();
        for (number, time_ms) in (0..).zip((first_ms..until_ms).step_by(every_ms as usize)) {
            if random.below(100) < group.lost_percent {
                continue;
            }
            let timed = empty.clone().time_ns(time_ms * 1_000_000).duration_ns(group.duration_s * 1_000_000_000);
            let profile = add_samples(timed, description, group, number, random)?;
            // Some early profiles arrive late, so that the two halves overlap in time.
            let half = if time_ms < second_half_ms && number % 16 != 7 { Half::First } else { Half::Second };
            let id = format!("00000000-0000-4000-8000-{process:06}{number:06}");
            profiles.push((half, add_sources(profile, &description.files)?, id));
            self.weeks.insert((group.tenant.clone(), time_ms / WEEK_MS));
        }
        let mut labels = vec![("__name__", name), ("pod", pod)];
        labels.extend(group.labels.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        for half in [Half::First, Half::Second] {
            let own = profiles.iter().filter(|profile| profile.0 == half);
            let own: Vec<_> = own.map(|(_, bytes, id)| (bytes.clone(), id.as_str())).collect();
            if !own.is_empty() {
                self.batches.push(Batch { tenant: group.tenant.clone(), half, request: push_request(&labels, own) });
            }
        }
        Ok(())
    }

    pub(super) async fn push(&self, client: &Client, half: Half) -> anyhow::Result<()> {
        for batch in self.batches.iter().filter(|batch| batch.half == half) {
            push(&client.clone().with_tenant(&batch.tenant), &batch.request).await??;
        }
        Ok(())
    }

    /// The number of weeks with profiles, added up over all tenants.
    pub(super) fn week_count(&self) -> usize {
        self.weeks.len()
    }
}

/// Returns the label `__name__` of a kind of profile, and such a profile without samples.
fn start_profile(kind: &str) -> anyhow::Result<(&'static str, ProfileBuilder)> {
    let typed =
        |sample_type, unit, period| ProfileBuilder::new(&[(sample_type, unit)]).period(sample_type, unit, period);
    Ok(match kind {
        "cpu" => ("process_cpu", ProfileBuilder::cpu()),
        "native" => ("process_cpu", ProfileBuilder::cpu().add_binary_mapping("/bin/proxy", "", 0x1000, 0x9000, false)),
        "wall" => ("wall", typed("wall", "nanoseconds", 10_000_000)),
        "goroutines" => ("goroutine", typed("goroutine", "count", 1)),
        "memory" => {
            let types = [("alloc_space", "bytes"), ("inuse_space", "bytes")];
            ("memory", ProfileBuilder::new(&types).period("space", "bytes", 524_288))
        }
        _ => bail!("fleet.json has the unknown kind `{kind}`"),
    })
}

/// Converts a number of samples into the values of the sample types of [`start_profile`].
fn sample_values(kind: &str, cost: i64) -> Vec<i64> {
    match kind {
        "goroutines" => vec![cost],
        "memory" => vec![cost << 18, cost << 20],
        _ => vec![cost * 10_000_000],
    }
}

/// Adds the samples of the profile that a pod of `group` pushes after `number` earlier ones.
fn add_samples(
    mut profile: ProfileBuilder,
    description: &Description,
    group: &Group,
    number: u64,
    random: &mut Random,
) -> anyhow::Result<ProfileBuilder> {
    let program = description.programs.get(&group.program).with_context(|| format!("no program {}", group.program))?;
    for (stack_number, stack) in (1..).zip(program) {
        let changed = group.percent.iter().find(|(part, _)| stack.stack.contains(*part));
        let percent = changed.map_or(100, |(_, percent)| *percent);
        let grown = stack.cost + stack.growth * number as i64 * group.every_s / 3600;
        for copy in 0..stack.copies.unwrap_or(1) {
            let cost = (grown + random.below(stack.noise + 1) as i64) * percent / 100;
            if cost == 0 {
                continue;
            }
            let frames = stack.stack.replace('#', &copy.to_string()).replace('%', &(copy % 10).to_string());
            profile = profile.add_sample_with_labels(&frames, &sample_values(&group.kind, cost), |sample| {
                for (name, value) in &stack.labels {
                    sample.label(name, value);
                }
                // Profiles with the same number share a trace, also in different services.
                if stack.traced_every.is_some_and(|every| number.is_multiple_of(every)) {
                    sample.label("span_id", &format!("5a{number:07}{stack_number:07}"));
                    sample.label("trace_id", &format!("7ace{number:028}"));
                }
            });
        }
    }
    Ok(profile)
}

/// Encodes a profile, after giving each function a source file and a first line.
fn add_sources(profile: ProfileBuilder, files: &BTreeMap<String, String>) -> anyhow::Result<Vec<u8>> {
    let mut profile = Profile::decode(profile.encode_uncompressed().as_slice())?;
    for function in &mut profile.function {
        let name = &profile.string_table[function.name as usize];
        let file = files.iter().rev().find(|(prefix, _)| name.starts_with(prefix.as_str()));
        let file = file.map(|(_, file)| file.clone()).unwrap_or_default();
        function.filename = profile.string_table.len() as i64;
        function.start_line = 1;
        profile.string_table.push(file);
    }
    Ok(profile.encode_to_vec())
}

/// The generator SplitMix64. The generators of `rand` may change with its version, which would change all recorded answers.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }
}
