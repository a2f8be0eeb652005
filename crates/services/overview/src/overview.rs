//! Builds the overview of a service (docs/design/overview.md). The rules that judge a series are in `flamelake_detection::incident`.

mod source;
mod sdk;
mod records;
mod history;
mod detection;
mod past;
mod sides;
mod spread;
mod leads;
mod waits;
mod incident;
mod service_detector;
mod changes;
mod badges;
mod tenant_service;
mod shared_badges;
mod stored_badges;
mod trace;
mod missing_ids;
mod empty;

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use flamelake_detection::finding::{CostScope, FindingsOverview};
use flamelake_detection::incident::RECENT;
use flamelake_detection::incident::ranking::rank_verdicts;
use flamelake_detection::incident::sentence::describe_what_was_compared;
use flamelake_detection::incident::verdict::Verdict;
use flamelake_detection::overview::deviation::{BaselineDeviation, find_usual_level};
use flamelake_detection::overview::grown::list_grown_functions;
use flamelake_detection::overview::lead::LeadKind;
use flamelake_detection::overview::{
    BadgeList, EndpointOrPodCostShare, EndpointOrPodCosts, FunctionWithHottestLine, Lead, ProfileTypeOverview,
    ProfilingSetupHint, ServiceOverviewResponse,
};
use flamelake_model::{DAY_MS, HOUR_MS, MINUTE_MS, StatusError, TenantId, TimeRange, TimestampMs};
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::{join_first_names, missing_data_notes};
use flamelake_query_model::query::Selection;
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_readings::reading_text::{describe_scope, summarise_range};
use flamelake_readings::report::GroupByResultRow;
use flamelake_readings::topic::{ENDPOINT_LABELS, ProfileCategory, profile_kind_title};
use futures::future::try_join_all;

use self::detection::{Detection, Evaluation};
use self::history::choose_history;
use self::leads::write_lead;
pub use self::records::Reading;
use self::records::Records;
pub use self::service_detector::{IncidentVerdict, MinuteVerdicts, ServiceDetector, ServiceMinute, TenantMinute};
pub(crate) use self::shared_badges::SharedBadges;
use self::sides::Sides;
use self::source::{KindProfiles, Measurement, service_of};
use self::waits::find_waits;
use crate::Overviews;

/// The maximum number of kinds of measurement, such as CPU or memory, in an overview. `KINDS_AT_ONCE` of them are read concurrently.
const KINDS_MAX: usize = 9;
const KINDS_AT_ONCE: usize = 3;
/// The maximum number of rows in the lists of endpoints, pods and functions.
const ROWS: usize = 6;
/// A function is listed only if it has at least this share of the total of its kind of measurement.
const SHARE_MIN: f64 = 0.001;

/// Reads the findings that the background checks have stored.
#[async_trait]
pub trait StoredFindings: Send + Sync {
    /// Returns the findings of a service that have shown `within` a time, whatever their state is now, and its newest releases.
    async fn read_service(
        &self,
        tenants: &[TenantId],
        service: &str,
        within: TimeRange,
    ) -> Result<FindingsOverview, StatusError>;

    /// Returns the badges of a tenant's services at present, or `None` if the background check has not judged them lately.
    async fn read_badges(&self, tenant: &TenantId) -> Result<Option<BadgeList>, StatusError>;
}

/// The kinds of measurement that the overview of a service examines.
struct OverviewSources<'a> {
    kinds: Vec<KindProfiles<'a>>,
    /// Whether the service sent nothing in the range. `kinds` then has the main kind of the day before.
    is_silent: bool,
    missing: Vec<ProfilingSetupHint>,
    /// Names the kinds beyond the limit.
    note: Option<QueryResultCaveat>,
}

/// What has been read about one kind of measurement of a service, such as CPU time or memory in use.
struct Section<'a> {
    /// The profiles, without idle threads.
    source: KindProfiles<'a>,
    topic: ProfileCategory,
    measured: Measurement,
}

/// The functions that cost more during a trouble, and the heading that says whose costs these are.
#[derive(Default)]
struct GrownFunctions {
    functions: Vec<FunctionWithHottestLine>,
    heading: String,
}

impl Overviews {
    /// Returns the overview of the one service that a selector names.
    pub(crate) async fn overview(
        &self,
        request: &Request,
        selector: &str,
        start: i64,
        end: i64,
        findings: &dyn StoredFindings,
    ) -> Result<ServiceOverviewResponse, StatusError> {
        let selection = self.check_selection(request, selector, start, end).await?;
        let mut overview =
            ServiceOverviewResponse { from_ms: start, until_ms: end, ..ServiceOverviewResponse::default() };
        overview.notes = missing_data_notes(self.frontend.range_clamp(request, (start, end), selector, &[]), &[]);
        let Some(selection) = selection else { return Ok(overview) };
        overview.service = service_of(&selection.selector).ok_or_else(|| {
            StatusError::invalid_argument(
                "an overview requires exactly one service: select it with service_name=\"NAME\"",
            )
        })?;
        // Steps that do not depend on each other run together, so that they share their round trips to the bucket.
        let history = self.select_history(request, &selection);
        let (stored, sources, recent) = futures::join!(
            findings.read_service(&request.tenants, &overview.service, selection.range),
            Box::pin(self.list_overview_sources(request, &selection)),
            Box::pin(self.list_overview_sources(request, &history)),
        );
        let mut listening_since_ms = None;
        match stored {
            Ok(found) => {
                overview.findings = found.findings;
                overview.releases = found.newest_releases;
                overview.choose_notable_versions();
                listening_since_ms = found.listening_since_ms;
            }
            Err(error) => {
                let text = format!("The findings could not be read: {}.", error.message);
                overview.notes.push(QueryResultCaveat::new("findings_left_out", text));
            }
        }

        let sources = sources?;
        overview.notes.extend(sources.note);
        overview.missing = sources.missing;

        let recent = recent?;
        let until_ms = recent.kinds.first().map_or(end, KindProfiles::find_end_ms);
        let records = &Records::default();
        let evaluation = Evaluation { kinds: &recent.kinds, records, until_ms, lasting: RECENT, listening_since_ms };
        let (sections, found) =
            futures::try_join!(Box::pin(read_sections(&sources.kinds)), Box::pin(evaluation.detect(&|_| true)))?;
        let verdicts = Box::pin(add_leads(&mut overview, evaluation, found, &sources.kinds, &sections)).await?;

        let mut endpoints = Vec::new();
        let mut pods = Vec::new();
        for section in &sections {
            let source = &section.source;
            if let Some(label) = source.find_label(ENDPOINT_LABELS) {
                endpoints.extend(list_costs(source, label, Box::pin(source.read_groups(label)).await?));
            }
            if let Some(label) = source.find_pod_label() {
                pods.extend(list_costs(source, label, section.measured.groups(label)));
            }
            overview.notes.extend(section.list_notes());
            if !sources.is_silent {
                overview.kinds.push(Box::pin(section.to_overview(&verdicts)).await?);
            }
        }
        overview.endpoints = rank_values(endpoints.iter());
        overview.pods = rank_values(pods.iter());
        overview.notes.extend(missing_data_notes(None, &request.list_excluded()));
        Ok(overview)
    }

    async fn list_overview_sources<'a>(
        &'a self,
        request: &'a Request,
        selection: &Selection,
    ) -> Result<OverviewSources<'a>, StatusError> {
        let (mut kinds, missing) = self.list_sources(request, selection).await?;
        let is_silent = kinds.is_empty();
        if is_silent {
            let (former, _) = self.list_sources(request, &self.extend_to_day_before(request, selection)).await?;
            kinds.extend(former.first().map(|main| main.within(selection.range.start().0, selection.range.end().0)));
        }
        let note = limit_kinds(&mut kinds, |source| source.title());
        Ok(OverviewSources { kinds, is_silent, missing, note })
    }

    /// Returns the hours that the detector reads to judge the end of a selection, however long that is.
    fn select_history(&self, request: &Request, selection: &Selection) -> Selection {
        let until_ms = selection.range.end().0.min(self.frontend.now().0.0);
        self.move_range(request, selection, choose_history(until_ms).from_ms, until_ms)
    }

    /// Lets a selection begin a day earlier.
    fn extend_to_day_before(&self, request: &Request, selection: &Selection) -> Selection {
        self.move_range(request, selection, selection.range.start().0 - DAY_MS, selection.range.end().0)
    }

    /// Gives a selection another range, as far as the look-back limit allows.
    fn move_range(&self, request: &Request, selection: &Selection, from_ms: i64, until_ms: i64) -> Selection {
        let oldest = self.frontend.now().retained_range(self.frontend.limits(request).lookback).start();
        let range = TimeRange::new(TimestampMs(from_ms).max(oldest), TimestampMs(until_ms)).unwrap_or(selection.range);
        Selection { range, ..selection.clone() }
    }
}

/// Keeps the first [`KINDS_MAX`] kinds of measurement. If that drops any, it returns a note that names them by `title`.
fn limit_kinds<T>(kinds: &mut Vec<T>, title: impl Fn(&T) -> String) -> Option<QueryResultCaveat> {
    let found = kinds.len();
    if found <= KINDS_MAX {
        return None;
    }
    let dropped: Vec<String> = kinds[KINDS_MAX..].iter().map(title).collect();
    kinds.truncate(KINDS_MAX);
    let text = format!(
        "The overview shows only {KINDS_MAX} of the {found} kinds of measurement of this service. Query the others separately: {}.",
        join_first_names(&dropped)
    );
    Some(QueryResultCaveat::new("kinds_left_out", text))
}

async fn read_sections<'a>(sources: &[KindProfiles<'a>]) -> Result<Vec<Section<'a>>, StatusError> {
    let mut sections = Vec::new();
    for some in sources.chunks(KINDS_AT_ONCE) {
        let reads: Vec<_> = some.iter().map(|source| Box::pin(Section::read(source))).collect();
        sections.extend(try_join_all(reads).await?);
    }
    Ok(sections)
}

/// Adds the leads to an overview, and returns their verdicts. `evaluation` has the kinds of measurement of the last hours, in which it has
/// `found` the ongoing trouble. `kinds` and `sections` have those of the range.
async fn add_leads<'a>(
    overview: &mut ServiceOverviewResponse,
    evaluation: Evaluation<'a, '_>,
    mut found: Detection,
    kinds: &[KindProfiles<'a>],
    sections: &[Section<'a>],
) -> Result<Vec<Verdict>, StatusError> {
    for section in sections {
        let outcome = Box::pin(past::add_ended(section, kinds, &mut found)).await;
        found.failure = found.failure.or(outcome.err());
    }
    let verdicts = rank_verdicts(std::mem::take(&mut found.verdicts), &overview.releases);
    for verdict in &verdicts {
        // A finding that was over before the verdict's time does not account for it.
        let mut concurrent = overview.findings.clone();
        concurrent.retain(|finding| finding.has_shown_within(verdict.span.from_ms, verdict.span.until_ms));
        if !verdict.is_told_by(&concurrent) {
            let incident = verdict.find_incident(&concurrent);
            let verdict = verdict.with_figures_of(incident);
            match Box::pin(write_lead(if verdict.is_ongoing { evaluation.kinds } else { kinds }, &verdict)).await {
                Ok(lead) => {
                    let finding = incident.map(|it| it.id.clone()).unwrap_or_default();
                    overview.leads.push(Lead { finding, ..lead });
                }
                Err(error) => found.failure = Some(error),
            }
        }
    }
    overview.notes.extend(found.to_note());

    let histories: Vec<_> = found.histories.iter().map(Arc::as_ref).collect();
    let has_past =
        histories.iter().any(|it| !it.days.is_empty() || it.today.find_profiled_time().length_ms() > HOUR_MS);
    if !has_past && verdicts.iter().all(|verdict| verdict.kind() != LeadKind::Waiting) {
        overview.leads.extend(find_standing_lock(sections));
    }
    let compared = describe_what_was_compared(&histories);
    overview.is_compared = compared.is_some();
    overview.compared = compared.unwrap_or_else(|| {
        "Nothing could be compared yet, because that needs six minutes of recent profiles.".to_owned()
    });
    Ok(verdicts)
}

/// Finds the lock for which a new service has waited since its first profile. It gets no badge, because it may be usual.
fn find_standing_lock(sections: &[Section<'_>]) -> Option<Lead> {
    let measured: Vec<_> = sections.iter().map(|section| (&section.source, &section.measured)).collect();
    let lead = find_waits(&measured).into_iter().find(|wait| wait.is_for_lock)?.hint;
    Some(Lead {
        text: format!("{} There are no earlier profiles that could show whether this is usual.", lead.text),
        change: CostScope::AllPods.qualify(&lead.change),
        ..lead
    })
}

impl<'a> Section<'a> {
    async fn read(source: &KindProfiles<'a>) -> Result<Self, StatusError> {
        let measured = source.measure_without_idle_threads(source.find_pod_label()).await?;
        let source = source.with_stacks(&measured.stacks);
        Ok(Self { topic: ProfileCategory::from_profile_types(&source.kind), source, measured })
    }

    /// Reads which functions cost more during the trouble of a verdict than in its baseline.
    async fn read_grown_functions(&self, verdict: &Verdict) -> Result<GrownFunctions, StatusError> {
        let Some(sides) = Sides::of_verdict(&self.source, verdict)? else { return Ok(GrownFunctions::default()) };
        let mut before = Box::pin(sides.baseline.measure(None)).await?;
        let after = Box::pin(sides.candidate.measure(None)).await?;
        let [baseline, candidate] = [&before, &after].map(|side| side.totals.total());
        // Other pods are scaled to the number of those in trouble.
        let is_of_others = !sides.are_times() && baseline.value * candidate.per_process > 0.0;
        let scale = if is_of_others {
            baseline.per_process / baseline.value * candidate.value / candidate.per_process
        } else {
            1.0
        };
        for function in &mut before.functions {
            function.value *= scale;
        }
        let excess = candidate.value - scale * baseline.value;
        let functions: Vec<_> =
            list_grown_functions(&before.functions, &after.functions, excess).into_iter().take(ROWS).collect();
        let is_one_of_several = sides.is_of_one_pod && !describe_scope(&self.measured.totals.total()).is_empty();
        let scope = if is_one_of_several { " in one pod" } else { describe_scope(&candidate) };
        let heading = if functions.is_empty() { String::new() } else { format!("What grew{scope}") };
        Ok(GrownFunctions { functions, heading })
    }

    /// Reads the level of the chart in the baseline of a verdict.
    async fn read_usual_level(&self, verdict: &Verdict) -> Result<f64, StatusError> {
        let span =
            verdict.compared.as_ref().map_or(choose_history(verdict.span.from_ms), |(_, [before, _])| before.span);
        let (totals, _charges) = Box::pin(self.source.during(span).read_series(&[], MINUTE_MS)).await?;
        let usual = find_usual_level(&totals.unbroken_values_by_time_step(None));
        Ok(usual.filter(|_| verdict.compared.is_some() || verdict.is_onset_known).unwrap_or(verdict.before))
    }

    async fn to_overview(&self, verdicts: &[Verdict]) -> Result<ProfileTypeOverview, StatusError> {
        let totals = &self.measured.totals;
        let total = totals.total();
        let timestamps = totals.readings.timestamps();
        let series = totals.unbroken_values_by_time_step(None);
        let mut own: Vec<_> = verdicts.iter().chain(verdicts.iter().flat_map(|verdict| &verdict.companions)).collect();
        own.retain(|verdict| verdict.measure.kind == self.source.kind.name);
        let (drawn, mut deviations): (Vec<&Verdict>, Vec<_>) =
            own.iter().filter_map(|it| Some((*it, BaselineDeviation::from_verdict(it, &timestamps, &series)?))).unzip();
        deviations.dedup_by_key(|deviation| deviation.from_ms);
        let usual = match drawn.first() {
            Some(verdict) => Some(self.read_usual_level(verdict).await?),
            None => find_usual_level(&series),
        };
        let grown = match own.iter().find(|verdict| verdict.compared.is_some()) {
            Some(verdict) => Box::pin(self.read_grown_functions(verdict)).await?,
            None => GrownFunctions::default(),
        };
        let listed = self.measured.functions.iter().take(ROWS).filter(|it| it.value >= SHARE_MIN * total.value);
        Ok(ProfileTypeOverview {
            functions: listed.cloned().collect(),
            grown: grown.functions,
            grown_heading: grown.heading,
            summary: summarise_range(&total, &series),
            topic: self.topic,
            title: self.source.title(),
            total,
            step_ms: totals.readings.step_ms(),
            timestamps,
            series,
            usual,
            deviations,
            to: self.source.destination(),
        })
    }

    /// Lists a note for each label filter of the request that does not apply to these profiles.
    fn list_notes(&self) -> Vec<QueryResultCaveat> {
        let title = profile_kind_title(&self.source.kind.name);
        let describe = |label: &String| {
            let text = format!("{title} profiles have no label {label}, so that filter does not apply to them.");
            QueryResultCaveat::new("filter_left_out", text)
        };
        self.source.absent_labels.iter().map(describe).collect()
    }
}

/// Pairs each value of `label` with its cost. Groups without the label or without any cost are skipped.
fn list_costs(
    source: &KindProfiles<'_>,
    label: &str,
    groups: Vec<GroupByResultRow>,
) -> Vec<(String, EndpointOrPodCostShare)> {
    let cost = |group: GroupByResultRow| {
        let value = group.labels.get(label).filter(|_| group.reading.sum != 0)?.clone();
        let to = source.with_label(label, &value).destination();
        Some((
            value,
            EndpointOrPodCostShare { value: group.reading.value, text: group.reading.text, share: group.share, to },
        ))
    };
    groups.into_iter().filter_map(cost).collect()
}

/// Keeps the endpoints or pods with the largest share in any kind of measurement. CPU time alone would miss an endpoint that only waits.
fn rank_values<'a>(costs: impl Iterator<Item = &'a (String, EndpointOrPodCostShare)>) -> Vec<EndpointOrPodCosts> {
    let mut by_value = BTreeMap::<&String, Vec<EndpointOrPodCostShare>>::new();
    for (value, cost) in costs {
        by_value.entry(value).or_default().push(cost.clone());
    }
    let mut rows: Vec<_> =
        by_value.into_iter().map(|(value, costs)| EndpointOrPodCosts { value: value.clone(), costs }).collect();
    let largest_share = |row: &EndpointOrPodCosts| row.costs.iter().map(|cost| cost.share).fold(0.0, f64::max);
    rows.sort_by(|one, other| largest_share(other).total_cmp(&largest_share(one)));
    rows.truncate(ROWS);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_names_the_kinds_beyond_the_limit() {
        let title = |number: &usize| format!("kind {number}");
        let mut kinds: Vec<usize> = (1..=11).collect();
        let note = limit_kinds(&mut kinds, title).unwrap();
        assert_eq!(kinds, [1, 2, 3, 4, 5, 6, 7, 8, 9]);
        assert_eq!(note.kind, "kinds_left_out");
        assert_eq!(
            note.text,
            "The overview shows only 9 of the 11 kinds of measurement of this service. Query the others separately: kind 10, kind 11."
        );

        assert_eq!(limit_kinds(&mut kinds, title), None, "exactly nine kinds need no note");
        assert_eq!(kinds.len(), 9);
    }
}
