//! Runs in which single members fall sick, and nothing else goes wrong. From 30 seconds after each fault, no push and no query may fail
//! (docs/design/health.md).

use std::time::Duration;

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::plan::{Plan, SERVICES, TENANTS};
use crate::step::{EtcdFault, LinkFault, ProcessKind, Step, StoreFaultRates};
use crate::world::{ETCD, STORE};

/// How long pushes and queries may fail after a member has fallen sick or recovered.
pub(crate) const HEALTH_MOVES_WORK_WITHIN: Duration = Duration::from_secs(30);
/// Stands for whichever front-end process is ready, as a load balancer would choose it.
pub(crate) const LOAD_BALANCER: &str = "load balancer";

const INGESTERS: [&str; 3] = ["i0", "i1", "i2"];
const FRONTS: [&str; 2] = ["f0", "f1"];
/// The time from one fault to the next. Its pushes and queries end before the next one begins.
const PHASE: Duration = Duration::from_secs(60);
const QUIET_END: Duration = Duration::from_secs(8);

/// Whether the run of this seed is one of sickness. The numbers are chosen so that these runs meet every layout.
pub(crate) fn is_run_of_sickness(seed: u64) -> bool {
    seed % 13 < 3
}

/// Generates a plan of three phases. In each, one fault begins or ends, and a healthy member of each role is left.
pub(crate) fn draw(rng: &mut StdRng) -> Plan {
    let mut names: Vec<(String, ProcessKind)> = Vec::new();
    names.extend(INGESTERS.map(|name| (name.to_owned(), ProcessKind::Ingester)));
    names.extend(FRONTS.map(|name| (name.to_owned(), ProcessKind::FrontEnd)));
    names.push(("c0".to_owned(), ProcessKind::Compactor));
    let mut steps = vec![(Duration::ZERO, Step::SetStoreFaultRates(StoreFaultRates::NONE, Duration::ZERO))];
    for (name, kind) in &names {
        steps.push((Duration::from_millis(rng.random_range(1..500)), Step::Start(name.clone(), *kind)));
    }
    let first = Duration::from_millis(rng.random_range(10_000..25_000));
    let starts = [first, first + PHASE, first + 2 * PHASE];
    for (start, fault) in starts.into_iter().zip(draw_faults(rng)) {
        steps.push((start, fault));
        steps.push((start, Step::DemandSuccess(false)));
        steps.push((start + HEALTH_MOVES_WORK_WITHIN, Step::DemandSuccess(true)));
    }
    let end = first + 3 * PHASE;
    let is_quiet =
        |at: Duration| [starts[1], starts[2], end].iter().any(|next| (*next - QUIET_END..*next).contains(&at));
    let mut number = 0;
    let mut at = Duration::from_secs(4);
    while at < end {
        let front = LOAD_BALANCER.to_owned();
        let tenant = TENANTS.choose(rng).copied().unwrap_or("red");
        if !is_quiet(at) && rng.random_bool(0.6) {
            number += 1;
            let frames = vec![(number, SERVICES.choose(rng).copied().unwrap_or("api"))];
            steps.push((at, Step::Push { front, tenant, frames }));
        } else if !is_quiet(at) {
            steps.push((at, Step::Query { front, tenant }));
        }
        at += Duration::from_millis(rng.random_range(100..3000));
    }
    steps.extend([(end, Step::DemandSuccess(false)), (end, Step::Heal)]);
    Plan { steps, names }
}

/// Two members fall sick one after the other, and the first one recovers. Or etcd goes down for all, and then a member falls sick or dies.
fn draw_faults(rng: &mut StdRng) -> [Step; 3] {
    // `i0` and `f0` stay healthy. The seed decides which tenants they have.
    let victims: Vec<&str> = ["i1", "i2", "f1"].sample(rng, 2).copied().collect();
    let set = |name: &str, to, fault| Step::SetLinkFault { name: name.to_owned(), to, fault };
    let [first_to, second_to] = [(); 2].map(|()| if rng.random_bool(0.65) { STORE } else { ETCD });
    let [first, second] = [(); 2].map(|()| Some(draw_link_fault(rng)));
    if rng.random_bool(0.75) {
        return [set(victims[0], first_to, first), set(victims[1], second_to, second), set(victims[0], first_to, None)];
    }
    let back_after = rng.random_bool(0.5).then_some(Duration::from_secs(5));
    let kill = Step::Kill { name: victims[1].to_owned(), back_after };
    [Step::Etcd(EtcdFault::Down, 4 * PHASE), set(victims[0], STORE, first), kill]
}

fn draw_link_fault(rng: &mut StdRng) -> LinkFault {
    match rng.random_range(0..3) {
        0 => LinkFault::Fails,
        1 => LinkFault::Slow(Duration::from_millis(rng.random_range(300..5000))),
        _ => LinkFault::Hangs,
    }
}
