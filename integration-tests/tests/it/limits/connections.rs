//! Tests promise P5 of `ARCHITECTURE.md` for connections: clients that stall, disconnect, send too much or stay idle do not delay others,
//! and leak no files or memory.
#![expect(clippy::disallowed_methods, reason = "it waits for a real process")]

use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::answers::{TimeRange, query_cpu_tree};
use flamelake_integration_tests::{Server, ServerOptions, now_ns, push_cpu};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

const PUSH: &str =
    "POST /push.v1.PusherService/Push HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/proto\r\n";
const MIB: u64 = 1 << 20;
/// How much the server's memory may grow in any of these tests.
const GROWTH_BYTES_MAX: u64 = 192 * MIB;
/// This timeout only exists to end a test that hangs.
const HANG_TIMEOUT: Duration = Duration::from_secs(60);

/// Options with timeouts that never expire during a test. A request that waited for a stalled client would therefore hang and fail the
/// test.
fn without_timeouts() -> ServerOptions {
    ServerOptions::new().flags(["server.http-idle-timeout=1h", "server.http-body-idle-timeout=1h"])
}

async fn connect(server: &Server) -> anyhow::Result<TcpStream> {
    Ok(TcpStream::connect(server.url().trim_start_matches("http://")).await?)
}

/// Checks that a push and a query on new connections succeed.
async fn expect_service(server: &Server) -> anyhow::Result<()> {
    let asked = async {
        push_cpu(&server.client(), "calm", "main 1", now_ns()).await?;
        query_cpu_tree(&server.client(), r#"{service_name="calm"}"#, TimeRange::around_now()).await
    };
    let tree = tokio::time::timeout(HANG_TIMEOUT, asked).await.context("no answer")??;
    ensure!(tree["main"].0 > 0, "{tree:?}");
    Ok(())
}

/// Waits until the number of open files is back to about `files_before`.
async fn wait_for_closed_files(server: &Server, files_before: usize) -> anyhow::Result<()> {
    let begun = Instant::now();
    // Allow for a few keep-alive connections of the test itself.
    while server.open_files()? > files_before + 16 {
        ensure!(begun.elapsed() < HANG_TIMEOUT, "{} open files, {files_before} before", server.open_files()?);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Runs `harm`, then checks that the server still works, has leaked no files, and has not grown too much.
async fn expect_no_harm(server: &Server, harm: impl AsyncFnOnce(&Server) -> anyhow::Result<()>) -> anyhow::Result<()> {
    expect_service(server).await?;
    let files = server.open_files()?;
    let memory = server.memory_bytes()?;
    harm(server).await?;
    wait_for_closed_files(server, files).await?;
    let grown = server.memory_bytes()?.saturating_sub(memory);
    ensure!(grown < GROWTH_BYTES_MAX, "memory grew by {} MiB", grown / MIB);
    expect_service(server).await?;
    ensure!(server.logged_errors().is_empty(), "{:#?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn a_thousand_idle_connections() -> anyhow::Result<()> {
    let server = Server::start(without_timeouts()).await?;
    expect_no_harm(&server, async |server| {
        let mut idle = Vec::new();
        for _ in 0..1000 {
            idle.push(connect(server).await?);
        }
        expect_service(server).await?;
        ensure!(server.open_files()? > 1000, "they are open");
        Ok(())
    })
    .await
}

/// With more connections than the open-file limit, the server can still open files and serves the clients that are already connected.
#[tokio::test]
async fn more_connections_than_open_files() -> anyhow::Result<()> {
    let server = Server::start(without_timeouts().open_files_max(128)).await?;
    let client = server.client();
    push_cpu(&client, "calm", "main 1", now_ns()).await?;
    let mut idle = Vec::new();
    for _ in 0..140 {
        idle.push(connect(&server).await?);
    }
    // The client reuses its existing connection. Each flush needs to open many files.
    for n in 0..20 {
        push_cpu(&client, "calm", "main 1", now_ns() + n).await?;
        ensure!(client.post_status("/ingester/flush").await? < 300, "a flush");
        query_cpu_tree(&client, r#"{service_name="calm"}"#, TimeRange::around_now()).await?;
    }
    drop(idle);
    expect_service(&server).await?;
    ensure!(!server.log().contains("Too many open files"), "{}", server.log());
    ensure!(server.logged_errors().is_empty(), "{:#?}", server.logged_errors());
    Ok(())
}

#[tokio::test]
async fn heads_and_bodies_that_never_end() -> anyhow::Result<()> {
    let server = Server::start(without_timeouts()).await?;
    expect_no_harm(&server, async |server| {
        let mut slow = Vec::new();
        for n in 0..400 {
            let mut stream = connect(server).await?;
            let begin = match n % 4 {
                0 => "POST /push.v1.Pus".to_owned(),
                1 => PUSH.to_owned(),
                2 => format!("{PUSH}content-length: 1000000\r\n\r\n1234"),
                _ => format!("{PUSH}transfer-encoding: chunked\r\n\r\n4\r\n12"),
            };
            stream.write_all(begin.as_bytes()).await?;
            slow.push(stream);
        }
        // Send one byte at a time, just often enough to stay connected.
        for _ in 0..10 {
            tokio::time::sleep(Duration::from_millis(200)).await;
            for stream in &mut slow {
                let _ = stream.write_all(b"1").await;
            }
            expect_service(server).await?;
        }
        Ok(())
    })
    .await
}

#[tokio::test]
async fn half_closed_and_reset_in_the_middle() -> anyhow::Result<()> {
    let server = Server::start(without_timeouts()).await?;
    expect_no_harm(&server, async |server| {
        for n in 0..300 {
            let mut stream = connect(server).await?;
            stream.write_all(format!("{PUSH}content-length: 100000\r\n\r\n").as_bytes()).await?;
            stream.write_all(&vec![1; 5_000]).await?;
            match n % 3 {
                // Half-close: the client sends nothing more but waits for a response.
                0 => {
                    stream.shutdown().await?;
                    let mut answer = Vec::new();
                    let read = stream.read_to_end(&mut answer);
                    let _ = tokio::time::timeout(HANG_TIMEOUT, read).await.context("left hanging")?;
                }
                // With zero linger, dropping the stream resets the connection.
                1 => stream.set_zero_linger()?,
                _ => {}
            }
        }
        Ok(())
    })
    .await
}

/// Sends 64 bodies of 1 GiB each concurrently. They are chunked, so no `Content-Length` announces their size.
#[tokio::test]
async fn bodies_beyond_the_limit_in_chunks() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flag("server.request-bodies-bytes-max=64MiB")).await?;
    expect_no_harm(&server, async |server| {
        let chunk = [format!("{:x}\r\n", MIB).into_bytes(), vec![7; MIB as usize], b"\r\n".to_vec()].concat();
        let send = async |server: &Server| -> anyhow::Result<u64> {
            let mut stream = connect(server).await?;
            stream.write_all(format!("{PUSH}transfer-encoding: chunked\r\n\r\n").as_bytes()).await?;
            for sent in 0..1024_u64 {
                let written = tokio::time::timeout(Duration::from_secs(20), stream.write_all(&chunk)).await;
                // The server may close the connection or stop reading. Both count as rejecting the body.
                if !matches!(written, Ok(Ok(()))) {
                    return Ok(sent);
                }
            }
            Ok(1024)
        };
        let sent = futures::future::join_all((0..64).map(|_| send(server))).await;
        for sent in sent {
            let sent = sent?;
            ensure!(sent < 1024, "a gigabyte was read to its end");
        }
        expect_service(server).await
    })
    .await
}
