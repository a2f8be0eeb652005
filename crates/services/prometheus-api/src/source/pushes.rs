//! Reads which processes sent the series of one metric and profile type, and when they pushed profiles.

use std::collections::BTreeSet;
use std::sync::Arc;

use flamelake_model::process::{ProcessFilter, SampleLabelNamesByService};
use flamelake_model::selector::Selector;
use flamelake_model::{Labels, LabelsBuilder, ProfileType, StatusError, TimeRange, label_name};
use flamelake_query_frontend::coverage::CoverageInput;
use flamelake_query_model::query::Selection;
use flamelake_readings::reading::{ProcessPushHistory, ProfileAggregator};

use super::ProfileSource;
use crate::metrics::SelectedMetric;

/// The times at which the processes that match a selector pushed profiles. This includes pushes that have no sample for the selected
/// series.
#[derive(Clone, Debug)]
pub(super) struct Pushes {
    pub(super) selected: SelectedMetric,
    pub(super) profile_type: String,
    /// The processes with their push times. Empty if there are no profiles.
    pub(super) processes: Vec<ProcessPushHistory>,
    pub(super) sample_labels: SampleLabelNamesByService,
    /// Selects the pushes of `processes`, if others are left out because a second profiler has measured the same process.
    pub(super) counted: Option<Arc<ProcessFilter>>,
}

impl ProfileSource<'_> {
    /// Reads when each selected process pushed profiles in `range`. Consecutive pushes may be reported as one period, but a period never
    /// crosses a multiple of `step_ms`.
    pub(super) async fn pushes(
        &self,
        selected: &SelectedMetric,
        profile_type: &ProfileType,
        range: TimeRange,
        step_ms: Option<i64>,
    ) -> Result<Pushes, StatusError> {
        let readings = self.read_coverage(selected, profile_type, range, step_ms).await?;
        Ok(Pushes {
            selected: selected.clone(),
            profile_type: profile_type.to_string(),
            processes: readings.profiled_processes().to_vec(),
            sample_labels: readings.per_sample_label_names().clone(),
            counted: readings.filter_out_duplicates().map(Arc::new),
        })
    }

    /// Reads when each process pushed profiles of one type that match the selector, with the durations and totals of these profiles.
    pub(super) async fn read_coverage(
        &self,
        selected: &SelectedMetric,
        profile_type: &ProfileType,
        range: TimeRange,
        step_ms: Option<i64>,
    ) -> Result<ProfileAggregator, StatusError> {
        let others = selected.selector.matchers().iter().filter(|matcher| matcher.name() != label_name::PROFILE_TYPE);
        let selector = Selector::from_matchers(others.cloned().collect());
        let selection = Selection { profile_type: Some(profile_type.clone()), selector, range };
        Box::pin(self.api.frontend.read_coverage(&self.request, &CoverageInput::per_process(selection, step_ms))).await
    }
}

impl Pushes {
    /// Returns the stored names of the labels of all processes.
    pub(super) fn label_names(&self) -> BTreeSet<&str> {
        self.processes.iter().flat_map(|process| &process.labels).map(|label| &*label.name).collect()
    }

    /// Finds the process that sent a series. `exposed` has the labels of the series as PromQL shows them. The result has the labels of the
    /// process under their stored names.
    pub(super) fn process_of(&self, exposed: &Labels) -> Labels {
        let metric = self.selected.metric;
        let own = exposed.iter().filter(|label| !metric.is_function_label(&label.name));
        self.sample_labels
            .process_labels(&Labels::from_pairs(own.map(|label| (metric.stored_name(&label.name), &label.value))))
    }

    /// Returns the PromQL labels of a process's base series, or `None` if the selector excludes it. The base series has only the labels of
    /// the process, without any labels that vary between samples.
    pub(super) fn plain_series(&self, process: &Labels) -> Option<Labels> {
        // Skip the matchers on internal labels. The query that found the process has already applied them, and `process` does not include
        // these labels.
        let mut matchers = self.selected.selector.matchers().iter().filter(|matcher| !matcher.name().starts_with("__"));
        matchers
            .all(|matcher| matcher.matches_value(process.value_or_empty(matcher.name())))
            .then(|| self.exposed(process))
    }

    /// Converts the stored labels of a process to the labels that PromQL shows, and adds the profile type.
    pub(super) fn exposed(&self, process: &Labels) -> Labels {
        let mut stored = LabelsBuilder::from_labels(process);
        stored.set(label_name::PROFILE_TYPE, &self.profile_type);
        self.selected.metric.exposed_labels(&stored.build())
    }
}
