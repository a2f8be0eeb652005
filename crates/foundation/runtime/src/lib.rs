//! Infrastructure that all server components share: time, memory budgets, task supervision, ordered shutdown, readiness and signals.
//! Nothing in this crate is specific to profiles.

pub mod clock;
pub mod memory;
pub mod metrics;
pub mod query_memory;
pub mod cache;
pub mod system;
mod cores;
mod blocking;
mod pause;
mod backoff;
mod causes;
mod failure;
mod supervisor;
mod tasks;
pub mod fair;
pub mod admission;
pub mod health;
mod readiness;
mod signals;

/// Makes an async function return a boxed future. Without it, each crate that awaits the function compiles it again, with all that it
/// awaits. Put it on large async functions that other crates call.
pub use async_recursion::async_recursion as boxed;
pub use backoff::Backoff;
pub use blocking::{BlockingTask, spawn_blocking, spawn_blocking_unless};
pub use causes::format_error_chain;
pub use cores::usable_cpu_cores;
pub use failure::SupervisorError;
pub use pause::{LOOP_ITERATIONS_BETWEEN_YIELDS, yield_to_other_tasks};
pub use readiness::Readiness;
pub use signals::listen_for_sigterm_or_sigint;
pub use supervisor::Supervisor;
pub use tasks::{BackgroundTasks, inject_task_panic};
