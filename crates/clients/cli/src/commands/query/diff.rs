//! `flamelake query diff`: compares the shares of functions in two merged profiles. Unlike `flamelake diff`, it runs no statistical test.

use anyhow::{bail, ensure};
use flamelake_analysis::call_tree::{ShareChange, share_changes};
use flamelake_client::query::QueryClient;

use crate::exit::Exit;
use crate::hints::explain_empty;
use crate::output::share_changes;
use crate::output::terminal::remark;
use crate::time::show_range;
use crate::view::View;

pub(super) async fn show(
    view: &View,
    queries: &QueryClient,
    base: &QueryClient,
    rows: Option<usize>,
    fail_over: Option<f64>,
) -> anyhow::Result<()> {
    let types = (queries.profile_type().await?, base.profile_type().await?);
    let Some(profile_type) = types.0.or(types.1) else {
        ensure!(
            fail_over.is_none() || view.fail_if_empty,
            "neither the candidate nor the baseline has profiles, so --fail-over was not checked: {}",
            explain_empty(queries).await
        );
        return view.report_empty(queries).await;
    };
    let (before, after) = tokio::try_join!(base.sums(&profile_type), queries.sums(&profile_type))?;
    let changes = share_changes(&before, &after);
    let table = || {
        let against = format!("against {}, {}\n", base.selector, show_range(base.range));
        let table = share_changes::table(&changes, view.rows(rows, 4), &view.screen);
        view.with_heading(queries, &profile_type, &if view.has_heading { against + &table } else { table })
    };
    view.show(queries, &share_changes::rows(&changes[..changes.len().min(rows.unwrap_or(usize::MAX))]), table).await?;
    for (side, queries, tree) in [("baseline", base, &before), ("candidate", queries, &after)] {
        if tree.total() > 0 || (changes.is_empty() && fail_over.is_none()) {
            continue;
        }
        let of = format!("{} from {}", queries.selector, show_range(queries.range));
        ensure!(fail_over.is_none(), "the {side} has no profiles, so --fail-over was not checked: {of}");
        remark(&format!("flamelake: the {side} has no profiles: {of}"));
    }
    fail_over.map_or(Ok(()), |most| check_growth(&changes, most))
}

/// Fails if a function's own share grew by more percentage points than `most`.
fn check_growth(changes: &[ShareChange], most: f64) -> anyhow::Result<()> {
    let worst = changes.iter().max_by(|one, other| one.growth().total_cmp(&other.growth()));
    match worst.filter(|worst| worst.growth() > most) {
        Some(worst) => bail!(Exit::Check(format!(
            "the own share of {} grew by {:.2} percentage points, more than {most}",
            worst.function,
            worst.growth()
        ))),
        None => Ok(()),
    }
}
