//! Chooses the function that best explains additional cost. All callers of a function grow with it, and so do its callees.

use flamelake_model::package::is_own_code;

use super::growth::Growth;

/// Functions whose scores are within this part of the best explain the cost equally well.
const ALIKE: f64 = 0.9;

/// A function that costs more than expected.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Suspect<'a> {
    pub(crate) name: &'a str,
    pub(crate) depth: usize,
    pub(crate) growth: Growth,
}

impl Suspect<'_> {
    pub(crate) fn excess(&self) -> f64 {
        self.growth.excess()
    }

    /// It is high if the function has much of the additional cost, and little else.
    fn score(&self) -> f64 {
        self.excess().powi(2) / (self.growth.actual + self.growth.expected)
    }
}

/// Returns the position of the best suspect. Among equals, it is the innermost of the service's own code, or else the outermost.
pub(crate) fn choose_lead(suspects: &[Suspect<'_>]) -> Option<usize> {
    let best = suspects.iter().map(Suspect::score).fold(0.0, f64::max);
    let equals = || (0..suspects.len()).filter(|at| suspects[*at].score() >= ALIKE * best);
    let own = equals().filter(|at| is_own_code(suspects[*at].name)).max_by_key(|at| suspects[*at].depth);
    own.or_else(|| equals().min_by_key(|at| suspects[*at].depth))
}
