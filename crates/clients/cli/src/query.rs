//! `flamelake query …`, and `top`, `flamegraph` and `callers` without it: types, labels, series, flame graphs, tops and pprof files.

mod view;
mod files;

use std::path::PathBuf;

use anyhow::Context as _;
use clap::{Args, Subcommand};

use self::files::{go_pgo, pprof};
use self::view::View;
pub(super) use self::view::top_text;
use super::Target;
use super::against::Against;
use super::exit::Exit;
use super::functions;
use super::output::Format;
use super::render::Cut;
use super::selector::selector;
use super::time;
use crate::hints::{open_baseline, open_queries};
use crate::terminal::Screen;
pub(super) use crate::terminal::print as out;

#[derive(Debug, Args)]
pub(super) struct Query {
    #[command(subcommand)]
    question: Question,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    target: Target,
}

/// A question as a command of its own: `flamelake top`. Its exit code is 3 if nothing was found.
#[derive(Debug, Args)]
pub(super) struct Direct<Q: Args> {
    #[command(flatten)]
    question: Q,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    target: Target,
}

#[derive(Debug, Subcommand)]
pub(super) enum Question {
    /// List the profile types that have data.
    Types {
        #[command(flatten)]
        which: Which,
    },
    /// List the names of labels, or the values of one label.
    Labels {
        /// Label whose values are listed.
        name: Option<String>,
        #[command(flatten)]
        which: Which,
    },
    /// Show totals over time.
    Series {
        #[command(flatten)]
        which: Which,
        /// Label to group by. Can be repeated, or hold several: pod,version
        #[arg(long, short = 'g', value_name = "LABEL", value_delimiter = ',')]
        group_by: Vec<String>,
        /// Time between points, for example 1m. Default: a sixtieth of the range.
        #[arg(long)]
        step: Option<String>,
        /// Maximum number of groups. Default: 20 in a table, all in JSON and CSV.
        #[arg(long, short = 'n', alias = "limit", value_parser = rows)]
        rows: Option<usize>,
    },
    /// Show a merged flame graph as text.
    Flamegraph(Flamegraph),
    /// Show the functions that cost most.
    Top(Top),
    /// Show the callers of a function, with its cost from each of them.
    Callers(Callers),
    /// List the services that run a function whose name contains TEXT.
    Functions {
        /// Part of the function's name. Case does not matter.
        text: String,
        #[command(flatten)]
        which: Which,
        /// Treat TEXT as a regular expression that must match the whole name.
        #[arg(long)]
        regex: bool,
        /// Maximum number of functions.
        #[arg(long, short = 'n', alias = "limit", default_value_t = 100, value_parser = rows)]
        rows: usize,
    },
    /// Show the functions whose share of the total changed. By default, the range is compared with the one just before it.
    Diff {
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        against: Against,
        /// Maximum number of rows. Default: what fits on the terminal, 30 in a pipe, all in JSON and CSV.
        #[arg(long, short = 'n', value_parser = rows)]
        rows: Option<usize>,
        /// End with exit code 4 if a function's own share grew by more than this number of percentage points: 2 or 2%.
        #[arg(long, value_name = "PERCENT", value_parser = percent)]
        fail_over: Option<f64>,
    },
    /// Write a merged CPU profile for go build -pgo, which uses default.pgo in the folder of the main package.
    GoPgo {
        #[command(flatten)]
        which: Which,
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
        which: Which,
        /// File to write; - is standard output: go tool pprof <(flamelake query pprof shop -o -)
        #[arg(long, short = 'o', default_value = "profile.pb.gz")]
        file: PathBuf,
    },
}

/// Which series, as words after the command.
#[derive(Clone, Debug, Default, Args)]
pub(super) struct Which {
    /// Service, or LABEL=VALUE. Several words must all match: shop pod=shop-1
    #[arg(value_name = "SERVICE|LABEL=VALUE")]
    pub(super) words: Vec<String>,
}

impl Which {
    /// Together with `--query`.
    pub(super) fn selector(&self, query: &str) -> anyhow::Result<String> {
        let words = std::iter::once(query).chain(self.words.iter().map(String::as_str));
        selector(words).map_err(Exit::usage)
    }
}

/// `flamelake flamegraph`
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake flamegraph shop
  flamelake flamegraph shop pod=shop-1 --from 2h
  flamelake flamegraph shop -t memory | less")]
pub(super) struct Flamegraph {
    #[command(flatten)]
    which: Which,
    /// Smallest share of the total that a frame must have to be shown. Default: what fits on the terminal, 0.5 in a pipe.
    #[arg(long, value_name = "PERCENT")]
    min_percent: Option<f64>,
    /// Maximum depth of the frames shown.
    #[arg(long, default_value_t = 256)]
    depth: usize,
}

/// `flamelake top`
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake top shop
  flamelake top shop -t memory --from yesterday
  flamelake top --by service_name -t memory      rank services by the memory they use")]
pub(super) struct Top {
    #[command(flatten)]
    which: Which,
    /// Maximum number of rows. Default: what fits on the terminal, 30 in a pipe, all in JSON and CSV.
    #[arg(long, short = 'n', value_parser = rows)]
    rows: Option<usize>,
    /// Sort by the cost including called functions, not by own cost.
    #[arg(long)]
    cumulative: bool,
    /// Rank the values of this label instead of functions.
    #[arg(long, value_name = "LABEL")]
    by: Option<String>,
}

/// `flamelake callers`
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake callers shop json.Marshal
  flamelake callers shop pod=shop-1 gcDrain")]
pub(super) struct Callers {
    /// Optional services or LABEL=VALUE words, then the function's name or a part of it.
    #[arg(required = true, value_name = "[SERVICE|LABEL=VALUE] FUNCTION")]
    words: Vec<String>,
    /// Smallest share of the function's cost that a caller must have to be shown. Default: what fits on the terminal, 0.5 in a
    /// pipe.
    #[arg(long, value_name = "PERCENT")]
    min_percent: Option<f64>,
    /// Maximum number of caller levels shown.
    #[arg(long, default_value_t = 256)]
    depth: usize,
}

impl From<Top> for Question {
    fn from(top: Top) -> Self {
        Self::Top(top)
    }
}

impl From<Flamegraph> for Question {
    fn from(flamegraph: Flamegraph) -> Self {
        Self::Flamegraph(flamegraph)
    }
}

impl From<Callers> for Question {
    fn from(callers: Callers) -> Self {
        Self::Callers(callers)
    }
}

#[derive(Clone, Debug, Args)]
pub(super) struct Selection {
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
    output: Format,
    /// End with exit code 3 if nothing was found.
    #[arg(long, global = true)]
    fail_if_empty: bool,
}

impl<Q: Args + Into<Question>> Direct<Q> {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let Self { question, mut selection, target } = self;
        selection.fail_if_empty = true;
        answer(question.into(), selection, &target, true).await
    }
}

impl Query {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        answer(self.question, self.selection, &self.target, false).await
    }
}

async fn answer(question: Question, selection: Selection, target: &Target, has_head: bool) -> anyhow::Result<()> {
    let screen = Screen::of_stdout();
    let Selection { query, profile_type, from, until, output: format, fail_if_empty } = selection;
    let view = View { screen, format, fail_if_empty, has_head: has_head || screen.is_terminal };
    let times = time::range("", &from, &until)?;
    let ask = async |which: &Which| {
        let query = which.selector(&query)?;
        anyhow::Ok(open_queries(target.client()?, query, profile_type.clone(), times).await)
    };
    match question {
        Question::Types { which } => {
            let asked = ask(&which).await?;
            view.names(&asked, "profile_type", asked.profile_types().await?).await
        }
        Question::Labels { name: None, which } => {
            let asked = ask(&which).await?;
            view.names(&asked, "label", asked.label_names().await?).await
        }
        Question::Labels { name: Some(name), which } => view.label_values(&ask(&which).await?, &name).await,
        Question::Series { which, group_by, step, rows } => {
            view.series(&ask(&which).await?, &group_by, step.as_deref(), rows).await
        }
        Question::Flamegraph(Flamegraph { which, min_percent, depth }) => {
            view.flamegraph(&ask(&which).await?, Cut { min_percent, depth_max: depth }).await
        }
        Question::Top(Top { which, rows, by: Some(label), .. }) => view.groups(&ask(&which).await?, &label, rows).await,
        Question::Top(Top { which, rows, cumulative, by: None }) => {
            view.top(&ask(&which).await?, rows, cumulative).await
        }
        Question::Callers(Callers { mut words, min_percent, depth }) => {
            let function = words.pop().context("a function")?;
            view.callers(&ask(&Which { words }).await?, &function, Cut { min_percent, depth_max: depth }).await
        }
        Question::Functions { text, which, regex, rows } => {
            let asked = ask(&which).await?;
            let found = asked.functions(&text, regex, rows).await?;
            view.tell(&asked, &functions::rows(&found), || functions::table(&found, &screen, time::Zone::local())).await
        }
        Question::Diff { which, against, rows, fail_over } => {
            let asked = ask(&which).await?;
            let (query, times) = against.of(&asked.selector, asked.range)?;
            view.diff(&asked, &open_baseline(&asked, query, times).await, rows, fail_over).await
        }
        Question::GoPgo { which, file, keep_locations } => go_pgo(&ask(&which).await?, &file, keep_locations).await,
        Question::Pprof { which, file } => pprof(&ask(&which).await?, &file).await,
    }
}

/// A number of rows: none at all would look as if nothing had been found.
fn rows(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|rows| *rows > 0).ok_or_else(|| "write a number from 1".to_owned())
}

pub(super) fn percent(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').unwrap_or(text).parse::<f64>().ok();
    number.filter(|percent| percent.is_finite() && *percent >= 0.0).ok_or_else(|| "write 2 or 2%".to_owned())
}
