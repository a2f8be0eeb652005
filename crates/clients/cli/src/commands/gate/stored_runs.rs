//! Pushes the profile files of two builds to a temporary server, and reads their stacks back. This way,
//! `flamelake gate` supports the same formats, names and filters as the other commands.

use std::path::Path;

use anyhow::{Context as _, ensure};
use flamelake_call_tree::tree::{InputTreeNode, ROOT_NODE, Tree};
use flamelake_client::compare::format_filter_keeping_gc;
use flamelake_client::query::QueryClient;
use flamelake_client::readings::{ProfileReportRequest, ProfileReportSection, TABLE_ROWS_MAX};
use flamelake_comparison::compare::{ApplicationFunctions, CostGrowthExplanation};
use flamelake_comparison::gate::{
    BenchmarkCheckReport, BenchmarkRegressionSettings, BenchmarkRun, SkippedBenchmark, compare_benchmark_runs,
    function_regexes_for_benchmarked_modules,
};
use flamelake_query_model::stack_filter::{StackFilter, format_filter_term};
use flamelake_readings::kind::group_equivalent_profile_types;
use flamelake_readings::reading::AggregationMethod;
use flamelake_readings::report::{AggregatedProfileReport, CallerOrCalleeRow};

use crate::commands::push::Push;
use crate::exit::ErrorWithExitCode;
use crate::hints::open_queries;
use crate::target::Target;
use crate::time::range;

/// The names of the two builds, which are also the values of the `build` label.
const BUILDS: [&str; 2] = ["baseline", "candidate"];
/// Maximum number of call tree nodes to read per profile file. This is the server's default limit.
const NODES_MAX: usize = 1 << 20;

/// The profile files of both builds, after they were pushed to the temporary server.
pub(super) struct StoredRuns<'a> {
    queries: QueryClient,
    folders: [&'a Path; 2],
    /// The paths of the profile files of the old and of the new build, relative to each build's folder. The file at index 3 of a list was
    /// pushed with the label `run=3`.
    paths: [Vec<String>; 2],
    /// The files that are not profiles.
    skipped: Vec<SkippedBenchmark>,
}

/// The call trees of the old and of the new build for one profile type. There is one tree per run, which is one profile file.
pub(super) struct Builds {
    pub(super) runs: [Vec<BenchmarkRun>; 2],
    pub(super) setup: BenchmarkRegressionSettings,
    skipped: Vec<SkippedBenchmark>,
}

impl Builds {
    pub(super) fn judge(mut self) -> BenchmarkCheckReport {
        let [old_runs, new_runs] = self.runs;
        let mut report = compare_benchmark_runs(old_runs, new_runs, &self.setup);
        report.skipped.append(&mut self.skipped);
        report.skipped.sort_by(|left, right| left.name.cmp(&right.name));
        report.skipped.dedup();
        report
    }
}

impl<'a> StoredRuns<'a> {
    /// Pushes the files of both builds. `kind` says what the files measure if their format does not. `profile_type`
    /// selects the type to compare.
    pub(super) async fn store(
        folders: [&'a Path; 2],
        kind: Option<&str>,
        profile_type: Option<String>,
        target: &Target,
    ) -> anyhow::Result<Self> {
        let mut paths = [Vec::new(), Vec::new()];
        let mut skipped = Vec::new();
        for ((folder, build), paths) in folders.into_iter().zip(BUILDS).zip(&mut paths) {
            let labels = [("service_name", "benchmark"), ("build", build)];
            let sent = Push::send_runs(folder, &labels, kind, target).await;
            let sent = sent
                .with_context(|| format!("cannot read the profiles of the {build} build from {}", folder.display()))?;
            ensure!(
                !sent.runs.is_empty(),
                ErrorWithExitCode::Usage(format!("{} has no profiles in a known format", folder.display()))
            );
            paths.extend(sent.runs.iter().map(|path| to_relative(path, folder)));
            let names = sent.skipped.iter().map(|path| to_relative(path, folder));
            skipped
                .extend(names.map(|name| SkippedBenchmark { name, reason: "it is not a profile in a known format" }));
        }
        let times = range("", "now-1d", "now+1d")?;
        let queries =
            open_queries(target.client()?, r#"{service_name="benchmark"}"#.to_owned(), profile_type, times).await;
        Ok(Self { queries, folders, paths, skipped })
    }

    /// Returns the name of the measurement to compare, such as `cpu`. It is not a full profile type ID, because the two builds may store
    /// the same measurement under different IDs.
    pub(super) async fn choose_profile_type(&self) -> anyhow::Result<String> {
        let kind = group_equivalent_profile_types(&self.queries.resolve_profile_type_ids().await?)
            .pop()
            .context("cannot compare the builds: their profile files have no samples")?;
        Ok(self.queries.wanted_type.clone().unwrap_or(kind.name))
    }

    /// Reads the call tree of every profile file from the temporary server, for the old and the new build. `bound` is the cost increase
    /// that `--fail-over` allows.
    pub(super) async fn read(&self, profile_type: &str, filter: &StackFilter, bound: f64) -> anyhow::Result<Builds> {
        let mut setup = BenchmarkRegressionSettings { bound, ..BenchmarkRegressionSettings::default() };
        let mut skipped = self.skipped.clone();
        let mut builds: [Vec<BenchmarkRun>; 2] = Default::default();
        // For each build, the indexes in `self.paths` of the profile files that are compared. Skipped files are not listed.
        let mut numbers: [Vec<usize>; 2] = Default::default();
        for side in [0, 1] {
            for (number, path) in self.paths[side].iter().enumerate() {
                let report = self.read_run(profile_type, side, number, "").await?;
                let Some(id) = report.profile_types.first().filter(|_| report.total.profiles > 0) else {
                    skipped.push(SkippedBenchmark {
                        name: path.clone(),
                        reason: "it has no samples of this profile type",
                    });
                    continue;
                };
                let has_same_unit = setup.unit.is_empty() || setup.unit == report.unit;
                ensure!(
                    has_same_unit,
                    "cannot compare profiles with different units: the unit of {path} is {}, but the unit of other files is {}. Record all profiles with the same profiler and settings",
                    report.unit,
                    setup.unit
                );
                setup.unit.clone_from(&report.unit);
                setup.profile_type.clone_from(id);
                setup.is_state = report.total.measure == AggregationMethod::Average;
                let whole = to_tree(&report.callees);
                builds[side].push(BenchmarkRun { path: path.clone(), filtered: whole.clone(), whole });
                numbers[side].push(number);
            }
        }

        // Tell the stack filter that the benchmarked modules are the user's own code (`as_own`), so that it does not treat them as
        // libraries. The user's filter is appended last, so that it takes precedence.
        let mut terms: Vec<_> = function_regexes_for_benchmarked_modules(&builds[1])
            .iter()
            .map(|it| format_filter_term("as_own", it))
            .collect();
        terms.push(format_filter_keeping_gc(filter));
        let with_tested_modules = StackFilter::parse(terms.join(" ").trim())?;
        setup.own_code = self.read_own_code(profile_type, &with_tested_modules).await?;
        for side in [0, 1] {
            for (run, number) in builds[side].iter_mut().zip(&numbers[side]).filter(|_| !filter.is_empty()) {
                let report = self.read_run(profile_type, side, *number, &with_tested_modules.to_string()).await?;
                run.filtered = to_tree(&report.callees);
            }
            let has_samples = builds[side].iter().any(|run| run.filtered.total() > 0);
            ensure!(
                has_samples,
                "{} has no samples to compare: check the profile type, and any flags that filter call stacks",
                self.folders[side].display()
            );
        }
        Ok(Builds { runs: builds, setup, skipped })
    }

    async fn read_own_code(&self, profile_type: &str, filter: &StackFilter) -> anyhow::Result<ApplicationFunctions> {
        let request = ProfileReportRequest {
            include: vec![ProfileReportSection::Functions],
            limit: Some(TABLE_ROWS_MAX),
            stacks: StackFilter { is_own_only: true, ..filter.clone() }.to_string(),
            ..ProfileReportRequest::new(profile_type, r#"{build="candidate"}"#, self.queries.range)
        };
        let report = self.queries.client().fetch_profile_report(&request).await?;
        Ok(ApplicationFunctions::from_names(report.functions.iter().map(|row| row.function.as_str())))
    }

    async fn read_run(
        &self,
        profile_type: &str,
        side: usize,
        number: usize,
        stacks: &str,
    ) -> anyhow::Result<AggregatedProfileReport> {
        let selector = format!(r#"{{build="{}",run="{number}"}}"#, BUILDS[side]);
        let request = ProfileReportRequest {
            include: vec![ProfileReportSection::Callees],
            nodes_max: Some(NODES_MAX),
            stacks: stacks.to_owned(),
            ..ProfileReportRequest::new(profile_type, &selector, self.queries.range)
        };
        Ok(self.queries.client().fetch_profile_report(&request).await?)
    }

    /// Looks up the source file and line of `function` in the new build, and stores them in `explanation`.
    pub(super) async fn find_place(
        &self,
        profile_type: &str,
        function: &str,
        explanation: &mut CostGrowthExplanation,
    ) -> anyhow::Result<()> {
        let request = ProfileReportRequest {
            include: vec![ProfileReportSection::Lines],
            functions: vec![function.to_owned()],
            stacks: StackFilter::parse(&explanation.stack_filter_for_costly_callee())?.to_string(),
            ..ProfileReportRequest::new(profile_type, r#"{build="candidate"}"#, self.queries.range)
        };
        explanation.set_blamed_line(&self.queries.client().fetch_profile_report(&request).await?.lines);
        Ok(())
    }
}

fn to_relative(path: &Path, folder: &Path) -> String {
    let parts = path.strip_prefix(folder).unwrap_or(path).components();
    parts.map(|part| part.as_os_str().to_string_lossy()).collect::<Vec<_>>().join("/")
}

/// Builds a call tree from rows in depth-first order. The first row is the root.
fn to_tree(rows: &[CallerOrCalleeRow]) -> Tree {
    let mut path = vec![ROOT_NODE];
    let nodes = (1..).zip(rows.iter().skip(1)).map(|(id, row)| {
        path.truncate(row.depth);
        let parent = path.last().copied().unwrap_or(ROOT_NODE);
        path.push(id);
        let self_value = if row.other { row.total.sum } else { row.own.sum };
        InputTreeNode { id, parent, name: row.function.as_str(), self_value }
    });
    let mut tree = Tree::new();
    tree.merge_nodes(nodes);
    tree
}
