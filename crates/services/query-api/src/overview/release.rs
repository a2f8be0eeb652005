//! Finds the newest version of a service, and judges it while the background check has no verdict on it.

use flamelake_analysis::overview::PerformanceHint;
use flamelake_analysis::overview::history::{FunctionCourse, extend_to_hours_before};
use flamelake_analysis::overview::lead::{Lead, LeadKind};
use flamelake_analysis::watch::TimeSpan;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{MINUTE_MS, StatusError};

use super::Section;
use super::judgement::Sides;
use super::source::KindProfiles;

/// The old version is read for at least this long before the release, even if the range begins with the release.
const OLD_VERSION_MS: i64 = 30 * MINUTE_MS;

/// The newest version of a service, and the one before it.
pub(super) struct NewVersion {
    label: &'static str,
    old: String,
    pub(super) new: String,
    /// From the first to the last profile of the new version.
    pub(super) span: TimeSpan,
}

impl NewVersion {
    /// Finds a version that began in the range of `main`, or in the hours before it.
    pub(super) async fn find(main: &Section<'_>) -> Result<Option<Self>, StatusError> {
        let recent = main.source.during(extend_to_hours_before(main.history.range)).with_stacks("");
        let Some(label) = recent.find_label(WellKnownLabelKind::list_label_names(&[WellKnownLabelKind::Version]))
        else {
            return Ok(None);
        };
        let mut versions = recent.read_groups(label).await?;
        versions.sort_by_key(|version| version.reading.first_ms);
        let [.., old, new] = &versions[..] else { return Ok(None) };
        // `last_ms` is when the last profile began, and a profile can last a minute.
        let span = TimeSpan::new(new.reading.first_ms, new.reading.last_ms + MINUTE_MS);
        // Versions that begin together with the history have run side by side for longer.
        let has_begun = span.from_ms > versions[0].reading.first_ms + MINUTE_MS;
        let names = old.labels.get(label).zip(new.labels.get(label)).filter(|_| has_begun);
        Ok(names.map(|(old, new)| Self { label, old: old.clone(), new: new.clone(), span }))
    }

    /// Compares the two versions, and returns a lead if that proves a regression. `allocations` are the service's profiles of allocated
    /// memory.
    pub(super) async fn judge<'a>(
        &self,
        main: &Section<'a>,
        allocations: Option<&KindProfiles<'a>>,
    ) -> Result<Option<Lead>, StatusError> {
        let Self { label, old, new, .. } = self;
        let range = main.history.range;
        let since_ms = self.span.from_ms;
        let both = main.source.during(TimeSpan::new(range.from_ms.min(since_ms - OLD_VERSION_MS), range.until_ms));
        let sides = Sides { baseline: both.with_label(label, old), candidate: both.with_label(label, new) };
        let span = TimeSpan::new(since_ms, range.until_ms);
        let judgement = sides.judge(&main.source, &[since_ms], span, None).await?;

        let is_proven = judgement.culprit.as_ref().is_some_and(|culprit| culprit.is_proven);
        let began_later = matches!(judgement.course, FunctionCourse::Unusual { follows_start: false, .. });
        if !is_proven || began_later {
            return Ok(None);
        }
        let opening = format!("{}: {new} costs more than {old}.", main.source.title());
        let hint = judgement.to_lead(&opening, allocations).await?;
        let hint = PerformanceHint { kind: LeadKind::Release, since_ms: Some(since_ms), ..hint };
        let is_ongoing = main.history.is_ongoing(self.span);
        Ok(Some(Lead { hint, span, is_lasting: true, is_ongoing, pod: None }))
    }
}
