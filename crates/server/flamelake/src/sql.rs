//! `flamelake sql`: SQL over the live blocks of a tenant, without a server. DuckDB does the work as a separate program
//! (`docs/decisions.md#7-sql-runs-in-duckdb-outside-of-the-server`). This module only specifies which blocks are live and where they are
//! stored.

mod script;

use std::io::Write as _;

use anyhow::ensure;
use flamelake_block::meta::BlockMeta;
use flamelake_catalog::CatalogStore;
use flamelake_cli::sql::{DuckDbInstallation, SqlCommandArguments, SqlInvocation};
use flamelake_cli::terminal::{print_to_stderr, print_to_stdout as print_out};
use flamelake_cli::{flush_tenant, show_time};
use flamelake_config::{CommandLineFlags, ConfigSection as _};
use flamelake_runtime::clock::SystemClock;
use prometheus::Registry;

use self::script::{Blocks, Secrets, script};
use crate::arbiter::open_existing_bucket;
use crate::config::ServerSettings;

/// The command with its parsed arguments.
pub(crate) struct Sql {
    arguments: SqlCommandArguments,
}

impl Sql {
    /// Separates the server's flags from those of the command. Returns `None` if the user asked for help.
    pub(crate) fn parse(arguments: &[String]) -> anyhow::Result<Option<Self>> {
        Ok(match SqlCommandArguments::parse_invocation(arguments, &ServerSettings::keys())? {
            SqlInvocation::Run(arguments) => Some(Self { arguments }),
            SqlInvocation::ShowHelp => None,
        })
    }

    /// Parses the flags that `flamelake sql` shares with the server, such as `--storage.*`. They say where the blocks are stored.
    pub(crate) fn flags(&self) -> anyhow::Result<CommandLineFlags> {
        Ok(CommandLineFlags::parse(&self.arguments.flags, &ServerSettings::keys())?)
    }

    /// Finds the blocks and hands them to DuckDB.
    pub(crate) async fn run(self, settings: &ServerSettings) -> anyhow::Result<()> {
        let SqlCommandArguments { statement, tenant, print, output, from_ms, until_ms, url, .. } = self.arguments;
        let variable = || std::env::var("FLAMELAKE_URL").ok().filter(|url| !url.is_empty());
        if let Some(url) = url.or_else(variable)
            && let Err(error) = flush_tenant(&url, tenant.as_str()).await
        {
            print_to_stderr(&format!(
                "flamelake: the most recent profiles are missing here, because {url} did not write them to blocks: {error:#}"
            ));
        }
        let clock = SystemClock::shared();
        let registry = Registry::new();
        let bucket = open_existing_bucket(settings, &clock, &registry)?;
        let catalog = CatalogStore::new(bucket, clock, settings.catalog.clone(), &registry);
        let state = catalog.load(&tenant).await?;
        let live: Vec<&BlockMeta> =
            state.blocks.values().map(AsRef::as_ref).filter(|block| overlaps(block, from_ms, until_ms)).collect();
        ensure!(
            !live.is_empty(),
            "tenant {tenant} has no stored profiles{} to query. If you pushed profiles recently, add --url with the server's address, \
             so that the server writes them to the storage first. Otherwise check --tenant, --config.file and the --storage.* flags",
            if from_ms.is_some() || until_ms.is_some() { " in this range" } else { "" }
        );
        let blocks = Blocks { tenant: &tenant, ids: live.iter().map(|block| block.ulid.to_string()).collect() };
        if print {
            return print_out(&script(&settings.storage, &blocks, Secrets::Redacted)?);
        }
        let script = script(&settings.storage, &blocks, Secrets::Included)?;
        let duckdb = DuckDbInstallation::find_on_path()?;
        match statement {
            Some(statement) => duckdb.run_statement(&script, &statement, output).await,
            None => {
                print_overview(&live, tenant.as_str());
                duckdb.open_prompt(&script).await
            }
        }
    }
}

fn overlaps(block: &BlockMeta, from_ms: Option<i64>, until_ms: Option<i64>) -> bool {
    from_ms.is_none_or(|from| block.max_time_ns.div_euclid(1_000_000) >= from)
        && until_ms.is_none_or(|until| block.min_time_ns.div_euclid(1_000_000) <= until)
}

/// Prints an overview of the blocks, views and macros before the prompt opens.
fn print_overview(live: &[&BlockMeta], tenant: &str) {
    let from = live.iter().map(|block| block.min_time_ns).min().unwrap_or_default();
    let until = live.iter().map(|block| block.max_time_ns).max().unwrap_or_default();
    let _ = writeln!(
        std::io::stderr(),
        "{} live blocks of tenant {tenant}, {} to {}. Views: series, profiles, samples, samples_by_function, stacks, frames, functions, \
         function_tree;\nmacros: top_functions(type), diff_functions(type, label, before, after), flame_graph(type).",
        live.len(),
        show_time(from / 1_000_000),
        show_time(until / 1_000_000)
    );
}
