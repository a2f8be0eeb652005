//! A model-based test. It runs random sequences of operator actions, called stories, against a real server with the real commands. After
//! each action, it compares the server with a model of the expected state.
//!
//! `model` computes the expected state, `story` generates the actions, `actions` and `copies` execute them, and `checks` compares. Each
//! action can be interrupted and repeated. These rules must hold after each action:
//!
//! - A command that exits with 0 has done what it printed. Its counts and the server's state must both match the model.
//! - An action for one tenant does not change any other tenant. `neighbours` checks the state that the model does not track.
//! - No repair or restore lowers the number of readable profiles. `copies` counts them around each repair, which the model cannot predict.
//! - On a server at its size limit, old profiles make room only for new ones. `history` fills the server of every fourth story.
//! - A setting that is changed back within the grace period has destroyed nothing that would have stayed. `typos` tries that between actions.
//! - After the receipt of a delete, no answer has a name that only the deleted profiles had, although pushes go on.
//! - After an undo, rates and averages are as before. `mistaken_deletes` tries that between actions.
//!
//! A failing story prints its actions. `FLAMELAKE_SEED` sets the seed of the first story, and `FLAMELAKE_STORIES` the number of stories.

mod model;
mod story;
mod installation;
mod actions;
mod copies;
mod neighbours;
pub(crate) mod checks;
mod history;
mod typos;
mod mistaken_deletes;

use anyhow::ensure;
use flamelake_testkit::{seed_for_test, test_iteration_count};
use futures::{StreamExt as _, stream};
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use self::history::History;
use self::installation::Installation;
use self::mistaken_deletes::MistakenDelete;
use self::model::Model;
use self::story::StepGenerator;
use self::typos::Typo;

const STEPS: usize = 40;
const STEPS_PER_TYPO: usize = 10;
const STEPS_PER_MISTAKEN_DELETE: usize = 15;
/// How many action sequences run concurrently. They spend most of their time waiting for the compactor, so they need little CPU.
const STORIES_AT_ONCE: usize = 3;

async fn play(seed: u64, played: &mut Vec<String>) -> anyhow::Result<()> {
    let mut story = StepGenerator::new(seed);
    let mut model = Model::default();
    let mut installation = Installation::start(story.is_near_size_limit).await?;
    let mut history = match story.is_near_size_limit {
        true => Some(History::fill(&mut installation).await?),
        false => None,
    };
    let mut mistakes = StdRng::seed_from_u64(seed);
    for number in 1..=STEPS {
        let step = story.next_step(&model);
        played.push(format!("{step:?}"));
        let before = installation.observe_neighbour(&step.action, &model.live).await?;
        installation.play(&step, &mut model).await?;
        installation.compare(&model.live).await?;
        if number % STEPS_PER_TYPO == 0 {
            let typo = Typo::draw(&mut mistakes);
            played.push(format!("{typo:?}"));
            installation.mistype_and_correct(typo, &model, history.as_ref()).await?;
            installation.compare(&model.live).await?;
        }
        if number % STEPS_PER_MISTAKEN_DELETE == 0 {
            let mistake = MistakenDelete::draw(&mut mistakes);
            played.push(format!("{mistake:?}"));
            installation.delete_and_undo(mistake, &format!("visitor-{number}")).await?;
        }
        if let Some(history) = &mut history {
            history.check_losses(&installation).await?;
        }
        let after = installation.observe_neighbour(&step.action, &model.live).await?;
        ensure!(before == after, "another tenant has changed from {before:#?} to {after:#?}");
    }
    if let Some(history) = &mut history {
        history.push_until_first_loss(&mut installation).await?;
    }
    let mut errors = installation.server.logged_errors();
    errors.retain(|line| !installation.damaged_blocks.iter().any(|block| line.contains(block)));
    ensure!(errors.is_empty(), "{errors:?}");
    Ok(())
}

#[tokio::test]
async fn any_sequence_of_an_operators_actions_agrees_with_the_model() -> anyhow::Result<()> {
    let first = seed_for_test("operators");
    let count = std::env::var("FLAMELAKE_STORIES").map_or(Ok(test_iteration_count(2, 60)), |text| text.parse())?;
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
