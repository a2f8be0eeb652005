//! Joins the verdicts that are about one trouble, and puts causes before their effects.

use flamelake_model::MINUTE_MS;
use flamelake_readings::topic::ProfileCategory;

use super::verdict::{Symptom, Verdict};
use crate::finding::{Finding, Release, TroubleKind};

/// A trouble that builds up passes its thresholds one after the other, so onsets that are closer do not show which came first.
const ORDER_UNCLEAR_MS: i64 = 5 * MINUTE_MS;

/// The part of a verdict in an incident, in the order of the leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    /// Restarts or a silence, which matter more than any cost.
    Outage,
    /// Memory, for which other code then pays.
    Held,
    First,
    Later,
    /// The garbage collector only pays for other code.
    Collector,
    /// Any of the others can keep a pod from its work.
    Fall,
}

impl Verdict {
    /// Whether a `companion` is a trouble of its own. A function that was already costly can begin to leak.
    fn is_other_trouble(&self, companion: &Self) -> bool {
        let is_effect =
            companion.cause.is_collector || [self, companion].iter().any(|it| !it.trouble_kind().is_excess());
        let is_same =
            companion.trouble_kind() == self.trouble_kind() || self.to_trouble().is_same(companion.to_trouble());
        companion.kind().is_fault() && !is_effect && !is_same
    }

    /// Whether `other` has nothing to add but its kind of measurement.
    fn explains(&self, other: &Self) -> bool {
        let categories = [self.measure.category, other.measure.category];
        let is_same_kind = self.measure.kind == other.measure.kind;
        let is_same_trouble = match other.kind().is_fault() {
            // Go records one wait for a lock in two kinds of profile, once where it waits and once where it unlocks.
            true if categories == [ProfileCategory::Waiting; 2] && !is_same_kind => true,
            true if other.cause.is_collector && !is_same_kind => {
                self.trouble_kind() == TroubleKind::Holding || categories[0] == ProfileCategory::Allocations
            }
            // A pod that hangs in some code has no other trouble by being idle.
            true if other.symptom == Symptom::Fall && !other.pods.is_empty() => self.pods == other.pods,
            true => self.cause.function == other.cause.function,
            false => is_same_kind && (other.cause.function.is_empty() || self.cause.function == other.cause.function),
        };
        is_same_trouble && self.span.intersects(other.span) && (self.is_ongoing || !other.is_ongoing)
    }
}

/// Keeps one verdict for each trouble. The order is faults first, then lasting ones before spikes, then ongoing ones before ended ones.
/// Among those, the cause comes first.
pub fn rank_verdicts(mut verdicts: Vec<Verdict>, releases: &[Release]) -> Vec<Verdict> {
    for verdict in &mut verdicts {
        verdict.spare_passed_release(releases);
    }
    verdicts.sort_by_key(|it| {
        (!it.kind().is_fault(), it.is_spike, !it.is_ongoing, it.symptom == Symptom::Fall, it.cause.is_collector)
    });
    let mut ranked = Vec::<Verdict>::new();
    for verdict in verdicts {
        let is_of_other_kind = |known: &Verdict| known.measure.kind != verdict.measure.kind;
        let Some(known) = ranked.iter_mut().find(|known| known.explains(&verdict)) else {
            ranked.push(verdict);
            continue;
        };
        let is_kept = is_of_other_kind(known) && known.companions.iter().all(is_of_other_kind);
        if !is_kept || !known.is_other_trouble(&verdict) {
            known.harm = known.harm.or(verdict.harm);
        }
        known.companions.extend(is_kept.then_some(verdict));
    }
    ranked.sort_by_key(|verdict| verdict.is_spike);
    let current = ranked.partition_point(|it| it.kind().is_fault() && !it.is_spike && it.is_ongoing);
    put_cause_first(&mut ranked[..current]);
    ranked
}

fn put_cause_first(faults: &mut [Verdict]) {
    let of_code = faults.iter().filter(|it| it.trouble_kind().is_excess() && !it.cause.is_collector);
    let first_ms = of_code.map(|it| it.span.from_ms).min().unwrap_or_default();
    // Requests that queue hold memory, which is then no cause.
    let has_queue =
        faults.iter().any(|it| matches!(it.measure.category, ProfileCategory::Waiting | ProfileCategory::Goroutines));
    faults.sort_by_key(|fault| match fault.symptom {
        Symptom::Breaks(_) | Symptom::Silence => Part::Outage,
        Symptom::Fall => Part::Fall,
        _ if fault.cause.is_collector => Part::Collector,
        _ if fault.span.from_ms > first_ms + ORDER_UNCLEAR_MS => Part::Later,
        _ if fault.measure.category == ProfileCategory::Memory && !has_queue => Part::Held,
        _ => Part::First,
    });
}

/// Splits the verdicts by their location, so that none of them stands for a trouble elsewhere. Those about the whole service join the
/// first location.
pub fn split_by_location(verdicts: Vec<Verdict>) -> Vec<Vec<Verdict>> {
    let first = verdicts.iter().find_map(|verdict| verdict.extent.location.clone());
    let mut locations = Vec::new();
    let mut parts = Vec::<Vec<Verdict>>::new();
    for verdict in verdicts {
        let location = verdict.extent.location.clone().or_else(|| first.clone());
        match locations.iter().position(|known| *known == location) {
            Some(place) => parts[place].push(verdict),
            None => {
                locations.push(location);
                parts.push(vec![verdict]);
            }
        }
    }
    parts
}

/// Lists the `ranked` verdicts that go on, the faults first. A fault that one of the `findings` explains comes last among the faults,
/// because the start page also lists that finding.
pub fn list_current<'a>(ranked: &'a [Verdict], findings: &[Finding]) -> Vec<&'a Verdict> {
    let mut current: Vec<_> = ranked.iter().filter(|it| it.is_ongoing && !it.is_spike).collect();
    current.sort_by_key(|verdict| (!verdict.kind().is_fault(), verdict.is_told_by(findings)));
    current
}

/// Groups the faults among the `current` verdicts by their trouble. No group is empty.
pub fn group_by_trouble<'a>(current: &[&'a Verdict]) -> Vec<Vec<&'a Verdict>> {
    let mut groups = Vec::<Vec<&Verdict>>::new();
    let find_group = |groups: &[Vec<&Verdict>], verdict: &Verdict| {
        groups.iter().position(|group| group.iter().any(|it| it.to_trouble().is_same(verdict.to_trouble())))
    };
    for verdict in current.iter().filter(|it| it.kind().is_fault()) {
        match find_group(&groups, verdict) {
            Some(place) => groups[place].push(verdict),
            None => groups.push(vec![verdict]),
        }
    }
    // Two troubles can share a lead, but the second is news.
    for verdict in current {
        for companion in verdict.companions.iter().filter(|it| verdict.is_other_trouble(it)) {
            if find_group(&groups, companion).is_none() {
                groups.push(vec![companion]);
            }
        }
    }
    groups
}
