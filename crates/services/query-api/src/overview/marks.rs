//! Finds the services that the start page marks (docs/design/overview.md#marks). It reads only the totals of pushes, and no samples.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_analysis::kind::EquivalentProfileTypes;
use flamelake_analysis::overview::marks::{ServiceSamples, choose_sample_times};
use flamelake_analysis::overview::{ServiceMark, ServiceMarkList};
use flamelake_analysis::reading::{AggregationMethod, QueryResultCaveat};
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::query::{PartialQuery, ProfileSelectionCriteria};
use flamelake_model::{StatusError, label_name};
use futures::future::try_join_all;

use super::source::KindProfiles;
use crate::QueryApi;
use crate::blocking::run_blocking;
use crate::selection::missing_data_notes;
use crate::service::Caller;

/// The history of at most so many services is read, `SERVICES_AT_ONCE` of them concurrently.
const SERVICES_MAX: usize = 50;
const SERVICES_AT_ONCE: usize = 4;

impl QueryApi {
    /// Lists the selected services whose CPU use is unusual at the end of the range.
    pub(crate) async fn list_marks(
        &self,
        caller: &Caller,
        selector: &str,
        (start, end): (i64, i64),
    ) -> Result<ServiceMarkList, StatusError> {
        let mut list = ServiceMarkList::default();
        let Some(selection) = self.check_selection(caller, selector, start, end).await? else { return Ok(list) };
        let fleet = Box::pin(self.open_cpu(caller, &selection)).await?;
        let suspects = Box::pin(list_suspects(&fleet)).await?;
        for some in suspects[..suspects.len().min(SERVICES_MAX)].chunks(SERVICES_AT_ONCE) {
            let reads =
                Vec::from_iter(some.iter().map(|service| Box::pin(self.find_mark(caller, &selection, service))));
            list.marks.extend(try_join_all(reads).await?.into_iter().flatten());
        }
        if suspects.len() > SERVICES_MAX {
            let count = suspects.len();
            let text = format!(
                "The last minutes of {count} services may differ from usual, but only the {SERVICES_MAX} with the largest change were examined."
            );
            list.notes.push(QueryResultCaveat::new("services_left_out", text));
        }
        list.notes.extend(missing_data_notes(None, &caller.list_excluded()));
        Ok(list)
    }

    async fn open_cpu<'a>(
        &'a self,
        caller: &'a Caller,
        selection: &ProfileSelectionCriteria,
    ) -> Result<KindProfiles<'a>, StatusError> {
        // Without types, the name selects all that hold CPU time.
        self.open_source(caller, EquivalentProfileTypes { name: "cpu".to_owned(), types: Vec::new() }, selection).await
    }

    /// Examines one service with the same history and rules as its overview, so that the two agree.
    async fn find_mark(
        &self,
        caller: &Caller,
        selection: &ProfileSelectionCriteria,
        service: &str,
    ) -> Result<Option<ServiceMark>, StatusError> {
        let selector = selection.selector.clone().with_equal(label_name::SERVICE_NAME, service);
        let source = self.open_cpu(caller, &ProfileSelectionCriteria { selector, ..selection.clone() }).await?;
        let history = source.read_history().await?;
        let differences = run_blocking(move || history.list_differences()).await?;
        Ok(differences.iter().find_map(|difference| difference.to_mark(service)))
    }
}

/// Lists the services that may differ from usual, the most suspicious first.
async fn list_suspects(fleet: &KindProfiles<'_>) -> Result<Vec<String>, StatusError> {
    let (now, earlier_times) = choose_sample_times(fleet.past_range());
    let pod_labels = WellKnownLabelKind::PROCESS_IDENTITY
        .iter()
        .filter_map(|kind| fleet.find_label(kind.label_names().iter().copied()));
    let by_pod = Vec::from_iter([label_name::SERVICE_NAME].into_iter().chain(pod_labels));
    let mut services = BTreeMap::<String, ServiceSamples>::new();
    // A service may have run only between two samples, and be silent now.
    for selection in fleet.selections() {
        let query = PartialQuery::LabelValues { selection, name: label_name::SERVICE_NAME.to_owned() };
        let names: BTreeSet<String> = fleet.api.execute(fleet.caller, query).await?;
        services.extend(names.into_iter().map(|name| (name, ServiceSamples::default())));
    }
    for time in [now].into_iter().chain(earlier_times).filter(|time| fleet.can_read(time.from_ms)) {
        let labels = if time == now { &by_pod } else { &by_pod[..1] };
        for mut row in fleet.during(time).read_rows(labels).await? {
            if let Some(service) =
                row.labels.remove(label_name::SERVICE_NAME).filter(|_| row.reading.measure == AggregationMethod::Rate)
            {
                let samples = services.entry(service).or_default();
                if time == now { &mut samples.pods } else { &mut samples.earlier }.push(row.reading.value);
            }
        }
    }
    // The two groups take turns, so that many jobs that have ended do not hide a service that rose.
    let (silent, sending) = services.into_iter().partition(|(_, samples)| samples.pods.is_empty());
    let mut ranked = Vec::from_iter([silent, sending].into_iter().flat_map(|group| rank(group).enumerate()));
    ranked.sort_by_key(|(rank, _)| *rank);
    Ok(ranked.into_iter().map(|(_, name)| name).collect())
}

/// Returns the names of the services that are suspect, the most suspicious first.
fn rank(services: Vec<(String, ServiceSamples)>) -> impl Iterator<Item = String> {
    let mut suspects =
        Vec::from_iter(services.into_iter().filter_map(|(name, samples)| Some((samples.measure_suspicion()?, name))));
    suspects.sort_by(|left, right| right.0.total_cmp(&left.0));
    suspects.into_iter().map(|(_, name)| name)
}
