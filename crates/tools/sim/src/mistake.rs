//! Simulated operator mistakes. A mistake may hide rows for a while, but must never destroy them (promise P9 in ARCHITECTURE.md).

use std::time::Duration;

/// The correct retention, which is longer than any run.
pub(crate) const RETENTION: Duration = Duration::from_secs(30 * 24 * 3600);
/// How long the simulated compactors wait before they delete an expired block. A wrong retention or clock makes blocks expire by mistake.
/// The simulation undoes such a mistake within this time, even for a process that was frozen meanwhile.
pub(crate) const RETENTION_GRACE: Duration = Duration::from_secs(400);
/// How long a block must be missing from the catalog before its files are deleted. The time is short, so that it elapses within a run.
pub(crate) const ORPHAN_GRACE: Duration = Duration::from_secs(40);

/// A mistake that a simulated operator makes.
#[derive(Clone, Debug)]
pub(crate) enum Mistake {
    /// Damages the newer objects of the tenant's catalog. `from` is the fraction that stays intact: 0.25 spares the oldest quarter. Each
    /// later object is damaged with the probability `chance`. A damaged object is truncated if `cuts` is set, and deleted otherwise.
    LoseCatalog { tenant: &'static str, from: f64, chance: f64, cuts: bool },
    /// Sets the retention of all tenants to one millisecond for the given duration.
    ShortenRetention(Duration),
    /// Moves the wall clock of one process by days or years for the duration `time`. Without a `name`, it moves all clocks.
    JumpClock { name: Option<String>, by_ms: i64, time: Duration },
}
