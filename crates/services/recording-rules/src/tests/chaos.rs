//! A randomised test with several processes that can crash at any moment, and a bucket and receiver that lose responses.

use super::*;
use flamelake_object_storage::faulty::{StorageFault, StorageOperation};
use flamelake_testkit::seeded_rng;

const PROCESSES: usize = 3;

#[tokio::test]
async fn no_window_is_missing_and_none_has_two_values() {
    let mut rng = seeded_rng("no_window_is_missing_and_none_has_two_values");
    for _ in 0..40 {
        run_scenario(&mut rng).await;
    }
}

async fn run_scenario(rng: &mut impl rand::RngExt) {
    let world = World::new(RecordingRulesConfig::default());
    let start = world.now_ms();
    world.rules().upsert(&tenant("a"), rule("m", "some")).await.unwrap();
    let mut processes: Vec<_> = (0..PROCESSES).map(|_| run(&world.rules())).collect();
    for _ in 0..60 {
        match rng.random_range(0..10) {
            0 => {
                let dies = rng.random_range(0..PROCESSES);
                processes[dies].0.abort();
                processes[dies] = run(&world.rules());
            }
            1 => {
                let operation =
                    [StorageOperation::Create, StorageOperation::Get, StorageOperation::List, StorageOperation::Delete]
                        [rng.random_range(0..4)];
                let fault = if rng.random_bool(0.5) { StorageFault::LoseAnswer } else { StorageFault::Fail };
                world.faults.inject_into_next_requests(operation, rng.random_range(1..4), fault);
            }
            2 => {
                let answer = if rng.random_bool(0.5) { Answer::Fail } else { Answer::TakeAndFail };
                world.receiver.answers.lock().push_back(answer);
            }
            // No process runs during this jump, so they all wake at once.
            3 => world.clock.advance(Duration::from_secs(rng.random_range(60..200))),
            _ => {
                world.clock.advance(Duration::from_secs(rng.random_range(1..40)));
                for _ in 0..rng.random_range(0..60) {
                    tokio::task::yield_now().await;
                }
            }
        }
    }
    world.faults.clear();
    world.receiver.answers.lock().clear();
    world.pass(MINUTE * 3).await;
    let mut values: BTreeMap<i64, f64> = BTreeMap::new();
    for (at, value) in world.receiver.of("m") {
        assert_eq!(*values.entry(at).or_insert(value), value, "two values at {at}");
    }
    let due = (world.now_ms() - start) / 60_000 - 1;
    assert_eq!(values.into_keys().collect::<Vec<_>>(), ends(start, due));
    for (task, stop) in processes {
        stop.cancel();
        task.await.unwrap();
    }
}
