//! Reads the data for a comparison of a baseline with a candidate. The statistics are in `flamelake_comparison::compare`. Each of the two is
//! read in up to five stages:
//!
//! 1. A query for the times and totals of its profiles gives its rate or average, its processes, and the weight of each profile.
//! 2. Its complete call tree gives the exact cost of every function.
//! 3. One tree per slice of time shows how the workload varies, and how noisy the costs are.
//! 4. One tree for each of a few processes shows how much the processes differ.
//! 5. If something has grown, a query separates the candidate's own code from libraries, which determines the function that the summary names.
//!
//! A last query finds the source line in that function. No query is split by both time and process, so the size of the answers does not
//! grow with the number of pods.

mod kept_paths;
mod side;
mod slices;

use std::sync::Arc;

use flamelake_comparison::compare::{
    Comparison, ComparisonParameters, ComparisonRowScope, ComparisonTable, ProfileComparisonOptions, RegressionCulprit,
    compare_profile_sets,
};
use flamelake_detection::watch::{MeasuredResource, REGRESSION_LOOKBACK_MS};
use flamelake_model::StatusError;
use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_query_frontend::budget::hold_until_sent;
use flamelake_query_frontend::check::{FunctionSeriesInput, SampleFilterInput};
use flamelake_query_frontend::request::Request;
use flamelake_query_frontend::selection::{Detail, missing_data_notes};
use flamelake_readings::reading::{AggregatedProfileValue, AggregationMethod, QueryResultCaveat};
use flamelake_rpc::large_answers::run_blocking;

pub(crate) use self::kept_paths::KeptPaths;
use self::kept_paths::Subject;
use self::side::{SideReader, add_rows};
use crate::AnalysisApi;

/// The estimated memory, in bytes, of one row of the result, including its JSON.
const ROW_BYTES: usize = 1024;
/// The baseline and the candidate of a comparison are named after the label values that distinguish them. A value with fewer characters
/// than this is shown together with its label name, as in `version=2`.
const NAME_CHARS_MIN: usize = 3;

impl AnalysisApi {
    /// Compares a baseline with a candidate, each given as one input per time range. The baseline's ranges must not overlap each other, nor
    /// may the candidate's. The profile type can be a short name such as `cpu`.
    pub(crate) async fn compare(
        &self,
        request: &Request,
        sides: [&[FunctionSeriesInput]; 2],
        options: ProfileComparisonOptions,
    ) -> Result<Comparison, StatusError> {
        let [before, after] = &Box::pin(self.fit_to_sums(request, sides)).await?;
        self.frontend
            .in_budget(request, |request| {
                Box::pin(async move { self.read_and_compare(&request, [before, after], options).await })
            })
            .await
    }

    /// Adjusts the time ranges of the baseline and the candidate where old profiles are stored as one sum per hour. Queries widen each
    /// range to whole hours there, so two ranges could otherwise count the same hour.
    async fn fit_to_sums(
        &self,
        request: &Request,
        sides: [&[FunctionSeriesInput]; 2],
    ) -> Result<[Vec<FunctionSeriesInput>; 2], StatusError> {
        let start = sides.iter().filter_map(|ranges| Some(ranges.first()?.start)).min().unwrap_or_default();
        let sums = self.frontend.hourly_sums(request, start).await?;
        let [mut before, mut after] = sides.map(|ranges| {
            let mut ranges = ranges.to_vec();
            let mut next = i64::MIN;
            ranges.retain_mut(|range| {
                let is_new = range.end >= next;
                range.start = range.start.max(next);
                next = next.max(sums.widen(range.start, range.end).1.saturating_add(1));
                is_new
            });
            ranges
        });
        for old in &mut before {
            for new in &mut after {
                if (&old.profile_type, &old.label_selector) == (&new.profile_type, &new.label_selector) {
                    sums.separate([(&mut old.start, &mut old.end), (&mut new.start, &mut new.end)])?;
                }
            }
        }
        Ok([before, after])
    }

    async fn read_and_compare(
        &self,
        request: &Request,
        inputs: [&[FunctionSeriesInput]; 2],
        options: ProfileComparisonOptions,
    ) -> Result<Comparison, StatusError> {
        let detail = choose_detail(inputs);
        let reads = inputs.map(|ranges| Box::pin(SideReader::read_coverage(&self.frontend, request, ranges, detail)));
        let (mut before, mut after) = read_both(request, reads).await?;
        let unit = common_unit(&before, &after)?;
        let ((mut baseline, old), (mut candidate, new)) =
            read_both(request, [before.read_whole(), after.read_whole()]).await?;
        baseline.name = name(&before.selector, &after.selector);
        candidate.name = name(&after.selector, &before.selector);
        let has_two_selections = !baseline.name.is_empty() || !candidate.name.is_empty();
        let cost = after
            .profile_types
            .first()
            .and_then(|id| MeasuredResource::from_profile_type(id))
            .filter(|it| MeasuredResource::CHECKED_FOR_REGRESSIONS.contains(it));
        let mut setup = ComparisonParameters { unit, has_two_selections, cost, ..ComparisonParameters::default() };
        setup.is_waiting = after.reading.as_ref().is_some_and(|reading| reading.value_unit == "seconds/s");
        if setup.is_waiting && !options.same_load {
            setup.cpu_time = Box::pin(self.read_cpu_time(request, inputs)).await;
        }
        let sides = [baseline, candidate];
        let parameters = setup.clone();
        let subject = Subject::new(&request.tenants, self.frontend.list_tenant_lives(request), inputs);
        let paths = self.kept_paths.take(&subject).unwrap_or_default();
        let mut table = run_blocking(move || ComparisonTable::with_paths(paths, [&old, &new], &parameters)).await?;
        let _table_memory = request.memory.reserve(table.memory_bytes()).await;
        let mut rows = Vec::new();
        for (side, reader) in [&mut before, &mut after].into_iter().enumerate() {
            reader.release_whole().await;
            let processes = sides[side].choose_representative_processes(&sides[1 - side]);
            rows.extend(reader.list_slices(ComparisonRowScope::Slice(side)));
            rows.extend(reader.list_processes(ComparisonRowScope::Process(side), processes));
        }
        let row_bytes_max = before.whole_bytes.max(after.whole_bytes);
        table = add_rows(request, table, &rows, row_bytes_max).await?;
        // Decide whether to read the baseline's earlier profiles too. When two versions of a service are compared, the earlier profiles
        // show how much the cost varies with load alone. They are not needed if the caller states that both versions had the same load.
        let is_release =
            cost.is_some() && !options.same_load && self.are_versions(request, &before.selector, &after.selector);
        if let Some(first) = inputs[0].first().filter(|_| is_release) {
            setup.history_seconds = Some(0.0);
            let history = [FunctionSeriesInput {
                start: first.end - REGRESSION_LOOKBACK_MS,
                end: first.start - 1,
                ..first.clone()
            }];
            if (1..history[0].end).contains(&history[0].start) {
                match Box::pin(SideReader::read_coverage(&self.frontend, request, &history, detail)).await {
                    Ok(earlier) => {
                        setup.history_seconds = Some(earlier.reading.as_ref().map_or(0.0, |reading| reading.seconds));
                        let slices = earlier.list_slices(ComparisonRowScope::History);
                        table = add_rows(request, table, &slices, row_bytes_max).await?;
                    }
                    Err(error) => {
                        let text = format!("Its history could not be read, so it is not used: {}.", error.message);
                        before.notes.push(QueryResultCaveat::new("history_unread", text));
                    }
                }
            }
        }
        let inputs = Arc::new((sides, setup, options));
        let compare = |table: ComparisonTable| {
            let inputs = Arc::clone(&inputs);
            run_blocking(move || (compare_profile_sets(inputs.0.each_ref(), &table, &inputs.1, &inputs.2), table))
        };
        let (mut found, mut table) = compare(table).await?;
        // Own code matters only if something has grown, so it is read only then. If that fails, for example for lack of memory, the guess
        // from the functions' names stands.
        if inputs.1.traced_resource().is_some()
            && table.has_used_application_functions()
            && let Ok(own_code) = Box::pin(after.read_own_code()).await
        {
            table.set_application_functions(own_code);
            (found, table) = compare(table).await?;
        }
        self.keep_paths(request, &subject, table);
        // The source line is only an extra detail in the comparison's summary, so a failure to read it is ignored.
        if let Some(RegressionCulprit { name: function, explanation }) = found.regression_culprit_mut()
            && let Ok(lines) = Box::pin(after.read_lines(function, &explanation.stack_filter_for_costly_callee())).await
        {
            explanation.set_blamed_line(&lines);
            found.summary = found.summarise(str::to_owned);
        }
        found.notes.splice(0..0, notes_of_sides(&before.notes, &after.notes));
        found.notes.splice(0..0, missing_data_notes(None, &request.list_excluded()));
        let rows = found.changed.len() + found.unjudged.len() + found.functions.len();
        hold_until_sent(request.memory.reserve(rows * ROW_BYTES).await);
        Ok(found)
    }

    fn keep_paths(&self, request: &Request, subject: &Subject, table: ComparisonTable) {
        let Some(paths) = table.into_paths() else { return };
        self.kept_paths.keep(subject, paths);
        // A tenant may have been removed, and cleared from the caches, while its comparison ran.
        if self.frontend.list_tenant_lives(request) != subject.lives {
            for tenant in request.tenants.iter() {
                self.evict_tenant_caches(tenant);
            }
        }
    }

    /// Reads the CPU time of the baseline and of the candidate, if both have it. It only refines a comparison, so a failure is ignored.
    async fn read_cpu_time(
        &self,
        request: &Request,
        inputs: [&[FunctionSeriesInput]; 2],
    ) -> Option<[AggregatedProfileValue; 2]> {
        let to_cpu_time = |range: &FunctionSeriesInput| FunctionSeriesInput {
            profile_type: "cpu".to_owned(),
            filter: SampleFilterInput::default(),
            ..range.clone()
        };
        let ranges = inputs.map(|ranges| ranges.iter().map(to_cpu_time).collect::<Vec<_>>());
        let reads = ranges
            .each_ref()
            .map(|ranges| SideReader::read_coverage(&self.frontend, request, ranges, choose_detail(inputs)));
        let (before, after) = read_both(request, reads).await.ok()?;
        Some([before.reading?, after.reading?])
    }

    /// Whether two selectors differ only in the value of a version label.
    fn are_versions(&self, request: &Request, before: &Selector, after: &Selector) -> bool {
        let [before, after]: [Vec<&Matcher>; 2] =
            [differences(before, after).collect(), differences(after, before).collect()];
        let ([before], [after], [tenant]) = (&before[..], &after[..], &request.tenants[..]) else { return false };
        [before.op(), after.op()] == [MatchOp::Equal; 2]
            && before.name() == after.name()
            && self.frontend.tenant_limits(tenant).findings_version_labels.iter().any(|name| name == after.name())
    }
}

/// Two versions or pods seldom run for the whole range, so each counts only while it ran.
fn choose_detail(inputs: [&[FunctionSeriesInput]; 2]) -> Detail {
    let [before, after] = inputs.map(|ranges| ranges.first().map(|range| &range.label_selector));
    if before == after { Detail::Processes } else { Detail::Lifetime }
}

/// Reads the baseline and the candidate concurrently. If the query was restarted for lack of memory, it reads them one after the other
/// instead.
async fn read_both<T>(
    request: &Request,
    sides: [impl Future<Output = Result<T, StatusError>>; 2],
) -> Result<(T, T), StatusError> {
    let [before, after] = sides.map(Box::pin);
    if request.memory.should_minimise_memory_use() {
        Ok((before.await?, after.await?))
    } else {
        futures::try_join!(before, after)
    }
}

/// Returns the unit that the baseline and the candidate share, or fails if their units differ. If one of them has no profiles, it is
/// ignored, because its profile type is only a guess.
fn common_unit(before: &SideReader<'_>, after: &SideReader<'_>) -> Result<String, StatusError> {
    let describe = |side: &SideReader<'_>| {
        let reading = side.reading.as_ref()?;
        Some(format!(
            "{} in {}",
            if reading.measure == AggregationMethod::Average { "a state" } else { "an amount" },
            side.unit
        ))
    };
    match (describe(before), describe(after)) {
        (Some(before), Some(after)) if before != after => Err(StatusError::invalid_argument(format!(
            "the two sets of profiles cannot be compared, because the baseline measures {before}, but the candidate measures {after}: choose the same profile type for both"
        ))),
        (Some(_), None) => Ok(before.unit.clone()),
        _ => Ok(after.unit.clone()),
    }
}

/// Returns the matchers of `own` that `other` does not have.
fn differences<'a>(own: &'a Selector, other: &'a Selector) -> impl Iterator<Item = &'a Matcher> {
    own.matchers().iter().filter(|matcher| !other.matchers().contains(matcher))
}

/// Builds a display name for the baseline or the candidate, from the matchers that its selector `own` has and `other` lacks.
fn name(own: &Selector, other: &Selector) -> String {
    let describe = |matcher: &Matcher| match matcher.op() {
        MatchOp::Equal if matcher.value().chars().count() >= NAME_CHARS_MIN => matcher.value().to_owned(),
        op => format!("{}{}{}", matcher.name(), op.as_str(), matcher.value()),
    };
    differences(own, other).map(describe).collect::<Vec<_>>().join(" ")
}

/// Joins the notes of the baseline and the candidate. A note that only one of them has gets the prefix "Baseline" or "Candidate".
fn notes_of_sides(before: &[QueryResultCaveat], after: &[QueryResultCaveat]) -> Vec<QueryResultCaveat> {
    let of_side =
        |side: &str, note: &QueryResultCaveat| QueryResultCaveat::new(&note.kind, format!("{side}: {}", note.text));
    let first = before.iter().map(|note| if after.contains(note) { note.clone() } else { of_side("Baseline", note) });
    first.chain(after.iter().filter(|note| !before.contains(note)).map(|note| of_side("Candidate", note))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_side_is_named_by_what_sets_it_apart() {
        let of = |own, other| name(&Selector::parse(own).unwrap(), &Selector::parse(other).unwrap());
        assert_eq!(
            of(r#"{service_name="shop",version="1.42.0"}"#, r#"{version="1.41.0",service_name="shop"}"#),
            "1.42.0"
        );
        assert_eq!(of(r#"{version="2"}"#, r#"{version="1"}"#), "version=2");
        assert_eq!(of(r#"{pod!="shop-1"}"#, r#"{pod="shop-1"}"#), "pod!=shop-1");
        assert_eq!(of(r#"{a="b",c="d"}"#, r#"{c="d",a="b"}"#), "");
    }

    #[test]
    fn notes_name_their_side() {
        let both = QueryResultCaveat::new("no_duration", "Both.");
        let cut = QueryResultCaveat::new("range_cut", "Cut.");
        let notes = notes_of_sides(&[cut, both.clone()], &[both]);
        assert_eq!(notes.iter().map(|note| note.text.as_str()).collect::<Vec<_>>(), ["Baseline: Cut.", "Both."]);
    }
}
