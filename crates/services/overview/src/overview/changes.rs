//! Runs the queries of a ranking of changes (docs/design/changes.md). The rules are in `flamelake_detection::incident::changes`.

use std::sync::Arc;

use flamelake_api::roles::QueryPriority;
use flamelake_detection::incident::changes::{Candidate, Change, ChangeRanking, ChangeWindow, Shift, rank_candidates};
use flamelake_detection::incident::grid::{Grid, PodInterval};
use flamelake_model::{StatusError, TenantId, TimeRange};
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::missing_data_notes;
use flamelake_readings::reading::QueryResultCaveat;
use flamelake_rpc::large_answers::run_blocking;
use flamelake_runtime::boxed;

use super::history::EvaluationPoint;
use super::leads::{read_place_of, show_cause};
use super::records::Records;
use super::sides::Sides;
use super::source::{KindProfiles, service_of};
use crate::Overviews;

/// A candidate for the ranking, with the profiles that show it.
type Evidence<'a> = (Candidate, Profiles<'a>);

/// The profiles that show a change.
enum Profiles<'a> {
    /// The baseline and the last minutes.
    Compared(Box<Sides<'a>>),
    /// All minutes, for a change that has no stacks to compare.
    Timeline(Box<KindProfiles<'a>>),
}

/// What has been found in one kind of measurement.
#[derive(Default)]
struct KindChanges<'a> {
    is_compared: bool,
    found: Vec<Evidence<'a>>,
}

impl Overviews {
    /// Ranks the changes of the one service that `selector` names, for an alert of `tenant`. It fails if some data cannot be read.
    #[boxed]
    pub async fn rank_changes_for_alert<'a>(
        &'a self,
        tenant: &'a TenantId,
        selector: &'a str,
        window: ChangeWindow,
    ) -> Result<ChangeRanking, StatusError> {
        let request = &self.frontend.begin_own_request(tenant);
        let rank = Box::pin(self.rank_changes(request, selector, window));
        Box::pin(self.frontend.run_complete(request, QueryPriority::Interactive, rank)).await
    }

    pub(crate) async fn rank_changes(
        &self,
        request: &Request,
        selector: &str,
        window: ChangeWindow,
    ) -> Result<ChangeRanking, StatusError> {
        let ChangeWindow { since_ms, until_ms } = window;
        let mut ranking = ChangeRanking { since_ms, until_ms, ..ChangeRanking::default() };
        let range = (window.span().from_ms.max(0), until_ms);
        ranking.notes = missing_data_notes(self.frontend.range_clamp(request, range, selector, &[]), &[]);
        let Some(selection) = self.check_selection(request, selector, range.0, range.1).await? else {
            return Ok(ranking);
        };
        ranking.service = service_of(&selection.selector).ok_or_else(|| {
            StatusError::invalid_argument(
                "a ranking requires exactly one service: select it with service_name=\"NAME\"",
            )
        })?;
        let sources = Box::pin(self.list_overview_sources(request, &selection)).await?;
        ranking.notes.extend(sources.note);
        ranking.unseen = sources.missing.iter().map(|missing| missing.topic).collect();

        let mut found = Vec::new();
        let mut main = None;
        for (number, kind) in sources.kinds.iter().enumerate() {
            let kind = kind.ending_before(until_ms);
            let of_kind = match Box::pin(examine(&kind, window, &mut main)).await {
                Ok(of_kind) => of_kind,
                // The other kinds are still useful, unless the main one is missing.
                Err(error) if number > 0 => {
                    let text = format!("A query of {} failed: {}.", kind.title(), error.message);
                    ranking.notes.push(QueryResultCaveat::new("changes_left_out", text));
                    KindChanges::default()
                }
                Err(error) => return Err(error),
            };
            let titles = if of_kind.is_compared { &mut ranking.compared } else { &mut ranking.not_compared };
            titles.push(kind.title());
            found.extend(of_kind.found);
        }
        for (candidate, profiles) in rank_candidates(found) {
            ranking.changes.push(Box::pin(add_reference(candidate, profiles)).await?);
        }
        ranking.notes.extend(missing_data_notes(None, &request.list_excluded()));
        Ok(ranking)
    }
}

/// Finds the changes in one kind of measurement. The first kind becomes the `main` one, which also shows what has happened to the pods.
async fn examine<'a>(
    kind: &KindProfiles<'a>,
    window: ChangeWindow,
    main: &mut Option<Grid>,
) -> Result<KindChanges<'a>, StatusError> {
    let moment = EvaluationPoint { until_ms: window.until_ms, records: &Records::default() };
    let Some(mut grid) = Box::pin(kind.read_grid(moment, window.span())).await? else {
        return Ok(KindChanges::default());
    };
    let mut found = Vec::new();
    let to_evidence = |candidate| (candidate, Profiles::Timeline(Box::new(kind.clone())));
    if let Some(main) = main {
        found.extend(grid.find_proved_restarts(window).map(to_evidence));
        grid.add_minutes_without_waits(main);
    } else {
        found.extend(grid.list_changes_of_pods(window).into_iter().map(to_evidence));
        *main = Some(grid.clone());
    }
    let Some(recent) = grid.find_compared_time(window).filter(|_| grid.can_compare(window)) else {
        return Ok(KindChanges { is_compared: false, found });
    };
    let functions =
        Box::pin(kind.watch_functions(&grid, recent, &|table| grid.choose_watch_list(window, table))).await?;
    let grid = Arc::new(Box::pin(kind.add_functions(moment, grid, &functions)).await?);
    let shared = Arc::clone(&grid);
    for shift in run_blocking(move || shared.list_shifts(window)).await? {
        for candidate in Box::pin(trace(kind, &grid, window, &shift)).await? {
            let sides = choose_sides(&show_cause(kind, grid.measure.category, &candidate.cause, true), &shift)?;
            found.push((candidate, Profiles::Compared(Box::new(sides))));
        }
    }
    Ok(KindChanges { is_compared: true, found })
}

/// Selects the baseline of a shift, and its last minutes.
fn select_spans<'a>(kind: &KindProfiles<'a>, shift: &Shift) -> [KindProfiles<'a>; 2] {
    let select = |span: TimeRange, is_of_pod: bool| match shift.pod.clone().filter(|_| is_of_pod) {
        Some(pod) => kind.of_interval(&PodInterval { pod, span, total: 0.0 }),
        None => kind.during(span),
    };
    [select(shift.spans[0], !shift.is_new_pod), select(shift.spans[1], true)]
}

/// Reads the stacks of a shift, and returns the changes that they show.
async fn trace(
    kind: &KindProfiles<'_>,
    grid: &Arc<Grid>,
    window: ChangeWindow,
    shift: &Shift,
) -> Result<Vec<Candidate>, StatusError> {
    let attempt = |request| async move {
        let [before, now] = select_spans(kind, shift);
        let (before, _charge) = Box::pin(before.read_selected_stacks(&request, shift.totals[0])).await?;
        let (now, _charge) = Box::pin(now.read_selected_stacks(&request, shift.totals[1])).await?;
        let (grid, shift) = (Arc::clone(grid), shift.clone());
        run_blocking(move || shift.list_candidates(&grid, window, &[before, now])).await
    };
    kind.api.frontend.in_budget(kind.request, attempt).await
}

/// A link compares either two times or two selections. So a new pod is compared with the other pods.
fn choose_sides<'a>(kind: &KindProfiles<'a>, shift: &Shift) -> Result<Sides<'a>, StatusError> {
    let is_of_one_pod = shift.pod.is_some();
    let [baseline, candidate] = match (&shift.pod, kind.find_pod_label()) {
        (Some(pod), Some(label)) if shift.is_new_pod => {
            let both = kind.during(TimeRange::half_open(shift.spans[0].from_ms, shift.spans[1].until_ms));
            [both.without_label(label, &pod.name)?, both.with_label(label, &pod.name)]
        }
        _ => select_spans(kind, shift),
    };
    Ok(Sides { baseline, candidate, is_of_one_pod })
}

/// Completes a change with the reference to its profiles, and with the line of its function.
async fn add_reference(
    Candidate { change, cause, .. }: Candidate,
    profiles: Profiles<'_>,
) -> Result<Change, StatusError> {
    let (mut to, place) = match profiles {
        Profiles::Compared(sides) => (sides.destination(), Box::pin(read_place_of(&cause, &sides.candidate)).await?),
        Profiles::Timeline(kind) => (kind.destination(), None),
    };
    to.function = cause.function;
    Ok(Change { to, place, ..change })
}
