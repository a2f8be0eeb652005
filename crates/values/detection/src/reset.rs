//! Recognises a restart in a series of snapshots, such as the heap of a pod. A pod keeps its labels when it is killed, so only the fall shows
//! its new process. Both checks use this definition, each with the noise of its own time step.

/// Without a pause, a restart must lose this share of what the process had gained. A cache that is trimmed loses less.
const LOST_OF_GAIN: f64 = 0.6;

/// A fall between two snapshots.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fall {
    pub(crate) from: f64,
    pub(crate) to: f64,
    pub(crate) context: FallContext,
}

/// What else is known about a fall.
#[derive(Clone, Copy, Debug)]
pub(crate) enum FallContext {
    /// The profiles have paused. The new process may have loaded most of the old one's state.
    Pause,
    /// The steps are too long to show a pause. The process had gained this much since its lowest level.
    Gain(f64),
}

impl Fall {
    /// Whether it looks like a new process. Falls of up to `noise` also happen within one.
    pub(crate) fn is_reset(self, noise: f64) -> bool {
        let least = match self.context {
            FallContext::Pause => noise,
            FallContext::Gain(gain) => noise.max(LOST_OF_GAIN * gain),
        };
        self.from - self.to > least
    }
}

#[cfg(test)]
mod tests {
    use super::FallContext::{Gain, Pause};
    use super::*;

    #[test]
    fn a_reset_exceeds_the_noise_and_follows_a_pause_or_loses_most_of_the_gain() {
        let is_reset = |to, context| Fall { from: 300.0, to, context }.is_reset(20.0);
        assert!(is_reset(60.0, Gain(270.0)));
        assert!(!is_reset(190.0, Gain(270.0)), "a cache was trimmed");
        assert!(is_reset(190.0, Pause));
        assert!(!is_reset(290.0, Pause), "a collection");
    }
}
