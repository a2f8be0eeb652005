//! Arguments that several commands share: the series selection, the baseline of a comparison, row counts and
//! percentages.

pub(crate) mod against;
pub(crate) mod gate;
pub(crate) mod stacks;

use clap::Args;
use flamelake_client::selector::build_label_selector;
use flamelake_model::label_name::SERVICE_NAME;

use crate::exit::ErrorWithExitCode;

/// The positional arguments of a command that select series.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct SeriesArgs {
    /// Service, or LABEL=VALUE. Several words must all match: shop pod=shop-1
    #[arg(value_name = "SERVICE|LABEL=VALUE")]
    pub(crate) words: Vec<String>,
}

impl SeriesArgs {
    /// Combines the positional arguments with the `--query` selector into one selector.
    pub(crate) fn selector(&self, query: &str) -> anyhow::Result<String> {
        let words = std::iter::once(query).chain(self.words.iter().map(String::as_str));
        build_label_selector(words).map_err(ErrorWithExitCode::usage_error)
    }
}

/// Parses the value of a flag that sets how many rows to show. 0 is rejected, because the output would look as if nothing had been found.
pub(crate) fn rows(text: &str) -> Result<usize, String> {
    text.parse().ok().filter(|rows| *rows > 0).ok_or_else(|| "expected a whole number of at least 1".to_owned())
}

pub(crate) fn percent(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').unwrap_or(text).parse::<f64>().ok();
    number
        .filter(|percent| percent.is_finite() && *percent >= 0.0)
        .ok_or_else(|| "expected a percentage, such as 2 or 2%".to_owned())
}

/// Accepts `service` as a short form of the label `service_name`.
pub(crate) fn canonical_label(name: &str) -> String {
    if name == "service" { SERVICE_NAME.to_owned() } else { name.to_owned() }
}
