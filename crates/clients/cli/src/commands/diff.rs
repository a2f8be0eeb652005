//! `flamelake diff`: compares two sets of profiles, the baseline and the candidate. Shows how the total cost and the load changed, and
//! which functions cost more or less after correcting for the number of requests. Its exit code can fail a CI pipeline.

use anyhow::{bail, ensure};
use clap::{Args, ValueEnum};
use flamelake_client::compare::{ComparedProfiles, compare_if_any_profiles};
use flamelake_comparison::compare::{Comparison, ProfileComparisonOptions};
use flamelake_query_model::function_series::SelfOrTotal;

use crate::arguments::against::BaselineArgs;
use crate::arguments::gate::GateArgs;
use crate::arguments::stacks::StackArgs;
use crate::arguments::{SeriesArgs, percent};
use crate::exit::ErrorWithExitCode;
use crate::hints::{explain_empty, open_baseline, open_queries, show_last_runs, show_warnings};
use crate::output::comparison::{heading, rows, show_notes, summary, table};
use crate::output::rows::CliOutputFormat;
use crate::output::terminal::{Screen, print_drawn, print_to_stderr, print_to_stdout};
use crate::target::Target;
use crate::time::range;

/// Number of functions to request from the server. It is high, so that the check of `--fail-over` also covers functions that are not shown.
const LIMIT: usize = 1_000;
/// Maximum number of functions to list as "could not be tested statistically".
const UNJUDGED: usize = 10;

/// Number of terminal lines to reserve for output other than the function rows.
const LINES: usize = 13;
const ROWS: usize = 30;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake diff shop --against yesterday
  flamelake diff shop version=2 --against version=1 --fail-over 2%
  flamelake diff bench commit=new --against commit=old --same-load --fail-over 2%")]
pub(crate) struct Diff {
    #[command(flatten)]
    which: SeriesArgs,
    #[command(flatten)]
    against: BaselineArgs,
    /// Series to compare: shop, version=2 or {service_name="x", version="2"}.
    #[arg(long, short = 'q', default_value = "{}", value_name = "SELECTOR")]
    query: String,
    /// Profile type: cpu, memory, goroutines, or a part of the name that matches only one type. Default: CPU time.
    #[arg(long = "type", short = 't', value_name = "TYPE")]
    profile_type: Option<String>,
    /// Start of the range: 2h, yesterday, 10:30, now-1h, 2026-11-22T15:00:00Z or Unix seconds.
    #[arg(long, alias = "since", default_value = "now-1h", allow_hyphen_values = true)]
    from: String,
    /// End of the range, in the same formats.
    #[arg(long, default_value = "now", allow_hyphen_values = true)]
    until: String,
    /// Cost to compare: that of the function itself, or that including the functions it calls.
    #[arg(long, value_enum, ignore_case = true, default_value_t)]
    by: By,
    /// Confidence level of the statistical test. With 95%, at most one comparison in twenty lists a function that did not change.
    #[arg(long, default_value = "95%", value_name = "PERCENT", value_parser = percent)]
    confidence: f64,
    /// Smallest change to report, as a share of the baseline's total.
    #[arg(long, default_value = "0", value_name = "PERCENT", value_parser = percent)]
    min_change: f64,
    #[command(flatten)]
    gate: GateArgs,
    /// Maximum number of functions. Default: what fits on the terminal, 30 in a pipe.
    #[arg(long, short = 'n')]
    rows: Option<usize>,
    /// Output format.
    #[arg(long, value_enum, ignore_case = true, default_value_t, value_name = "FORMAT")]
    output: DiffFormat,
    /// End with exit code 3 if there are too few profiles to test any function.
    #[arg(long)]
    fail_if_empty: bool,
    #[command(flatten)]
    stacks: StackArgs,
    #[command(flatten)]
    target: Target,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum By {
    /// Cost of the function itself.
    #[default]
    #[value(name = "self")]
    Own,
    /// Cost including called functions.
    Total,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum DiffFormat {
    /// Text for the terminal.
    #[default]
    Table,
    /// The whole result as one object.
    Json,
    /// A header, then one line per changed function.
    Csv,
    /// A table for a pull request.
    Markdown,
    /// A bar chart with confidence intervals.
    Svg,
}

impl Diff {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let times = range("", &self.from, &self.until)?;
        let query = self.which.selector(&self.query)?;
        let (base_query, base_times) = self.against.resolve(&query, times)?;
        let client = self.target.client()?;
        let queries = open_queries(client, query, self.profile_type.clone(), times)
            .await
            .with_stack_filter(self.stacks.filter()?);
        let base = open_baseline(&queries, base_query, base_times).await;
        let options = ProfileComparisonOptions {
            by: if self.by == By::Own { SelfOrTotal::Own } else { SelfOrTotal::Total },
            confidence: self.confidence / 100.0,
            change_min: self.min_change / 100.0,
            limit: LIMIT,
            same_load: self.gate.same_load,
            all_functions: false,
        };
        let compared = compare_if_any_profiles(&base, &queries, &options).await?;
        let Some(ComparedProfiles { profile_type_ids: types, comparison: found }) = compared else {
            show_warnings(queries.client());
            let nothing = explain_empty(&queries).await;
            // With `--fail-over`, fail if there are no profiles. A CI check must not pass without data.
            ensure!(
                self.gate.fail_over.is_none() || self.fail_if_empty,
                "there are no profiles to compare, so the growth limit of `--fail-over` was not checked: {nothing}"
            );
            bail!(ErrorWithExitCode::Empty(nothing));
        };
        let screen = Screen::for_stdout();
        let text = self.text(found.clone(), &screen)?;
        match self.output {
            DiffFormat::Table if screen.is_terminal => {
                print_drawn(&(heading(&types, &base, &queries, &screen) + &text))?
            }
            DiffFormat::Table => print_drawn(&text)?,
            _ => print_to_stdout(&text)?,
        }
        // Print the summary to standard error, so that it appears in a CI log even if the output is redirected to a
        // file.
        if !matches!(self.output, DiffFormat::Table | DiffFormat::Markdown) {
            print_to_stderr(summary(&found, &screen).trim_end());
        }
        show_notes(&found, &screen);
        show_last_runs(&found, &base, &queries).await;
        self.check_tested(&found)?;
        self.gate.check(&found)
    }

    fn text(&self, mut found: Comparison, screen: &Screen) -> anyhow::Result<String> {
        let rows_max = self.rows.or_else(|| screen.rows(LINES)).unwrap_or(ROWS);
        Ok(match self.output {
            DiffFormat::Json => serde_json::to_string_pretty(&found)? + "\n",
            DiffFormat::Csv => rows(&found.changed).text(CliOutputFormat::Csv).unwrap_or_default(),
            DiffFormat::Table => table(&found, rows_max, screen),
            DiffFormat::Markdown | DiffFormat::Svg => {
                found.changed.truncate(rows_max);
                found.unjudged.truncate(UNJUDGED);
                if self.output == DiffFormat::Svg { found.to_svg_chart() } else { found.to_markdown() }
            }
        })
    }

    /// Fails if no function could be tested and `--fail-if-empty` or `--fail-over` is set, so that a CI check cannot
    /// pass without data.
    fn check_tested(&self, found: &Comparison) -> anyhow::Result<()> {
        if found.tested == 0 && self.fail_if_empty {
            bail!(ErrorWithExitCode::Empty(
                "there are too few profiles to test any function, and --fail-if-empty is set".to_owned()
            ));
        }
        if found.tested == 0 && self.gate.fail_over.is_some() {
            let why = found.unjudged.first().map_or("there are no profiles", |one| one.reason.as_str());
            let has_both = found.baseline.profiles > 0 && found.candidate.profiles > 0;
            let hint = if has_both { "; `flamelake query diff` needs only one profile on each side" } else { "" };
            bail!(
                "no function could be tested statistically, so the growth limit of --fail-over was not checked: {why}{hint}"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use flamelake_comparison::compare::{
        ComparisonSideSummary, FunctionCostChange, FunctionWithTooFewProfiles, RegressedFunction,
        TrafficAdjustedCostChange,
    };

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        compare: Diff,
    }

    fn compare(arguments: &[&str]) -> Diff {
        Line::parse_from([&["diff"], arguments].concat()).compare
    }

    fn found() -> Comparison {
        let change = |function: &str, change: f64| FunctionCostChange {
            function: function.to_owned(),
            baseline: 0.1,
            candidate: 0.1 + change,
            change,
            change_low: change - 0.001,
            change_high: change + 0.001,
            relative: Some(change * 10.0),
            p: 0.0001,
            p_adjusted: 0.001,
            same_work: TrafficAdjustedCostChange {
                change,
                low: change - 0.001,
                high: change + 0.001,
                relative: Some(change * 10.0),
                amount: change,
                text: format!("{change:+} cores"),
                before: "0.100 cores".to_owned(),
                after: format!("{:.3} cores", 0.1 + change),
            },
        };
        let side = |profiles, text: &str| ComparisonSideSummary {
            profiles,
            text: text.to_owned(),
            ..ComparisonSideSummary::default()
        };
        Comparison {
            confidence: 0.95,
            baseline: side(20, "1.00 cores"),
            candidate: side(30, "1.94 cores"),
            total_change: Some(0.94),
            work_change: Some(1.0),
            same_work_change: Some(-0.03),
            tested: 7,
            changed: vec![change("a", -0.05), change("b", 0.02)],
            changed_count: 2,
            regressions: vec![RegressedFunction { function: "b".to_owned(), growth: 0.02, explanation: None }],
            ..Comparison::default()
        }
    }

    #[test]
    fn only_growth_over_the_bound_fails() {
        let check = |arguments: &[&str], found: &Comparison| {
            compare(arguments).check_tested(found).and_then(|()| compare(arguments).gate.decide(found))
        };
        let code = |arguments: &[&str], found: &Comparison| check(arguments, found).unwrap_err().to_string();
        assert_eq!(
            code(&["--fail-over", "1%"], &found()),
            "the cost of b grew by 2.00 % of the baseline's total for the same work, more than 1 %"
        );
        for fine in [&["--fail-over", "2.1"][..], &[]] {
            assert!(check(fine, &found()).is_ok());
        }
        let hint = check(&["--fail-over", "2.1"], &found()).unwrap().concat();
        assert!(hint.contains("(+100 %)") && hint.contains("--same-load"), "{hint}");
        let slower = Comparison { same_load: true, total_changed: true, ..found() };
        assert_eq!(
            code(&["--fail-over", "5", "--same-load"], &slower),
            "the total grew by 94.00 % for the same load, more than 5 %"
        );
        let unjudged = FunctionWithTooFewProfiles { reason: "few".to_owned(), ..FunctionWithTooFewProfiles::default() };
        let nothing = Comparison { unjudged: vec![unjudged], ..Comparison::default() };
        assert!(check(&[], &nothing).is_ok());
        assert!(code(&["--fail-over", "1%"], &nothing).ends_with("was not checked: few"));
        assert!(code(&["--fail-over", "1%", "--fail-if-empty"], &nothing).contains("--fail-if-empty"));
    }

    #[test]
    fn tables_and_rows() {
        let expected = "\
Total +94 %. Work +100 %. For the same work, the candidate costs 3 % less: a −50 % (-0.05 cores), b +20 % (+0.02 cores).

2 of 7 functions changed their own cost for the same work

OF TOTAL  RELATIVE         BEFORE          AFTER         INTERVAL  FUNCTION
  -5.00%     −50 %    0.100 cores    0.050 cores    -5.10 … -4.90  a
… and 1 more

1.00 cores in 20 profiles before, 1.94 cores in 30 profiles after. Chance of any false alarm: at most 5 %. 0 functions could not be judged.
";
        assert_eq!(compare(&["-n", "1"]).text(found(), &Screen::PIPE).unwrap(), expected);
        let csv = compare(&["--output", "csv"]).text(found(), &Screen::PIPE).unwrap();
        assert!(csv.starts_with("function,baseline,candidate,change,") && csv.lines().count() == 3, "{csv}");
        let json = compare(&["--output", "json"]).text(found(), &Screen::PIPE).unwrap();
        let read = |json: &str| serde_json::from_str::<Comparison>(json).unwrap();
        assert_eq!(read(&json), read(&serde_json::to_string(&found()).unwrap()));
        assert!(compare(&["--output", "markdown"]).text(found(), &Screen::PIPE).unwrap().starts_with("### 2 of 7"));
        assert!(compare(&["--output", "svg"]).text(found(), &Screen::PIPE).unwrap().starts_with("<svg"));
    }
}
