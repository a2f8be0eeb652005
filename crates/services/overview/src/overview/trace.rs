//! Finds the samples of a trace or a span in all services, and what these services waited for meanwhile.

mod visits;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use flamelake_detection::overview::{ServiceTraceSummary, TraceReport};
use flamelake_model::process::SampleLabelNamesByService;
use flamelake_model::push_summary::CONTINUOUS_PROFILING_GAP_MAX_MS;
use flamelake_model::{MINUTE_MS, SECOND_MS, StatusError, TimeRange, TimestampMs, label_name};
use flamelake_query_frontend::coverage::CoverageInput;
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::missing_data_notes;
use flamelake_query_model::heatmap::{HeatmapDot, HeatmapDotGroup, HeatmapDotKind};
use flamelake_query_model::query::{HeatmapQuery, Query, SampleFilter, Selection, kind};
use flamelake_readings::amount::{format_aggregated_value, format_count_with_noun};
use flamelake_readings::reading::{AggregatedProfileValue, QueryResultCaveat};
use flamelake_readings::topic::ProfileCategory;
use flamelake_readings::type_name::sample_unit_of;
use flamelake_wire::request_id::TraceOrSpanId;

use self::visits::{Visit, list_labels_of_visits, list_visits_by_service};
use super::source::{KindProfiles, widen_to_service};
use super::waits::find_waits;
use crate::Overviews;

/// The maximum number of sections in a trace report, which has one section per pod, endpoint and kind of measurement. `FUNCTIONS_MAX` limits the
/// functions per section, and `SERVICES_MAX` the pods or services whose waiting time is read.
const PARTS_MAX: usize = 24;
const FUNCTIONS_MAX: usize = 3;
const SERVICES_MAX: usize = 8;
/// Profiles within this many milliseconds before or after the profiles of a traced request count as concurrent with that request.
const MOMENT_MS: i64 = 30 * SECOND_MS;
/// A profile has the time at which it began, so the samples of a request can be in a profile from before the range. This is how long
/// before the range such a profile may begin.
const PROFILE_DURATION_MAX_MS: i64 = 15 * MINUTE_MS;

const NOT_FOUND: &str = "No sample in the range has this id. A profile of CPU time has samples of a request only while it runs on a CPU, \
    usually one per 10 ms.";

impl Overviews {
    /// Finds the samples of a trace or span in the services that match a selector, and what these services were waiting for. The first
    /// of `readings` that has samples counts. There must be at least one.
    ///
    /// Unlike other queries, it also reads the profiles that began before the range and lasted into it.
    pub(crate) async fn find_trace(
        &self,
        request: &Request,
        readings: &[TraceOrSpanId],
        selector: &str,
        range: (i64, i64),
    ) -> Result<TraceReport, StatusError> {
        let mut report = start_report(&readings[0]);
        if let Some(selection) = self.check_selection(request, selector, range.0, range.1).await? {
            let (sources, _) = Box::pin(self.list_sources(request, &self.begin_earlier(request, &selection))).await?;
            let mut places = Vec::new();
            for id in readings {
                let mut attempt = start_report(id);
                places = Box::pin(self.add_parts(request, id, &sources, &selection, &mut attempt)).await?;
                if !places.is_empty() {
                    report = attempt;
                    break;
                }
            }
            if places.is_empty() {
                let (start, end) = (selection.range.start().0, selection.range.end().0);
                let sources: Vec<_> = sources.iter().map(|source| source.within(start, end)).collect();
                places = Box::pin(self.list_waiting_services(request, &sources, &selection)).await?;
                report.notes.extend(Box::pin(self.note_missing_ids(request, &places)).await?);
            }
            for place in places.iter().take(SERVICES_MAX) {
                Box::pin(self.add_waits(request, place, &mut report)).await?;
            }
        }
        report.notes.extend(missing_data_notes(
            self.frontend.range_clamp(request, range, selector, &[]),
            &request.list_excluded(),
        ));
        Ok(report)
    }

    /// Widens a selection to the profiles that can last into its range, as far as the look-back limit allows.
    fn begin_earlier(&self, request: &Request, selection: &Selection) -> Selection {
        let start = selection.range.start().0;
        let oldest = self.frontend.now().retained_range(self.frontend.limits(request).lookback).start().0;
        let earlier = start.saturating_sub(PROFILE_DURATION_MAX_MS).max(oldest).max(0).min(start);
        let range = TimeRange::new(TimestampMs(earlier), selection.range.end()).unwrap_or(selection.range);
        Selection { range, ..selection.clone() }
    }

    /// Returns when the first of the profiles `dots` began that lasted until `start_ms`. Returns `start_ms` if none began before it.
    async fn find_overlap_start(
        &self,
        request: &Request,
        source: &KindProfiles<'_>,
        dots: &[HeatmapDot],
        start_ms: i64,
    ) -> Result<i64, StatusError> {
        let earlier = dots.iter().filter(|dot| dot.key.time.to_ms().0 < start_ms);
        let profile_ids: Vec<_> = earlier.map(|dot| dot.key.profile_id).collect();
        if profile_ids.is_empty() {
            return Ok(start_ms);
        }
        let selections = source.within(source.range().0, start_ms - 1).selections();
        let input = CoverageInput {
            selections,
            profile_ids,
            group_by: Vec::new(),
            step_ms: None,
            may_pool: false,
            counts_idle_edges: false,
        };
        // In cells of one millisecond, each profile has a summary of its own.
        let coverage =
            self.frontend.fetch_coverage(request, &input, 1, &mut SampleLabelNamesByService::default()).await?;
        let profiles = coverage.iter().flat_map(|part| &part.processes).flat_map(|process| &process.summaries);
        let overlapping = profiles.filter(|profile| match profile.timed_pushes {
            // A profile without a duration can have lasted until the next one.
            0 => profile.first_ms + CONTINUOUS_PROFILING_GAP_MAX_MS >= start_ms,
            _ => profile.end_ms >= start_ms,
        });
        Ok(overlapping.map(|profile| profile.first_ms).fold(start_ms, i64::min))
    }

    /// Adds the samples of the trace or span to the report. For each pod that has such samples, it returns a selection of the pod and
    /// the time range in which the traced request ran.
    async fn add_parts(
        &self,
        request: &Request,
        id: &TraceOrSpanId,
        sources: &[KindProfiles<'_>],
        selection: &Selection,
        report: &mut TraceReport,
    ) -> Result<Vec<Selection>, StatusError> {
        let (label, value) = id.label_name_and_value();
        let mut found = Vec::new();
        let start_ms = selection.range.start().0;
        for all_requests in sources.iter().filter(|source| can_have_ids(source)) {
            let source = all_requests.with_label(label, value);
            let groups =
                self.read_groups_of_dots(request, &source, HeatmapDotKind::Profile, list_labels_of_visits()).await?;
            for (service, visits) in list_visits_by_service(groups) {
                let of_service = all_requests.with_label(label_name::SERVICE_NAME, &service);
                let dots: Vec<_> = visits.iter().flat_map(|visit| visit.dots.iter().cloned()).collect();
                let overlap_ms = Box::pin(self.find_overlap_start(request, &of_service, &dots, start_ms)).await?;
                for mut visit in visits {
                    visit.dots.retain(|dot| dot.key.time.to_ms().0 >= overlap_ms);
                    if !visit.dots.is_empty() {
                        found.push((source.clone(), service.clone(), visit));
                    }
                }
            }
        }
        found.sort_by_key(|(source, _, visit)| {
            (ProfileCategory::from_profile_types(&source.kind), Reverse(visit.sum()))
        });
        if found.len() > PARTS_MAX {
            report.notes.push(QueryResultCaveat::new(
                "parts_left_out",
                format!("These are {PARTS_MAX} of {} parts.", found.len()),
            ));
        }
        let services: BTreeSet<_> = found.iter().map(|(_, service, _)| service).collect();
        if let Some((first, ..)) = found.first() {
            let mostly = if ProfileCategory::from_profile_types(&first.kind) == ProfileCategory::Cpu {
                ""
            } else {
                ", but no CPU time"
            };
            report.summary =
                format!("The request has samples in {}{mostly}.", format_count_with_noun(services.len(), "service"));
        }

        let mut places = BTreeMap::<(&String, _), _>::new();
        for (source, service, visit) in found.iter().take(PARTS_MAX) {
            let Visit { pod, endpoint, matchers, dots } = visit;
            let times = || dots.iter().map(|dot| dot.key.time.to_ms().0);
            let first_ms = times().min().unwrap_or_default();
            let from_ms = (first_ms - MOMENT_MS).max(start_ms.min(first_ms));
            let until_ms = times().max().unwrap_or_default() + MOMENT_MS;
            let source = source.with_label(label_name::SERVICE_NAME, service).with_matchers(matchers.clone());
            let source = source.within(from_ms, until_ms);
            let spans = self.read_dots(request, &source, HeatmapDotKind::Span).await?;
            let span = spans.iter().max_by_key(|dot| dot.value).map(|dot| dot.key);
            if let Some(key) = span.filter(|key| report.trace_id.is_empty() && key.trace_id != [0; 16]) {
                report.trace_id = hex::encode(key.trace_id);
            }
            let sum = visit.sum();
            let total = AggregatedProfileValue {
                sum,
                value_unit: sample_unit_of(&source.kind.types[0]),
                ..AggregatedProfileValue::default()
            };
            let mut functions = source.sum_functions(&total).await?;
            functions.truncate(FUNCTIONS_MAX);
            let mut to = source.destination();
            to.function = functions.first().map(|first| first.function.clone()).unwrap_or_default();
            report.parts.push(ServiceTraceSummary {
                title: source.title(),
                endpoint: endpoint.clone().map(|(_, endpoint)| endpoint).unwrap_or_default(),
                pod: pod.clone().map(|(_, pod)| pod).unwrap_or_default(),
                span_id: span.map(|key| hex::encode(key.span_id.to_le_bytes())).unwrap_or_default(),
                first_ms,
                text: format_aggregated_value(sum as f64, &total.value_unit),
                value_unit: total.value_unit,
                functions,
                to,
            });

            let mut place = select_service(selection, service);
            place.range = TimeRange::new(TimestampMs(from_ms), TimestampMs(until_ms)).unwrap_or(place.range);
            if let Some((name, pod)) = pod {
                place.selector = place.selector.with_equal(name, pod);
            }
            let rank = places.keys().filter(|(known, _)| *known == service).count();
            places.entry((service, pod)).or_insert((rank, place));
        }
        // Only the first places are read, so the costliest pod of each service comes before any second one.
        let mut places: Vec<_> = places.into_values().collect();
        places.sort_by_key(|(rank, _)| *rank);
        Ok(places.into_iter().map(|(_, place)| place).collect())
    }

    pub(super) async fn read_dots(
        &self,
        request: &Request,
        source: &KindProfiles<'_>,
        kind: HeatmapDotKind,
    ) -> Result<Vec<HeatmapDot>, StatusError> {
        let groups = self.read_groups_of_dots(request, source, kind, Vec::new()).await?;
        Ok(groups.into_iter().flat_map(|group| group.dots).collect())
    }

    async fn read_groups_of_dots(
        &self,
        request: &Request,
        source: &KindProfiles<'_>,
        kind: HeatmapDotKind,
        group_by: Vec<String>,
    ) -> Result<Vec<HeatmapDotGroup>, StatusError> {
        let mut all = Vec::new();
        for selection in source.selections() {
            let query = HeatmapQuery {
                selection,
                filter: SampleFilter::default(),
                kind: kind::Heatmap { group_by: group_by.clone(), step_ms: 1, dots: kind, labels: false },
            };
            let groups: Vec<HeatmapDotGroup> = self.frontend.execute(request, Query::from(query)).await?;
            all.extend(groups);
        }
        for group in &mut all {
            group.dots.retain(|dot| dot.value != 0);
        }
        all.retain(|group| !group.dots.is_empty());
        Ok(all)
    }

    /// Chooses the services in which a traced request may have waited. It is used if no sample has the request's id. Returns all selected
    /// services if there are few, and otherwise those with the most waiting time.
    async fn list_waiting_services(
        &self,
        request: &Request,
        sources: &[KindProfiles<'_>],
        selection: &Selection,
    ) -> Result<Vec<Selection>, StatusError> {
        let name = label_name::SERVICE_NAME.to_owned();
        let query = Query::new(selection.clone(), kind::LabelValues { name });
        let mut services: BTreeSet<String> = self.frontend.execute(request, query).await?;
        if services.len() > SERVICES_MAX {
            services.clear();
            let waiting: Vec<_> = sources
                .iter()
                .filter(|source| ProfileCategory::from_profile_types(&source.kind) == ProfileCategory::Waiting)
                .collect();
            for source in &waiting {
                let groups = source.read_groups(label_name::SERVICE_NAME).await?;
                let largest = groups.into_iter().take((SERVICES_MAX / waiting.len()).max(1));
                services.extend(largest.flat_map(|group| group.labels.into_values()));
            }
        }
        let select = |service: &String| Selection {
            selector: selection.selector.clone().with_equal(label_name::SERVICE_NAME, service),
            ..selection.clone()
        };
        Ok(services.iter().map(select).collect())
    }

    /// Adds the functions in which one service waited. If the service does not record waiting time, it adds advice on how to enable that.
    async fn add_waits(
        &self,
        request: &Request,
        place: &Selection,
        report: &mut TraceReport,
    ) -> Result<(), StatusError> {
        let (mut sources, missing) = self.list_sources(request, place).await?;
        for kind in missing.into_iter().filter(|kind| kind.topic == ProfileCategory::Waiting) {
            if report.missing.iter().all(|known| (&known.service, &known.text) != (&kind.service, &kind.text)) {
                report.missing.push(kind);
            }
        }
        let has_wall = sources.iter().any(|source| source.kind.name == "wall");
        sources.retain(|source| {
            ProfileCategory::from_profile_types(&source.kind) == ProfileCategory::Waiting
                || has_wall && source.kind.name == "cpu"
        });
        let mut measured = Vec::new();
        for source in &sources {
            measured.push(source.measure_without_idle_threads(None).await?);
        }
        report
            .waits
            .extend(find_waits(&sources.iter().zip(&measured).collect::<Vec<_>>()).into_iter().map(|wait| wait.hint));
        Ok(())
    }
}

/// Whether any profiler gives the samples of this kind of measurement the id of their request.
pub(super) fn can_have_ids(source: &KindProfiles<'_>) -> bool {
    let topic = ProfileCategory::from_profile_types(&source.kind);
    matches!(topic, ProfileCategory::Cpu | ProfileCategory::Waiting | ProfileCategory::Goroutines)
}

fn start_report(id: &TraceOrSpanId) -> TraceReport {
    let mut report = TraceReport { summary: NOT_FOUND.to_owned(), ..TraceReport::default() };
    match id {
        TraceOrSpanId::Trace(id) => report.trace_id.clone_from(id),
        TraceOrSpanId::Span(id) => report.span_id.clone_from(id),
    }
    report
}

fn select_service(selection: &Selection, service: &str) -> Selection {
    let whole = widen_to_service(selection);
    Selection { selector: whole.selector.with_equal(label_name::SERVICE_NAME, service), ..whole }
}
