//! Usage accounting for each tenant, by day and service (docs/design/admin.md#usage).
//!
//! Profiles, their sizes and stored bytes are counted in the blocks, so crashes and repeated pushes do not affect them. All other figures come from the
//! *meters*, the in-memory usage counters of each process.

mod tally;
mod statement;
mod meters;
mod blocks;
mod day;
mod recount;
mod bill;
mod closed;
mod report;
mod closing;
mod restored;

pub(crate) use self::bill::Grouping;
pub(crate) use self::meters::Meters;
pub(crate) use self::report::{ReportAudience, ReportedTenants, add_up_tenants};
pub use self::restored::RestoreBillingExempter;
pub(crate) use self::statement::Month;
