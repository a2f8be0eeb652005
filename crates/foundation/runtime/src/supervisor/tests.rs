//! Tests of the supervisor in virtual time.

use std::convert::Infallible;
use std::sync::Arc;

use parking_lot::Mutex;

use super::*;
use crate::clock::SystemClock;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone, Default)]
struct EventLog(Arc<Mutex<Vec<&'static str>>>);

impl EventLog {
    fn record(&self, what: &'static str) {
        self.0.lock().push(what);
    }

    fn read(&self) -> Vec<&'static str> {
        self.0.lock().clone()
    }
}

fn until_stopped(
    events: &EventLog,
    name: &'static str,
) -> impl FnOnce(CancellationToken) -> Pin<Box<dyn Future<Output = Result<(), Infallible>> + Send>> {
    let events = events.clone();
    move |stop| {
        Box::pin(async move {
            stop.cancelled().await;
            events.record(name);
            Ok(())
        })
    }
}

#[tokio::test(start_paused = true)]
async fn parts_stop_in_reverse_order() {
    let mut supervisor = Supervisor::new(SystemClock::shared());
    let events = EventLog::default();
    supervisor.spawn_task("first", SECOND, until_stopped(&events, "first"));
    let hook = events.clone();
    supervisor.add_shutdown_hook("second", SECOND, async move { hook.record("second") });
    supervisor.spawn_task("third", SECOND, until_stopped(&events, "third"));
    assert_eq!(supervisor.run_until(async {}).await, Ok(()));
    assert_eq!(events.read(), ["third", "second", "first"]);
}

#[tokio::test(start_paused = true)]
#[expect(clippy::disallowed_methods, reason = "the paused clock of the test runtime")]
async fn a_part_that_is_late_is_cut_off() {
    let mut supervisor = Supervisor::new(SystemClock::shared());
    let events = EventLog::default();
    supervisor.spawn_task("first", SECOND, until_stopped(&events, "first"));
    supervisor.spawn_task("stuck", SECOND, |_| async { std::future::pending::<Result<(), Infallible>>().await });
    supervisor.add_shutdown_hook("stuck too", SECOND, std::future::pending());
    let started = tokio::time::Instant::now();
    assert_eq!(supervisor.run_until(async {}).await, Ok(()));
    assert_eq!(started.elapsed().as_secs(), 2);
    assert_eq!(events.read(), ["first"]);
}

#[tokio::test(start_paused = true)]
async fn a_task_that_is_gone_ends_the_process() {
    #[derive(Debug, thiserror::Error)]
    #[error("disk is full")]
    struct DiskFull;

    async fn outcome<F: Future<Output = Result<(), DiskFull>> + Send + 'static>(
        task: F,
    ) -> (Vec<&'static str>, String) {
        let mut supervisor = Supervisor::new(SystemClock::shared());
        let events = EventLog::default();
        supervisor.spawn_task("base", SECOND, until_stopped(&events, "base"));
        supervisor.spawn_task("worker", SECOND, |_| task);
        let error = supervisor.run_until(std::future::pending()).await.unwrap_err();
        (events.read(), error.to_string())
    }
    assert_eq!(outcome(async { Err(DiskFull) }).await, (vec!["base"], "worker failed: disk is full".to_owned()));
    assert_eq!(outcome(async { Ok(()) }).await, (vec!["base"], "the internal task worker stopped unexpectedly, without an error: restart Flamelake, and report this as a bug".to_owned()));
    assert_eq!(outcome(async { panic!("lost {}", 7) }).await, (vec!["base"], "worker panicked: lost 7".to_owned()));
}

#[tokio::test(start_paused = true)]
#[expect(clippy::disallowed_methods, reason = "the paused clock of the test runtime")]
async fn parts_of_a_stage_stop_together() {
    let mut supervisor = Supervisor::new(SystemClock::shared());
    let events = EventLog::default();
    for (stage, name) in [(2, "port"), (1, "worker"), (2, "other port")] {
        let events = events.clone();
        supervisor.set_shutdown_stage_of_next_tasks(stage).spawn_task(name, SECOND * 9, move |stop| async move {
            stop.cancelled().await;
            tokio::time::sleep(SECOND).await;
            events.record(name);
            Ok::<(), Infallible>(())
        });
    }
    let started = tokio::time::Instant::now();
    assert_eq!(supervisor.run_unless_task_fails(async { 7 }).await, Ok(7));
    assert_eq!(supervisor.run_until(async {}).await, Ok(()));
    assert_eq!(started.elapsed().as_secs(), 2);
    assert_eq!(events.read()[2], "worker");
}
