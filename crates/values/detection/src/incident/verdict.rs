//! What the detector has found, as a value. Sentences and links are made from it last.

use flamelake_model::{MINUTE_MS, TimeRange};
use flamelake_readings::topic::ProfileCategory;

use super::RECENT;
use super::cause::Cause;
use super::extent::Extent;
use super::grid::{Grid, Measure, PodInterval};
use super::lead_kind::LeadKind;
use crate::finding::{Finding, FindingChart, Harm, Release, ReleaseVerdict, Trouble, TroubleKind};
pub use crate::finding::{Restarts, Symptom};

/// What a pod was compared with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Baseline {
    /// An earlier time, today or on another day.
    Past,
    /// The other pods.
    Peers,
    /// Another version, because the trouble began with the pod's own.
    Version,
}

/// One incident, or one harmless reason for a higher cost.
#[derive(Clone, Debug, PartialEq)]
pub struct Verdict {
    /// What has happened.
    pub symptom: Symptom,
    /// The harm that the profiles prove.
    pub harm: Option<Harm>,
    /// The kind of measurement that shows it.
    pub measure: Measure,
    /// Whether profilers of machines have sent the profiles.
    pub is_from_machines: bool,
    /// Whether the service's SDK sends nothing while its process is idle.
    pub may_be_idle: bool,
    /// The code that it is in. Its function is empty if the verdict is about the total.
    pub cause: Cause,
    /// Where the trouble is.
    pub extent: Extent,
    /// The pods that have the trouble. Empty if most have it.
    pub pods: Vec<String>,
    /// The pods that have died meanwhile, and were not replaced.
    pub dead_pods: Vec<String>,
    /// Whether several pods have it. The costs are then those of the worst.
    pub is_of_several: bool,
    /// From the onset to the moment that was judged.
    pub span: TimeRange,
    /// For restarts, the end of the minute in which the profiles last went on after a break.
    pub last_break_ms: Option<i64>,
    /// False if the trouble is older than the profiles that were read.
    pub is_onset_known: bool,
    /// Whether it goes on at the end of the range.
    pub is_ongoing: bool,
    /// Whether it has lasted for less than three minutes.
    pub is_spike: bool,
    /// The usual cost of the function, or else the usual total.
    pub before: f64,
    /// That cost in the last minutes.
    pub now: f64,
    /// By which factor the work has changed.
    pub work: f64,
    /// The baseline and the last minutes of the pod that was judged. `None` for an outage.
    pub compared: Option<(Baseline, [PodInterval; 2])>,
    /// The cost of the function, or else the total, before and during the trouble.
    pub chart: FindingChart,
    /// The functions that ran at the same time as they usually do, and were left out.
    pub usual_jobs: Vec<String>,
    /// The verdicts about the same trouble in other kinds of measurement.
    pub companions: Vec<Verdict>,
    /// The labels that have most of the growth, as `name=value`, if they have been read.
    pub labels: Vec<String>,
    /// The other services in which the function has grown, if they have been read.
    pub other_services: Vec<String>,
}

impl Verdict {
    /// Creates the verdict for a trouble from the minute `onset` to the end of the grid.
    pub(super) fn new(symptom: Symptom, grid: &Grid, onset: usize) -> Self {
        Self {
            symptom,
            harm: matches!(symptom, Symptom::Breaks(Restarts { are_certain: true, .. })).then_some(Harm::Restarts),
            measure: grid.measure.clone(),
            is_from_machines: grid.is_from_machines,
            may_be_idle: grid.suppression_hints.skips_idle_time,
            cause: Cause::default(),
            extent: grid.to_whole_extent(),
            pods: Vec::new(),
            dead_pods: grid.list_dead_pods(onset),
            is_of_several: false,
            span: grid.to_span(onset..grid.count_minutes()),
            last_break_ms: None,
            is_onset_known: true,
            is_ongoing: true,
            is_spike: false,
            before: 0.0,
            now: 0.0,
            work: 1.0,
            compared: None,
            chart: grid.draw(&grid.add_up_pods(), onset),
            usual_jobs: Vec::new(),
            companions: Vec::new(),
            labels: Vec::new(),
            other_services: Vec::new(),
        }
    }

    /// Returns the kind of the lead that reports this verdict.
    pub fn kind(&self) -> LeadKind {
        match self.symptom {
            Symptom::Rise if self.measure.category == ProfileCategory::Waiting => LeadKind::Waiting,
            Symptom::Rise if self.is_spike => LeadKind::Spike,
            Symptom::Rise if matches!(self.compared, Some((Baseline::Version, _))) => LeadKind::Release,
            Symptom::Rise => LeadKind::Rise,
            Symptom::Climb => LeadKind::Growth,
            Symptom::Breaks(Restarts { are_certain: true, .. }) => LeadKind::Restarts,
            Symptom::Breaks(_) | Symptom::Silence => LeadKind::Silence,
            Symptom::Fall => LeadKind::Fall,
            Symptom::MoreWork { .. } | Symptom::BusierHandler => LeadKind::Work,
            Symptom::WarmUp => LeadKind::WarmUp,
        }
    }

    /// Returns the harm of this verdict, or else that of a companion.
    pub fn find_harm(&self) -> Option<Harm> {
        self.harm.or_else(|| self.companions.iter().find_map(|companion| companion.harm))
    }

    /// Whether the verdict deserves a lead once it is over. A heap that has come down again was not a leak. A pod that no longer differs
    /// from its peers had a temporary role. A short burst of waits or of requests is ordinary.
    pub fn is_worth_recalling(&self) -> bool {
        let is_level = !matches!(self.measure.category, ProfileCategory::Memory | ProfileCategory::Goroutines);
        match self.is_spike {
            true => self.kind() == LeadKind::Spike && is_level && self.span.length_ms() <= RECENT as i64 * MINUTE_MS,
            false => self.symptom != Symptom::Climb && !matches!(self.compared, Some((Baseline::Peers, _))),
        }
    }

    /// Stops blaming a version that the background check of `releases` has passed. The rise itself stays.
    pub(super) fn spare_passed_release(&mut self, releases: &[Release]) {
        if let Some((baseline @ Baseline::Version, [_, now])) = &mut self.compared
            && releases.iter().any(|it| it.version == now.pod.version && it.verdict == ReleaseVerdict::Pass)
        {
            *baseline = Baseline::Past;
        }
    }

    /// Returns the kind of trouble that the verdict is about.
    pub fn trouble_kind(&self) -> TroubleKind {
        match (self.symptom, self.measure.category) {
            (Symptom::Breaks(_), _) => TroubleKind::Restarts,
            (Symptom::Silence, _) => TroubleKind::Silence,
            (Symptom::Fall, _) => TroubleKind::Fall,
            (_, ProfileCategory::Waiting) => TroubleKind::Waiting,
            (_, ProfileCategory::Memory | ProfileCategory::Goroutines) => TroubleKind::Holding,
            _ => TroubleKind::Cost,
        }
    }

    pub(super) fn to_trouble(&self) -> Trouble<'_> {
        Trouble {
            kind: self.trouble_kind(),
            function: &self.cause.function,
            callees: &self.cause.callees,
            enclosing: &self.cause.enclosing,
            onset_ms: self.is_onset_known.then_some(self.span.from_ms),
        }
    }

    /// Whether a regression, a leak or an outlier among the `findings` accounts for this verdict.
    pub fn is_told_by(&self, findings: &[Finding]) -> bool {
        let is_lasting = !self.is_spike || self.trouble_kind() == TroubleKind::Holding;
        is_lasting && findings.iter().any(|finding| self.to_trouble().is_explained_by(finding))
    }

    /// Returns the incident among a service's `findings` that is this verdict.
    pub fn find_incident<'a>(&self, findings: &'a [Finding]) -> Option<&'a Finding> {
        let is_same = |it: &&Finding| {
            let is_now = self.span.intersects(TimeRange::half_open(it.since_ms, it.seen_ms));
            let is_here =
                it.environment.values().all(|value| self.extent.location.iter().flatten().any(|own| own == value));
            it.kind.is_incident() && it.to_trouble().is_same(self.to_trouble()) && is_now && is_here
        };
        findings.iter().find(is_same).filter(|_| self.kind().is_fault())
    }

    /// Takes the figures of the stored `incident` if both measure the same. They are up to a minute apart, but appear on one page.
    pub fn with_figures_of(&self, incident: Option<&Finding>) -> Self {
        let same =
            incident.filter(|it| it.unit == self.measure.unit && it.to_trouble().is_named_alike(self.to_trouble()));
        let figures = same.and_then(|it| Some((it.usual?, it.usual? + it.amount)));
        let (before, now) = figures.unwrap_or((self.before, self.now));
        Self { before, now, ..self.clone() }
    }
}
