//! Divides the samples of a traced request into *visits*: what it did in one endpoint of one pod.

use std::collections::BTreeMap;

use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::label_name;
use flamelake_model::selector::Selector;
use flamelake_query_model::heatmap::{HeatmapDot, HeatmapDotGroup};
use flamelake_readings::topic::ENDPOINT_LABELS;

/// The name and the value of a label.
pub(super) type Label = (&'static str, String);

/// The profiles that have samples of the request in one endpoint of one pod.
pub(super) struct Visit {
    pub(super) pod: Option<Label>,
    pub(super) endpoint: Option<Label>,
    /// Tells the visit from the others of its service.
    pub(super) matchers: Selector,
    pub(super) dots: Vec<HeatmapDot>,
}

impl Visit {
    pub(super) fn sum(&self) -> i64 {
        self.dots.iter().fold(0, |sum, dot| sum.wrapping_add(dot.value))
    }
}

fn list_pod_labels() -> impl Iterator<Item = &'static str> {
    WellKnownLabelKind::list_label_names(&WellKnownLabelKind::PROCESS_IDENTITY)
}

/// Lists the labels by which the profiles must be grouped for [`list_visits_by_service`].
pub(super) fn list_labels_of_visits() -> Vec<String> {
    [label_name::SERVICE_NAME].into_iter().chain(list_pod_labels()).chain(ENDPOINT_LABELS).map(str::to_owned).collect()
}

/// Sorts the groups into visits.
pub(super) fn list_visits_by_service(groups: Vec<HeatmapDotGroup>) -> BTreeMap<String, Vec<Visit>> {
    let mut services = BTreeMap::<String, BTreeMap<[Option<Label>; 2], Vec<HeatmapDot>>>::new();
    for HeatmapDotGroup { group, dots } in groups {
        let mut values = group.into_iter();
        let service = values.next().flatten().unwrap_or_default();
        let pods: Vec<_> = list_pod_labels().zip(values.by_ref()).collect();
        let endpoints: Vec<_> = ENDPOINT_LABELS.into_iter().zip(values).collect();
        let key = [pods, endpoints].map(|labels| labels.into_iter().find_map(|(name, value)| Some((name, value?))));
        services.entry(service).or_default().entry(key).or_default().extend(dots);
    }
    services.into_iter().map(|(service, visits)| (service, tell_apart(visits))).collect()
}

fn tell_apart(visits: BTreeMap<[Option<Label>; 2], Vec<HeatmapDot>>) -> Vec<Visit> {
    let keys: Vec<_> = visits.keys().cloned().collect();
    let to_visit = |(key, dots): ([Option<Label>; 2], _)| {
        let mut matchers = Selector::all();
        for (at, preferred_first) in [list_pod_labels().collect(), ENDPOINT_LABELS.to_vec()].into_iter().enumerate() {
            if keys.iter().all(|other| other[at] == key[at]) {
                continue;
            }
            // A series that has a more preferred label belongs to another visit.
            let is_used =
                |name: &&str| keys.iter().filter_map(|other| other[at].as_ref()).any(|(used, _)| used == name);
            let more_preferred =
                preferred_first.into_iter().take_while(|name| key[at].as_ref().is_none_or(|own| own.0 != *name));
            for name in more_preferred.filter(is_used) {
                matchers = matchers.with_equal(name, "");
            }
            if let Some((name, value)) = &key[at] {
                matchers = matchers.with_equal(name, value);
            }
        }
        let [pod, endpoint] = key;
        Visit { pod, endpoint, matchers, dots }
    };
    visits.into_iter().map(to_visit).collect()
}
