//! Usage accounting for each tenant, by day and service (docs/design/admin.md#usage).
//!
//! Profiles and stored bytes are counted in the blocks, so crashes and repeated pushes do not affect them. All other figures come from the
//! *meters*, the in-memory usage counters of each process.

mod statement;
mod meters;
mod blocks;
mod day;
mod recount;
mod report;
mod restored;

pub(crate) use self::meters::Meters;
pub(crate) use self::report::{Grouping, ReportAudience, ReportedTenants, add_up_tenants};
pub use self::restored::RestoreBillingExempter;
pub(crate) use self::statement::Month;
