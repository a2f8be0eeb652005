//! Computes the duration of each sample of a `.cpuprofile`, in microseconds.
//!
//! Normally, a sample lasts from the previous sample to its own time, and the first sample lasts from the start of the profile. The
//! durations then add up to the recorded time.
//!
//! In some files, the first sample was taken right at the start, and would get no duration. In those files, each sample lasts until the
//! next sample instead, and the last one until the end of the profile.

use super::{INTERVAL_US, Number};

/// Computes the duration of each sample from the time differences between consecutive samples. A difference may be negative, because V8
/// writes some samples out of order.
pub(super) fn from_deltas(deltas: &[Number], samples: usize, span: Option<(f64, f64)>) -> Result<Vec<f64>, String> {
    if deltas.len() < samples {
        return Err(format!(
            "the profile has {samples} samples and only {} time deltas, but each sample needs an entry in `timeDeltas`",
            deltas.len()
        ));
    }
    let mut now = 0.0;
    let moments: Vec<f64> = deltas[..samples]
        .iter()
        .map(|delta| {
            now += delta.0;
            now
        })
        .collect();
    let rest: f64 = deltas[samples..].iter().map(|delta| delta.0).sum();
    let end = if rest > 0.0 { Some(now + rest) } else { span.map(|(start, end)| end - start) };
    Ok(lengths(&moments, end))
}

/// Computes sample durations from timestamps, whose clock is unrelated to the profile's start time.
pub(super) fn from_timestamps(moments: &[Number], samples: usize) -> Result<Vec<f64>, String> {
    if moments.len() < samples {
        return Err(format!(
            "the profile has {samples} samples and only {} timestamps, but each sample needs an entry in `timestamps`",
            moments.len()
        ));
    }
    let first = moments.iter().map(|at| at.0).fold(f64::INFINITY, f64::min);
    Ok(lengths(&moments[..samples].iter().map(|at| at.0 - first).collect::<Vec<_>>(), None))
}

/// Gives all samples the same duration, for files that have no sample times.
pub(super) fn even(samples: usize, span: Option<(f64, f64)>) -> Result<Vec<f64>, String> {
    let length = span.map(|(start, end)| (end - start) / samples as f64).filter(|length| *length > 0.0);
    Ok(vec![length.unwrap_or(INTERVAL_US); samples])
}

/// Computes sample durations from sample times that are relative to the start of the profile.
fn lengths(moments: &[f64], end: Option<f64>) -> Vec<f64> {
    let mut order: Vec<usize> = (0..moments.len()).collect();
    order.sort_by(|a, b| moments[*a].total_cmp(&moments[*b]));
    let mut lengths = vec![0.0; moments.len()];
    let (Some(first), Some(last)) = (order.first(), order.last()) else { return lengths };
    for pair in order.windows(2) {
        let owner = if moments[*first] > 0.0 { pair[1] } else { pair[0] };
        lengths[owner] = moments[pair[1]] - moments[pair[0]];
    }
    if moments[*first] > 0.0 {
        lengths[*first] = moments[*first];
    } else {
        let usual = match moments.len() {
            1 => INTERVAL_US,
            samples => (moments[*last] - moments[*first]) / (samples - 1) as f64,
        };
        lengths[*last] = end.map(|end| end - moments[*last]).filter(|length| *length > 0.0).unwrap_or(usual);
    }
    lengths
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deltas(deltas: &[f64], end: f64) -> Vec<f64> {
        let deltas: Vec<Number> = deltas.iter().copied().map(Number).collect();
        from_deltas(&deltas, 3, Some((100.0, 100.0 + end))).unwrap()
    }

    #[test]
    fn samples_add_up_to_what_was_recorded() {
        assert_eq!(deltas(&[5.0, 10.0, 20.0], 36.0), [5.0, 10.0, 20.0]);
        assert_eq!(deltas(&[0.0, 10.0, 20.0], 36.0), [10.0, 20.0, 6.0]);
        assert_eq!(deltas(&[0.0, 10.0, 20.0], 0.0), [10.0, 20.0, 15.0]);
        assert_eq!(deltas(&[0.0, 10.0, 20.0, 7.0], 0.0), [10.0, 20.0, 7.0]);
        // The third sample was taken before the second.
        assert_eq!(deltas(&[5.0, 10.0, -4.0], 36.0), [5.0, 4.0, 6.0]);
    }

    #[test]
    fn moments_and_nothing() {
        let moments = [Number(7e9), Number(7e9 + 4.0), Number(7e9 + 6.0)];
        assert_eq!(from_timestamps(&moments, 3).unwrap(), [4.0, 2.0, 3.0]);
        assert_eq!(even(2, Some((10.0, 30.0))).unwrap(), [10.0, 10.0]);
        assert_eq!(even(2, None).unwrap(), [INTERVAL_US, INTERVAL_US]);
        assert!(from_timestamps(&moments, 4).is_err() && from_deltas(&moments, 4, None).is_err());
    }
}
