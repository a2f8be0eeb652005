//! Decides whether one pod costs clearly more than its peers. The background check asks this about an hour, and the overview of a service
//! about the last minutes.
//!
//! Such a pod may only get more requests. So both blame it only if its stacks show a function that the peers do not pay for.

/// A pod is odd if it costs at least this multiple of what is usual among its peers.
pub(crate) const ODD_FACTOR: f64 = 1.5;
/// The smallest number of pods among which one can be odd. With two, it could be either.
const PODS_MIN: usize = 3;

/// Returns the cost that is usual among some pods, including a possibly odd one. `None` if there are too few pods.
pub(crate) fn find_usual_cost(costs: impl IntoIterator<Item = f64>) -> Option<f64> {
    let mut costs: Vec<_> = costs.into_iter().collect();
    costs.sort_by(f64::total_cmp);
    // With an even number of pods, the lower of the two middle values is the median.
    (costs.len() >= PODS_MIN).then(|| costs[(costs.len() - 1) / 2])
}

/// Returns the cost from which a pod is odd. A pod that costs less than `least` never is.
pub(crate) fn find_odd_cost(usual: f64, least: f64) -> f64 {
    (ODD_FACTOR * usual).max(least)
}
