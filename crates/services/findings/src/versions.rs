//! Gives a comparison within one service the trial of the watch, so that people see one verdict everywhere.

use flamelake_analysis::compare::{ReleaseJudgement, ReleaseQuestion};
use flamelake_analysis::finding::{Finding, FindingKind, Scope, Verdict};
use flamelake_analysis::watch::{HISTORY_MS, Span, Subject};
use flamelake_api::roles::Urgency;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{StatusError, TenantId, label_name};
use flamelake_runtime::boxed;

use crate::reader::{Inventory, is_watched};
use crate::service::Findings;

impl Findings {
    /// Returns `None` unless the sides are time or allocations of one watched service, with enough profiles.
    #[boxed]
    pub async fn judge_versions(
        &self,
        tenant: &TenantId,
        question: &ReleaseQuestion,
    ) -> Result<Option<ReleaseJudgement>, StatusError> {
        let (reader, ReleaseQuestion { selectors, profile_types, .. }) =
            (self.reader(tenant, Urgency::Interactive), question);
        let is_service = |it: &Matcher| {
            (it.name(), it.op()) == (label_name::SERVICE_NAME, MatchOp::Equal)
                && selectors[1].matchers().contains(it)
                && is_watched(&reader.limits, it.value())
        };
        let subject = profile_types.first().and_then(|id| Subject::of(id)).filter(|it| Subject::COSTS.contains(it));
        let Some(subject) = subject.filter(|_| selectors[0].matchers().iter().any(is_service)) else { return Ok(None) };
        // Under the same load, no growth is to be explained away.
        let are_versions = !question.same_load && are_versions(selectors, &reader.limits.findings_version_labels);
        let spans =
            question.ranges.map(|(from_ms, until_ms)| Span::new(from_ms.max(0), until_ms.min(reader.now_ms) + 1));
        let history = Span::new(spans[0].from_ms - if are_versions { HISTORY_MS } else { 0 }, spans[0].until_ms);
        let inventory =
            Inventory { types: [(subject, profile_types.iter().cloned().collect())].into(), ..Inventory::default() };
        // Trials hold their slices outside the memory of queries, so they take turns.
        let _turn = self.trials.acquire().await;
        let old = reader.read_subject(&selectors[0], &inventory, subject, history).await?;
        let new = reader.read_subject(&selectors[1], &inventory, subject, spans[1]).await?;
        let Some((old, new)) = old.zip(new) else { return Ok(None) };
        let (fleets, growths) = ([old.fleet, new.fleet], question.growths.clone());
        let judged = reader.with_stacks(&new.profile_type, move |stacks| {
            ReleaseJudgement::new(
                subject,
                [(&fleets[0], spans[0]), (&fleets[1], spans[1])],
                are_versions,
                &growths,
                stacks,
            )
        });
        let mut judged = judged.await?;
        // The evidence of a finding states the finding's own amount.
        if let Some(failed) = judged.as_mut().filter(|it| it.verdict == Verdict::Fail) {
            let document = self.store.load(tenant).await?;
            let mut findings =
                document.findings.iter().map(|stored| &stored.finding).filter(|it| is_evidence(question, it));
            if let Some(detail) = findings.find_map(|it| it.summary.strip_prefix(&failed.function)?.strip_prefix(' ')) {
                detail.clone_into(&mut failed.detail);
            }
        }
        Ok(judged)
    }
}

fn is_evidence(question: &ReleaseQuestion, finding: &Finding) -> bool {
    let (Scope { selector, from_ms, until_ms, .. }, asked) =
        (&finding.evidence.candidate, question.selectors[1].matchers());
    finding.kind == FindingKind::Regression
        && question.profile_types.contains(&finding.profile_type)
        && question.ranges[1] == (*from_ms, *until_ms)
        && Selector::parse(selector).is_ok_and(|own| own.matchers().iter().all(|matcher| asked.contains(matcher)))
}

/// Whether two selectors differ only in the value of a version label.
fn are_versions(selectors: &[Selector; 2], version_labels: &[String]) -> bool {
    let [before, after] = [0, 1].map(|side| -> Vec<&Matcher> {
        selectors[side].matchers().iter().filter(|matcher| !selectors[1 - side].matchers().contains(matcher)).collect()
    });
    let ([before], [after]) = (&before[..], &after[..]) else { return false };
    [before.op(), after.op()] == [MatchOp::Equal; 2]
        && before.name() == after.name()
        && version_labels.iter().any(|name| name == after.name())
}
