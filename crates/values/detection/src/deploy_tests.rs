//! Tests the background check and comparisons together, on recordings of a service under a constant load (`testdata/verdicts/library.go`).
#![expect(clippy::print_stdout, reason = "observed rates are worth a line")]

use std::collections::BTreeMap;
use std::sync::LazyLock;

use flamelake_call_tree::tree::{InputTreeNode, Tree};
use flamelake_comparison::compare::{
    Comparison, ComparisonParameters, ComparisonRowScope, ComparisonSideCosts, ComparisonTable, ProcessCost,
    ProfileComparisonOptions, TIME_SLICES_MAX, compare_profile_sets,
};
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, TimeRange};
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod};
use flamelake_testkit::recorded_runs::{read_recording, to_trees};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::watch::{
    MeasuredResource, ProcessCostInInterval, ProcessUsageHistory, ProfileSelection, Regression, RegressionSearch,
    ServiceUsageHistory, USAGE_HISTORY_STEP_MS,
};

const PROFILES_PER_MINUTE: usize = 4;
const PROFILE_MS: i64 = 15_000;
/// Each version was recorded for this long.
const MINUTES: usize = 12;
const PROFILES: usize = MINUTES * PROFILES_PER_MINUTE;
/// Each planted fault, with the function that has it and the library function that explains it.
const FAULTS: [(&str, &str, &str); 3] = [
    ("regexp", "main.toAnchor", "regexp.MustCompile"),
    ("buffer", "main.traceRequest", "runtime.makeslice"),
    ("append", "main.copyBooks", "runtime.growslice"),
];

/// The profiles of both pods for each fault.
static RECORDINGS: LazyLock<BTreeMap<&str, [Vec<Tree>; 2]>> = LazyLock::new(|| {
    let read = |fault: &'static str| {
        (fault, [0, 1].map(|pod| to_trees(&read_recording(&format!("verdicts/library-{fault}-{pod}")))))
    };
    ["none", "regexp", "buffer", "append"].map(read).into()
});

struct RecordedProfile {
    labels: Labels,
    at_ms: i64,
    stacks: &'static Tree,
}

/// A simulated deployment: version 1 runs without a fault, and is followed by version 2.
struct Deploy {
    profiles: Vec<RecordedProfile>,
    /// The factor by which the duration of each profile is stretched. The number of samples stays the same.
    stretch: i64,
    /// The number of profiles that each profile represents in the background check, as if the agents sampled them. It makes the
    /// service that much larger.
    weight: f64,
}

impl Deploy {
    /// Builds a deployment in which each version runs for its number of `minutes`. The seed chooses which part of the
    /// recording is used.
    fn cut(fault: &str, minutes: [usize; 2], stretch: i64, seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let lengths = minutes.map(|minutes| minutes * PROFILES_PER_MINUTE);
        let mut profiles = Vec::new();
        for (side, recording) in ["none", fault].into_iter().enumerate() {
            // The recording without a fault is twice as long, so its second half serves as version 2.
            let half = if side == 1 && fault == "none" { PROFILES } else { 0 };
            let first = half + random.random_range(0..=PROFILES - lengths[side]);
            for (pod, runs) in RECORDINGS[recording].iter().enumerate() {
                let version = (side + 1).to_string();
                let labels = Labels::from_pairs([("pod", &*format!("{version}-{pod}")), ("version", &version)]);
                for (number, stacks) in runs[first..first + lengths[side]].iter().enumerate() {
                    let at_ms = (side * lengths[0] + number) as i64 * PROFILE_MS * stretch;
                    profiles.push(RecordedProfile { labels: labels.clone(), at_ms, stacks });
                }
            }
        }
        Self { profiles, stretch, weight: 1.0 }
    }

    fn profile_ms(&self) -> i64 {
        PROFILE_MS * self.stretch
    }

    fn sum(&self, profile: &RecordedProfile) -> f64 {
        (profile.stacks.total() * self.stretch) as f64
    }

    fn select(&self, part: &ProfileSelection) -> Vec<&RecordedProfile> {
        let is_in_span = |profile: &RecordedProfile| (part.span.from_ms..part.span.until_ms).contains(&profile.at_ms);
        self.profiles.iter().filter(|it| is_in_span(it) && part.selector.matches(&it.labels)).collect()
    }

    fn merge(&self, profiles: &[&RecordedProfile]) -> Tree {
        let mut tree = Tree::new();
        for profile in profiles {
            tree.merge(profile.stacks);
        }
        if self.stretch == 1 {
            return tree;
        }
        let mut stretched = Tree::new();
        stretched.merge_nodes((1..).zip(tree.iter()).map(|(id, (parent, name, value))| InputTreeNode {
            id,
            parent,
            name,
            self_value: value * self.stretch,
        }));
        stretched
    }

    fn select_version(version: &str) -> ProfileSelection {
        ProfileSelection::new(Selector::all().with_equal("version", version), TimeRange::half_open(0, i64::MAX))
    }

    fn compare_versions(&self) -> Comparison {
        self.compare(&["1", "2"].map(Self::select_version))
    }

    /// Reads both sides as the querier does.
    fn compare(&self, parts: &[ProfileSelection; 2]) -> Comparison {
        let setup = ComparisonParameters {
            unit: "nanoseconds".to_owned(),
            has_two_selections: true,
            cost: Some(MeasuredResource::Cpu),
            history_seconds: Some(0.0),
            ..ComparisonParameters::default()
        };
        let selected = parts.each_ref().map(|part| self.select(part));
        let trees = selected.each_ref().map(|profiles| vec![(self.merge(profiles).into(), 1.0)]);
        let mut table = ComparisonTable::new(&trees[0], &trees[1], setup.typical_value_per_sample());
        for (side, profiles) in selected.iter().enumerate() {
            let mut by_time = profiles.clone();
            by_time.sort_by_key(|profile| profile.at_ms);
            for slice in by_time.chunks(2 * (profiles.len() / 2).div_ceil(TIME_SLICES_MAX)) {
                table.add_row(
                    ComparisonRowScope::Slice(side),
                    &[self.merge(slice).into()],
                    slice.len() as i64 * self.profile_ms(),
                );
            }
            for pod in profiles.chunk_by(|left, right| left.labels == right.labels) {
                table.add_row(ComparisonRowScope::Process(side), &[self.merge(pod).into()], 0);
            }
        }
        let sides = [0, 1].map(|side| self.observe(side, &selected[side]));
        compare_profile_sets(sides.each_ref(), &table, &setup, &ProfileComparisonOptions::default())
    }

    fn observe(&self, side: usize, profiles: &[&RecordedProfile]) -> ComparisonSideCosts {
        let to_process = |(pod, own): (usize, &[&RecordedProfile])| {
            let levels: Vec<_> = own.iter().map(|profile| self.sum(profile)).collect();
            let sum = levels.iter().sum();
            ProcessCost { fingerprint: (2 * side + pod) as u64, cost: sum, sum, levels }
        };
        let pods = profiles.chunk_by(|left, right| left.labels == right.labels);
        let processes: Vec<_> = pods.enumerate().map(to_process).collect();
        let sum: f64 = processes.iter().map(|process| process.sum).sum();
        let seconds = (profiles.len() as i64 / 2 * self.profile_ms()) as f64 / 1000.0;
        let reading = AggregatedProfileValue {
            sum: sum as i64,
            profiles: profiles.len() as u64,
            seconds,
            processes: 2.0,
            measure: AggregationMethod::Rate,
            value_unit: "cores".to_owned(),
            per_process: sum / 1e9 / seconds / 2.0,
            together: sum / 1e9 / seconds,
            ..AggregatedProfileValue::default()
        };
        ComparisonSideCosts { reading: Some(reading), processes, ..ComparisonSideCosts::default() }
    }

    fn to_point(&self, cell: &[RecordedProfile]) -> ProcessCostInInterval {
        let span = TimeRange::half_open(cell[0].at_ms, cell[cell.len() - 1].at_ms + self.profile_ms());
        let sum: f64 = cell.iter().map(|profile| self.sum(profile)).sum();
        ProcessCostInInterval {
            span,
            pushes: cell.len() as u64,
            value: self.weight * sum * 1000.0 / span.length_ms() as f64,
        }
    }

    fn watch(&self) -> Vec<Regression> {
        let to_process = |own: &[RecordedProfile]| {
            let cells =
                own.chunk_by(|left, right| left.at_ms / USAGE_HISTORY_STEP_MS == right.at_ms / USAGE_HISTORY_STEP_MS);
            ProcessUsageHistory {
                labels: own[0].labels.clone(),
                points: cells.map(|cell| self.to_point(cell)).collect(),
            }
        };
        let processes = self.profiles.chunk_by(|left, right| left.labels == right.labels).map(to_process).collect();
        let fleet = ServiceUsageHistory::new(Selector::all(), processes, &["version".to_owned()]);
        let mut search = RegressionSearch {
            subject: MeasuredResource::Cpu,
            span: fleet.span().unwrap(),
            due: vec![("2".to_owned(), String::new())],
            may_wait: false,
            requests: Vec::new(),
            regressions: Vec::new(),
            rollouts: Vec::new(),
        };
        // An empty tree for own code makes the search guess own code from function names.
        search.scan_service(&fleet, &|part| {
            if part.is_own_only { Tree::new() } else { self.merge(&self.select(part)) }
        });
        search.regressions
    }
}

#[test]
fn under_a_constant_load_the_stated_work_includes_zero() {
    // Excerpts of one recording overlap and are not independent, so the error rate is checked over all recordings
    // together.
    let mut stated = 0;
    let mut wrong = Vec::new();
    for fault in ["none", "regexp", "buffer", "append"] {
        for minutes in 1..=MINUTES {
            for seed in 0..flamelake_testkit::test_iteration_count(4, 20) {
                let baseline_minutes = if seed % 2 == 0 { MINUTES } else { minutes };
                let found = Deploy::cut(fault, [baseline_minutes, minutes], 1, seed).compare_versions();
                let Some(work) = found.work else { continue };
                stated += 1;
                if !(work.low..=work.high).contains(&0.0) {
                    wrong.push(format!("{fault}, {minutes} minutes, seed {seed}: {work:.2?}"));
                }
            }
        }
    }
    println!("{} of {stated} intervals exclude zero", wrong.len());
    assert!(stated >= 160 && wrong.len() * 20 <= stated, "{stated} stated: {wrong:#?}");
}

#[test]
fn the_comparison_of_a_findings_evidence_names_its_function() {
    let mut count = 0;
    let mut wrong = Vec::new();
    for (fault, ..) in FAULTS {
        // Stretched profiles give the background check a whole hour, for which its thresholds are lower. The weight makes all
        // faults large enough to be reported.
        for (minutes, stretch, weight) in (1..=MINUTES).flat_map(|it| [(it, 1, 1.0), (it, 8, 1.0), (it, 8, 10.0)]) {
            for seed in 0..flamelake_testkit::test_iteration_count(1, 8) {
                let deploy = Deploy { weight, ..Deploy::cut(fault, [MINUTES, minutes], stretch, seed) };
                for finding in deploy.watch() {
                    let summary = deploy.compare(&finding.sides).summary;
                    let case = format!("{fault}, {minutes} minutes, stretch {stretch}, weight {weight}, seed {seed}");
                    if !summary.contains(&finding.function) {
                        wrong.push(format!("{case}: {}: {summary}", finding.function));
                    }
                    count += 1;
                }
            }
        }
    }
    println!("{count} findings");
    assert!(count >= 20 && wrong.is_empty(), "of {count} findings: {wrong:#?}");
}

#[test]
fn own_code_is_named_and_the_library_explains_it() {
    for (fault, function, library) in FAULTS {
        let deploy = Deploy { weight: 10.0, ..Deploy::cut(fault, [MINUTES; 2], 8, 0) };
        let findings = deploy.watch();
        let [finding] = &findings[..] else { panic!("{fault} must have one finding: {findings:?}") };
        let text = finding.estimate_impact(MeasuredResource::Cpu, 0.0).summary;
        assert!(text.starts_with(function) && text.contains("for all pods") && text.contains(library), "{text}");
        assert!(
            finding.basis.starts_with("Measured per pod: ")
                && finding.basis.contains("with 2 pods. That is at the traffic"),
            "{finding:?}"
        );
        let summary = deploy.compare_versions().summary;
        assert!(summary.contains(&format!("regression: {function} ")) && summary.contains(library), "{summary}");
    }
}

#[test]
fn the_first_minutes_name_a_large_regression_and_do_not_call_it_work() {
    for minutes in 1..=MINUTES {
        let found = Deploy::cut("regexp", [MINUTES, minutes], 1, 0).compare_versions();
        assert!(found.summary.contains("main.toAnchor"), "{minutes} minutes: {}", found.summary);
        let total = found.total_change.unwrap();
        assert!(found.work_change.is_none_or(|work| work < total / 2.0), "{minutes} minutes: {found:?}");
    }
}

#[test]
fn the_same_code_has_no_finding() {
    for (minutes, stretch) in (1..=MINUTES).flat_map(|minutes| [(minutes, 1), (minutes, 8)]) {
        let findings = Deploy::cut("none", [MINUTES, minutes], stretch, 0).watch();
        assert!(findings.is_empty(), "{minutes} minutes, stretch {stretch}: {findings:?}");
    }
}
