//! The cost of some samples, both as their stored sum and as a rate or average.

use std::iter::Sum;
use std::ops::AddAssign;

use flamelake_query_model::function_series::FunctionSeriesPoint;

use crate::reading::AggregatedProfileValue;
use crate::report::CostWithShareOfTotal;

/// The cost of some samples in two forms: the plain sum of their stored values, and a weighted sum that is a rate or an average.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct RawAndWeightedCost {
    /// The sum of the stored values. It wraps around on overflow.
    pub sum: i64,
    /// The cost as a rate or an average, such as cores. It is the sum of the stored values, each multiplied by the weight of its profile.
    /// The weight is the factor that converts a stored value to that rate or average.
    pub value: f64,
}

impl RawAndWeightedCost {
    /// Creates a cost from `sample_sum`, the sum of stored sample values. `multiplier` is the factor that converts this sum to a rate or an
    /// average, such as cores.
    pub(crate) fn from_sample_sum_and_multiplier(sample_sum: i64, multiplier: f64) -> Self {
        Self { sum: sample_sum, value: sample_sum as f64 * multiplier }
    }

    /// Whether the samples cost nothing.
    pub fn is_zero(self) -> bool {
        self.sum == 0 && self.value == 0.0
    }

    /// Converts the cost to a [`CostWithShareOfTotal`], which includes its share of `total_cost`.
    pub(crate) fn with_share_of(self, total_cost: &AggregatedProfileValue) -> CostWithShareOfTotal {
        CostWithShareOfTotal::new(self.sum, self.value, total_cost)
    }
}

impl AddAssign for RawAndWeightedCost {
    fn add_assign(&mut self, other: Self) {
        self.sum = self.sum.wrapping_add(other.sum);
        self.value += other.value;
    }
}

impl Sum for RawAndWeightedCost {
    fn sum<I: Iterator<Item = Self>>(costs: I) -> Self {
        costs.fold(Self::default(), |mut all, cost| {
            all += cost;
            all
        })
    }
}

/// The self cost of a function, and its cost including callees.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct SelfAndTotalCost {
    /// The cost of the stacks that end in the function.
    pub own: RawAndWeightedCost,
    /// The cost of the stacks that contain the function.
    pub total: RawAndWeightedCost,
}

impl SelfAndTotalCost {
    /// Creates a function's self and total cost from the sums of stored values in `point`. `profile_weight` is the factor that converts
    /// these sums to a rate or an average, such as cores.
    pub(crate) fn from_function_point(point: &FunctionSeriesPoint, profile_weight: f64) -> Self {
        Self {
            own: RawAndWeightedCost::from_sample_sum_and_multiplier(point.self_value, profile_weight),
            total: RawAndWeightedCost::from_sample_sum_and_multiplier(point.total, profile_weight),
        }
    }
}

impl AddAssign for SelfAndTotalCost {
    fn add_assign(&mut self, other: Self) {
        self.own += other.own;
        self.total += other.total;
    }
}
