//! Tests the background check with different deployment patterns. In each test, either `shop.price1` becomes more expensive or
//! nothing does.

use std::ops::Range;

use flamelake_model::label_meaning::WellKnownLabelKind;

use super::releases::{STEPS, search};
use super::*;

const HOUR: i64 = CELLS_PER_HOUR;

struct Service {
    dice: Dice,
    traffic: Vec<Vec<f64>>,
    storage: Storage,
    is_harmless: bool,
    /// The true additional cores in each cell.
    extra: BTreeMap<i64, f64>,
}

impl Service {
    fn new(seed: u64, is_harmless: bool) -> Self {
        let mut dice = Dice::new(seed);
        let traffic = (0..4).map(|_| dice.traffic(80 * HOUR)).collect();
        Self { dice, traffic, storage: Storage::default(), is_harmless, extra: BTreeMap::new() }
    }

    /// Runs three new pods during `cells`. `factor` returns the cost multiplier of the faulty function for a cell.
    fn deploy(&mut self, [env, version]: [&str; 2], cells: Range<i64>, factor: impl Fn(i64) -> f64) {
        let samples = if env == "staging" { 60.0 } else { 600.0 };
        for pod in 0..3 {
            let machine = [(); 24].map(|()| self.dice.factor(0.05));
            for cell in cells.clone() {
                let mut counts = Vec::new();
                for (at, machine) in machine.iter().enumerate() {
                    let kind = at / 6;
                    let (step, cost) = STEPS[at % 6];
                    let fair = samples * cost * self.traffic[kind][cell as usize] * machine * self.dice.factor(0.03);
                    let factor = if (kind, step) == (1, "price") && !self.is_harmless { factor(cell) } else { 1.0 };
                    *self.extra.entry(cell).or_default() += fair * (factor - 1.0) / 60_000.0;
                    counts.push((
                        format!("shop.handle{kind};shop.{step}{kind}"),
                        self.dice.count(fair * factor) * 10_000_000,
                    ));
                }
                self.storage.push(
                    &[("env", env), ("version", version), ("pod", &format!("{}-{pod}", cells.start))],
                    cell,
                    counts,
                );
            }
        }
    }
}

/// Checks a scenario with eight seeds, with and without the fault. The expected size is the mean over the cells
/// `sized`, which end at the current time.
fn check(cause: RegressionCause, since_cell: Option<i64>, sized: Range<i64>, story: impl Fn(&mut Service)) {
    let run = |seed, is_harmless| {
        let mut service = Service::new(seed, is_harmless);
        story(&mut service);
        let cores = service.extra.range(sized.clone()).map(|it| it.1).sum::<f64>() / sized.clone().count() as f64;
        // A second search must recognise what the first has found.
        let mut known = search(&service.storage, sized.end, Vec::new()).regressions;
        for regression in &mut known {
            regression.courses.clear();
        }
        (search(&service.storage, sized.end, known).regressions, cores)
    };
    let wrong = seeds_where(8, |seed| {
        let (found, cores) = run(seed, false);
        let [one] = &found[..] else { return true };
        (&*one.function, one.onset.cause, one.is_still_present()) != ("shop.price1", cause, true)
            || since_cell
                .is_some_and(|cell| (one.since_ms - cell * USAGE_HISTORY_STEP_MS).abs() > USAGE_HISTORY_STEP_MS)
            || (one.estimate_impact(MeasuredResource::Cpu, 1.0).growth.actual_minus_expected() / 1e9 / cores - 1.0)
                .abs()
                > 0.3
    });
    assert!(wrong.len() <= 1, "wrong with the seeds {wrong:?}: {:?}", run(wrong[0], false));
    assert_eq!(seeds_where(8, |seed| !run(seed, true).0.is_empty()), [0; 0], "false alarms");
}

#[test]
fn a_sidecar_neither_hides_a_regression_nor_gets_the_application_blamed() {
    for container in WellKnownLabelKind::Container.label_names() {
        // The containers of a pod have one service name, and each has the tag of its image as its version.
        let story = |is_harmless, versions: [&str; 2]| {
            let mut service = Service::new(3, is_harmless);
            service.deploy(["prod", versions[0]], 0..80, |_| 1.0);
            service.deploy(["prod", versions[1]], 80..100, |_| 2.0);
            for profile in std::mem::take(&mut service.storage.profiles) {
                let [pod, version] = ["pod", "version"].map(|name| profile.labels.value_or_empty(name));
                let is_upgraded = is_harmless && profile.cell >= 80;
                let (proxy, function, factor) =
                    if is_upgraded { ("1.29", "envoy!0x2b", 3) } else { ("1.28", "envoy!0x1a", 2) };
                let cost = factor * profile.stacks.iter().map(|(_, value)| value).sum::<i64>();
                let sidecar = [(*container, "istio-proxy"), ("pod", pod), ("version", proxy)];
                service.storage.push(&sidecar, profile.cell, vec![(function.to_owned(), cost)]);
                service.storage.push(
                    &[(*container, "shop"), ("pod", pod), ("version", version)],
                    profile.cell,
                    profile.stacks,
                );
            }
            let found = search(&service.storage, 100, Vec::new()).regressions;
            found.into_iter().map(|regression| regression.function).collect::<Vec<_>>()
        };
        assert_eq!(story(false, ["1", "2"]), ["shop.price1"], "{container}");
        assert_eq!(story(true, ["1", "1"]), [""; 0], "{container}");
    }
}

#[test]
fn one_of_many_releases_is_named() {
    check(RegressionCause::Release, Some(80), 80..100, |service| {
        service.deploy(["prod", "first"], 0..70, |_| 1.0);
        for cell in (70..100).step_by(2) {
            service.deploy(["prod", &cell.to_string()], cell..cell + 2, |_| if cell < 80 { 1.0 } else { 2.0 });
        }
    });
}

#[test]
fn a_change_without_a_release_has_its_time() {
    check(RegressionCause::Unknown, Some(100), 100..120, |service| {
        service.deploy(["prod", "1"], 0..120, |cell| if cell < 100 { 1.0 } else { 2.0 });
    });
    check(RegressionCause::Restart, Some(100), 100..120, |service| {
        service.deploy(["prod", "1"], 0..100, |_| 1.0);
        service.deploy(["prod", "1"], 100..120, |_| 2.0);
    });
}

#[test]
fn a_drift_is_found() {
    check(RegressionCause::Drift, None, 57 * HOUR..60 * HOUR, |service| {
        service.deploy(["prod", "1"], 0..60 * HOUR, |cell| 1.0 + cell as f64 / (60 * HOUR) as f64);
    });
}

#[test]
fn a_nightly_job_costs_what_it_uses_in_a_day() {
    check(RegressionCause::Release, Some(72 * HOUR), 52 * HOUR..76 * HOUR, |service| {
        for (day, version, factor) in [(0, "1", 1.0), (1, "1", 1.0), (2, "1", 1.0), (3, "2", 2.5)] {
            service.deploy(["prod", version], day * 24 * HOUR..(day * 24 + 4) * HOUR, |_| factor);
        }
    });
}

#[test]
fn a_regression_in_staging_is_projected_until_it_reaches_production() {
    let story = |service: &mut Service| {
        for (env, cell) in [("staging", 80), ("prod", 100)] {
            service.deploy([env, "1"], 0..cell, |_| 1.0);
            service.deploy([env, "2"], cell..120, |_| 4.0);
        }
    };
    check(RegressionCause::Release, Some(80), 100..120, story);
    let mut service = Service::new(1, false);
    story(&mut service);
    service.storage.profiles.retain(|profile| profile.cell < 100);
    let total = service
        .storage
        .fleet(600.0)
        .mean_cost_rate_including_pauses(TimeRange::half_open(80 * USAGE_HISTORY_STEP_MS, 100 * USAGE_HISTORY_STEP_MS));
    let RegressionImpact { growth, change, summary: text } =
        search(&service.storage, 100, Vec::new()).regressions[0].estimate_impact(MeasuredResource::Cpu, total);
    assert!(change.ends_with("cores for all pods once it runs everywhere"), "{change}");
    let cores = 11.0 * service.extra.range(80..100).map(|it| it.1).sum::<f64>() / 20.0;
    assert!(
        (growth.actual_minus_expected() / 1e9 / cores - 1.0).abs() < 0.3 && text.contains("once it runs everywhere"),
        "{cores}: {text}"
    );
}
