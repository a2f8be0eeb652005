//! `flamelake sql`: its arguments, and the code that runs the installed DuckDB. The crate `flamelake` lists the blocks (Parquet files) to
//! query, because that requires access to the storage.

mod arguments;
mod cells;
mod duckdb;

pub use arguments::{SqlCommandArguments, SqlInvocation};
pub use duckdb::DuckDbInstallation;

/// The help text of `flamelake sql --help`.
pub const SQL_COMMAND_HELP: &str = "\
Usage: flamelake sql [STATEMENT] [FLAGS]

Run an SQL statement with DuckDB over the stored profiles of a tenant, or open a prompt. No server has to run.

  --tenant TENANT             Tenant whose profiles are read. Default: anonymous
  --from TIME, --until TIME   Read only blocks that contain profiles of this range: 1d, yesterday, RFC 3339 or Unix seconds
  --output table|json|csv     Output format
  --url URL                   Server that writes its most recent profiles to blocks first, so that they are included. Also
                              FLAMELAKE_URL
  --print                     Print the views for use in another DuckDB, and exit
  --config.file, --storage.…  Flags of the server that specify the storage (flamelake --help-all)

Views: series, profiles, samples, samples_by_function, stacks, frames, functions, function_tree
Macros: top_functions(type), diff_functions(type, label, before, after), flame_graph(type). See docs/sql.md
";
