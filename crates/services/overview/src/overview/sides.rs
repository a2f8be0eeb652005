//! Selects the profiles that show a verdict in a comparison.

use flamelake_detection::incident::verdict::{Baseline, Symptom, Verdict};
use flamelake_detection::overview::ProfileQueryDescription;
use flamelake_model::{HOUR_MS, StatusError, TimeRange};

use super::source::KindProfiles;

/// The two sets of profiles that a lead compares.
pub(super) struct Sides<'a> {
    pub(super) baseline: KindProfiles<'a>,
    pub(super) candidate: KindProfiles<'a>,
    /// Whether the candidate selects a single pod.
    pub(super) is_of_one_pod: bool,
}

impl<'a> Sides<'a> {
    /// Returns the profiles of `service` that have the trouble, and those of its baseline. An outage has nothing to compare.
    pub(super) fn of_verdict(service: &KindProfiles<'a>, verdict: &Verdict) -> Result<Option<Self>, StatusError> {
        let Some((baseline, [before, now])) = &verdict.compared else { return Ok(None) };
        let labels = service.find_pod_labels();
        let service = service.in_location_of(&now.pod);
        let is_climb = matches!(verdict.symptom, Symptom::Climb | Symptom::Breaks(_));
        let during = if is_climb { now.span } else { verdict.span.truncate_to_last_ms(HOUR_MS) };
        let earlier = before.span.truncate_to_last_ms(HOUR_MS);
        // A link compares either two times or two selections.
        let both = service.during(TimeRange::half_open(earlier.from_ms.min(during.from_ms), during.until_ms));
        let by_label = |label: &str, values: [&String; 2]| values.map(|value| both.with_label(label, value));
        let by_time = |profiles: KindProfiles<'a>| [earlier, during].map(|span| profiles.during(span));
        // Each pod climbs from its own start.
        let pod_label = labels.name.filter(|_| is_climb || !verdict.pods.is_empty());
        let is_of_one_pod = pod_label.is_some() && !matches!((baseline, &labels.version), (Baseline::Version, Some(_)));
        let [baseline, candidate] = match (baseline, labels.version, pod_label) {
            (Baseline::Version, Some(label), _) => by_label(&label, [&before.pod.version, &now.pod.version]),
            (Baseline::Peers, _, Some(label)) => {
                [both.without_label(&label, &now.pod.name)?, both.with_label(&label, &now.pod.name)]
            }
            (.., Some(label)) if before.pod.name != now.pod.name => by_label(&label, [&before.pod.name, &now.pod.name]),
            (.., Some(label)) => by_time(service.with_label(&label, &now.pod.name)),
            _ => by_time(service),
        };
        Ok(Some(Self { baseline, candidate, is_of_one_pod }))
    }

    /// Whether the sides are two times of the same pods.
    pub(super) fn are_times(&self) -> bool {
        self.baseline.range() != self.candidate.range()
    }

    /// Returns the reference from which a client repeats the comparison.
    pub(super) fn destination(&self) -> ProfileQueryDescription {
        let [before, after] = [&self.baseline, &self.candidate].map(KindProfiles::destination);
        match self.are_times() {
            true => ProfileQueryDescription {
                baseline_from_ms: Some(before.from_ms),
                baseline_until_ms: Some(before.until_ms),
                ..after
            },
            false => ProfileQueryDescription { baseline: before.labels, ..after },
        }
    }
}
