//! Decides which of the functions that a comparison has found to cost more are regressions, and which of them explains most.
//!
//! Sizes and tests are those of the functions' rows. The contrast only raises objections, and explains.

use flamelake_model::function_series::FunctionValue;

use super::observations::Subject;
use super::order;
use super::result::{Comparison, Excused, Grown, ReleaseJudgement};
use super::summary::WORK_NOTED;
use super::table::{OWN, Row, TOTAL, Table, position};
use super::verdicts::{PROFILES_MIN, Verdicts};
use super::work::{Estimate, Work};
use crate::amount::format_reading;
use crate::finding::Verdict;
use crate::judge::call_paths::join_ranges;
use crate::judge::contrast::{Contrast, DOMINANT, Occasion, SHOWN, Side};
use crate::judge::growth::{Growth, Usage};
use crate::judge::handlers::grew_alike;
use crate::judge::kinds::History;
use crate::judge::lead::{Explanation, Suspect, choose_leads};
use crate::judge::noise::ENOUGH;
use crate::judge::objection::Objection;
use crate::judge::subject::Subject as Watched;
use crate::reading::Measure;

/// A release is judged if each side has this many seconds, and the baseline twice as many with its history.
const RELEASE_SECONDS: f64 = 1800.0;
/// The result lists at most this many regressions, and this many functions with an objection.
const LISTED_MAX: usize = 100;

/// Whether the sides are two versions with as many profiles as the watch requires.
pub(super) fn is_release(found: &Comparison, subject: &Subject) -> bool {
    let [before, after] = [&found.baseline, &found.candidate].map(|side| side.reading.seconds);
    before.min(after) >= RELEASE_SECONDS
        && subject.history_seconds.is_some_and(|it| it + before >= 2.0 * RELEASE_SECONDS)
}

/// Without `has_history`, the mix of work is taken to be steady in the baseline.
pub(super) fn prepare_contrast<'a>(
    table: &'a Table,
    found: &Comparison,
    watched: Watched,
    has_history: bool,
) -> Contrast<'a> {
    let mut slices: Vec<_> = table.columns_of(Row::History).chain(table.columns_of(Row::Slice(0))).collect();
    // The first slice may be a warm-up, in which nothing moves together.
    slices.drain(..usize::from(slices.len() > PROFILES_MIN));
    let history = History::of([if has_history { slices } else { vec![(&table.columns[0], 0)] }]);
    let side = |side: usize| {
        let reading = [&found.baseline.reading, &found.candidate.reading][side];
        let per_process = match reading.measure == Measure::Rate && !found.per_profile {
            true => reading.per_process / watched.to_rate(1.0).0,
            false => reading.sum as f64 / reading.profiles.max(1) as f64,
        };
        Side::new(&table.columns[side], Usage { per_process, processes: reading.processes.max(1.0) })
    };
    let occasion = Occasion::Comparison { same_load: found.same_load };
    Contrast::new(&table.call_paths, watched, [side(0), side(1)], &[], history, occasion)
}

/// Turns the functions that grew into the verdict of a comparison.
pub(super) struct Review<'a, 'b> {
    pub(super) work: &'a Work<'a>,
    /// `None` unless the profiles measure time or allocations.
    pub(super) contrast: Option<(&'a Contrast<'b>, Watched)>,
    pub(super) is_release: bool,
    /// The amount that a fraction of 1 stands for.
    pub(super) whole: f64,
}

impl<'a> Review<'a, '_> {
    /// Fills `regressions`, `excused` and `release`. `verdicts` are those of own and of total costs.
    pub(super) fn conclude(&self, verdicts: &[Verdicts; 2], change_min: f64, found: &mut Comparison) {
        let all_alike = self.work.is_known && self.has_grown_alike(found.total_change.unwrap_or_default());
        let (shown, tests_both) = (position(found.by), self.contrast.is_some() && found.tested > 0);
        let mut blamed = [Vec::new(), Vec::new()];
        for by in [OWN, TOTAL].into_iter().filter(|by| *by == shown || tests_both) {
            let changed = verdicts[by].list_changed(1.0 - found.confidence);
            for estimate in changed.filter(|it| it.change() > 0.0 && it.change() >= change_min) {
                match all_alike.then_some(Objection::AllAlike).or_else(|| self.object(estimate, found.same_load)) {
                    None => blamed[by].push(estimate),
                    Some(objection) if by == shown && found.excused.len() < LISTED_MAX => {
                        found.excused.push(Excused { function: self.work.name(estimate), objection });
                    }
                    Some(_) => {}
                }
            }
        }
        let lead = self.state_lead(&blamed[TOTAL], found).filter(|_| found.tested > 0);
        let mut listed =
            Vec::from_iter(lead.iter().map(|it| Grown { function: it.function.clone(), growth: it.growth }));
        // Callers grow with their callees, so they come after all own costs.
        for mut estimates in blamed {
            estimates.sort_by(order);
            for estimate in estimates.into_iter().take(LISTED_MAX / 2) {
                let (function, growth) = (self.work.name(estimate), estimate.change());
                if !listed.iter().any(|it| it.function == function && it.growth >= growth) {
                    listed.push(Grown { function, growth });
                }
            }
        }
        found.regressions = Some(listed);
        // If the first row is all that there is to say, the summary names it.
        let is_first_row = |lead: &ReleaseJudgement| {
            let row = found.changed.iter().filter(|it| found.by == FunctionValue::Own || it.function == lead.function);
            row.map(|it| (&it.function, it.same_work.change)).find(|it| it.1 > 0.0).is_some_and(|(function, change)| {
                *function == lead.function && change >= (1.0 - WORK_NOTED) * lead.growth
            }) && lead.explanation == Explanation::default()
        };
        let pass = ReleaseJudgement { verdict: Verdict::Pass, ..ReleaseJudgement::default() };
        let release = lead.filter(|lead| self.is_release || !is_first_row(lead)).or(self.is_release.then_some(pass));
        let explained = found.excused.iter().map(|it| it.function.clone()).collect();
        found.release = release.map(|release| ReleaseJudgement { explained, ..release });
    }

    fn has_grown_alike(&self, total_change: f64) -> bool {
        let (columns, all) = (self.work.table.columns.each_ref(), [self.work.table.call_paths.below(0)]);
        let growth =
            Growth { actual: 1.0 + total_change, expected: 1.0 }.times(columns[1].total() / (1.0 + total_change));
        total_change > 0.0 && grew_alike(&all, columns, growth, 0.75)
    }

    /// Returns `None` for a function that is too small to have call paths.
    fn to_suspect(&self, estimate: Estimate) -> Option<Suspect<'a>> {
        let (table, growth) = (self.work.table, Growth { actual: estimate.after, expected: estimate.before });
        let function = table.call_paths.find(&table.functions[estimate.function].0)?;
        Some(Suspect { function, growth: growth.times(estimate.growth * table.totals[0]) })
    }

    fn object(&self, estimate: Estimate, same_load: bool) -> Option<Objection> {
        let ((contrast, _), suspect @ Suspect { function, growth }) = (self.contrast?, &self.to_suspect(estimate)?);
        let [before, after] = &self.work.table.columns;
        let new_paths = function.paths.iter().filter(|path| before.of(path) <= 0.0);
        let is_new = new_paths.map(|path| after.of(path)).sum::<f64>() * 2.0 > growth.excess();
        let is_outweighed = || {
            let handlers = contrast.handlers.enclose(&self.work.table.call_paths, &function.paths);
            let net = self.work.measure(&join_ranges([handlers, function.paths.clone()].concat()));
            // The rest of the handlers must have saved more than sampling explains.
            let rest = net.actual + net.expected - growth.actual - growth.expected;
            net.excess() < SHOWN * growth.excess() && growth.excess() - net.excess() > 2.0 * rest.max(0.0).sqrt()
        };
        // Under the same load, only the speed of the machine can have fallen, which is less likely than a fall of the traffic.
        let dominant = if same_load { 0.5 } else { DOMINANT };
        let has_faster_neighbour = || {
            self.work.kinds[0].controls >= ENOUGH
                && contrast.has_faster_neighbour(function, growth.actual / growth.expected, dominant)
                && !growth.is_new()
        };
        let objections: [(Objection, &dyn Fn() -> bool); 4] = [
            (Objection::Replaced, &|| contrast.is_replaced(suspect)),
            (Objection::Moved, &|| (self.is_release || is_new) && contrast.has_moved(suspect)),
            (Objection::Outweighed, &is_outweighed),
            (Objection::FasterNeighbour, &has_faster_neighbour),
        ];
        objections.into_iter().find(|(_, applies)| applies()).map(|(objection, _)| objection)
    }

    fn state_lead(&self, grown: &[Estimate], found: &Comparison) -> Option<ReleaseJudgement> {
        let (contrast, watched) = self.contrast?;
        let matters = |it: &&Estimate| it.change() >= watched.share_min().max(WORK_NOTED * it.before);
        let suspects: Vec<Suspect<'a>> = grown.iter().filter(matters).filter_map(|it| self.to_suspect(*it)).collect();
        // A main loop has all additional cost, but does not say where to look.
        let is_too_wide = |outer: &Suspect<'_>| {
            let explains = |it: &Suspect<'_>| {
                it.function.depth > outer.function.depth && it.growth.excess() >= SHOWN * outer.growth.excess()
            };
            contrast.handlers.dispatches(&outer.function.paths) && suspects.iter().any(explains)
        };
        let narrow = suspects.iter().filter(|it| !is_too_wide(it)).copied().collect();
        let lead = *choose_leads(narrow, &self.work.table.columns[1]).first()?;
        let is_namesake =
            |it: &&Estimate| self.to_suspect(**it).is_some_and(|it| it.function.name == lead.function.name);
        let estimate =
            *grown.iter().filter(is_namesake).max_by(|left, right| left.change().total_cmp(&right.change()))?;
        let amount = format_reading(estimate.change() * self.whole, &found.value_unit);
        Some(ReleaseJudgement {
            verdict: Verdict::Fail,
            function: self.work.name(estimate),
            detail: lead.growth.describe_amount(watched, &amount),
            growth: estimate.change(),
            explanation: contrast.explain(&lead),
            explained: Vec::new(),
        })
    }
}
