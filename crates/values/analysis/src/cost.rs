//! The cost of some samples, both as their stored sum and as a rate or average.

use std::iter::Sum;
use std::ops::AddAssign;

use flamelake_model::function_series::FunctionPoint;

use crate::reading::Reading;
use crate::report::Amount;

/// The cost of some samples: the sum of their stored values, and their contribution to a rate or average.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Cost {
    /// The wrapping sum of the stored values.
    pub sum: i64,
    /// The sum of the stored values, each multiplied by the weight of its profile.
    pub value: f64,
}

impl Cost {
    /// Creates the cost of samples whose profiles all have the weight `factor`.
    pub fn weighted(sum: i64, factor: f64) -> Self {
        Self { sum, value: sum as f64 * factor }
    }

    /// Whether the samples cost nothing.
    pub fn is_zero(self) -> bool {
        self.sum == 0 && self.value == 0.0
    }

    /// Converts the cost to an [`Amount`], which includes its share of `total`.
    pub fn to_amount(self, total: &Reading) -> Amount {
        Amount::new(self.sum, self.value, total)
    }
}

impl AddAssign for Cost {
    fn add_assign(&mut self, other: Self) {
        self.sum = self.sum.wrapping_add(other.sum);
        self.value += other.value;
    }
}

impl Sum for Cost {
    fn sum<I: Iterator<Item = Self>>(costs: I) -> Self {
        costs.fold(Self::default(), |mut all, cost| {
            all += cost;
            all
        })
    }
}

/// The own and the total cost of a function.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Costs {
    /// The cost of the stacks that end in the function.
    pub own: Cost,
    /// The cost of the stacks that contain the function.
    pub total: Cost,
}

impl Costs {
    /// Creates the costs of a function in profiles that all have the weight `factor`.
    pub fn from_point(point: &FunctionPoint, factor: f64) -> Self {
        Self { own: Cost::weighted(point.self_value, factor), total: Cost::weighted(point.total, factor) }
    }
}

impl AddAssign for Costs {
    fn add_assign(&mut self, other: Self) {
        self.own += other.own;
        self.total += other.total;
    }
}
