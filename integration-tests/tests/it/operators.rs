//! Plays random sequences of an operator's actions on a real server with the real commands, and compares it with a model after each.
//!
//! `model` says what should happen, `story` draws the actions, `actions` and `copies` carry them out, and `checks` compares. Each action
//! can be interrupted and repeated. Two laws hold after each of them:
//!
//! - A command that ends with 0 has done what it has printed. Its counts are compared with the model, and so is the server.
//! - No action for one tenant changes anything of another. `neighbours` looks at what the model does not have.
//!
//! A failure prints its story.
//! `FLAMELAKE_SEED` is the seed of the first story, and `FLAMELAKE_STORIES` their number.

mod model;
mod story;
mod installation;
mod actions;
mod copies;
mod neighbours;
mod checks;

use anyhow::ensure;
use flamelake_testkit::{rounds, seed};
use futures::{StreamExt as _, stream};

use self::installation::Installation;
use self::model::Model;
use self::story::Story;

const STEPS: usize = 40;
/// Stories mostly wait for the rounds of their compactor.
const STORIES_AT_ONCE: usize = 3;

async fn play(seed: u64, played: &mut Vec<String>) -> anyhow::Result<()> {
    let mut story = Story::new(seed);
    let mut model = Model::default();
    let mut installation = Installation::start().await?;
    for _ in 0..STEPS {
        let step = story.draw(&model);
        played.push(format!("{step:?}"));
        let before = installation.observe_neighbour(&step.action, &model.live).await?;
        installation.play(&step, &mut model).await?;
        installation.compare(&model.live).await?;
        let after = installation.observe_neighbour(&step.action, &model.live).await?;
        ensure!(before == after, "another tenant has changed from {before:#?} to {after:#?}");
    }
    let errors = installation.server.logged_errors();
    ensure!(errors.is_empty(), "{errors:?}");
    Ok(())
}

#[tokio::test]
async fn any_sequence_of_an_operators_actions_agrees_with_the_model() -> anyhow::Result<()> {
    let first = seed("operators");
    let count = std::env::var("FLAMELAKE_STORIES").map_or(Ok(rounds(3, 60)), |text| text.parse())?;
    let report = async |seed| {
        let mut played = Vec::new();
        let error = play(seed, &mut played).await.err()?;
        Some(format!("FLAMELAKE_SEED={seed} FLAMELAKE_STORIES=1: {error:#}\n  {}", played.join("\n  ")))
    };
    let outcomes: Vec<_> = stream::iter(first..first + count).map(report).buffered(STORIES_AT_ONCE).collect().await;
    let failures: Vec<String> = outcomes.into_iter().flatten().collect();
    ensure!(failures.is_empty(), "{} of {count} stories failed:\n{}", failures.len(), failures.join("\n"));
    Ok(())
}
