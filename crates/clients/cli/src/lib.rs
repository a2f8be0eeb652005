//! The command-line client: `flamelake push`, `flamelake top` and the other commands that talk to a server.
//!
//! `commands` has one file per command, and `output` formats their results. The commands use only the server's public
//! API, through `flamelake_client`. This crate does not depend on the server's roles, storage or configuration.

mod exit;
mod time;
mod checkout;
mod desktop;
mod session;
mod state_folder;
mod target;
mod arguments;
mod output;
mod pprof_endpoint;
mod hints;
mod view;
mod function_choice;
mod commands;

pub use commands::{CliCommand, ServerCommandBuilder, sql};
pub use exit::ErrorWithExitCode;
pub use output::terminal;
pub use target::flush_tenant;
pub use time::{format_utc as show_time, parse_time_ms as parse_time};
