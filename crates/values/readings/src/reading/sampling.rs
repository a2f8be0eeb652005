//! Determines which fraction of a process's profiles was stored, when sampling rules drop profiles during ingestion
//! (docs/ingest.md#usage-groups-and-sampling).

use flamelake_query_model::coverage::GroupTotals;

use super::{ProcessPushHistory, QueryResultCaveat};

/// Returns the lowest fraction of profiles that a sampling rule kept, or 1 if no rule applied.
///
/// The key of each group starts with the values of the group-by labels, and `labels` is their number. Hidden labels can follow, among
/// them a JSON annotation with the kept fraction. This function removes them from each key.
pub(super) fn take_kept_share(groups: &mut Vec<GroupTotals>, labels: usize) -> f64 {
    let mut lowest = 1.0_f64;
    for sums in groups.iter_mut().filter(|sums| sums.group.len() > labels) {
        lowest = sums.group.drain(labels..).flatten().filter_map(|text| probability(&text)).fold(lowest, f64::min);
    }
    // Removing the annotations can leave groups with equal keys, after a restart or a change of the probability. Merge those groups.
    groups.dedup_by(|next, sums| {
        let is_same = next.group == sums.group;
        if is_same {
            sums.sums.append(&mut next.sums);
            GroupTotals::sort_and_sum_duplicates(&mut sums.sums);
        }
        is_same
    });
    lowest
}

/// Extracts the probability from an annotation such as `{"body":{"source":{"probability":0.25,"usageGroup":"shop"}}}`.
/// Quotes in the name of the usage group are escaped, so that name cannot cause a false match.
fn probability(annotation: &str) -> Option<f64> {
    let (_, rest) = annotation.split_once(r#""probability":"#)?;
    rest.split([',', '}']).next()?.parse().ok().filter(|share| *share > 0.0)
}

/// Returns a warning if sampling rules have dropped profiles of some of the processes.
pub(super) fn sampling_note(processes: &[ProcessPushHistory]) -> Option<QueryResultCaveat> {
    let lowest = processes.iter().map(|process| process.kept_share).filter(|share| *share < 1.0).reduce(f64::min)?;
    let is_uniform = processes.iter().all(|process| process.kept_share == lowest);
    let percent = (lowest * 1e5).round() / 1e3;
    let extent = if is_uniform { "" } else { "as little as " };
    let text = format!(
        "Sampling rules keep {extent}{percent} % of these profiles. Rates and costs are scaled up to all profiles, but sums are not."
    );
    Some(QueryResultCaveat::new("sampled", text))
}
