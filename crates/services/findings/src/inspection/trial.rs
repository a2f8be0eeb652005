//! Reads the profiles of a release's plan. Only two whole trees are in memory at a time.

use flamelake_analysis::watch::{Obstacle, Part, ReleasePlan, Trial};
use flamelake_model::StatusError;
use flamelake_model::tree::Tree;

use crate::reader::{ProfiledFleet, Reader, compute};

/// Adds a tree to a trial.
type Adder = fn(&mut Trial, &Tree);

/// Returns the trial with all its evidence.
pub(crate) async fn hold_trial(
    reader: &Reader,
    profiled: &ProfiledFleet,
    plan: &ReleasePlan,
) -> Result<Result<Trial, Obstacle>, StatusError> {
    let before = reader.read_tree(&profiled.profile_type, &plan.sides[0]).await?;
    let after = reader.read_tree(&profiled.profile_type, &plan.sides[1]).await?;
    let (subject, usage) = (profiled.subject, plan.usage);
    let mut trial = match compute(move || Trial::new(subject, [&before, &after], usage)).await? {
        Ok(trial) => trial,
        Err(obstacle) => return Ok(Err(obstacle)),
    };
    let mut parts: Vec<(&Part, Adder)> = Vec::new();
    for run in &plan.history {
        let adders: [Adder; 2] =
            [|trial, tree| trial.add_slice(tree, true), |trial, tree| trial.add_slice(tree, false)];
        parts.extend(run.iter().enumerate().map(|(at, slice)| (slice, adders[at.min(1)])));
    }
    parts.extend(plan.periods.iter().map(|part| (part, Trial::add_period as Adder)));
    parts.extend(plan.processes.iter().map(|part| (part, Trial::add_process as Adder)));
    for (part, add) in parts {
        let tree = reader.read_tree(&profiled.profile_type, part).await?;
        trial = compute(move || {
            add(&mut trial, &tree);
            trial
        })
        .await?;
    }
    Ok(Ok(trial))
}
