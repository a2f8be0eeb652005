//! The few operations on vectors that the comparison needs: sums of neighbours, medians and least squares.

pub(super) fn dot(left: &[f64], right: &[f64]) -> f64 {
    left.iter().zip(right).map(|(left, right)| left * right).sum()
}

/// Adds `factor` times `vector` to `target`.
pub(super) fn add_multiple(target: &mut [f64], factor: f64, vector: &[f64]) {
    target.iter_mut().zip(vector).for_each(|(target, value)| *target += factor * value);
}

/// Adds up neighbours, so that at most `groups` sums of about equally many values remain.
pub(super) fn group(values: &[f64], groups: usize) -> Vec<f64> {
    let groups = groups.min(values.len());
    let edge = |group: usize| group * values.len() / groups;
    (0..groups).map(|group| values[edge(group)..edge(group + 1)].iter().sum()).collect()
}

/// Returns the median, or 0 if there are no values. Of an even number of values, it is the lower one, which one outlier among two does
/// not affect.
pub(super) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    if values.is_empty() {
        return 0.0;
    }
    let middle = (values.len() - 1) / 2;
    *values.select_nth_unstable_by(middle, f64::total_cmp).1
}

/// The result of a regression.
pub(super) struct Fit {
    /// A coefficient that the rows do not determine is 0.
    pub(super) coefficients: Vec<f64>,
    /// The covariances of the coefficients, if the weights were the inverse variances of the targets.
    pub(super) covariances: Vec<Vec<f64>>,
}

/// Finds the coefficients with which the regressors best predict the targets. Each row has regressors, a target and a weight.
pub(super) fn least_squares<'a>(size: usize, rows: impl Iterator<Item = (&'a [f64], f64, f64)>) -> Fit {
    // The normal equations are followed by their right-hand side, and by the unit matrix, which elimination turns into their inverse.
    let mut equations = vec![vec![0.0; 2 * size + 1]; size];
    equations.iter_mut().enumerate().for_each(|(at, equation)| equation[size + 1 + at] = 1.0);
    for (regressors, target, weight) in rows {
        for (equation, regressor) in equations.iter_mut().zip(regressors) {
            add_multiple(equation, weight * regressor, regressors);
            equation[size] += weight * regressor * target;
        }
    }
    let diagonal: Vec<f64> = equations.iter().enumerate().map(|(at, equation)| equation[at]).collect();
    // The matrix is symmetric and positive semidefinite, so elimination needs no exchange of rows.
    for (at, original) in diagonal.into_iter().enumerate() {
        let lead = equations[at][at];
        let pivot: Vec<f64> =
            equations[at].iter().map(|value| if lead > 1e-10 * original { value / lead } else { 0.0 }).collect();
        for equation in &mut equations {
            let factor = -equation[at];
            add_multiple(equation, factor, &pivot);
        }
        equations[at] = pivot;
    }
    let (coefficients, covariances) =
        equations.iter().map(|equation| (equation[size], equation[size + 1..].to_vec())).unzip();
    Fit { coefficients, covariances }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_added_up() {
        assert_eq!(group(&[1.0, 2.0, 3.0, 4.0, 5.0], 2), [3.0, 12.0]);
        assert_eq!(group(&[1.0, 2.0], 24), [1.0, 2.0]);
        assert_eq!(group(&[], 4), [0.0; 0]);
        assert_eq!((median([9.0, 1.0, 2.0]), median([9.0, 1.0]), median([])), (2.0, 1.0, 0.0));
    }

    #[test]
    fn least_squares_recover_a_plane_and_ignore_a_repeated_regressor() {
        let points = [[1.0, 0.0, 0.0], [1.0, 1.0, 1.0], [1.0, 2.0, 2.0], [1.0, 5.0, 5.0]];
        let found = least_squares(3, points.iter().map(|point| (&point[..], 3.0 - 2.0 * point[1], 1.0 + point[1])));
        for (found, expected) in found.coefficients.iter().zip([3.0, -2.0, 0.0]) {
            assert!((found - expected).abs() < 1e-9, "{found} is not {expected}");
        }
        let mean = least_squares(1, [2.0, 4.0].into_iter().map(|target| (&[1.0][..], target, 2.0)));
        assert_eq!((mean.coefficients[0], mean.covariances[0][0]), (3.0, 0.25));
    }
}
