//! Reads what the hidden labels of a coverage say about the *runs* of a process. Each restart begins a new run with the same labels
//! (docs/compatibility/ingest.md#facts-about-a-process).

use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{TimeRange, label_name};
use flamelake_query_model::coverage::{GroupTotals, ProcessCoverage};

/// The hidden labels that follow those of a query in the key of a group.
const RUN_LABELS: [&str; 2] = [label_name::RUN_LABEL, label_name::FULL_HEAP_LABEL];

/// Some profiles of one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunProfiles {
    /// The id of the run.
    pub id: String,
    /// From the start of the first period that has such profiles to the start of the last one. A period can be shared with the next run.
    pub starts: TimeRange,
    /// Whether they report a full heap.
    pub is_heap_full: bool,
}

/// Returns the labels by which a coverage is grouped. Runs are read only beside their pods, because they would prevent pools.
pub fn add_run_labels(group_by: &[String]) -> Vec<String> {
    let mut pod_labels = WellKnownLabelKind::list_label_names(&WellKnownLabelKind::PROCESS_IDENTITY);
    let is_by_pod = pod_labels.any(|label| group_by.iter().any(|name| name == label));
    let added = RUN_LABELS.into_iter().filter(|_| is_by_pod).map(str::to_owned);
    group_by.iter().cloned().chain(added).collect()
}

/// `labels` is the number of labels by which the query itself groups. The last value of each key is the sampling rule.
pub(super) fn list_runs(process: &ProcessCoverage, labels: usize) -> Vec<RunProfiles> {
    let start_ms = |(at, _): &(u32, i64)| process.summaries[*at as usize].first_ms;
    let to_run = |totals: &GroupTotals| {
        let [id, full_heap, _] = totals.group.get(labels..)? else { return None };
        let starts = TimeRange::half_open(start_ms(totals.sums.first()?), start_ms(totals.sums.last()?));
        Some(RunProfiles { id: id.clone()?, starts, is_heap_full: full_heap.is_some() })
    };
    process.groups.iter().filter_map(to_run).collect()
}
