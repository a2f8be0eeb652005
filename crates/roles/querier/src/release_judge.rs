//! Lets a comparison get the verdict of the watch for findings, on which this crate does not depend.

use async_trait::async_trait;
use flamelake_analysis::compare::{Comparison, ReleaseJudgement, ReleaseQuestion};
use flamelake_analysis::reading::Note;
use flamelake_model::{StatusError, TenantId};

/// Judges two sides of one service by their call paths.
#[async_trait]
pub trait ReleaseJudge: Send + Sync {
    /// Returns `None` unless the sides are of one service, and the trial has a verdict.
    async fn judge(
        &self,
        tenant: &TenantId,
        question: &ReleaseQuestion,
    ) -> Result<Option<ReleaseJudgement>, StatusError>;
}

/// Adds the verdict to a comparison. The judge runs queries of its own, so the comparison must have given up its place in the queue.
pub(crate) async fn add_verdict(
    judge: &dyn ReleaseJudge,
    tenant: &TenantId,
    mut question: ReleaseQuestion,
    found: &mut Comparison,
) {
    let grown = found.changed.iter().filter(|change| change.same_work.change > 0.0);
    question.growths = grown.map(|change| (change.function.clone(), change.same_work.change)).collect();
    match judge.judge(tenant, &question).await {
        Ok(mut release) => {
            // Under the same load, a function whose neighbours became faster is not a regression.
            release.take_if(|it| {
                found.same_load && found.total_change.is_none_or(|total| total < 0.0 && -total >= it.growth / 2.0)
            });
            found.set_release(release);
        }
        Err(error) => {
            let text = format!("The history of the service could not be read, so it is not used: {}.", error.message);
            found.notes.push(Note::new("history_unread", text));
        }
    }
}
