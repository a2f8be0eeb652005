//! Answers of queries as a person or a program reads them, and what is said if there is nothing.

use std::time::Duration;

use anyhow::{bail, ensure};
use flamelake_analysis::call_tree::{CallTree, Recursion, share_changes};
use flamelake_analysis::type_name::{is_cpu_time, is_state, short, unit_of};
use flamelake_client::query::QueryClient;
use flamelake_config::parse_duration;
use flamelake_model::label_name::SERVICE_NAME;
use serde_json::json;

use super::out;
use crate::diff;
use crate::exit::Exit;
use crate::hints::{explain_empty, explain_missing_label};
use crate::output::{Format, Rows};
use crate::render::{self, Canvas, Cut};
use crate::terminal::{Screen, print_drawn, remark};
use crate::time::show_range;

/// Rows and groups of tables in a pipe; a terminal gets what fits.
const ROWS: usize = 30;
const GROUPS: usize = 20;
/// Points of a series if `--step` is not given, and the fewest on a narrow terminal.
const POINTS: usize = 60;
const POINTS_MIN: usize = 20;
/// Bars of a line in a pipe.
const BARS: usize = 200;
/// Functions named beside the one that was taken.
const OTHERS: usize = 5;

/// How an answer is told.
pub(super) struct View {
    pub(super) screen: Screen,
    pub(super) format: Format,
    pub(super) fail_if_empty: bool,
    /// A line that says of what and when the table is. Scripts that read the text of `flamelake query` find it as it was.
    pub(super) has_head: bool,
}

impl View {
    /// Writes rows if a program reads, else the table.
    pub(super) async fn tell(
        &self,
        asked: &QueryClient,
        rows: &Rows,
        table: impl FnOnce() -> String,
    ) -> anyhow::Result<()> {
        self.print(rows, table)?;
        if rows.is_empty() { self.nothing(asked).await } else { Ok(()) }
    }

    fn print(&self, rows: &Rows, table: impl FnOnce() -> String) -> anyhow::Result<()> {
        match rows.text(self.format) {
            Some(text) => out(&text),
            None if rows.is_empty() => Ok(()),
            None => print_drawn(&table()),
        }
    }

    async fn nothing(&self, asked: &QueryClient) -> anyhow::Result<()> {
        self.missing(explain_empty(asked).await)
    }

    /// Ends with an error if whoever asked wants one.
    fn missing(&self, text: String) -> anyhow::Result<()> {
        ensure!(!self.fail_if_empty, Exit::Empty(text));
        remark(&format!("flamelake: {text}"));
        Ok(())
    }

    pub(super) async fn names(
        &self,
        asked: &QueryClient,
        column: &'static str,
        names: Vec<String>,
    ) -> anyhow::Result<()> {
        let (rows, table) = self.list(column, &names);
        self.tell(asked, &rows, || table).await
    }

    pub(super) async fn label_values(&self, asked: &QueryClient, label: &str) -> anyhow::Result<()> {
        let (rows, table) = self.list("value", &asked.label_values(label).await?);
        self.print(&rows, || table)?;
        match rows.is_empty() {
            true if asked.label_names().await?.is_empty() => self.nothing(asked).await,
            true => self.missing(explain_missing_label(asked, label).await),
            false => Ok(()),
        }
    }

    fn list(&self, column: &'static str, names: &[String]) -> (Rows, String) {
        let mut rows = Rows::new(&[column]);
        names.iter().for_each(|name| rows.push(vec![json!(name)]));
        (rows, names.iter().map(|name| format!("{}\n", self.screen.whole(name))).collect())
    }

    /// The type that is meant; none if the selection has no profiles.
    async fn profile_type(&self, asked: &QueryClient) -> anyhow::Result<Option<String>> {
        let found = asked.profile_type().await?;
        if found.is_none() && asked.all_profile_types().await?.is_empty() {
            // There is not even something else.
            bail!(Exit::Empty(explain_empty(asked).await));
        }
        Ok(found)
    }

    /// What is drawn, with its type.
    async fn tree(&self, asked: &QueryClient) -> anyhow::Result<(CallTree, String)> {
        let Some(profile_type) = self.profile_type(asked).await? else {
            return Ok((CallTree::default(), String::new()));
        };
        Ok((asked.tree(&profile_type).await?, profile_type))
    }

    /// `process_cpu:cpu of {service_name="shop"}, 2026-11-22 14:00:00 to 15:00:00 UTC`
    fn head(&self, asked: &QueryClient, profile_type: &str) -> String {
        let text = format!("{} of {}, {}", short(profile_type), asked.selector, show_range(asked.range));
        self.screen.name(&text, 0).into_owned()
    }

    fn with_head(&self, asked: &QueryClient, profile_type: &str, table: &str) -> String {
        if self.has_head { self.head(asked, profile_type) + "\n" + table } else { table.to_owned() }
    }

    fn canvas<'a>(&self, asked: &QueryClient, profile_type: &str, unit: &'a str) -> Canvas<'a> {
        let [start, end] = asked.range;
        Canvas { screen: self.screen, unit, cpu_ms: is_cpu_time(profile_type).then_some(end - start) }
    }

    /// As many as were asked for, else as many as fit.
    fn rows(&self, given: Option<usize>, other_lines: usize) -> usize {
        given.or_else(|| self.screen.rows(other_lines)).unwrap_or(ROWS)
    }

    pub(super) async fn series(
        &self,
        asked: &QueryClient,
        group_by: &[String],
        step: Option<&str>,
        limit: Option<usize>,
    ) -> anyhow::Result<()> {
        let group_by: Vec<String> = group_by.iter().map(|label| label_of(label)).collect();
        let found = self.profile_type(asked).await?;
        let profile_type = found.clone().unwrap_or_default();
        let unit = unit_of(&profile_type);
        let [start, end] = asked.range;
        // Beside the points stand a sum and the labels.
        let columns = self.screen.size.map_or(BARS, |(columns, _)| columns.saturating_sub(40).max(POINTS_MIN));
        let step = match step {
            Some(text) => parse_duration(text)
                .filter(|step| !step.is_zero())
                .ok_or_else(|| Exit::usage(format!("--step {text:?} is not a duration: write 15s or 1m")))?,
            None => Duration::from_millis((end - start).unsigned_abs().div_ceil(columns.min(POINTS) as u64).max(1000)),
        };
        let limit = limit.or((self.format == Format::Table).then_some(GROUPS));
        let is_state = is_state(&profile_type);
        // The server keeps the groups with the largest sums, which says nothing of states: they are ranked here.
        let kept = limit.filter(|_| !is_state);
        let mut series = match found {
            Some(_) => asked.points(&profile_type, &group_by, step, kept, is_state).await?,
            None => Vec::new(),
        };
        if is_state {
            series.sort_by(|one, other| render::mean(other).total_cmp(&render::mean(one)));
            series.truncate(limit.unwrap_or(usize::MAX));
        }
        let grid = render::Grid { start, end, step_ms: (step.as_millis() as i64).max(1), columns };
        let head = if self.has_head { self.head(asked, &profile_type) } else { show_range(asked.range) };
        let canvas = self.canvas(asked, &profile_type, &unit);
        let table = || render::series(&series, &grid, &head, is_state, &canvas);
        self.tell(asked, &render::series_rows(&series), table).await?;
        let is_absent = |label: &&String| !series.iter().any(|one| one.labels.iter().any(|own| own.name == **label));
        for label in group_by.iter().filter(is_absent).filter(|_| !series.is_empty()) {
            remark(&format!("flamelake: {}", explain_missing_label(asked, label).await));
        }
        Ok(())
    }

    pub(super) async fn flamegraph(&self, asked: &QueryClient, cut: Cut) -> anyhow::Result<()> {
        let (tree, profile_type) = self.tree(asked).await?;
        let unit = unit_of(&profile_type);
        let canvas = self.canvas(asked, &profile_type, &unit);
        let table = || self.with_head(asked, &profile_type, &render::flamegraph(&tree, cut, &canvas, 1));
        self.tell(asked, &render::flamegraph_rows(&tree, cut), table).await
    }

    pub(super) async fn callers(&self, asked: &QueryClient, text: &str, cut: Cut) -> anyhow::Result<()> {
        let (tree, profile_type) = self.tree(asked).await?;
        let unit = unit_of(&profile_type);
        let functions = tree.find_functions(text);
        let Some(function) = functions.first() else {
            ensure!(tree.total() > 0, Exit::Empty(explain_empty(asked).await));
            bail!(Exit::Empty(format!(
                "nothing found: no function of {} has a name with {text:?} from {}",
                asked.selector,
                show_range(asked.range)
            )));
        };
        let callers = tree.callers(function, Recursion::Innermost);
        let canvas = self.canvas(asked, &profile_type, &unit);
        let table = || {
            let share = callers.total() as f64 * 100.0 / tree.total().max(1) as f64;
            let mut head = format!("{} is in {share:.1}% of all; its callers:\n", self.screen.name(function, 34));
            if let [_, others @ ..] = &functions[..]
                && !others.is_empty()
            {
                let others: Vec<&str> = others.iter().take(OTHERS).copied().collect();
                let others = format!("{text:?} is also in: {}", others.join(", "));
                head = format!("{}\n{head}", self.screen.name(&others, 0));
            }
            let lines = 1 + head.lines().count();
            self.with_head(asked, &profile_type, &(head + &render::flamegraph(&callers, cut, &canvas, lines)))
        };
        self.tell(asked, &render::flamegraph_rows(&callers, cut), table).await
    }

    pub(super) async fn top(&self, asked: &QueryClient, rows: Option<usize>, cumulative: bool) -> anyhow::Result<()> {
        let (tree, profile_type) = self.tree(asked).await?;
        let unit = unit_of(&profile_type);
        let canvas = self.canvas(asked, &profile_type, &unit);
        let found = render::top_rows(&tree, rows.unwrap_or(usize::MAX), cumulative);
        let table = || render::top(&tree, self.rows(rows, 4), cumulative, &canvas);
        self.tell(asked, &found, || self.with_head(asked, &profile_type, &table())).await
    }

    pub(super) async fn groups(&self, asked: &QueryClient, label: &str, rows: Option<usize>) -> anyhow::Result<()> {
        let found = self.profile_type(asked).await?;
        let profile_type = found.clone().unwrap_or_default();
        let label = &label_of(label);
        let unit = unit_of(&profile_type);
        let mut groups = match found {
            Some(_) => asked.groups(&profile_type, Some(label)).await?,
            None => Vec::new(),
        };
        let canvas = self.canvas(asked, &profile_type, &unit);
        let table = render::groups(&groups, self.rows(rows, 3), label, &canvas);
        let is_absent = !groups.is_empty() && groups.iter().all(|group| group.name.is_empty());
        groups.truncate(rows.unwrap_or(usize::MAX));
        self.tell(asked, &render::group_rows(&groups), || self.with_head(asked, &profile_type, &table)).await?;
        if is_absent {
            remark(&format!("flamelake: {}", explain_missing_label(asked, label).await));
        }
        Ok(())
    }

    pub(super) async fn diff(
        &self,
        asked: &QueryClient,
        base: &QueryClient,
        rows: Option<usize>,
        fail_over: Option<f64>,
    ) -> anyhow::Result<()> {
        let types = (asked.profile_type().await?, base.profile_type().await?);
        let Some(profile_type) = types.0.or(types.1) else {
            ensure!(
                fail_over.is_none() || self.fail_if_empty,
                "neither the candidate nor the baseline has profiles, so --fail-over was not checked: {}",
                explain_empty(asked).await
            );
            return self.nothing(asked).await;
        };
        let (before, after) = tokio::try_join!(base.sums(&profile_type), asked.sums(&profile_type))?;
        let changes = share_changes(&before, &after);
        let table = || {
            let against = format!("against {}, {}\n", base.selector, show_range(base.range));
            let table = diff::table(&changes, self.rows(rows, 4), &self.screen);
            self.with_head(asked, &profile_type, &if self.has_head { against + &table } else { table })
        };
        self.tell(asked, &diff::rows(&changes[..changes.len().min(rows.unwrap_or(usize::MAX))]), table).await?;
        for (side, asked, tree) in [("baseline", base, &before), ("candidate", asked, &after)] {
            if tree.total() > 0 || (changes.is_empty() && fail_over.is_none()) {
                continue;
            }
            let of = format!("{} from {}", asked.selector, show_range(asked.range));
            ensure!(fail_over.is_none(), "the {side} has no profiles, so --fail-over was not checked: {of}");
            remark(&format!("flamelake: the {side} has no profiles: {of}"));
        }
        fail_over.map_or(Ok(()), |most| diff::verdict(&changes, most))
    }
}

/// As `flamelake query top` prints it, in so many lines.
pub(crate) async fn top_text(asked: &QueryClient, rows: Option<usize>, cumulative: bool) -> anyhow::Result<String> {
    let view = View { screen: Screen::of_stdout(), format: Format::Table, fail_if_empty: false, has_head: true };
    let Some(profile_type) = asked.profile_type().await? else { bail!(explain_empty(asked).await) };
    let (tree, unit) = (asked.tree(&profile_type).await?, unit_of(&profile_type));
    let table = render::top(&tree, view.rows(rows, 4), cumulative, &view.canvas(asked, &profile_type, &unit));
    Ok(view.with_head(asked, &profile_type, &table))
}

/// As people call it.
fn label_of(name: &str) -> String {
    if name == "service" { SERVICE_NAME.to_owned() } else { name.to_owned() }
}
