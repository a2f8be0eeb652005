//! Mistakes of operators, and what they excuse: rows may be hidden for a while, but none may be destroyed (promise P9).

use std::time::Duration;

/// The retention while nobody has mistyped it. No story lasts that long.
pub(crate) const RETENTION: Duration = Duration::from_secs(30 * 24 * 3600);
/// Longer than the processes of a story run with a wrong retention or clock, even if the compactor is frozen meanwhile.
pub(crate) const RETENTION_GRACE: Duration = Duration::from_secs(400);
/// For how long a block must be seen unlisted. Short, so that stories reach it.
pub(crate) const ORPHAN_GRACE: Duration = Duration::from_secs(40);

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
