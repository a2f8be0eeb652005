//! The ports of the server. They open first, so that a starting process can be distinguished from a dead one. Their routes are set once the
//! roles are built.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use flamelake_api::{FILE_DESCRIPTOR_SET, METHODS};
use flamelake_auth::AccessGuard;
use flamelake_cluster::ProcessLifecycle;
use flamelake_config::ConfiguredValues;
use flamelake_distributor::explain_old_otlp_path;
use flamelake_ring::ClusterRole;
use flamelake_rpc::peer::PEER_FRAME_BYTES_MAX;
use flamelake_rpc::{
    AllowedHosts, MethodDeclaration, PathPrefix, RouteLimits, RouterBuilder, RpcRouter, Server, ServerConfig,
    ServerMetrics, ServiceHealth,
};
use flamelake_runtime::clock::SharedClock;
use tokio::sync::oneshot;

use crate::access::access_on_admin_port_without_tokens;
use crate::admin::{self, StatusState, starting_routes};
use crate::contribution::Contribution;
use crate::process::Process;
use crate::route_roles::{explain_missing_role, explain_wrong_port};
use crate::starting::DeferredRoutes;
use crate::{memory, open_files};

/// How long requests in flight may continue after SIGTERM in a process without a querier. Pushes and calls from other members are retried
/// elsewhere.
const DRAIN: Duration = Duration::from_secs(5);
/// How long requests in flight may continue after SIGTERM in a querier whose `querier.timeout` is 0.
const DRAIN_MAX: Duration = Duration::from_secs(120);

/// The connections of the process are divided into this many parts. Each port has its own, so that agents cannot crowd out members or
/// operators. The public port gets the parts that the other open ports leave.
const CONNECTION_PARTS: usize = 16;
const INTERNAL_PARTS: usize = 3;
const ADMIN_PARTS: usize = 1;

/// The ports after they are bound, and before the roles serve on them.
pub(crate) struct Ports {
    config: ServerConfig,
    metrics: ServerMetrics,
    clock: SharedClock,
    public: DeferredRoutes,
    admin: DeferredRoutes,
    /// Takes the routes of the internal gRPC port. `None` outside a cluster.
    internal: Option<oneshot::Sender<Router>>,
    pub(crate) listening: ListenAddresses,
}

/// The addresses on which the ports listen.
#[derive(Clone, Debug)]
pub(crate) struct ListenAddresses {
    pub(crate) public: SocketAddr,
    admin: Option<SocketAddr>,
    /// Whether the public port uses TLS.
    pub(crate) has_tls: bool,
    /// The name and the address of each port, for display.
    pub(crate) ports: String,
}

impl Ports {
    /// Binds all ports. Until [`Ports::serve`] is called, the public port and the admin port only report the progress of the startup.
    pub(crate) async fn open(
        lifecycle: &mut ProcessLifecycle,
        process: &Process,
        admin: &StatusState,
        values: &ConfiguredValues,
    ) -> anyhow::Result<Self> {
        let Process { settings, tls, clock, registry, .. } = process;
        let metrics = ServerMetrics::register(registry, Arc::clone(clock)).with_exemplars(admin.exemplars.clone());
        let pool = || {
            metrics.new_request_memory_pool(settings.request_bodies_bytes_max.as_usize(), memory::pressure(settings))
        };
        // By default, all ports share one memory limit for requests. If the operator has set `server.request-bodies-bytes-max`, each port
        // gets that limit separately.
        let is_for_each_port = values.is_explicitly_set("server.request-bodies-bytes-max");
        let shared_pool = pool();
        let base = config(process)?;
        let internal_port = if settings.has_peers() { settings.grpc_listen_port } else { 0 };
        let internal_parts = if internal_port == 0 { 0 } else { INTERNAL_PARTS };
        let admin_parts = if settings.admin_listen_port == 0 { 0 } else { ADMIN_PARTS };
        let config = |port_name, parts: usize| ServerConfig {
            port_name,
            connections_max: base.connections_max * parts / CONNECTION_PARTS,
            connections_bytes_max: base.connections_bytes_max / CONNECTION_PARTS * parts,
            request_pool: Some(if is_for_each_port { pool() } else { shared_pool.clone() }),
            ..base.clone()
        };
        // Only the public port is behind a load balancer. Members choose each other through the ring.
        let public = ServerConfig {
            connection_age_max: Some(settings.http_connection_age_max).filter(|age| !age.is_zero()),
            ..config("public", CONNECTION_PARTS - internal_parts - admin_parts)
        };
        let early = starting_routes(admin.clone());
        let host = &settings.http_listen_address;
        let port = settings.http_listen_port;
        let public = Server::bind_host(host, port, public, metrics.clone()).await?.with_tls(tls.http.clone());
        let internal = ServerConfig { frame_bytes_max: PEER_FRAME_BYTES_MAX, ..config("internal", internal_parts) };
        let internal = bind(&settings.grpc_listen_address, internal_port, internal, &metrics).await?;
        let internal = internal.map(|port| port.with_tls(tls.internal()));
        let admin = config("admin", admin_parts);
        let admin = bind(&settings.admin_listen_address, settings.admin_listen_port, admin, &metrics).await?;
        let admin = admin.map(|port| port.with_tls(tls.admin.clone()));

        let ports = [("public", Some(&public)), ("internal", internal.as_ref()), ("admin", admin.as_ref())];
        let ports = ports.into_iter().filter_map(|(name, port)| Some(format!("{name} {}", port?.local_addr())));
        let ports = ports.collect::<Vec<_>>().join(", ");
        let listening = ListenAddresses {
            public: public.local_addr(),
            admin: admin.as_ref().map(Server::local_addr),
            has_tls: tls.http.is_some(),
            ports,
        };
        let public_routes = DeferredRoutes::new(Arc::clone(clock));
        let admin_routes = DeferredRoutes::new(Arc::clone(clock));
        run(lifecycle, "public port", &base, public, public_routes.router(early.clone()));
        if let Some(admin) = admin {
            run(lifecycle, "admin port", &base, admin, admin_routes.router(early));
        }
        let internal = internal.map(|port| run_internal(lifecycle, &base, port));
        let clock = Arc::clone(clock);
        Ok(Self { config: base, metrics, clock, public: public_routes, admin: admin_routes, internal, listening })
    }

    /// Starts to serve the contributed routes. The status routes of `admin` are on both the public port and the admin port.
    pub(crate) fn serve(
        self,
        process: &Process,
        guard: AccessGuard,
        health: &ServiceHealth,
        admin: &StatusState,
        parts: Contribution,
    ) -> anyhow::Result<()> {
        let settings = &process.settings;
        let hosts = AllowedHosts::parse(&settings.allowed_hosts).map_err(anyhow::Error::msg)?;
        let build =
            |app: RouterBuilder| app.build(&self.config, settings.tenancy(), &self.metrics).map_err(anyhow::Error::msg);
        let limits = RouteLimits::new(crate::route_kinds::kind_of);
        let for_clients = |address: SocketAddr| {
            let app = RouterBuilder::new()
                .with_rpc_methods(admin::rpc())
                .with_http_routes(admin::routes(admin.clone()))
                .with_http_routes(flamelake_web::static_asset_routes());
            app.with_allowed_hosts(hosts.for_port_at(address.ip())).with_route_limits(limits.clone())
        };
        let Contribution { public, queries, refusals, operators, guarded, members, .. } = parts;
        let public = for_clients(self.listening.public)
            .with_rpc_methods(known_methods())
            .merge(public)
            .with_health_service(health)
            .with_grpc_reflection(FILE_DESCRIPTOR_SET);
        let public = match queries {
            Some(queries) => {
                let has_tls = self.listening.has_tls;
                let path_prefix = &settings.http_tls.path_prefix;
                public.with_http_routes(flamelake_mcp::build_mcp_routes(
                    build(queries.with_http_routes(refusals))?,
                    has_tls,
                    path_prefix,
                    self.clock,
                ))
            }
            None => public,
        };
        let (public, operators) = if let Some(admin_address) = self.listening.admin {
            // If tokens are required, also serve the delete API and the admin API on the public port, where the token's permissions protect
            // them.
            let own = if settings.auth_tokens_file.is_empty() { Router::new() } else { guarded.clone() };
            (
                public.with_http_routes(own),
                for_clients(admin_address)
                    .with_http_routes(flamelake_web::admin_redirect_route())
                    .merge(operators)
                    .with_http_routes(guarded),
            )
        } else {
            (public.merge(operators).with_http_routes(guarded), RouterBuilder::new())
        };
        let members = members.with_health_service(health).with_grpc_reflection(FILE_DESCRIPTOR_SET);

        let has_public_deletes = settings.admin_listen_port == 0 || !settings.auth_tokens_file.is_empty();
        let roles = process.roles.clone();
        let public = public.with_missing_route_advice(move |path| {
            explain_old_otlp_path(path)
                .or_else(|| explain_missing_role(&roles, path))
                .or_else(|| explain_wrong_port(path).filter(|_| !has_public_deletes))
        });
        let roles = process.roles.clone();
        let operators = operators.with_missing_route_advice(move |path| explain_missing_role(&roles, path));

        let operators =
            build(operators.with_auth_guard(Some(guard.clone().for_admin_port(access_on_admin_port_without_tokens))))?;
        self.public.set(build(public.with_auth_guard(Some(guard)))?);
        if let Some(routes) = self.internal {
            // Sending fails only if the process is stopping.
            let _ = routes.send(build(members)?);
        }
        self.admin.set(operators);
        Ok(())
    }
}

/// Returns the settings that all ports share. Its limits on connections are those of all ports together.
fn config(process: &Process) -> anyhow::Result<ServerConfig> {
    let settings = &process.settings;
    let defaults = ServerConfig::default();
    Ok(ServerConfig {
        drain_timeout: drain_time(process),
        connections_max: open_files::connections_max().unwrap_or(defaults.connections_max),
        connections_bytes_max: memory::connections_bytes_max(settings, &process.roles),
        header_read_timeout: settings.http_idle_timeout,
        body_idle_timeout: settings.http_body_idle_timeout,
        path_prefix: PathPrefix::parse(&settings.http_tls.path_prefix).map_err(anyhow::Error::msg)?,
        ..defaults
    })
}

/// Returns how long requests in flight may continue at shutdown. For a querier, that is as long as a query may take. Other processes wait
/// only briefly.
fn drain_time(process: &Process) -> Duration {
    match process.settings.querier.timeout {
        _ if !process.roles.has(ClusterRole::Querier) => DRAIN,
        Duration::ZERO => DRAIN_MAX,
        timeout => timeout,
    }
}

/// Binds an optional port. Returns `None` for port 0, which disables it.
async fn bind(host: &str, port: u16, config: ServerConfig, metrics: &ServerMetrics) -> anyhow::Result<Option<Server>> {
    if port == 0 {
        return Ok(None);
    }
    Ok(Some(Server::bind_host(host, port, config, metrics.clone()).await?))
}

fn run(lifecycle: &mut ProcessLifecycle, name: &'static str, config: &ServerConfig, port: Server, app: Router) {
    lifecycle.spawn_server(name, config.drain_timeout, |stop| port.run(app, stop));
}

/// Refuses connections until the routes arrive. After a restart, other members may still take this process for the earlier one, and must
/// learn at once that it serves nothing.
fn run_internal(lifecycle: &mut ProcessLifecycle, config: &ServerConfig, port: Server) -> oneshot::Sender<Router> {
    let (sender, routes) = oneshot::channel();
    lifecycle.spawn_server("internal port", config.drain_timeout, |stop| async move {
        let routes = tokio::select! {
            biased;
            Ok(routes) = routes => routes,
            () = stop.cancelled() => return,
            () = port.refuse_connections() => return,
        };
        port.run(routes, stop).await;
    });
    sender
}

/// Declares the methods of the public API, so that those without a handler respond with `unimplemented`. The service for recording rules is
/// left out, because it does not exist at all while they are disabled.
fn known_methods() -> RpcRouter {
    let known = METHODS.iter().filter(|method| !method.path.contains("RecordingRules"));
    let declared = known.map(|method| MethodDeclaration { path: method.path, is_idempotent: method.no_side_effects });
    RpcRouter::new().with_unimplemented_fallbacks(declared)
}
