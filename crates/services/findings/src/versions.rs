//! Gives a comparison of two versions the judgement that a release would get, so that people see one verdict everywhere.

use flamelake_analysis::compare::{ReleaseJudgement, ReleaseQuestion};
use flamelake_analysis::watch::{HISTORY_MS, ReleasePlan, Span, Subject};
use flamelake_api::roles::Urgency;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{StatusError, TenantId, label_name};
use flamelake_runtime::boxed;

use crate::inspection::hold_trial;
use crate::reader::{Inventory, compute, is_watched};
use crate::service::Findings;

/// Longer sides are not judged, because a release is about hours.
const SIDE_MAX_MS: i64 = 7 * HISTORY_MS;

impl Findings {
    /// Returns `None` unless the sides are two versions of one watched service, with enough history.
    #[boxed]
    pub async fn judge_versions(
        &self,
        tenant: &TenantId,
        question: &ReleaseQuestion,
    ) -> Result<Option<ReleaseJudgement>, StatusError> {
        let reader = self.reader(tenant, Urgency::Interactive);
        let Some((shared, label, versions)) = split(&question.selectors, &reader.limits.findings_version_labels) else {
            return Ok(None);
        };
        let spans =
            question.ranges.map(|(from_ms, until_ms)| Span::new(from_ms.max(0), until_ms.min(reader.now_ms) + 1));
        let whole = Span::new(spans[0].from_ms.min(spans[1].from_ms), spans[0].until_ms.max(spans[1].until_ms));
        let service =
            shared.matchers().iter().find(|it| it.name() == label_name::SERVICE_NAME && it.op() == MatchOp::Equal);
        if whole.length_ms() > SIDE_MAX_MS
            || !service.is_some_and(|service| is_watched(&reader.limits, service.value()))
        {
            return Ok(None);
        }
        let Some(subject) =
            question.profile_types.first().and_then(|id| Subject::of(id)).filter(|it| Subject::COSTS.contains(it))
        else {
            return Ok(None);
        };
        let types = [(subject, question.profile_types.iter().cloned().collect())].into();
        let inventory = Inventory { types, version_label: Some(label), ..Inventory::default() };
        let span = Span::new(whole.from_ms - HISTORY_MS, whole.until_ms);
        let Some(profiled) = reader.read_subject(&shared, &inventory, subject, span).await? else { return Ok(None) };
        let plan = move || (ReleasePlan::for_spans(&profiled.fleet, [&versions[0], &versions[1]], spans), profiled);
        let (Ok(plan), profiled) = compute(plan).await? else { return Ok(None) };
        let Ok(trial) = Box::pin(hold_trial(&reader, &profiled, &plan)).await? else { return Ok(None) };
        let growths = question.growths.clone();
        compute(move || ReleaseJudgement::new(&trial, &growths)).await
    }
}

/// If two selectors differ only in the value of a version label, returns what they share, that label, and its values.
fn split(selectors: &[Selector; 2], version_labels: &[String]) -> Option<(Selector, String, [String; 2])> {
    let [before, after] = [0, 1].map(|side| -> Vec<&Matcher> {
        selectors[side].matchers().iter().filter(|matcher| !selectors[1 - side].matchers().contains(matcher)).collect()
    });
    let ([before], [after]) = (&before[..], &after[..]) else { return None };
    let is_version = |it: &Matcher| {
        it.op() == MatchOp::Equal && it.name() == before.name() && version_labels.iter().any(|name| name == it.name())
    };
    let shared = selectors[0].matchers().iter().filter(|matcher| matcher != before).cloned().collect();
    (is_version(before) && is_version(after)).then(|| {
        (Selector::from_matchers(shared), before.name().to_owned(), [before, after].map(|it| it.value().to_owned()))
    })
}
