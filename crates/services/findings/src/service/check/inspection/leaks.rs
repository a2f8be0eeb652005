//! Looks for leaks of memory and of goroutines in the last day of a service.

use flamelake_detection::finding::{Finding, FindingEvidence, FindingKind, TroubleKind};
use flamelake_detection::watch::{
    LEAK_WINDOW_MS, LeakCandidate, LeakCandidateSnapshots, LeakDetectionSensitivity, LeakDetector, LeakVerdict,
    MeasuredResource, ProfileSelection, ResourceLeak, find_growing_path, list_leak_candidates,
};
use flamelake_model::{HOUR_MS, StatusError};
use flamelake_readings::amount::format_count_with_noun;
use flamelake_rpc::large_answers::run_blocking;

use super::{Inspection, began_within, to_scope};
use crate::service::check::reader::ProfiledFleet;
use crate::service::keep::document::service_key;
use crate::service::keep::verdict::Verdict;

/// Maximum number of new leak findings that one check of a service reports for each profile type.
const LEAKS_MAX: usize = 3;

impl Inspection<'_> {
    /// Whether the service needs a leak check outside the regular schedule. It does if it has never been checked for leaks. It also does if
    /// the last check had too few profiles, and enough should exist by now.
    pub(super) fn awaits_leak_check(&self) -> bool {
        match self.known.leak_coverage.get(&service_key(self.service)) {
            None => self.inventory.can_show_leaks(),
            Some(LeakDetectionSensitivity::TooEarly(ready_ms)) => *ready_ms <= self.span.until_ms,
            Some(_) => false,
        }
    }

    pub(super) async fn find_leaks(&self, verdicts: &mut Vec<Verdict>) -> Result<(), StatusError> {
        let has_memory = self.inventory.types.contains_key(&MeasuredResource::Memory);
        let mut coverages = Vec::new();
        for subject in [
            if has_memory { MeasuredResource::Memory } else { MeasuredResource::SampledMemory },
            MeasuredResource::Goroutines,
        ] {
            if let Some(profiled) = self.read_subject(subject, LEAK_WINDOW_MS).await? {
                coverages.push(Box::pin(self.find_rising(&profiled, verdicts)).await?);
            }
        }
        if let Some(profiled) = self.read_subject(MeasuredResource::LeakedGoroutines, HOUR_MS).await? {
            self.find_blocked(&profiled, verdicts).await?;
            coverages.push(LeakDetectionSensitivity::All);
        }
        // Record which kinds of leaks this check had enough profiles to detect. If the service has several profile types, record the
        // weakest of their results.
        if let Some(least) = coverages.into_iter().min() {
            verdicts.push(Verdict::LeaksChecked(service_key(self.service), least));
        }
        Ok(())
    }

    async fn read_sites(
        &self,
        profiled: &ProfiledFleet,
        part: &ProfileSelection,
        pushes: u64,
    ) -> Result<Vec<LeakCandidate>, StatusError> {
        let tree = self.reader.read_tree(&profiled.profile_type, part).await?;
        run_blocking(move || list_leak_candidates(&tree, pushes)).await
    }

    /// Returns the unresolved leak findings that these profiles can confirm or resolve.
    fn known_leaks(&self, profiled: &ProfiledFleet, until_ms: i64) -> Vec<&Finding> {
        let known = self.unresolved(FindingKind::Leak).map(|stored| &stored.finding);
        known
            .filter(|it| {
                MeasuredResource::from_profile_type(&it.profile_type) == Some(profiled.subject)
                    && it.seen_ms <= until_ms
            })
            .collect()
    }

    /// Checks for functions whose memory or goroutine count keeps growing. Returns which kinds of leaks there were enough profiles to
    /// detect.
    async fn find_rising(
        &self,
        profiled: &ProfiledFleet,
        verdicts: &mut Vec<Verdict>,
    ) -> Result<LeakDetectionSensitivity, StatusError> {
        let fleet = profiled.fleet.clone();
        let subject = profiled.subject;
        let plan = match run_blocking(move || LeakDetector::new(&fleet, subject)).await? {
            Ok(plan) => plan,
            Err(reason) => return Ok(reason.into()),
        };
        let mut probes = Vec::new();
        for snapshots in &plan.probes {
            let mut sites: [Vec<LeakCandidate>; 3] = Default::default();
            for (own, (part, pushes)) in sites.iter_mut().zip(snapshots) {
                *own = self.read_sites(profiled, part, *pushes).await?;
            }
            let [start, middle, end] = sites;
            probes.push(LeakCandidateSnapshots { start, middle, end });
        }
        let known = self.known_leaks(profiled, plan.window.until_ms);
        let mut functions = plan.functions_that_may_leak(&probes);
        functions.retain(|function| known.iter().all(|old| old.function != *function));
        functions.splice(0..0, known.iter().map(|old| old.function.clone()));
        let mut sums = Vec::new();
        for part in plan.processes.iter().take(if functions.is_empty() { 0 } else { usize::MAX }) {
            sums.push(self.reader.read_sums(&profiled.profile_type, part, &functions).await?);
        }
        let mut new = 0;
        for function in &functions {
            let own: Vec<_> = sums.iter_mut().map(|sums| sums.remove(function).unwrap_or_default()).collect();
            match (plan.check_function_for_leak(&own), known.iter().find(|old| old.function == *function)) {
                (LeakVerdict::Leaks(leak), old) if old.is_some() || new < LEAKS_MAX => {
                    new += usize::from(old.is_none());
                    let mut finding = self.describe_leak(profiled, &plan, function, *leak);
                    finding.path = find_growing_path(function, &probes);
                    verdicts.push(Verdict::fault(finding));
                }
                (LeakVerdict::Unclear, Some(old)) => {
                    verdicts.push(Verdict::Lasts { id: old.id.clone(), at_ms: plan.window.until_ms })
                }
                (LeakVerdict::Steady, Some(old)) => verdicts.push(Verdict::recovered(old, plan.window.until_ms)),
                _ => {}
            }
        }
        Ok(plan.detectable_leaks())
    }

    fn new_leak(&self, profiled: &ProfiledFleet, function: &str) -> Finding {
        let subject = format!("{} {function}", profiled.profile_type.sample_type);
        Finding {
            trouble: TroubleKind::Holding,
            function: function.to_owned(),
            ..self.new_finding(FindingKind::Leak, &subject, profiled)
        }
    }

    fn describe_leak(
        &self,
        profiled: &ProfiledFleet,
        plan: &LeakDetector,
        function: &str,
        leak: ResourceLeak,
    ) -> Finding {
        let is_memory = profiled.subject != MeasuredResource::Goroutines;
        Finding {
            summary: leak.describe(profiled.subject, function),
            change: leak.describe_change(profiled.subject),
            version: leak.version,
            amount: leak.per_hour,
            unit: if is_memory { "bytes/h" } else { "goroutines/h" }.to_owned(),
            memory_bytes: if is_memory { leak.held } else { 0.0 },
            since_ms: leak.since_ms,
            is_onset_known: began_within(LEAK_WINDOW_MS, leak.since_ms, plan.window.until_ms),
            seen_ms: plan.window.until_ms,
            evidence: FindingEvidence {
                baseline: Some(to_scope("early", &leak.ends[0])),
                candidate: to_scope("late", &leak.ends[1]),
                timeline: Some(to_scope(self.service, &profiled.fleet.select_profiles_in(plan.window))),
                process_labels: plan.process_labels.clone(),
                restarts: leak.restarts,
                ..FindingEvidence::default()
            },
            ..self.new_leak(profiled, function)
        }
    }

    /// Reports the goroutines in Go's goroutine leak profile. The runtime has proved that they can never run again, so
    /// no trend is needed.
    async fn find_blocked(&self, profiled: &ProfiledFleet, verdicts: &mut Vec<Verdict>) -> Result<(), StatusError> {
        let Some(window) = profiled.fleet.span() else { return Ok(()) };
        let hour = profiled.fleet.select_profiles_in(window.truncate_to_last_ms(HOUR_MS));
        let mut sites = self.read_sites(profiled, &hour, profiled.fleet.count_profiles_in(hour.span)).await?;
        sites.truncate(LEAKS_MAX);
        let gone = self
            .known_leaks(profiled, window.until_ms)
            .into_iter()
            .filter(|old| sites.iter().all(|it| it.function != old.function));
        verdicts.extend(gone.map(|old| Verdict::recovered(old, window.until_ms)));
        let processes = profiled.fleet.average_resource_usage_in(hour.span).processes;
        let versions = profiled.fleet.versions();
        for site in sites {
            let count = (site.own * processes).round().max(1.0);
            let blocked =
                if count == 1.0 { "1 goroutine that is".to_owned() } else { format!("{count} goroutines that are") };
            verdicts.push(Verdict::fault(Finding {
                summary: format!("has {blocked} blocked for ever in {}", site.function),
                change: format!("{} blocked for ever", format_count_with_noun(count, "goroutine")),
                version: versions.last().map(|version| version.name.clone()).unwrap_or_default(),
                path: site.find_largest_path(),
                amount: count,
                unit: "goroutines".to_owned(),
                since_ms: hour.span.from_ms,
                is_onset_known: began_within(HOUR_MS, hour.span.from_ms, hour.span.until_ms),
                seen_ms: window.until_ms,
                evidence: FindingEvidence {
                    candidate: to_scope("late", &hour),
                    timeline: Some(to_scope(
                        self.service,
                        &profiled.fleet.select_profiles_in(window.truncate_to_last_ms(LEAK_WINDOW_MS)),
                    )),
                    process_labels: profiled.fleet.distinguishing_label_names(),
                    ..FindingEvidence::default()
                },
                ..self.new_leak(profiled, &site.function)
            }));
        }
        Ok(())
    }
}
