//! Reads the newest releases of a service, and judges them while the background check has no verdict on them.

use flamelake_analysis::overview::Lead;
use flamelake_analysis::overview::history::{FunctionCourse, extend_to_hours_before};
use flamelake_analysis::overview::lead::{LeadCandidate, LeadKind};
use flamelake_analysis::watch::{
    NewestRelease, ServiceUsageHistory, TimeSpan, USAGE_HISTORY_STEP_MS, list_newest_releases,
};
use flamelake_model::selector::Selector;
use flamelake_model::{MINUTE_MS, StatusError};

use super::Section;
use super::judgement::{LeadDetail, Sides};
use super::source::KindProfiles;
use crate::blocking::run_blocking;
use crate::coverage::CoverageInput;

/// The old version is read for at least this long before the release, even if the range begins with the release.
const OLD_VERSION_MS: i64 = 30 * MINUTE_MS;

/// The newest release in one environment, and the label that holds its version.
pub(super) struct NewVersion {
    label: String,
    pub(super) release: NewestRelease,
}

impl NewVersion {
    /// Lists the releases that began in the range of `main`, or in the hours before it.
    pub(super) async fn list(main: &Section<'_>) -> Result<Vec<Self>, StatusError> {
        let recent = main.source.during(extend_to_hours_before(main.history.range));
        let KindProfiles { api, request, .. } = recent;
        let Some(label) = find_version_label(&recent) else { return Ok(Vec::new()) };
        let input = CoverageInput {
            selections: recent.selections(),
            profile_ids: Vec::new(),
            group_by: Vec::new(),
            step_ms: Some(USAGE_HISTORY_STEP_MS.max(recent.step_ms())),
            may_pool: false,
            counts_idle_edges: false,
        };
        let pushes = Box::pin(api.read_coverage(request, &input)).await?;
        run_blocking(move || {
            let labels = std::slice::from_ref(&label);
            let service = ServiceUsageHistory::from_profile_values(Selector::all(), &pushes, false, labels);
            list_newest_releases(&service).into_iter().map(|release| Self { label: label.clone(), release }).collect()
        })
        .await
    }

    /// Compares the two versions, and returns a lead if that proves a regression. `allocations` are the service's profiles of allocated
    /// memory.
    pub(super) async fn judge<'a>(
        &self,
        main: &Section<'a>,
        allocations: Option<&KindProfiles<'a>>,
        detail: LeadDetail,
    ) -> Result<Option<LeadCandidate>, StatusError> {
        let NewestRelease { environment_name, environment, old, new, span: running } = &self.release;
        let range = main.history.range;
        let since_ms = running.from_ms;
        let service = main.source.with_matchers(environment.clone());
        let both = service.during(TimeSpan::new(range.from_ms.min(since_ms - OLD_VERSION_MS), range.until_ms));
        let sides = Sides { baseline: both.with_label(&self.label, old), candidate: both.with_label(&self.label, new) };
        let span = TimeSpan::new(since_ms, range.until_ms);
        let judgement = sides.judge(&service, &[since_ms], span, None).await?;

        let is_proven = judgement.culprit.as_ref().is_some_and(|culprit| culprit.is_proven);
        let began_later = matches!(judgement.course, FunctionCourse::Unusual { follows_start: false, .. });
        if !is_proven || began_later {
            return Ok(None);
        }
        let place = if environment.is_empty() || environment_name.is_empty() {
            String::new()
        } else {
            format!(" in {environment_name}")
        };
        let old = if old.is_empty() { "the build without a version" } else { old };
        let opening = format!("{}{place}: {new} costs more than {old}.", main.source.title());
        let hint = judgement.to_lead(&opening, allocations, detail).await?;
        let hint = Lead { kind: LeadKind::Release, since_ms: Some(since_ms), ..hint };
        let is_ongoing = main.history.is_ongoing(*running);
        Ok(Some(LeadCandidate { hint, span, is_lasting: true, is_ongoing, pod: None }))
    }
}

/// Returns the first label of `findings.version-labels` that the profiles have.
fn find_version_label(profiles: &KindProfiles<'_>) -> Option<String> {
    let limits = profiles.request.tenants.iter().map(|tenant| profiles.api.tenant_limits(tenant));
    limits.flat_map(|limits| limits.findings_version_labels.clone()).find(|label| profiles.label_names.contains(label))
}
