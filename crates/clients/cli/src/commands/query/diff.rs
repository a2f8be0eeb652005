//! `flamelake query diff`: lists the change of every function between two sets of profiles, the baseline and the candidate. Unlike
//! `flamelake diff`, it needs only one profile in each set. With more profiles, `--fail-over` ignores changes that are not statistically
//! significant.

use anyhow::{bail, ensure};
use flamelake_client::compare::{ComparedProfiles, compare_if_any_profiles};
use flamelake_client::query::QueryClient;
use flamelake_client::readings::TABLE_ROWS_MAX;
use flamelake_comparison::compare::ProfileComparisonOptions;

use crate::arguments::gate::GateArgs;
use crate::exit::ErrorWithExitCode;
use crate::hints::{explain_empty, show_last_runs, show_warnings};
use crate::output::comparison::{heading, show_notes, summary};
use crate::output::rows::CliOutputFormat;
use crate::output::share_changes;
use crate::output::terminal::print_to_stderr;
use crate::time::show_range;
use crate::view::View;

/// Number of terminal lines to reserve for output other than the function rows.
const LINES: usize = 7;

pub(super) async fn show(
    view: &View,
    queries: &QueryClient,
    base: &QueryClient,
    rows: Option<usize>,
    gate: &GateArgs,
) -> anyhow::Result<()> {
    let options = ProfileComparisonOptions {
        limit: TABLE_ROWS_MAX,
        same_load: gate.same_load,
        all_functions: true,
        ..ProfileComparisonOptions::default()
    };
    let compared = compare_if_any_profiles(base, queries, &options).await?;
    let Some(ComparedProfiles { profile_type_ids: types, comparison: found }) =
        compared.filter(|compared| compared.comparison.baseline.profiles + compared.comparison.candidate.profiles > 0)
    else {
        show_warnings(queries.client());
        if gate.fail_over.is_some() && !view.fail_if_empty {
            bail!(
                "the growth limit of `--fail-over` was not checked, because both sides of the comparison (baseline and candidate) have no profiles: {}",
                explain_empty(queries).await
            );
        }
        return view.report_empty(queries).await;
    };
    let table = || {
        let heading = if view.has_heading { heading(&types, base, queries, &view.screen) } else { String::new() };
        let table = share_changes::table(&found, view.rows(rows, LINES), &view.screen);
        format!("{heading}{}\n{table}", summary(&found, &view.screen))
    };
    let listed = &found.functions[..found.functions.len().min(rows.unwrap_or(usize::MAX))];
    view.print(&share_changes::rows(listed), table)?;
    if view.format != CliOutputFormat::Table || listed.is_empty() {
        print_to_stderr(summary(&found, &view.screen).trim_end());
    }
    show_notes(&found, &view.screen);
    show_last_runs(&found, base, queries).await;
    for (name, queries, side) in [("baseline", base, &found.baseline), ("candidate", queries, &found.candidate)] {
        if side.profiles == 0 {
            let of = format!("{} from {}", queries.selector, show_range(queries.range));
            ensure!(
                gate.fail_over.is_none(),
                "the growth limit of `--fail-over` was not checked, because the {name} has no profiles to compare. Check the selector and time range of that side of the comparison, which are {of}"
            );
            print_to_stderr(&format!("flamelake: the {name} has no profiles: {of}"));
        }
    }
    ensure!(
        !(listed.is_empty() && view.fail_if_empty),
        ErrorWithExitCode::Empty("neither the baseline's nor the candidate's profiles have samples".to_owned())
    );
    gate.check(&found)
}
