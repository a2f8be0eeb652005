//! Takes from a verdict the figures that its sentences need. `finding/sentence.rs` writes them, as it does for a stored incident.

use flamelake_model::DAY_MS;
use flamelake_readings::amount::format_count_with_noun;
use flamelake_readings::topic::ProfileCategory;

use super::RECENT;
use super::cause::Cause;
use super::lead_kind::LeadKind;
use super::suspicion::History;
use super::verdict::{Baseline, Symptom, Verdict};
use crate::finding::CostScope;
use crate::finding::figures::{Companion, IncidentFigures, NamedCode, Names, Reference};
use crate::finding::sentence::{TroubleDuration, format_length};

impl Verdict {
    /// Returns the figures and the cause in a few sentences of plain text.
    pub fn describe(&self) -> String {
        self.to_figures().describe(TroubleDuration {
            length_ms: self.span.length_ms(),
            is_onset_known: self.is_onset_known,
            is_ongoing: self.is_ongoing,
        })
    }

    /// Returns the column of a row that says what has changed, such as `CPU 0.580 → 1.60 cores per pod`.
    pub fn describe_change(&self) -> String {
        let scope = CostScope::of_incident(self.trouble_kind(), !self.pods.is_empty());
        scope.qualify_pair(&self.to_figures().describe_symptom())
    }

    /// Returns what a finding stores of the verdict.
    pub fn to_figures(&self) -> IncidentFigures {
        let to_companion = |other: &Self| Companion {
            measure: other.measure.title.clone(),
            has_fallen: other.symptom == Symptom::Fall,
            code: name_code(&other.cause),
        };
        IncidentFigures {
            symptom: self.symptom,
            measure: self.measure.title.clone(),
            unit: self.measure.unit.clone(),
            is_waiting: self.measure.category == ProfileCategory::Waiting,
            before: self.before,
            now: self.now,
            reference: self.find_reference(),
            is_of_several: self.is_of_several,
            may_be_idle: self.may_be_idle,
            code: name_code(&self.cause),
            callees: self.cause.callees.clone(),
            callers: Names::new(&self.cause.callers),
            queue: self.cause.queue.clone(),
            companions: self.companions.iter().map(to_companion).collect(),
            pods: Names::new(&self.pods),
            dead_pods: if self.kind().is_fault() { Names::new(&self.dead_pods) } else { Names::default() },
            labels: Names::new(&self.labels),
            other_services: Names::new(&self.other_services),
        }
    }

    fn find_reference(&self) -> Option<Reference> {
        let (baseline, [old, new]) = self.compared.as_ref()?;
        Some(match baseline {
            _ if self.kind() == LeadKind::Release => {
                Reference::Version { old: old.pod.version.clone(), new: new.pod.version.clone() }
            }
            Baseline::Peers => Reference::Peers,
            Baseline::Past | Baseline::Version => Reference::Past,
        })
    }
}

fn name_code(cause: &Cause) -> NamedCode {
    NamedCode {
        function: cause.function.clone(),
        file: cause.place.as_ref().map(|place| place.file.clone()),
        is_collector: cause.is_collector,
    }
}

/// Returns the sentence that says what has been compared with what. `None` if there are too few profiles for that.
pub fn describe_what_was_compared(kinds: &[&History]) -> Option<String> {
    let list_days = |kind: &History| kind.days.iter().map(|day| day.span).collect::<Vec<_>>();
    let has_past = |kind: &History| kind.today.count_minutes() >= kind.today.find_first_minute() + 2 * RECENT;
    let compared: Vec<_> = kinds.iter().filter(|kind| has_past(kind) || !list_days(kind).is_empty()).collect();
    let first = compared.first()?;
    let length = format_length(first.today.find_profiled_time().length_ms());
    let mut references: Vec<_> = has_past(first).then(|| format!("the last {length}")).into_iter().collect();
    match list_days(first)[..] {
        [] => {}
        [day] if day.shifted(DAY_MS).intersects(first.today.span) => {
            references.push("the same time yesterday".to_owned())
        }
        ref days => references.push(format!("the same time on {}", format_count_with_noun(days.len(), "earlier day"))),
    }
    let titles = compared.iter().map(|kind| kind.today.measure.title.as_str()).collect::<Vec<_>>().join(", ");
    let pods = if first.today.count_pods() > 1 { ", and each pod with the others" } else { "" };
    Some(format!("Compared {titles} with {}{pods}.", references.join(" and ")))
}

/// Joins the first few `names`, and counts the rest.
pub fn join_names(names: &[String]) -> String {
    Names::new(names).join().unwrap_or_default()
}
