//! The routes, RPC methods and tasks that one part of the server adds to the process. `server::run` and `wiring::build` combine the
//! contributions of all parts.

use std::sync::Arc;

use axum::Router;
use flamelake_api::roles::meter::UsageMeter;
use flamelake_auth::RefusedPushListener;
use flamelake_cluster::ProcessLifecycle;
use flamelake_model::TenantId;
use flamelake_rpc::RouterBuilder;
use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;

/// A callback that starts background tasks of the process by registering them with its `ProcessLifecycle`.
pub(crate) type Task = Box<dyn FnOnce(&mut ProcessLifecycle) + Send>;

/// Drops what a cache holds of a tenant.
pub(crate) type ForgetTenant = Arc<dyn Fn(TenantId) -> BoxFuture<'static, ()> + Send + Sync>;

/// The routes and tasks of one part of the server, grouped by port. The default is empty.
#[derive(Default)]
pub(crate) struct Contribution {
    /// Routes for users, on the public port.
    pub(crate) public: RouterBuilder,
    /// The routes of the query API alone, without the other public routes. The MCP tools at `/mcp` call them.
    pub(crate) queries: Option<RouterBuilder>,
    /// The routes that report refused pushes, which the tools of `/mcp` also call.
    pub(crate) refusals: Router,
    /// Routes for operators, on the admin port, or on the public port if no admin port is configured.
    pub(crate) operators: RouterBuilder,
    /// The routes of the delete API and the admin API. They are served on the admin port, or on the public port if there is no admin port.
    /// If the server requires tokens, the public port always serves them too.
    pub(crate) guarded: Router,
    /// Services for other members of the cluster, on the internal port.
    pub(crate) members: RouterBuilder,
    /// The usage counters of the roles, from which each tenant's usage is computed.
    pub(crate) meters: Vec<Arc<UsageMeter>>,
    /// Counts the pushes that the access check refuses, if this process has a distributor.
    pub(crate) refused_pushes: Option<Arc<dyn RefusedPushListener>>,
    /// The caches from which a removed tenant must go.
    pub(crate) caches: Vec<ForgetTenant>,
    pub(crate) tasks: Vec<Task>,
}

impl Contribution {
    /// Adds a background task. At shutdown, the `CancellationToken` that is passed to `work` is cancelled, and the task must then end.
    pub(crate) fn with_task<F: Future<Output = ()> + Send + 'static>(
        self,
        name: &'static str,
        work: impl FnOnce(CancellationToken) -> F + Send + 'static,
    ) -> Self {
        self.on_start(move |lifecycle| lifecycle.spawn_background_task(name, work))
    }

    /// Adds a task that may finish early without stopping the process, for example because it has nothing to do here.
    pub(crate) fn with_finite_task(self, name: &'static str, work: impl Future<Output = ()> + Send + 'static) -> Self {
        self.with_task(name, |stop| async move {
            stop.run_until_cancelled(work).await;
            stop.cancelled().await;
        })
    }

    /// Adds a cache. `forget` is called for each tenant that is removed.
    pub(crate) fn with_cache<F: Future<Output = ()> + Send + 'static>(
        mut self,
        forget: impl Fn(TenantId) -> F + Send + Sync + 'static,
    ) -> Self {
        self.caches.push(Arc::new(move |tenant| Box::pin(forget(tenant))));
        self
    }

    /// Adds a callback that runs at startup, and registers its own tasks with the supervisor of the process.
    pub(crate) fn on_start(mut self, start: impl FnOnce(&mut ProcessLifecycle) + Send + 'static) -> Self {
        self.tasks.push(Box::new(start));
        self
    }

    fn merge(mut self, other: Self) -> Self {
        self.tasks.extend(other.tasks);
        Self {
            public: self.public.merge(other.public),
            queries: self.queries.or(other.queries),
            refusals: self.refusals.merge(other.refusals),
            operators: self.operators.merge(other.operators),
            guarded: self.guarded.merge(other.guarded),
            members: self.members.merge(other.members),
            meters: [self.meters, other.meters].concat(),
            refused_pushes: self.refused_pushes.or(other.refused_pushes),
            caches: [self.caches, other.caches].concat(),
            tasks: self.tasks,
        }
    }
}

impl FromIterator<Self> for Contribution {
    /// Merges the routes and tasks of several parts of the server. Panics if two parts have the same route, which is a bug.
    fn from_iter<T: IntoIterator<Item = Self>>(parts: T) -> Self {
        parts.into_iter().fold(Self::default(), Self::merge)
    }
}
