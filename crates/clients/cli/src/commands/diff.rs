//! `flamelake diff`: shows the functions whose share changed, according to a statistical test over single profiles. Its exit code can gate
//! a pipeline.

use anyhow::{Context as _, bail, ensure};
use clap::{Args, ValueEnum};
use flamelake_analysis::compare::Comparison;
use flamelake_analysis::type_name::short_name;
use flamelake_client::query::QueryClient;
use serde_json::{Value, json};

use crate::arguments::SeriesArgs;
use crate::arguments::against::BaselineArgs;
use crate::arguments::percent;
use crate::exit::Exit;
use crate::hints::{explain_empty, open_baseline, open_queries};
use crate::output::comparison::{rows, table};
use crate::output::rows::Format;
use crate::output::terminal::{Screen, print, print_drawn};
use crate::target::Target;
use crate::time::range;
use crate::time::show_range;

/// Number of functions to request. It is high, so that `--fail-over` also sees those that are not shown.
const LIMIT: usize = 1_000;
/// Maximum number of untested functions to list.
const UNJUDGED: usize = 10;

/// Lines of the terminal that are needed besides the rows of functions.
const LINES: usize = 9;
const ROWS: usize = 30;

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  flamelake diff shop --against yesterday
  flamelake diff shop version=2 --against version=1 --fail-over 2%")]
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
    /// Confidence of the result. With 95%, at most one comparison in twenty lists a function that did not change.
    #[arg(long, default_value = "95%", value_name = "PERCENT", value_parser = percent)]
    confidence: f64,
    /// Smallest change to report, in percentage points of the total.
    #[arg(long, default_value = "0", value_name = "PERCENT", value_parser = percent)]
    min_change: f64,
    /// End with exit code 4 if the test finds that a function's share grew by more than this number of percentage points: 2 or
    /// 2%.
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    fail_over: Option<f64>,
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
        let queries = open_queries(client.clone(), query.clone(), self.profile_type.clone(), times).await;
        let base = open_baseline(&queries, base_query.clone(), base_times).await;
        let profile_type = match queries.profile_type().await? {
            Some(found) => Some(found),
            None => base.profile_type().await?,
        };
        let Some(profile_type) = profile_type else {
            let nothing = explain_empty(&queries).await;
            // A gate must not pass when there was nothing to check.
            ensure!(self.fail_over.is_none() || self.fail_if_empty, "--fail-over was not checked: {nothing}");
            bail!(Exit::Empty(nothing));
        };
        let body = json!({
            "profile_type": profile_type,
            "baseline": side(&base)?,
            "candidate": side(&queries)?,
            "by": if self.by == By::Own { "self" } else { "total" },
            "confidence": self.confidence / 100.0,
            "min_change": self.min_change / 100.0,
            "limit": LIMIT,
        });
        let answer = client.post_json("api/v1/compare", body.to_string()).await?;
        let found: Comparison = serde_json::from_str(&answer).context("cannot read the server's response")?;
        let verdict = self.check_result(&found);
        let screen = Screen::of_stdout();
        if screen.is_terminal && self.output == DiffFormat::Table {
            let head = |text: String| print_drawn(&format!("{}\n", screen.fit_name(&text, 0)));
            head(format!("{} of {query}, {}", short_name(&profile_type), show_range(times)))?;
            head(format!("against {base_query}, {}", show_range(base_times)))?;
        }
        let text = self.text(found, &screen)?;
        if self.output == DiffFormat::Table {
            print_drawn(&text)?
        } else {
            print(&text)?
        }
        verdict
    }

    fn text(&self, mut found: Comparison, screen: &Screen) -> anyhow::Result<String> {
        Ok(match self.output {
            DiffFormat::Json => serde_json::to_string_pretty(&found)? + "\n",
            DiffFormat::Csv => rows(&found.changed).text(Format::Csv).unwrap_or_default(),
            DiffFormat::Table | DiffFormat::Markdown | DiffFormat::Svg => {
                found.changed.truncate(self.rows.or_else(|| screen.rows(LINES)).unwrap_or(ROWS));
                found.unjudged.truncate(UNJUDGED);
                match self.output {
                    DiffFormat::Markdown => found.markdown(),
                    DiffFormat::Svg => found.svg(),
                    _ => table(&found, screen),
                }
            }
        })
    }

    /// Applies `--fail-if-empty` and `--fail-over`. The error determines the exit code.
    fn check_result(&self, found: &Comparison) -> anyhow::Result<()> {
        if found.tested == 0 && self.fail_if_empty {
            bail!(Exit::Empty(
                "there are too few profiles to test any function, and --fail-if-empty is set".to_owned()
            ));
        }
        let Some(most) = self.fail_over else { return Ok(()) };
        if found.tested == 0 {
            let why = found.unjudged.first().map_or("there are no profiles", |one| one.reason.as_str());
            bail!("no function could be tested, so --fail-over was not checked: {why}");
        }
        let worst = found.changed.iter().max_by(|one, other| one.change.total_cmp(&other.change));
        match worst.filter(|worst| worst.change * 100.0 > most) {
            Some(worst) => bail!(Exit::Check(format!(
                "the share of {} grew by {:.2} percentage points, more than {most}",
                worst.function,
                worst.change * 100.0
            ))),
            None => Ok(()),
        }
    }
}

/// Builds one side of the request. The times are sent as Unix milliseconds, which the server recognises by their 13 digits.
fn side(queries: &QueryClient) -> anyhow::Result<Value> {
    let range = |[start, end]: [i64; 2]| json!({ "from": start.to_string(), "until": end.to_string() });
    let mut ranges = queries.pieces()?.into_iter().map(range);
    let mut side = ranges.next().context("a range has a part")?;
    side["query"] = json!(queries.selector);
    let more: Vec<Value> = ranges.collect();
    // Omit the field if possible, because older servers do not know it.
    if !more.is_empty() {
        side["more"] = json!(more);
    }
    Ok(side)
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use flamelake_analysis::compare::{Change, Side, UntestedFunction};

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
        let change = |function: &str, change: f64| Change {
            function: function.to_owned(),
            baseline: 0.1,
            candidate: 0.1 + change,
            change,
            change_low: change - 0.001,
            change_high: change + 0.001,
            relative: Some(change * 10.0),
            p: 0.0001,
            p_adjusted: 0.001,
        };
        Comparison {
            confidence: 0.95,
            baseline: Side { profiles: 20, total: 1 },
            candidate: Side { profiles: 30, total: 1 },
            tested: 7,
            changed: vec![change("a", -0.05), change("b", 0.02)],
            changed_count: 2,
            ..Comparison::default()
        }
    }

    #[test]
    fn only_growth_over_the_bound_fails() {
        let code =
            |arguments: &[&str], found: &Comparison| compare(arguments).check_result(found).unwrap_err().to_string();
        assert_eq!(
            code(&["--fail-over", "1%"], &found()),
            "the share of b grew by 2.00 percentage points, more than 1"
        );
        for fine in [&["--fail-over", "2.1"][..], &[]] {
            assert!(compare(fine).check_result(&found()).is_ok());
        }
        let unjudged =
            UntestedFunction { reason: "few".to_owned(), function: "a".to_owned(), baseline: 0.0, candidate: 0.0 };
        let nothing = Comparison { unjudged: vec![unjudged], ..Comparison::default() };
        assert!(compare(&[]).check_result(&nothing).is_ok());
        assert!(code(&["--fail-over", "1%"], &nothing).ends_with("was not checked: few"));
        assert!(code(&["--fail-over", "1%", "--fail-if-empty"], &nothing).contains("--fail-if-empty"));
    }

    #[test]
    fn tables_and_rows() {
        let expected = "\
2 of 7 functions changed their own share

  CHANGE   BEFORE    AFTER   RELATIVE           INTERVAL  FUNCTION
  -5.00%   10.00%    5.00%     -50.0%      -5.10 … -4.90  a
… and 1 more

20 profiles before, 30 after. Chance of any false alarm: at most 5 % (Welch's t-test, Holm's correction). 0 functions could not be judged.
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
