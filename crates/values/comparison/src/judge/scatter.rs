//! Estimates the noise that no known source explains, from how widely the changes of unchanged functions scatter.
//!
//! Small functions scatter more than large ones, because they depend on rare requests. How much more differs between services. With one
//! level for all sizes, more profiles would hide a regression: they bring in ever smaller functions, whose scatter would be taken for that
//! of the large ones.

use super::contrast::PROCESS_NOISE;
use super::noise::{CLEARLY, TRIM_STANDARD_ERRORS, Variance};

/// The usual value of [`Curve::small_share`].
const USUAL_SMALL_SHARE: f64 = 0.003;
/// The other values that are tried. With the last one, the variance is nearly inverse to the size, like that of a sample.
const OTHER_SMALL_SHARES: [f64; 5] = [0.01, 0.03, 0.1, 0.3, 1.0];

/// The change of a function that is presumed unchanged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Residual {
    /// The change as a fraction of the function's cost.
    pub(crate) change: f64,
    /// The variance of `change` from the known sources.
    pub(crate) known: f64,
    /// The function's share of the total cost.
    pub(crate) size: f64,
}

/// The unexplained variance of a function's relative change, depending on the function's size.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Scatter {
    /// The curve of most services.
    usual: Curve,
    /// The flattest curve that does not fit this service clearly worse than the best one.
    fitted: Curve,
}

impl Scatter {
    pub(crate) fn fit(residuals: &[Residual]) -> Self {
        let unscaled: Vec<_> = residuals.iter().map(|it| (it.change, it.known)).collect();
        let usual = Curve { level: Variance::from_scatter(&unscaled), small_share: USUAL_SMALL_SHARE };
        let others = OTHER_SMALL_SHARES.map(|small_share| Curve::fit(residuals, small_share));
        let fits: Vec<_> = [usual].into_iter().chain(others).map(|it| (it, it.measure_misfit(residuals))).collect();
        let best = fits.iter().map(|(_, misfit)| *misfit).fold(f64::INFINITY, f64::min);
        let fitted = fits.into_iter().find(|(_, misfit)| *misfit <= best + CLEARLY * CLEARLY);
        Self { usual, fitted: fitted.map_or(usual, |(curve, _)| curve) }
    }

    /// Returns the variance for a function that has the share `size` of the total cost.
    pub(crate) fn at_size(&self, size: f64) -> Variance {
        // Few functions are large, so the fitted curve is trusted only down to what two processes with the same code differ by.
        let fitted = self.fitted.at_size(size).value.max(2.0 * PROCESS_NOISE.powi(2));
        self.usual.at_size(size).at_most(fitted)
    }
}

/// A variance that falls with the size of a function.
#[derive(Clone, Copy, Debug, Default)]
struct Curve {
    /// The variance of a very large function.
    level: Variance,
    /// For a function with this share of the total cost, the variance is doubled.
    small_share: f64,
}

impl Curve {
    fn fit(residuals: &[Residual], small_share: f64) -> Self {
        let scale = |residual: &Residual| {
            let factor = 1.0 + small_share / residual.size;
            (residual.change / factor.sqrt(), residual.known / factor)
        };
        let scaled: Vec<_> = residuals.iter().map(scale).collect();
        Self { level: Variance::from_scatter(&scaled), small_share }
    }

    fn at_size(&self, size: f64) -> Variance {
        self.level.times(1.0 + self.small_share / size)
    }

    /// Returns minus twice the logarithm of the likelihood. A function that really changed has only a limited influence.
    fn measure_misfit(&self, residuals: &[Residual]) -> f64 {
        let misfit = |residual: &Residual| {
            let variance = (residual.known + self.at_size(residual.size).value).max(f64::EPSILON);
            variance.ln() + (residual.change.powi(2) / variance).min(TRIM_STANDARD_ERRORS.powi(2))
        };
        residuals.iter().map(misfit).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the standard deviation that is fitted for a tenth of the cost, if 40 functions change by `spread` of their size.
    fn fit_large(spread: fn(f64) -> f64) -> f64 {
        let residual = |at: i32| {
            let size = 0.12 * 0.88_f64.powi(at);
            Residual { change: spread(size) * [1.0, -0.5, -1.3, 0.9][at as usize % 4], known: 1e-4, size }
        };
        Scatter::fit(&(0..40).map(residual).collect::<Vec<_>>()).at_size(0.1).value.sqrt()
    }

    #[test]
    fn the_scatter_of_small_functions_is_not_taken_for_that_of_large_ones() {
        let alike = fit_large(|_| 0.3);
        assert!((0.27..0.33).contains(&alike), "{alike}");
        let by_size = fit_large(|size| 0.03 / size.sqrt());
        assert!((0.08..0.18).contains(&by_size), "{by_size}");
    }
}
