//! Compares the total cost per request, for tenants that have configured a query that counts their requests.

use std::collections::BTreeMap;

use flamelake_comparison::judge::contrast::{DEGREES_OF_FREEDOM_MIN, STANDARD_ERRORS_MIN};
use flamelake_comparison::judge::growth::CostGrowth;
use flamelake_comparison::judge::noise::quantile;
use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::{Labels, TimeRange};

use super::fleet::{ServiceUsageHistory, USAGE_HISTORY_STEP_MS};
use super::timeline::{Slice, span_of};

/// The smallest relative growth per request that is reported. A smaller growth can be due to differences between
/// machines.
const GROWTH_MIN: f64 = 0.1;

/// One time series of request rates.
#[derive(Clone, Debug)]
pub struct RequestRateSeries {
    /// The labels that say where the requests were served, such as the namespace. The series applies to a process unless the process has a
    /// different value for one of these labels.
    pub labels: Labels,
    /// The requests per second in each ten-minute interval. The key is the interval's start in Unix milliseconds, divided by
    /// [`USAGE_HISTORY_STEP_MS`].
    pub cells: BTreeMap<i64, f64>,
}

/// The cost per second and the requests per second of one environment, for each ten-minute interval. The key is the interval's start
/// divided by [`USAGE_HISTORY_STEP_MS`].
#[derive(Debug, Default)]
pub(super) struct Requests(BTreeMap<i64, (f64, f64)>);

impl Requests {
    /// Pairs the resource use of one environment, such as a namespace, with its request rates.
    ///
    /// A series of request rates may count the requests of several environments together. It is used only if this environment accounts for
    /// more than 90 % of what those environments use. The result is empty if no series qualifies.
    pub(super) fn new(
        all: &[RequestRateSeries],
        environment: &ServiceUsageHistory,
        service: &ServiceUsageHistory,
    ) -> Self {
        let cost = |fleet: &ServiceUsageHistory, series: &RequestRateSeries| -> f64 {
            // Compare labels by meaning, because Prometheus uses `namespace` where OpenTelemetry uses
            // `k8s.namespace.name`.
            let differs = |place: &WellKnownLabelKind, own| {
                place.find_label_value(&series.labels).zip(place.find_label_value(own)).is_some_and(|(a, b)| a != b)
            };
            let agrees = |own| !WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS.iter().any(|place| differs(place, own));
            fleet
                .processes
                .iter()
                .filter(|process| agrees(&process.labels))
                .map(|process| process.amount_in(process.observed_time_range()))
                .sum()
        };
        let own = all.iter().filter(|series| cost(environment, series) > (1.0 - GROWTH_MIN) * cost(service, series));
        let mut cells = BTreeMap::<i64, (f64, f64)>::new();
        let mut counts = BTreeMap::<i64, f64>::new();
        for (cell, rate) in own.flat_map(|series| &series.cells).filter(|(_, rate)| rate.is_finite() && **rate > 0.0) {
            let used = || {
                environment
                    .average_resource_usage_in(TimeRange::half_open(
                        cell * USAGE_HISTORY_STEP_MS,
                        (cell + 1) * USAGE_HISTORY_STEP_MS,
                    ))
                    .total_of_all_processes()
            };
            cells.entry(*cell).or_insert_with(|| (used(), 0.0)).1 += rate;
            *counts.entry(*cell).or_default() += 1.0;
        }
        // Drop the intervals in which fewer request series than usual have a value, because some of their requests were not counted.
        let usual = quantile(counts.values().copied(), 0.5);
        cells.retain(|cell, (cost, _)| *cost > 0.0 && counts[cell] >= usual);
        Self(cells)
    }

    /// Returns the mean cost per second and the mean requests per second, over the ten-minute intervals that are mostly within `span`.
    fn mean_in(&self, span: TimeRange) -> Option<(f64, f64)> {
        let [first, end] = [span.from_ms, span.until_ms]
            .map(|at_ms| (at_ms + USAGE_HISTORY_STEP_MS / 2).div_euclid(USAGE_HISTORY_STEP_MS));
        let count = self.0.range(first..end).count() as f64;
        self.0
            .range(first..end)
            .map(|(_, cell)| (cell.0 / count, cell.1 / count))
            .reduce(|sum, cell| (sum.0 + cell.0, sum.1 + cell.1))
    }

    /// Returns the mean cost per request within a span, in the unit of the profile type, such as nanoseconds.
    pub(super) fn cost_in(&self, span: TimeRange) -> Option<f64> {
        self.mean_in(span).map(|(cost, requests)| cost / requests)
    }

    /// Checks whether the cost per request grew from the baseline, `sides[0]`, to the later time slices in `sides[1]`. Every later slice
    /// must exceed the baseline by more than the usual variation. If so, returns the growth and the baseline's cost per request.
    pub(super) fn compare(&self, sides: [&[&Slice]; 2], all: &[Slice]) -> Option<(CostGrowth, f64)> {
        let before = self.mean_in(span_of(sides[0]))?;
        let after = self.mean_in(span_of(sides[1]))?;
        let earlier = all.iter().filter(|slice| slice.span.until_ms <= span_of(sides[0]).until_ms);
        let history: Vec<(f64, f64)> = earlier.filter_map(|slice| self.mean_in(slice.span)).collect();
        // Measure how much the cost per request normally varies, by comparing each earlier time slice with the slice two positions later. A
        // reported growth must clearly exceed that variation.
        let moves = history.windows(3).map(|means| (means[2].0 / means[2].1 / means[0].0 * means[0].1).ln().abs());
        let least = (STANDARD_ERRORS_MIN * quantile(moves, 2.0 / 3.0)).max(GROWTH_MIN);
        // The cost per request can rise without a regression when requests fall: fixed costs are spread over fewer requests, or some
        // requests were not counted. Two guards prevent a false alarm. The threshold uses the higher of the baseline's and the current
        // request rate. And nothing is reported if the request rate fell by more than `GROWTH_MIN`.
        let usual = before.0 / before.1;
        let exceeds = |slice: &&Slice| {
            self.mean_in(slice.span).is_some_and(|mean| mean.0 >= (1.0 + least) * usual * mean.1.max(before.1))
        };
        (history.len() > DEGREES_OF_FREEDOM_MIN
            && after.1 >= (1.0 - GROWTH_MIN) * before.1
            && sides[1].iter().all(exceeds))
        .then_some((CostGrowth { actual: after.0, expected: usual * after.1 }, usual))
    }
}
