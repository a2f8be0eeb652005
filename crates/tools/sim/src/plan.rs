//! The plan of a run: the times of its pushes, queries and faults. It is generated from the seed before the run starts.

use std::time::Duration;

use flamelake_model::DAY_MS;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::layout::{Layout, SECOND_COMPACTOR};
use crate::mistake::Mistake;
use crate::step::{Delete, EtcdFault, ProcessKind, Step, StoreFaultRates};
use crate::world::{ETCD, STORE};

/// The tenants that push and query.
pub(crate) const TENANTS: [&str; 2] = ["red", "blue"];
pub(crate) const SERVICES: [&str; 3] = ["api", "web", "db"];

/// The fraction of runs with operator mistakes. In the other runs no row may ever be missing, so every answer is checked in full.
const MISTAKES_CHANCE: f64 = 0.35;
/// The fraction of runs with deletes.
const DELETES_CHANCE: f64 = 0.4;

/// The timed steps of a run, and the members of its cluster.
pub(crate) struct Plan {
    pub(crate) steps: Vec<(Duration, Step)>,
    pub(crate) names: Vec<(String, ProcessKind)>,
}

fn seconds(rng: &mut StdRng, from: f64, to: f64) -> Duration {
    Duration::from_secs_f64(rng.random_range(from..to)).max(Duration::from_millis(1))
}

/// Generates a random plan.
pub(crate) fn draw(rng: &mut StdRng, layout: Layout) -> Plan {
    let ingesters: Vec<String> = (0..rng.random_range(2..=3)).map(|at| format!("i{at}")).collect();
    let fronts: Vec<String> = (0..2).map(|at| format!("f{at}")).collect();
    let mut names: Vec<(String, ProcessKind)> =
        ingesters.iter().map(|name| (name.clone(), ProcessKind::Ingester)).collect();
    names.extend(fronts.iter().map(|name| (name.clone(), ProcessKind::FrontEnd)));
    names.push(("c0".to_owned(), ProcessKind::Compactor));
    names.extend(layout.has_two_compactors().then(|| (SECOND_COMPACTOR.to_owned(), ProcessKind::Compactor)));
    let mut steps: Vec<(Duration, Step)> = Vec::new();
    for (name, kind) in &names {
        steps.push((seconds(rng, 0.0, 0.5), Step::Start(name.clone(), *kind)));
    }
    let length = rng.random_range(60.0..150.0_f64);
    let front = |rng: &mut StdRng| fronts.choose(rng).cloned().unwrap_or_default();
    let tenant = |rng: &mut StdRng| TENANTS.choose(rng).copied().unwrap_or("red");
    let mut number = 0;
    for _ in 0..rng.random_range(20..45) {
        let mut frames = Vec::new();
        for _ in 0..rng.random_range(1..=2) {
            number += 1;
            frames.push((number, SERVICES.choose(rng).copied().unwrap_or("api")));
        }
        let step = Step::Push { front: front(rng), tenant: tenant(rng), frames };
        steps.push((seconds(rng, 2.0, length), step));
    }
    for _ in 0..rng.random_range(8..16) {
        steps.push((seconds(rng, 3.0, length), Step::Query { front: front(rng), tenant: tenant(rng) }));
    }
    for _ in 0..rng.random_range(0..3) {
        steps.push((seconds(rng, 5.0, length), Step::Flush { front: front(rng) }));
    }
    for _ in 0..rng.random_range(1..=6) {
        let at = seconds(rng, 3.0, length);
        let fault = draw_fault(rng, &ingesters, &names);
        steps.push((at, fault));
    }
    steps.push((Duration::from_secs_f64(length), Step::Heal));
    if rng.random_bool(DELETES_CHANCE) {
        add_deletes(rng, &mut steps, layout, length);
    }
    if rng.random_bool(MISTAKES_CHANCE) {
        add_mistakes(rng, &mut steps, &names, length);
    }
    Plan { steps, names }
}

/// Adds one to three delete requests for one tenant to the plan. Most of them are sent at nearly the same time. If the run has two
/// compactors, the requests alternate between them.
fn add_deletes(rng: &mut StdRng, steps: &mut Vec<(Duration, Step)>, layout: Layout, length: f64) {
    let tenant = TENANTS.choose(rng).copied().unwrap_or("red");
    let together = seconds(rng, 20.0, length - 2.0);
    for number in 0..rng.random_range(1..=3) {
        let at = if rng.random_bool(0.75) { together + seconds(rng, 0.0, 2.0) } else { seconds(rng, 5.0, length) };
        let compactor = if layout.has_two_compactors() && number % 2 == 0 { SECOND_COMPACTOR } else { "c0" };
        let service = SERVICES.choose(rng).copied().filter(|_| rng.random_bool(0.85)).unwrap_or_default();
        let frames = if rng.random_bool(0.6) { 0..=100 } else { rng.random_range(0..25)..=rng.random_range(25..60) };
        let delete = Delete { number, tenant, service, frames };
        steps.push((at, Step::Delete { compactor: compactor.to_owned(), delete }));
    }
}

fn draw_mistake(rng: &mut StdRng, names: &[String]) -> Mistake {
    match rng.random_range(0..10) {
        0..6 => {
            let tenant = TENANTS.choose(rng).copied().unwrap_or("red");
            // Lose the whole catalog, or its newest objects (as when an old backup is restored), or random objects.
            let (from, chance) = match rng.random_range(0..3) {
                0 => (0.0, 1.0),
                1 => (rng.random_range(0.0..1.0), 1.0),
                _ => (0.0, rng.random_range(0.1..0.7)),
            };
            Mistake::LoseCatalog { tenant, from, chance, cuts: rng.random_bool(0.2) }
        }
        6..8 => Mistake::ShortenRetention(seconds(rng, 3.0, 100.0)),
        _ => {
            let name = names.choose(rng).filter(|_| rng.random_bool(0.6)).cloned();
            let by_ms = [365, 3650, 3, -365].choose(rng).copied().unwrap_or(365) * DAY_MS;
            Mistake::JumpClock { name, by_ms, time: seconds(rng, 3.0, 100.0) }
        }
    }
}

/// Adds operators' mistakes, and usually a power-off of several days. The power-off ages the blocks, as in a long-running installation.
fn add_mistakes(rng: &mut StdRng, steps: &mut Vec<(Duration, Step)>, names: &[(String, ProcessKind)], length: f64) {
    let names: Vec<String> = names.iter().map(|(name, _)| name.clone()).collect();
    for _ in 0..rng.random_range(1..=3) {
        steps.push((seconds(rng, 20.0, length), Step::Mistake(draw_mistake(rng, &names))));
    }
    if rng.random_bool(0.7) {
        let off_at = seconds(rng, 25.0, length);
        let days = Duration::from_secs(24 * 3600) * rng.random_range(2..9);
        for (at, _) in steps.iter_mut().filter(|(at, _)| *at > off_at) {
            *at += days;
        }
        steps.extend([(off_at, Step::PowerOff), (off_at + days, Step::PowerOn)]);
        if rng.random_bool(0.5) {
            steps.push((off_at + days - Duration::from_secs(1), Step::Mistake(draw_mistake(rng, &names))));
        }
    }
}

/// Picks how long a process is frozen. Most freezes last up to 30 seconds, so the process's etcd lease may or may not expire. One in five
/// lasts 60 to 200 seconds. In that time, others may delete the files of removed blocks and the end markers of write-ahead logs.
fn sleep_time(rng: &mut StdRng) -> Duration {
    match rng.random_range(0..10) {
        0..4 => seconds(rng, 0.1, 4.0),
        4..8 => seconds(rng, 4.0, 30.0),
        _ => seconds(rng, 60.0, 200.0),
    }
}

fn draw_fault(rng: &mut StdRng, ingesters: &[String], names: &[(String, ProcessKind)]) -> Step {
    let ingester = ingesters.choose(rng).cloned().unwrap_or_default();
    let any = names.choose(rng).map(|(name, _)| name.clone()).unwrap_or_default();
    // Prefer ingesters, because they hold data.
    let name = if rng.random_bool(0.7) { ingester.clone() } else { any.clone() };
    let time = seconds(rng, 0.5, 25.0);
    match rng.random_range(0..100) {
        0..20 => {
            let back_after = rng.random_bool(0.75).then(|| seconds(rng, 0.2, 20.0));
            Step::Kill { name, back_after }
        }
        20..32 => {
            let leaves = rng.random_bool(0.5);
            Step::Stop { name, leaves, back_after: Some(seconds(rng, 0.2, 15.0)) }
        }
        32..52 => Step::Freeze { name, time: sleep_time(rng), suspended: rng.random_bool(0.3) },
        52..58 => Step::StartDuplicate { name: ingester, time: sleep_time(rng) },
        58..66 => Step::Cut { a: name, b: STORE.to_owned(), time },
        66..74 => Step::Cut { a: any, b: ETCD.to_owned(), time },
        74..80 => {
            let other = names.choose(rng).map(|(name, _)| name.clone()).unwrap_or_default();
            Step::Cut { a: ingester, b: other, time }
        }
        80..88 => {
            let fault_rates = if rng.random_bool(0.7) { StoreFaultRates::HIGH } else { StoreFaultRates::OUTAGE };
            Step::SetStoreFaultRates(fault_rates, seconds(rng, 1.0, 20.0))
        }
        88..96 => {
            let faults = [
                EtcdFault::Down,
                EtcdFault::Down,
                EtcdFault::Wipe,
                EtcdFault::ExpireLeases,
                EtcdFault::Compact,
                EtcdFault::CutWatches,
            ];
            Step::Etcd(faults.choose(rng).copied().unwrap_or(EtcdFault::Down), seconds(rng, 1.0, 40.0))
        }
        _ => Step::SetClock { name, error_ms: rng.random_range(-15_000..15_000) },
    }
}
