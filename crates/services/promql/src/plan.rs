//! Plans what a query reads. For each selector, the plan gives the evaluation times, the window, the resolution and the labels that matter.
//!
//! Two push-down optimisations make long ranges cheap without changing the result:
//!
//! - A sum over a window can be computed from sums of buckets instead of single profiles, if every window consists of whole buckets. The
//!   bucket width is therefore the greatest common divisor of step and range.
//! - If such sums are directly summed over series, as in `sum by (a) (rate(x[5m]))`, only the grouping labels are read.
//!
//! Sums below 2^53 are exact. Above that, and in the division of `rate`, the last bits may differ. An instant selector needs the newest
//! profile of each series, so it is read in full.

use flamelake_model::{StatusError, greatest_common_divisor};

use crate::ast::{
    Aggregate, Aggregator, At, Call, Expr, Grouping, ParsedPromqlQuery, Subquery, TimeModifiers, VectorSelector,
};
use crate::functions::Body;
use crate::kind::Kind;
use crate::over_time::OverTime;
use crate::values::EvaluationTimes;

/// The default look-back of an instant selector: it ignores a series whose newest sample is older than this.
pub const DEFAULT_LOOKBACK_MS: i64 = 300_000;
/// The default step of a subquery.
const SUBQUERY_STEP_MS: i64 = 60_000;
/// Maximum number of steps in a subquery.
const SUBQUERY_STEPS_MAX: i64 = 110_000;
/// The minimum number of time buckets that a selector should read when the storage sums its samples per bucket. The storage always reads
/// and discards one extra bucket at the start, so wide buckets waste work. If the query needs 1 bucket, half of the read is wasted; if it
/// needs 8, only a ninth.
const BUCKETS_MIN: i64 = 8;
/// Limits how much the time buckets of summed samples are narrowed. If a selector would read fewer than [`BUCKETS_MIN`] buckets, each
/// bucket is split into at most this many equal parts.
const BUCKET_PARTS_MAX: i64 = 16;

/// The read plan of a query: the times, windows and labels that each selector and subquery needs.
#[derive(Debug)]
pub(crate) struct Plan {
    /// The plan of each selector, indexed by the selector's id.
    pub(crate) selectors: Vec<SelectorPlan>,
    /// The plan of each subquery, indexed by the subquery's id.
    pub(crate) subqueries: Vec<SubqueryPlan>,
}

/// The read plan of one selector.
#[derive(Clone, Debug)]
pub(crate) struct SelectorPlan {
    pub(crate) selector: VectorSelector,
    /// The times at which the selector is evaluated, with `offset` and `@` applied. `@` leaves a single time, whose result is used at every
    /// evaluation time of the query.
    pub(crate) times: EvaluationTimes,
    /// How far back from each evaluation time the selector reads. It reads the samples in `(time - window_ms, time]`.
    pub(crate) window_ms: i64,
    /// The width of the time buckets into which samples are summed, or `None` if they are not summed. The last bucket ends at the last
    /// evaluation time.
    pub(crate) bucket_ms: Option<i64>,
    pub(crate) labels: LabelsToKeep,
    pub(crate) usage: SelectorUsage,
}

/// Whether the values of a series are amounts, such as CPU time, or states, such as memory in use. Only the storage that provides the
/// series can determine this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AmountOrState {
    /// Each value was consumed during its own span of time, like the CPU time in a 10-second profile. Successive values can be added up.
    Amount,
    /// Each value is a measurement at one moment, like the memory in use. It behaves like a Prometheus gauge.
    State,
}

/// The kind of value that a PromQL function requires. For example, `rate` needs amounts, such as CPU time, and `delta` needs states, such
/// as memory in use. The storage rejects, omits or warns about series of the other kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FunctionInputRequirement {
    /// The name of the function.
    pub function: &'static str,
    /// The kind of value that the function needs.
    pub value_kind: AmountOrState,
}

/// How a PromQL query uses the samples of one selector, for example in `rate` or in a subquery. The storage uses this to decide what it
/// returns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SelectorUsage {
    /// Set if the samples are passed to a function that accepts only one kind of value. The kinds are amounts, such as CPU time, and
    /// states, such as memory in use.
    pub demand: Option<FunctionInputRequirement>,
    /// Whether the selector is the argument of `rate`, which needs only the total of each window and not the single samples.
    pub is_rate: bool,
    /// Whether the selector is inside a subquery, which combines the results of many windows.
    pub in_subquery: bool,
}

impl SelectorUsage {
    /// Returns the usage of the selectors inside the arguments of `call`, given that `self` is the usage at the call itself. For example,
    /// in `rate(x[5m])` the values of `x` must be amounts that add up.
    fn within(self, call: &Call) -> Self {
        let own = |value_kind| Some(FunctionInputRequirement { function: call.function.name, value_kind });
        let demand = match call.function.body {
            Body::OverTime(OverTime::Rate | OverTime::Increase) => own(AmountOrState::Amount),
            Body::Trend(_) => own(AmountOrState::State),
            // These functions return amounts (such as CPU time) for amounts, and states (such as memory in use) for states. So if an
            // enclosing function requires one of the two kinds, the requirement also applies to their argument.
            Body::Math(_)
            | Body::Clamp
            | Body::ClampMax
            | Body::ClampMin
            | Body::Round
            | Body::LabelReplace
            | Body::LabelJoin
            | Body::OverTime(OverTime::Avg | OverTime::Min | OverTime::Max | OverTime::Last) => self.demand,
            _ => None,
        };
        Self { demand, is_rate: matches!(call.function.body, Body::OverTime(OverTime::Rate)), ..self }
    }

    fn demanding_if(self, keeps_value_kind: bool) -> Self {
        Self { demand: self.demand.filter(|_| keeps_value_kind), ..self }
    }
}

/// The evaluation times of one subquery.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SubqueryPlan {
    /// The times at which the subquery's inner expression is evaluated.
    pub(crate) inner: EvaluationTimes,
    /// The end of the subquery's time range for each evaluation time of the outer query. With the `@` modifier, there is a single end that
    /// applies to all evaluation times.
    pub(crate) ends: EvaluationTimes,
    pub(crate) range_ms: i64,
}

/// The labels that a query needs in order to distinguish series.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LabelsToKeep {
    /// All labels.
    All,
    /// Only these labels.
    Only(Vec<String>),
    /// All labels except these.
    AllBut(Vec<String>),
}

/// Settings that apply to the whole query.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlanOptions {
    pub(crate) steps: EvaluationTimes,
    pub(crate) lookback_ms: i64,
    /// Whether the storage may add up samples and drop labels in advance. If false, every sample is read with all its labels. The result is
    /// the same.
    pub(crate) push_down: bool,
}

impl Plan {
    /// Plans a query. Fails with `invalid_argument` if a subquery has too many steps.
    pub(crate) fn new(query: &ParsedPromqlQuery, scope: PlanOptions) -> Result<Self, StatusError> {
        let mut planner =
            Planner { scope, selectors: vec![None; query.selectors], subqueries: vec![None; query.subqueries] };
        planner.walk(&query.root, scope.steps, SelectorUsage::default())?;
        let unplanned = || {
            StatusError::internal(
                "internal error: a PromQL selector is missing from the query plan; please report this",
            )
        };
        Ok(Self {
            selectors: planner.selectors.into_iter().collect::<Option<_>>().ok_or_else(unplanned)?,
            subqueries: planner.subqueries.into_iter().collect::<Option<_>>().ok_or_else(unplanned)?,
        })
    }
}

struct Planner {
    scope: PlanOptions,
    selectors: Vec<Option<SelectorPlan>>,
    subqueries: Vec<Option<SubqueryPlan>>,
}

impl Planner {
    fn walk(&mut self, expr: &Expr, steps: EvaluationTimes, usage: SelectorUsage) -> Result<(), StatusError> {
        match expr {
            Expr::Number(_) | Expr::Text(_) => Ok(()),
            Expr::Group(inner) | Expr::Negated(inner) => self.walk(inner, steps, usage),
            Expr::Instant(selector) => {
                self.selector(selector, steps, self.scope.lookback_ms, None, LabelsToKeep::All, usage);
                Ok(())
            }
            Expr::Range(selector, range_ms) => {
                self.selector(selector, steps, *range_ms, None, LabelsToKeep::All, usage);
                Ok(())
            }
            Expr::Subquery(subquery) => {
                self.subquery(subquery, steps, SelectorUsage { is_rate: false, in_subquery: true, ..usage })
            }
            Expr::Call(call) => match window_sum(call, OverTime::allows_bucket_sums) {
                Some((selector, range_ms)) if self.scope.push_down => {
                    self.sums(selector, steps, range_ms, LabelsToKeep::All, usage.within(call));
                    Ok(())
                }
                _ => call.arguments.iter().try_for_each(|argument| self.walk(argument, steps, usage.within(call))),
            },
            Expr::Aggregate(aggregate) => self.aggregate(aggregate, steps, usage),
            Expr::Binary(binary) => {
                // If an enclosing function requires amounts or states, pass that requirement on to the operands only if one of them is a
                // scalar. An operation on two vectors can change the kind of value: the ratio of two amounts is not an amount.
                let has_scalar = binary.left.kind() == Kind::Scalar || binary.right.kind() == Kind::Scalar;
                self.walk(&binary.left, steps, usage.demanding_if(has_scalar))?;
                self.walk(&binary.right, steps, usage.demanding_if(has_scalar))
            }
        }
    }

    fn aggregate(
        &mut self,
        aggregate: &Aggregate,
        steps: EvaluationTimes,
        usage: SelectorUsage,
    ) -> Result<(), StatusError> {
        if let (Aggregator::Sum, Expr::Call(call), true) =
            (aggregate.op, aggregate.expr.without_parens(), self.scope.push_down)
            && let Some((selector, range_ms)) = window_sum(call, OverTime::is_linear)
        {
            let labels = match &aggregate.grouping {
                Grouping::By(names) => LabelsToKeep::Only(names.clone()),
                Grouping::Without(names) => LabelsToKeep::AllBut(names.clone()),
            };
            self.sums(selector, steps, range_ms, labels, usage.within(call));
            return Ok(());
        }
        if let Some(parameter) = &aggregate.parameter {
            self.walk(parameter, steps, usage)?;
        }
        let counts = matches!(aggregate.op, Aggregator::Count | Aggregator::CountValues | Aggregator::Group);
        self.walk(&aggregate.expr, steps, usage.demanding_if(!counts))
    }

    fn sums(
        &mut self,
        selector: &VectorSelector,
        steps: EvaluationTimes,
        range_ms: i64,
        labels: LabelsToKeep,
        usage: SelectorUsage,
    ) {
        let times = self.shifted(selector.shift, steps);
        self.selector(selector, steps, range_ms, Some(bucket_ms(times, range_ms)), labels, usage);
    }

    fn selector(
        &mut self,
        selector: &VectorSelector,
        steps: EvaluationTimes,
        window_ms: i64,
        bucket_ms: Option<i64>,
        labels: LabelsToKeep,
        usage: SelectorUsage,
    ) {
        let times = self.shifted(selector.shift, steps);
        if let Some(slot) = self.selectors.get_mut(selector.id) {
            *slot = Some(SelectorPlan { selector: selector.clone(), times, window_ms, bucket_ms, labels, usage });
        }
    }

    fn subquery(
        &mut self,
        subquery: &Subquery,
        steps: EvaluationTimes,
        usage: SelectorUsage,
    ) -> Result<(), StatusError> {
        let ends = self.shifted(subquery.shift, steps);
        let step = subquery.step_ms.unwrap_or(SUBQUERY_STEP_MS);
        // A subquery is evaluated at the multiples of its step, counted from the Unix epoch. Its time range excludes the start, so begin
        // with the first multiple after that start.
        let start = ((ends.start - subquery.range_ms).div_euclid(step) + 1) * step;
        if (ends.last_ms() - start) / step > SUBQUERY_STEPS_MAX {
            return Err(StatusError::invalid_argument(format!(
                "a subquery has more than {SUBQUERY_STEPS_MAX} steps, which is the limit: use a larger step, as in [1d:5m], or a shorter range"
            )));
        }
        // The subquery's time range may contain no multiple of its step. At least one evaluation time is required, so use the next
        // multiple. It is after the range, so the result is still empty.
        let inner = EvaluationTimes::new(start, ends.last_ms().max(start), step);
        if let Some(slot) = self.subqueries.get_mut(subquery.id) {
            *slot = Some(SubqueryPlan { inner, ends, range_ms: subquery.range_ms });
        }
        self.walk(&subquery.expr, inner, usage)
    }

    fn shifted(&self, shift: TimeModifiers, steps: EvaluationTimes) -> EvaluationTimes {
        let steps = match shift.at {
            None => steps,
            Some(At::Start) => EvaluationTimes::single(self.scope.steps.start),
            Some(At::End) => EvaluationTimes::single(self.scope.steps.last_ms()),
            Some(At::Time(at)) => EvaluationTimes::single(at),
        };
        steps.shift_back(shift.offset_ms.unwrap_or_default())
    }
}

/// If `call` applies a function to a range selector, as in `rate(x[5m])`, returns the selector and the range in milliseconds. Returns
/// `None` for any other call, or if the predicate `is_kind` is false for the function.
fn window_sum(call: &Call, is_kind: fn(OverTime) -> bool) -> Option<(&VectorSelector, i64)> {
    match (call.function.body, call.arguments.first()?.without_parens()) {
        (Body::OverTime(what), Expr::Range(selector, range_ms)) if is_kind(what) => Some((selector, *range_ms)),
        _ => None,
    }
}

/// Returns the width in milliseconds of the time buckets into which a selector's samples are summed. Every window of `range_ms` must
/// consist of whole buckets, so a step of 2 minutes and `x[5m]` allow buckets of 1 minute. If that gives fewer than [`BUCKETS_MIN`]
/// buckets, the width is reduced where possible.
fn bucket_ms(times: EvaluationTimes, range_ms: i64) -> i64 {
    let width = if times.count == 1 { range_ms } else { greatest_common_divisor([times.step, range_ms]) };
    let buckets = (times.last_ms() - times.start + range_ms) / width;
    let parts = (1..=BUCKET_PARTS_MAX).find(|parts| width % parts == 0 && buckets * parts >= BUCKETS_MIN);
    width / parts.unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse::parse_promql_query;

    /// Describes the times, window, bucket width and labels of each selector.
    fn plan(query: &str) -> Vec<String> {
        let steps = EvaluationTimes::new(1_000_000, 1_600_000, 60_000);
        let scope = PlanOptions { steps, lookback_ms: DEFAULT_LOOKBACK_MS, push_down: true };
        let plan = Plan::new(&parse_promql_query(query).unwrap(), scope).unwrap();
        let one = |plan: &SelectorPlan| {
            let EvaluationTimes { start, step, count } = plan.times;
            format!("{start}+{step}*{count} {} {:?} {:?}", plan.window_ms, plan.bucket_ms, plan.labels)
        };
        plan.selectors.iter().map(one).collect()
    }

    #[test]
    fn sums_are_read_coarsely_and_by_few_labels() {
        assert_eq!(plan("x"), ["1000000+60000*11 300000 None All"]);
        assert_eq!(plan("rate(x[5m])"), ["1000000+60000*11 300000 Some(60000) All"]);
        assert_eq!(plan("sum by (a) (rate(x[90s]))"), [r#"1000000+60000*11 90000 Some(30000) Only(["a"])"#]);
        assert_eq!(
            plan("sum without (a) ((increase(x[5m] offset 1m)))"),
            [r#"940000+60000*11 300000 Some(60000) AllBut(["a"])"#]
        );
        assert_eq!(plan("sum(rate(x[5m] @ 77))"), ["77000+1*1 300000 Some(37500) Only([])"]);
        assert_eq!(plan("avg(rate(x[5m]))"), ["1000000+60000*11 300000 Some(60000) All"]);
        assert_eq!(plan("sum(count_over_time(x[5m]))"), ["1000000+60000*11 300000 None All"]);
        assert_eq!(plan("sum(x)"), ["1000000+60000*11 300000 None All"]);
        assert_eq!(plan("sum(present_over_time(x[5m]))"), ["1000000+60000*11 300000 Some(60000) All"]);
    }

    #[test]
    fn subqueries_step_through_multiples_of_their_step() {
        assert_eq!(plan("max_over_time(sum(rate(x[1m]))[10m:2m])"), [r#"480000+120000*10 60000 Some(60000) Only([])"#]);
        let steps = EvaluationTimes::single(1_000_000_000_000);
        let scope = PlanOptions { steps, lookback_ms: DEFAULT_LOOKBACK_MS, push_down: true };
        let error = Plan::new(&parse_promql_query("max_over_time(x[30d:1s])").unwrap(), scope).unwrap_err();
        assert!(error.message.contains("larger step"), "{error}");
    }

    #[test]
    fn a_selector_learns_which_function_its_values_reach() {
        for (query, function, is_rate, in_subquery) in [
            ("avg_over_time(x[5m])", None, false, false),
            ("sum(rate(x[5m]))", Some("rate"), true, false),
            ("increase(x[5m])", Some("increase"), false, false),
            ("predict_linear(x[1h], 60)", Some("predict_linear"), false, false),
            ("rate((sum(x) / 1e6)[5m:])", Some("rate"), false, true),
            ("deriv(max_over_time(x[5m])[1h:])", Some("deriv"), false, true),
            ("deriv(sum(rate(x[5m]))[1h:])", Some("rate"), true, true),
            ("deriv(sum_over_time(x[5m])[1h:])", None, false, true),
            ("delta(count(x)[1h:])", None, false, true),
            ("delta((x / y)[1h:])", None, false, true),
        ] {
            for push_down in [true, false] {
                let scope = PlanOptions {
                    steps: EvaluationTimes::single(10_000_000),
                    lookback_ms: DEFAULT_LOOKBACK_MS,
                    push_down,
                };
                let usage = Plan::new(&parse_promql_query(query).unwrap(), scope).unwrap().selectors[0].usage;
                let found = (usage.demand.map(|demand| demand.function), usage.is_rate, usage.in_subquery);
                assert_eq!(found, (function, is_rate, in_subquery), "{query}");
            }
        }
    }

    #[test]
    fn at_stands_still() {
        assert_eq!(
            plan("x @ start() + x @ end() offset -1m"),
            ["1000000+1*1 300000 None All", "1660000+1*1 300000 None All",]
        );
    }
}
