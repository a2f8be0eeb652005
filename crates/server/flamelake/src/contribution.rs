//! What a part of the server adds to the process: routes, RPC methods and tasks. Each part returns its own. What they contribute is put together in
//! `server::run` and `wiring::build`, one line for each.

use axum::Router;
use flamelake_cluster::Life;
use flamelake_rpc::App;
use tokio_util::sync::CancellationToken;

/// Begins something that runs for as long as the process.
pub(crate) type Task = Box<dyn FnOnce(&mut Life) + Send>;

/// See the module. The default adds nothing.
#[derive(Default)]
pub(crate) struct Contribution {
    /// On the public port: for users.
    pub(crate) public: App,
    /// The query API alone: the tools of `/mcp` ask it.
    pub(crate) queries: Option<App>,
    /// On the admin port, or on the public one if there is no admin port: for operators.
    pub(crate) operators: App,
    /// As `operators`. Where users need tokens, also on the public port: they may delete their own data.
    pub(crate) deletes: Router,
    /// On the internal port: for other members of the cluster.
    pub(crate) members: App,
    pub(crate) tasks: Vec<Task>,
}

impl Contribution {
    /// Adds a task that works until the token is cancelled.
    pub(crate) fn task<F: Future<Output = ()> + Send + 'static>(
        self,
        name: &'static str,
        work: impl FnOnce(CancellationToken) -> F + Send + 'static,
    ) -> Self {
        self.living(move |life| life.background(name, work))
    }

    /// Adds a task that may run out of things to do, as in a process that has no use for it.
    pub(crate) fn chore(self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) -> Self {
        self.task(name, |stop| async move {
            stop.run_until_cancelled(work).await;
            stop.cancelled().await;
        })
    }

    /// Adds something that has a stage of its own in the life of the process.
    pub(crate) fn living(mut self, start: impl FnOnce(&mut Life) + Send + 'static) -> Self {
        self.tasks.push(Box::new(start));
        self
    }

    fn merge(mut self, other: Self) -> Self {
        self.tasks.extend(other.tasks);
        Self {
            public: self.public.merge(other.public),
            queries: self.queries.or(other.queries),
            operators: self.operators.merge(other.operators),
            deletes: self.deletes.merge(other.deletes),
            members: self.members.merge(other.members),
            tasks: self.tasks,
        }
    }
}

impl FromIterator<Self> for Contribution {
    /// Two with the same route are a bug of ours, which panics.
    fn from_iter<T: IntoIterator<Item = Self>>(parts: T) -> Self {
        parts.into_iter().fold(Self::default(), Self::merge)
    }
}
