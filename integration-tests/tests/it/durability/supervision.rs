//! If any long-running task panics, the process logs the panic and exits, because a restart is better than running without that task.
//! After a signal, it stops in order.

use std::io::Write as _;
use std::net::TcpListener;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use anyhow::ensure;
use flamelake_integration_tests::{Server, ServerOptions};
use flamelake_testkit::free_port;

/// Every task that runs for the lifetime of a single-process server, by the name that appears in the final log message.
const TASKS: [&str; 21] = [
    "public port",
    "admin port",
    "ring",
    "ring reader",
    "ring keeper",
    "ingester",
    "flush",
    "log cleaner",
    "log keeper",
    "log collector",
    "log writer",
    "log applier",
    "recovery of lost ingesters",
    "compactor",
    "local cache",
    "recording rules",
    "findings",
    "asynchronous queries",
    "debuginfod",
    "reloader",
    "self-profiling",
];

/// The exit waits for the start of the CPU profiler, which reads the whole binary. On a busy machine, that has taken over 20 s.
const DEAD_WITHIN: Duration = Duration::from_secs(120);

#[tokio::test]
async fn a_task_that_panics_ends_the_process() -> anyhow::Result<()> {
    // No request should be sent before the process exits. If one is, it goes to this socket, which never responds.
    let nobody = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("http://{}", nobody.local_addr()?);
    let admin = format!("server.admin-listen-port={}", free_port());
    let debuginfod = format!("symbolizer.debuginfod-urls={url}");
    let push = format!("self-profiling.push-url={url}");
    let flags = [
        "server.admin-listen-address=127.0.0.1",
        &admin,
        "store-gateway.local-cache-dir=cache",
        "tenant-settings.recording-rules.enabled=true",
        &format!("recording-rules.remote-write-url={url}"),
        "query-frontend.async-queries-enabled=true",
        "symbolizer.enabled=true",
        &debuginfod,
        &push,
    ];
    // Resolving a backtrace for each panic would take most of this test's time.
    let mut server = Server::prepare(ServerOptions::new().flags(flags).env("RUST_BACKTRACE", "0"))?;
    for task in TASKS {
        server.set_flags(&[format!("testing.panic={task}")]);
        let status = server.launch_and_wait_for_exit(DEAD_WITHIN).await?;
        ensure!(status.code() == Some(1), "{task}: ended with {status}");
        let log = server.log();
        let last = log.lines().rev().find(|line| line.contains("on purpose")).unwrap_or_default();
        ensure!(last.contains(&format!("{task} panicked: on purpose")), "{task}: the last message is {last:?}");
    }
    // Without the injected panic, the same configuration starts and stops cleanly.
    server.set_flags(&[]);
    server.launch().await?;
    let status = server.stop().await?;
    ensure!(status.success(), "after SIGTERM, the server exited with {status}:\n{}", server.log_tail());
    Ok(())
}

#[tokio::test]
async fn a_server_stops_in_order_from_the_moment_it_is_ready() -> anyhow::Result<()> {
    // A full standard output holds the server in its greeting, which is the first thing it does when it is ready.
    let (mut stdout, reader) = UnixStream::pair()?;
    stdout.set_nonblocking(true)?;
    while stdout.write(b".").is_ok() {}
    stdout.set_nonblocking(false)?;
    let mut server = Server::prepare(ServerOptions::new())?;
    server.launch_with_stdout(OwnedFd::from(stdout).into()).await?;

    reader.set_nonblocking(true)?;
    let mut reader = tokio::net::UnixStream::from_std(reader)?;
    let drain = async { tokio::io::copy(&mut reader, &mut tokio::io::sink()).await };
    // `join` polls in order, so the signal is sent before the server can go on.
    let (status, drained) = futures::future::join(server.stop(), drain).await;
    drained?;
    let status = status?;
    ensure!(status.success(), "after SIGTERM, the server exited with {status}:\n{}", server.log_tail());
    Ok(())
}
