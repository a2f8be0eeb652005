//! Builds the overview of a service (docs/design/overview.md). The rules that judge a series are in `flamelake_analysis::overview`.

mod source;
mod history;
mod judgement;
mod spread;
mod release;
mod leads;
mod waits;
mod first_leads;
mod tenant_service;
mod shared_first_leads;
mod trace;
mod missing_ids;
mod empty;

use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_analysis::finding::{FindingsOverview, Release};
use flamelake_analysis::overview::difference::{Difference, DifferenceKind};
use flamelake_analysis::overview::grown::list_grown_functions;
use flamelake_analysis::overview::history::LevelHistory;
use flamelake_analysis::overview::lead::LeadList;
use flamelake_analysis::overview::sentence::describe_what_was_compared;
use flamelake_analysis::overview::topic::{ENDPOINT_LABELS, ProfileCategory, profile_kind_title};
use flamelake_analysis::overview::{
    EndpointOrPodCostShare, EndpointOrPodCosts, FunctionWithHottestLine, ProfileTypeOverview, ProfilingSetupHint,
    ServiceOverviewResponse,
};
use flamelake_analysis::reading::QueryResultCaveat;
use flamelake_analysis::report::GroupByResultRow;
use flamelake_model::query::Selection;
use flamelake_model::{DAY_MS, StatusError, TenantId, TimeRange, TimestampMs};
use futures::future::{BoxFuture, try_join_all};

use self::judgement::{LeadDetail, Sides};
use self::leads::LeadSearch;
pub(crate) use self::shared_first_leads::SharedFirstLeads;
use self::source::{KindProfiles, Measurement, service_of};
use crate::QueryApi;
use crate::blocking::run_blocking;
use crate::selection::{join_first_names, missing_data_notes};
use crate::service::Request;

/// The maximum number of kinds of measurement, such as CPU or memory, in an overview. `KINDS_AT_ONCE` of them are read concurrently.
const KINDS_MAX: usize = 9;
const KINDS_AT_ONCE: usize = 3;
/// The maximum number of rows in the lists of endpoints, pods and functions.
const ROWS: usize = 6;
/// A function is listed only if it has at least this share of the total of its kind of measurement.
const SHARE_MIN: f64 = 0.001;

/// A callback that takes a list of tenants and a service name. It returns the open findings of that service, such as regressions and
/// leaks, and its newest releases.
pub type ServiceFindingsCallback =
    Arc<dyn Fn(Vec<TenantId>, String) -> BoxFuture<'static, Result<FindingsOverview, StatusError>> + Send + Sync>;

/// The kinds of measurement that the overview of a service examines.
struct OverviewSources<'a> {
    kinds: Vec<KindProfiles<'a>>,
    /// Whether the service sent nothing in the range. `kinds` then has the main kind of the day before.
    is_silent: bool,
    missing: Vec<ProfilingSetupHint>,
    /// Names the kinds beyond the limit.
    note: Option<QueryResultCaveat>,
}

/// The history of one kind of measurement, and what differs from usual in it.
struct ExaminedHistory {
    history: LevelHistory,
    differences: Vec<Difference>,
}

/// What has been read about one kind of measurement of a service, such as CPU time or memory in use.
struct Section<'a> {
    /// The profiles, without idle threads.
    source: KindProfiles<'a>,
    topic: ProfileCategory,
    measured: Measurement,
    history: LevelHistory,
    differences: Vec<Difference>,
}

impl QueryApi {
    /// Returns the overview of the one service that a selector names.
    pub(crate) async fn overview(
        &self,
        request: &Request,
        selector: &str,
        start: i64,
        end: i64,
        findings: &ServiceFindingsCallback,
    ) -> Result<ServiceOverviewResponse, StatusError> {
        let selection = self.check_selection(request, selector, start, end).await?;
        let mut overview =
            ServiceOverviewResponse { from_ms: start, until_ms: end, ..ServiceOverviewResponse::default() };
        overview.notes = missing_data_notes(self.range_cut(request, (start, end), selector, &[]), &[]);
        let Some(selection) = selection else { return Ok(overview) };
        overview.service = service_of(&selection.selector).ok_or_else(|| {
            StatusError::invalid_argument(
                "an overview requires exactly one service: select it with service_name=\"NAME\"",
            )
        })?;
        match findings(request.tenants.to_vec(), overview.service.clone()).await {
            Ok(found) => {
                overview.findings = found.open_findings;
                overview.releases = found.newest_releases;
            }
            Err(error) => {
                let text = format!("The findings could not be read: {}.", error.message);
                overview.notes.push(QueryResultCaveat::new("findings_left_out", text));
            }
        }

        let sources = Box::pin(self.list_overview_sources(request, &selection)).await?;
        overview.notes.extend(sources.note);
        overview.missing = sources.missing;
        let sections = Box::pin(read_sections(&sources.kinds)).await?;

        let (leads, note) = Box::pin(find_leads(&sections, &sources.kinds, &overview.releases)).await;
        overview.notes.extend(note);
        overview.compared = describe_what_was_compared(&Vec::from_iter(
            sections.iter().map(|section| (section.source.title(), &section.history)),
        ));
        overview.is_compared = sections.iter().any(|section| section.history.has_usual_level());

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
                overview.kinds.push(section.to_overview(Box::pin(section.read_grown_functions(&leads)).await?));
            }
        }
        overview.leads = leads.into_hints(&overview.findings);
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

    /// Lets a selection begin a day earlier, as far as the look-back limit allows.
    fn extend_to_day_before(&self, request: &Request, selection: &Selection) -> Selection {
        let oldest = self.now().retained_range(self.limits(request).lookback).start();
        let start = TimestampMs(selection.range.start().0 - DAY_MS).max(oldest);
        let range = TimeRange::new(start, selection.range.end()).unwrap_or(selection.range);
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
        let reads = Vec::from_iter(some.iter().map(|source| Box::pin(Section::read(source, None))));
        sections.extend(try_join_all(reads).await?);
    }
    Ok(sections)
}

async fn find_leads<'a>(
    sections: &[Section<'a>],
    kinds: &[KindProfiles<'a>],
    releases: &[Release],
) -> (LeadList, Option<QueryResultCaveat>) {
    let Some((main, others)) = sections.split_first() else { return (LeadList::default(), None) };
    let mut search = LeadSearch::start(main, kinds, releases, LeadDetail::Spread).await;
    search.go_on(others).await;
    search.finish()
}

impl ExaminedHistory {
    async fn read(source: &KindProfiles<'_>) -> Result<Self, StatusError> {
        let history = Box::pin(source.read_history()).await?;
        run_blocking(move || Self { differences: history.list_differences(), history }).await
    }
}

impl<'a> Section<'a> {
    /// Reads the costs and the history of one kind of measurement, and finds what differs from usual. `known` is that history, if the
    /// caller has already read it.
    async fn read(source: &KindProfiles<'a>, known: Option<ExaminedHistory>) -> Result<Self, StatusError> {
        let measured = source.measure_without_idle_threads(source.find_pod_label()).await?;
        let source = source.with_stacks(&measured.stacks);
        let ExaminedHistory { history, differences } = match known {
            Some(known) => known,
            None => ExaminedHistory::read(&source).await?,
        };
        let topic = ProfileCategory::from_profile_types(&source.kind);
        Ok(Self { source, topic, measured, history, differences })
    }

    /// Returns the sentence with the figures of one of the differences.
    fn describe(&self, difference: &Difference) -> String {
        difference.describe(&self.source.title(), &self.history.value_unit)
    }

    /// Reads which functions grew in the first rise that the chart marks, or that one of the `leads` tells of.
    async fn read_grown_functions(&self, leads: &LeadList) -> Result<Vec<FunctionWithHottestLine>, StatusError> {
        let is_shown_rise = |difference: &&Difference| {
            let is_shown =
                difference.to_deviation().is_some() || leads.covers_in(&self.source.kind.name, difference.span);
            is_shown && !matches!(difference.kind, DifferenceKind::Silence | DifferenceKind::Fall)
        };
        let Some(difference) = self.differences.iter().find(is_shown_rise) else { return Ok(Vec::new()) };
        let sides = Sides::of_difference(&self.source, difference)?;
        let mut before = Box::pin(sides.baseline.measure(None)).await?;
        let after = Box::pin(sides.candidate.measure(None)).await?;
        let baseline = before.totals.total();
        // If the baseline is the other pods, one pod is compared with their mean.
        let is_of_peers = difference.baseline.is_none() && baseline.value > 0.0;
        let scale = if is_of_peers { baseline.per_process / baseline.value } else { 1.0 };
        before.functions.iter_mut().for_each(|function| function.value *= scale);
        let excess = after.totals.total().value - scale * baseline.value;
        Ok(list_grown_functions(&before.functions, &after.functions, excess).into_iter().take(ROWS).collect())
    }

    fn to_overview(&self, grown: Vec<FunctionWithHottestLine>) -> ProfileTypeOverview {
        let totals = &self.measured.totals;
        let total = totals.total();
        let listed = self.measured.functions.iter().take(ROWS).filter(|it| it.value >= SHARE_MIN * total.value);
        ProfileTypeOverview {
            functions: listed.cloned().collect(),
            grown,
            topic: self.topic,
            title: self.source.title(),
            total,
            step_ms: totals.readings.step_ms(),
            timestamps: totals.readings.timestamps(),
            series: totals.unbroken_values_by_time_step(None),
            usual: self.history.find_usual_level(&self.differences),
            deviations: self.differences.iter().filter_map(Difference::to_deviation).collect(),
            to: self.source.destination(),
        }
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
    let mut rows =
        Vec::from_iter(by_value.into_iter().map(|(value, costs)| EndpointOrPodCosts { value: value.clone(), costs }));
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
