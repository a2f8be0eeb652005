//! Backups and restores (docs/design/backup.md). Both are the same copy, in opposite directions: a tenant's live blocks, blocks made of
//! the rows that are only in logs, its documents, and one checkpoint that lists the blocks.
//!
//! The source is only read. The crate knows no settings and prints nothing.

mod place;
mod progress;
mod transfer;
mod spool;
mod objects;
mod blocks;
mod documents;
mod directory;
mod tenant;
mod run;

pub use place::Place;
pub use progress::{Event, Progress};
pub use transfer::{Direction, Transfer};
