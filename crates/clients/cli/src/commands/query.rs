//! `flamelake query …`: types, labels, series, functions, flame graphs and pprof files. It also runs `top`, `flamegraph`, `callers` and
//! `list`, which exist both as subcommands and as commands of their own.

mod diff;
mod files;
mod names;
mod series;

use std::path::PathBuf;

use anyhow::ensure;
use clap::{Args, Subcommand};

use self::files::{go_pgo, pprof};
use super::callers::Callers;
use super::flamegraph::Flamegraph;
use super::list::List;
use super::top::Top;
use crate::arguments::against::BaselineArgs;
use crate::arguments::gate::GateArgs;
use crate::arguments::stacks::StackArgs;
use crate::arguments::{SeriesArgs, rows};
use crate::exit::ErrorWithExitCode;
use crate::hints::{open_baseline, open_queries};
use crate::output::functions;
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::Screen;
use crate::target::Target;
use crate::time;
use crate::view::View;

#[derive(Debug, Args)]
pub(crate) struct Query {
    #[command(subcommand)]
    command: QueryCommand,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    target: Target,
}

/// Offers a subcommand of `flamelake query` as a top-level command, such as `flamelake top`. Unlike the subcommand, the top-level command
/// always exits with code 3 if nothing was found.
#[derive(Debug, Args)]
pub(crate) struct TopLevel<Q: Args> {
    #[command(flatten)]
    command: Q,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
pub(crate) enum QueryCommand {
    /// List the profile types that have data.
    Types {
        #[command(flatten)]
        which: SeriesArgs,
    },
    /// List the names of labels, or the values of one label.
    Labels {
        /// Label whose values are listed.
        name: Option<String>,
        #[command(flatten)]
        which: SeriesArgs,
    },
    /// Show the cost over time: a rate, or an average for values such as memory in use.
    Series {
        #[command(flatten)]
        which: SeriesArgs,
        /// Label to group by. Can be repeated, or hold several: pod,version
        #[arg(long, short = 'g', value_name = "LABEL", value_delimiter = ',')]
        group_by: Vec<String>,
        /// Time between points, for example 1m. Default: a sixtieth of the range.
        #[arg(long)]
        step: Option<String>,
        /// Maximum number of groups. Default: 20 in a table, all in JSON and CSV.
        #[arg(long, short = 'n', value_parser = rows)]
        rows: Option<usize>,
    },
    /// Show a merged flame graph as text.
    Flamegraph(Flamegraph),
    /// Show the functions that cost most.
    Top(Top),
    /// Show the callers of a function, with its cost from each of them.
    Callers(Callers),
    /// Show the source of a function with the cost of each line.
    List(List),
    /// List the services that run a function whose name contains TEXT.
    Functions {
        /// Part of the function's name. Case does not matter.
        text: String,
        #[command(flatten)]
        which: SeriesArgs,
        /// Treat TEXT as a regular expression that must match the whole name.
        #[arg(long)]
        regex: bool,
        /// Maximum number of functions.
        #[arg(long, short = 'n', default_value_t = 100, value_parser = rows)]
        rows: usize,
    },
    /// Show the change of every function, significant or not. By default, the range is compared with the one just
    /// before it.
    Diff {
        #[command(flatten)]
        which: SeriesArgs,
        #[command(flatten)]
        against: BaselineArgs,
        /// Maximum number of rows. Default: what fits on the terminal, 30 in a pipe, all in JSON and CSV.
        #[arg(long, short = 'n', value_parser = rows)]
        rows: Option<usize>,
        #[command(flatten)]
        gate: GateArgs,
    },
    /// Write a merged CPU profile for go build -pgo, which uses default.pgo in the folder of the main package.
    GoPgo {
        #[command(flatten)]
        which: SeriesArgs,
        /// File to write; - is standard output.
        #[arg(long, short = 'o', default_value = "default.pgo")]
        file: PathBuf,
        /// Number of frames to keep of each stack, counted from the leaf.
        #[arg(long, default_value_t = 5)]
        keep_locations: u32,
    },
    /// Write a merged profile as a pprof file. It is compressed if its name ends with .gz.
    Pprof {
        #[command(flatten)]
        which: SeriesArgs,
        /// File to write; - is standard output: go tool pprof <(flamelake query pprof shop -o -)
        #[arg(long, short = 'o', default_value = "profile.pb.gz")]
        file: PathBuf,
        /// Label to keep on the samples, for go tool pprof -tags. Can be repeated; '*' keeps all.
        #[arg(long, value_name = "LABEL", value_delimiter = ',')]
        label: Vec<String>,
    },
}

impl From<Top> for QueryCommand {
    fn from(top: Top) -> Self {
        Self::Top(top)
    }
}

impl From<Flamegraph> for QueryCommand {
    fn from(flamegraph: Flamegraph) -> Self {
        Self::Flamegraph(flamegraph)
    }
}

impl From<List> for QueryCommand {
    fn from(list: List) -> Self {
        Self::List(list)
    }
}

impl From<Callers> for QueryCommand {
    fn from(callers: Callers) -> Self {
        Self::Callers(callers)
    }
}

#[derive(Clone, Debug, Args)]
pub(crate) struct Selection {
    /// Series to select: shop, pod=a or {service_name="x", namespace=~"a.*"}.
    #[arg(long, short = 'q', global = true, default_value = "{}", value_name = "SELECTOR")]
    query: String,
    /// Profile type: cpu, memory, goroutines, or a part of the name that matches only one type of `flamelake query types`.
    /// Default: CPU time.
    #[arg(long = "type", short = 't', global = true, value_name = "TYPE")]
    profile_type: Option<String>,
    /// Start of the range: 2h, yesterday, 10:30, now-1h, 2026-11-22T15:00:00Z or Unix seconds.
    #[arg(long, alias = "since", global = true, default_value = "now-1h", allow_hyphen_values = true)]
    from: String,
    /// End of the range, in the same formats.
    #[arg(long, global = true, default_value = "now", allow_hyphen_values = true)]
    until: String,
    /// Output format. Has no effect on pprof files.
    #[arg(long, global = true, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT")]
    output: CliOutputFormat,
    /// End with exit code 3 if nothing was found.
    #[arg(long, global = true)]
    fail_if_empty: bool,
    #[command(flatten)]
    stacks: StackArgs,
}

impl<Q: Args + Into<QueryCommand>> TopLevel<Q> {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let Self { command, mut selection, target } = self;
        selection.fail_if_empty = true;
        execute(command.into(), selection, &target, true).await
    }
}

impl Query {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        execute(self.command, self.selection, &self.target, false).await
    }
}

async fn execute(
    command: QueryCommand,
    selection: Selection,
    target: &Target,
    has_heading: bool,
) -> anyhow::Result<()> {
    let screen = Screen::for_stdout();
    let Selection { query, profile_type, from, until, output: format, fail_if_empty, stacks } = selection;
    let stacks = stacks.filter()?;
    let has_no_filter = matches!(
        command,
        QueryCommand::Types { .. }
            | QueryCommand::Labels { .. }
            | QueryCommand::Functions { .. }
            | QueryCommand::GoPgo { .. }
    );
    ensure!(
        stacks.is_empty() || !has_no_filter,
        ErrorWithExitCode::Usage(format!("this command cannot filter stacks: leave out the stack filter {stacks}"))
    );
    let view = View { screen, format, fail_if_empty, has_heading: has_heading || screen.is_terminal };
    let times = time::range("", &from, &until)?;
    let ask = async |which: &SeriesArgs| {
        let query = which.selector(&query)?;
        anyhow::Ok(
            open_queries(target.client()?, query, profile_type.clone(), times).await.with_stack_filter(stacks.clone()),
        )
    };
    match command {
        QueryCommand::Types { which } => {
            let queries = ask(&which).await?;
            names::list(&view, &queries, "profile_type", queries.matching_profile_types().await?).await
        }
        QueryCommand::Labels { name: None, which } => {
            let queries = ask(&which).await?;
            names::list(&view, &queries, "label", queries.label_names().await?).await
        }
        QueryCommand::Labels { name: Some(name), which } => {
            names::label_values(&view, &ask(&which).await?, &name).await
        }
        QueryCommand::Series { which, group_by, step, rows } => {
            series::show(&view, &ask(&which).await?, &group_by, step.as_deref(), rows).await
        }
        QueryCommand::Flamegraph(flamegraph) => flamegraph.show(&view, &ask(&flamegraph.which).await?).await,
        QueryCommand::Top(top) => top.show(&view, &ask(&top.which).await?).await,
        QueryCommand::Callers(callers) => callers.show(&view, &ask(&callers.function.series_args()).await?).await,
        QueryCommand::List(list) => list.show(&view, &ask(&list.function.series_args()).await?).await,
        QueryCommand::Functions { text, which, regex, rows } => {
            let queries = ask(&which).await?;
            let found = queries.search_functions(&text, regex, rows).await?;
            view.show(&queries, &functions::rows(&found), || functions::table(&found, &screen, time::Zone::local()))
                .await
        }
        QueryCommand::Diff { which, against, rows, gate } => {
            let queries = ask(&which).await?;
            let (query, times) = against.resolve(&queries.selector, queries.range)?;
            diff::show(&view, &queries, &open_baseline(&queries, query, times).await, rows, &gate).await
        }
        QueryCommand::GoPgo { which, file, keep_locations } => go_pgo(&ask(&which).await?, &file, keep_locations).await,
        QueryCommand::Pprof { which, file, label } => {
            let mut queries = ask(&which).await?;
            queries.stacks.labels = label;
            pprof(&queries, &file).await
        }
    }
}
