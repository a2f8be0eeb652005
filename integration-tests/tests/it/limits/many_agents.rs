//! A fleet of agents that keep their connections: all are served, whatever the open-file limit, and new distributors get their share.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree, tree_total};
use flamelake_integration_tests::cluster::Cluster;
use flamelake_integration_tests::{Server, ServerOptions, wait_until};
use futures::future::try_join_all;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper_util::client::legacy::{Client, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

const LIMITED: &str = "flamelake_tcp_connections_limited_total";
/// The CPU time of one push of [`STACKS`], at the default rate of 100 samples a second.
const PUSH_NS: i64 = 10_000_000;
const STACKS: &str = "main;work 1\n";
/// This timeout only exists to end a test that hangs.
const HANG_TIMEOUT: Duration = Duration::from_secs(60);

/// Options with which only the limit on connections closes any.
fn options() -> ServerOptions {
    ServerOptions::new().flags([
        "server.http-idle-timeout=1h",
        "server.http-body-idle-timeout=1h",
        "server.http-connection-age-max=0",
    ])
}

fn address(server: &Server) -> anyhow::Result<SocketAddr> {
    Ok(server.url().trim_start_matches("http://").parse()?)
}

#[derive(Clone, Copy)]
struct Profile<'a> {
    format: &'a str,
    body: &'a [u8],
}

const SMALL: Profile<'static> = Profile { format: "folded", body: STACKS.as_bytes() };

/// An agent with one HTTP/1.1 connection, which it never replaces.
struct Agent(BufReader<TcpStream>);

impl Agent {
    async fn connect(server: &Server) -> anyhow::Result<Self> {
        Ok(Self(BufReader::new(TcpStream::connect(address(server)?).await?)))
    }

    async fn send_head(&mut self, path: &str, tenant: &str, length: usize) -> anyhow::Result<()> {
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: localhost\r\nX-Scope-OrgID: {tenant}\r\nContent-Length: {length}\r\n\r\n"
        );
        Ok(self.0.write_all(head.as_bytes()).await?)
    }

    /// Pushes a profile, and fails unless it is acknowledged.
    async fn push(&mut self, tenant: &str, pod: usize, profile: Profile<'_>) -> anyhow::Result<()> {
        self.0.get_ref().set_nodelay(true)?;
        self.send_head(
            &format!("/ingest?format={}&name=shop%7Bpod=p{pod}%7D", profile.format),
            tenant,
            profile.body.len(),
        )
        .await?;
        self.0.write_all(profile.body).await?;
        // An acknowledgement has no body.
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            let read = tokio::time::timeout(HANG_TIMEOUT, self.0.read_line(&mut head)).await.context("no answer")??;
            ensure!(read > 0, "pod {pod} of {tenant}: the connection was closed");
        }
        ensure!(head.starts_with("HTTP/1.1 200"), "{head}");
        Ok(())
    }
}

/// Connects `count` agents one after the other. Each pushes once.
async fn start_agents(server: &Server, tenant: &str, count: usize, profile: Profile<'_>) -> anyhow::Result<Vec<Agent>> {
    let mut agents = Vec::new();
    for pod in 0..count {
        let mut agent = Agent::connect(server).await?;
        agent.push(tenant, pod, profile).await?;
        agents.push(agent);
    }
    Ok(agents)
}

#[tokio::test]
async fn a_low_soft_limit_does_not_limit_agents() -> anyhow::Result<()> {
    const AGENTS: usize = 300;
    let server = Server::start(options().soft_open_files_max(128)).await?;
    let mut agents = try_join_all((0..AGENTS).map(|_| Agent::connect(&server))).await?;
    for round in 0..2 {
        try_join_all(agents.iter_mut().enumerate().map(|(pod, agent)| agent.push("a", round * AGENTS + pod, SMALL)))
            .await?;
    }
    ensure!(server.client().get_status("/ready").await? == 200);
    let tree = query_cpu_tree(&server.client(), "{}", TimeRange::around_now()).await?;
    ensure!(tree_total(&tree) == 2 * AGENTS as i64 * PUSH_NS, "{tree:?}");
    ensure!(server.metric(LIMITED).await? == 0.0);
    Ok(())
}

#[tokio::test]
async fn the_idle_connections_of_one_tenant_cost_another_none_of_its_own() -> anyhow::Result<()> {
    // This allows 128 connections.
    let server = Server::start(options().multitenant().open_files_max(256)).await?;
    let mut early = start_agents(&server, "quiet", 10, SMALL).await?;
    let _leaked = start_agents(&server, "leaking", 200, SMALL).await?;
    let mut late = start_agents(&server, "quiet", 30, SMALL).await?;
    for (pod, agent) in early.iter_mut().chain(&mut late).enumerate() {
        agent.push("quiet", pod, SMALL).await?;
    }
    ensure!(server.client().get_status("/ready").await? == 200);
    ensure!(server.metric(LIMITED).await? > 0.0);
    ensure!(server.logged_errors().is_empty(), "{:#?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn health_checks_and_operators_pass_a_port_full_of_stalled_pushes() -> anyhow::Result<()> {
    let server = Server::start(options().open_files_max(256)).await?;
    let mut stalled = Vec::new();
    for _ in 0..200 {
        let mut agent = Agent::connect(&server).await?;
        agent.send_head("/ingest?name=shop", "a", 100).await?;
        stalled.push(agent);
    }
    for path in ["/ready", "/healthz", "/metrics", "/config", "/api/v1/admin/tenants"] {
        let status = tokio::time::timeout(HANG_TIMEOUT, server.client().get_status(path)).await.context(path)??;
        ensure!(status == 200, "{path}: {status}");
    }
    let (status, _, body) = server.client().post("/ingest?name=shop", &[], STACKS.into()).await?;
    let body = String::from_utf8(body)?;
    ensure!(status == 503 && body.contains("too many connections"), "{status} {body}");

    drop(stalled);
    let is_served = async || Ok(server.client().post("/ingest?name=shop", &[], STACKS.into()).await?.0 == 200);
    wait_until("pushes are served again", is_served).await
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn an_idle_connection_keeps_no_buffer_of_its_push() -> anyhow::Result<()> {
    const AGENTS: usize = 400;
    let server = Server::start(options()).await?;
    // The unused string makes the request large, but not what the server stores.
    let pprof = flamelake_testkit::ProfileBuilder::cpu()
        .folded_stacks(STACKS)
        .with_unused_string(&"x".repeat(290_000))
        .encode_uncompressed();
    let large = Profile { format: "pprof", body: &pprof };
    let _warm = start_agents(&server, "a", 50, large).await?;
    let before = server.memory_bytes()?;
    let _agents = start_agents(&server, "a", AGENTS, large).await?;
    let is_small = async || Ok(server.memory_bytes()?.saturating_sub(before) < AGENTS as u64 * 30_000);
    wait_until("less than 30 kB for each connection", is_small).await
}

/// Forwards each new connection to the next of `backends`, as a Kubernetes Service does. Returns its own address.
async fn start_balancer(backends: Arc<Mutex<Vec<SocketAddr>>>) -> anyhow::Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let own = listener.local_addr()?;
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            backends.lock().rotate_left(1);
            let backend = backends.lock()[0];
            tokio::spawn(async move {
                let mut server = TcpStream::connect(backend).await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            });
        }
    });
    Ok(own)
}

/// Lets each agent push once, as a pod that no other round uses. No push may fail.
async fn push_round(agents: &[Client<HttpConnector, Full<Bytes>>], to: SocketAddr, round: usize) -> anyhow::Result<()> {
    let push = async |(pod, agent): (usize, &Client<HttpConnector, Full<Bytes>>)| {
        let url = format!("http://{to}/ingest?name=shop%7Bpod=p{round}-{pod}%7D");
        let response = agent.request(hyper::Request::post(url).body(Full::from(STACKS))?).await?;
        ensure!(response.status() == 200, "{response:?}");
        response.collect().await?;
        Ok(())
    };
    try_join_all(agents.iter().enumerate().map(push)).await.map(drop)
}

async fn count_pushes(server: &Server) -> anyhow::Result<usize> {
    let series = r#"flamelake_request_duration_seconds_count{method="POST",route="/ingest",status_code="200"}"#;
    Ok(server.metric(series).await? as usize)
}

#[tokio::test]
async fn a_new_distributor_behind_a_balancer_of_connections_gets_its_share() -> anyhow::Result<()> {
    const AGENTS: usize = 30;
    const AGE_MAX: Duration = Duration::from_secs(4);
    let options = ServerOptions::new().flag(&format!("server.http-connection-age-max={}s", AGE_MAX.as_secs()));
    let processes = [
        ("store", "ingester,querier,store-gateway"),
        ("a", "distributor"),
        ("b", "distributor"),
        ("new", "distributor"),
    ];
    let Some(mut cluster) = Cluster::start("a_new_distributor_gets_its_share", options, &processes).await? else {
        return Ok(());
    };
    for (first_round, is_http2) in [(0, false), (3, true)] {
        let backends = Arc::new(Mutex::new(vec![address(cluster.server("a"))?, address(cluster.server("b"))?]));
        let balancer = start_balancer(Arc::clone(&backends)).await?;
        let agents: Vec<_> =
            (0..AGENTS).map(|_| Client::builder(TokioExecutor::new()).http2_only(is_http2).build_http()).collect();
        push_round(&agents, balancer, first_round).await?;

        backends.lock().push(address(cluster.server("new"))?);
        tokio::time::sleep(AGE_MAX).await;
        // This round is the last one on each old connection.
        push_round(&agents, balancer, first_round + 1).await?;
        let before = count_pushes(cluster.server("new")).await?;
        push_round(&agents, balancer, first_round + 2).await?;
        let share = count_pushes(cluster.server("new")).await? - before;
        ensure!(share >= AGENTS / 5, "{share} of {AGENTS} pushes; HTTP/2: {is_http2}");
    }
    let tree = query_cpu_tree(&cluster.client("store"), "{}", TimeRange::around_now()).await?;
    ensure!(tree_total(&tree) == 6 * AGENTS as i64 * PUSH_NS, "{tree:?}");
    cluster.expect_no_errors()
}
