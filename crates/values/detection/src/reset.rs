//! Recognises a restart in a series of snapshots, such as the heap of a pod. A pod keeps its labels when it is killed, but its new process
//! starts without most of what the old one had gained. Both checks use this definition, each with the noise of its own time step.

/// A restart loses at least this share of what the process had gained. The first snapshot of the new one has already gained some.
const LOST_OF_GAIN: f64 = 0.6;

/// A fall between two snapshots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fall {
    /// The lowest level of the process before it.
    pub(crate) lowest: f64,
    pub(crate) from: f64,
    pub(crate) to: f64,
}

impl Fall {
    /// Whether it looks like a new process. Falls of up to `noise` also happen within one.
    pub(crate) fn is_reset(self, noise: f64) -> bool {
        self.from - self.to > noise.max(LOST_OF_GAIN * (self.from - self.lowest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reset_loses_most_of_the_gain_and_more_than_the_noise() {
        let is_reset = |lowest, from, to| Fall { lowest, from, to }.is_reset(20.0);
        assert!(is_reset(30.0, 300.0, 60.0));
        assert!(!is_reset(30.0, 300.0, 190.0), "a cache was trimmed");
        assert!(!is_reset(30.0, 45.0, 30.0), "a collection");
    }
}
