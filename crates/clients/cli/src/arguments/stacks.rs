//! The flags that filter stacks. Each flag becomes one term of the stack filter that is sent to the server.

use clap::Args;
use flamelake_query_model::stack_filter::{StackFilter, format_filter_term};

use crate::exit::ErrorWithExitCode;

#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Filter of stacks")]
pub(crate) struct StackArgs {
    /// Show only the service's own code. The cost of a library goes to the line that calls it.
    #[arg(long, global = true)]
    own: bool,
    /// Keep only the stacks with a matching frame: a regular expression, name:…, package:…, file:… or origin:runtime.
    #[arg(long, global = true, value_name = "MATCH")]
    focus: Vec<String>,
    /// Drop the stacks that have a matching frame.
    #[arg(long, global = true, value_name = "MATCH")]
    ignore: Vec<String>,
    /// Remove the matching frames from each stack. Their self cost is added to their callers.
    #[arg(long, global = true, value_name = "MATCH")]
    hide: Vec<String>,
    /// Remove all frames that do not match.
    #[arg(long, global = true, value_name = "MATCH")]
    show: Vec<String>,
    /// Begin each stack at its outermost matching frame, and drop the stacks without a match.
    #[arg(long, alias = "show_from", global = true, value_name = "MATCH")]
    show_from: Vec<String>,
    /// End each stack at its innermost matching frame.
    #[arg(long, alias = "prune_from", global = true, value_name = "MATCH")]
    prune_from: Vec<String>,
    /// Level of detail of the stack frames: one frame per function, package, file, line or address.
    #[arg(long, global = true, value_name = "UNIT")]
    granularity: Option<String>,
    /// A whole filter, as the web UI shows it: 'own focus=checkout'.
    #[arg(long, global = true, value_name = "FILTER")]
    stacks: Vec<String>,
}

impl StackArgs {
    pub(crate) fn filter(&self) -> anyhow::Result<StackFilter> {
        let flags: [(&str, &[String]); 7] = [
            ("focus", &self.focus),
            ("ignore", &self.ignore),
            ("hide", &self.hide),
            ("show", &self.show),
            ("show_from", &self.show_from),
            ("prune_from", &self.prune_from),
            ("granularity", self.granularity.as_slice()),
        ];
        let mut terms = self.stacks.clone();
        terms.extend(self.own.then(|| "own".to_owned()));
        terms
            .extend(flags.iter().flat_map(|(word, values)| values.iter().map(|value| format_filter_term(word, value))));
        StackFilter::parse(&terms.join(" ")).map_err(|error| ErrorWithExitCode::usage_error(error.message))
    }
}
