//! Mistakes of operators, and what they excuse: rows may be hidden for a while, but none may be destroyed (promise P9).

use std::time::Duration;

use rand::Rng;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::plan::{TENANTS, seconds};

/// The retention while nobody has mistyped it. No story lasts that long.
pub(crate) const RETENTION: Duration = Duration::from_secs(30 * 24 * 3600);
/// Longer than the processes of a story run with a wrong retention or clock, even if the compactor is frozen meanwhile.
pub(crate) const RETENTION_GRACE: Duration = Duration::from_secs(400);

const DAY_MS: i64 = 86_400_000;

/// One mistake.
#[derive(Clone, Debug)]
pub(crate) enum Mistake {
    /// Each object of the tenant's catalog from this share of the chain on is lost with this chance: deleted, or cut if `cuts`.
    LoseCatalog { tenant: &'static str, from: f64, chance: f64, cuts: bool },
    /// The retention of all tenants is a millisecond for this long.
    ShortenRetention(Duration),
    /// The wall clock of one process, or of all, is wrong by days or years for this long.
    JumpClock { name: Option<String>, by_ms: i64, time: Duration },
}

impl Mistake {
    pub(crate) fn draw(rng: &mut StdRng, names: &[String]) -> Self {
        match rng.random_range(0..10) {
            0..6 => {
                let tenant = TENANTS.choose(rng).copied().unwrap_or("red");
                // All of it, its end as after the restore of an old copy, or some objects anywhere.
                let (from, chance) = match rng.random_range(0..3) {
                    0 => (0.0, 1.0),
                    1 => (rng.random_range(0.0..1.0), 1.0),
                    _ => (0.0, rng.random_range(0.1..0.7)),
                };
                Self::LoseCatalog { tenant, from, chance, cuts: rng.random_bool(0.2) }
            }
            6..8 => Self::ShortenRetention(seconds(rng, 3.0, 100.0)),
            _ => {
                let name = names.choose(rng).filter(|_| rng.random_bool(0.6)).cloned();
                let by_ms = [365, 3650, 3, -365].choose(rng).copied().unwrap_or(365) * DAY_MS;
                Self::JumpClock { name, by_ms, time: seconds(rng, 3.0, 100.0) }
            }
        }
    }
}
