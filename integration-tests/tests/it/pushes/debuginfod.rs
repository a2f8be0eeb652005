//! If a debuginfod server is configured, debug information that was not uploaded is fetched from it. The first query triggers the fetch,
//! and a later one has the names.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use flamelake_integration_tests::{Server, ServerOptions, wait_until};
use serde_json::Value;
use tokio::io::AsyncWriteExt as _;

use crate::pushes::debuginfo::{
    MappedRange, build_id, compile, profile, push_native, query_frames, sample_addresses, shrink_with_dwz,
};

const WHO: &str = "what_nobody_uploaded_is_fetched";
/// The maximum number of polls, 100 ms apart.
const TRIES: usize = 300;

/// A process that serves the files of a folder over HTTP. It is killed on drop.
struct Files(Child);

impl Drop for Files {
    fn drop(&mut self) {
        // Errors are ignored, because the process may already have exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Starts a static file server, which is enough to answer debuginfod's `GET /buildid/<id>/debuginfo`. The debuginfod of elfutils listens
/// on all interfaces, so `scripts/real/debuginfod-test.py` runs it in a network namespace.
fn serve(folder: &Path) -> anyhow::Result<(Files, String)> {
    let mut child = Command::new("python3")
        .args(["-u", "-m", "http.server", "--bind", "127.0.0.1", "0"])
        .current_dir(folder)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let out = child.stdout.take().context("its output is a pipe")?;
    let files = Files(child);
    let mut printed = String::new();
    BufReader::new(out).read_line(&mut printed)?;
    let url = printed.split(['(', ')']).nth(1).context("no URL")?;
    Ok((files, url.trim_end_matches('/').to_owned()))
}

#[tokio::test]
async fn what_nobody_uploaded_is_fetched() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let Some(file) = compile(WHO, folder.path(), "c")? else { return Ok(()) };
    let id = build_id(&file)?;
    let at = sample_addresses(&file, "flame_")?;
    let served = folder.path().join("buildid").join(&id);
    fs::create_dir_all(&served)?;
    fs::copy(&file, served.join("debuginfo"))?;
    let (_files, url) = serve(folder.path())?;
    let flags = [format!("symbolizer.debuginfod-urls={url}"), "symbolizer.refresh-interval=100ms".to_owned()];
    let options = flags.iter().fold(ServerOptions::new(), |options, flag| options.flag(flag));
    let server = Server::start(options).await?;
    push_native(&server, "c", profile("c", &id, &at, MappedRange::default())).await?;
    push_native(&server, "unknown", profile("unknown", "ab12cd34", &at, MappedRange::default())).await?;
    let mut named = false;
    for _ in 0..TRIES {
        named = query_frames(&server, "c").await?.values().all(|frames| !frames.is_empty());
        if named {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    ensure!(named, "no names came; server: {}", server.log());
    // The addresses of a binary that the debuginfod server does not have stay unresolved.
    ensure!(query_frames(&server, "unknown").await?.values().all(Vec::is_empty));
    Ok(())
}

#[tokio::test]
async fn the_supplementary_file_of_dwz_is_fetched_too() -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let Some(shrunk) = shrink_with_dwz("dwz", folder.path(), &[])? else { return Ok(()) };
    for file in [&shrunk.file, &shrunk.supplement] {
        let served = folder.path().join("buildid").join(build_id(file)?);
        fs::create_dir_all(&served)?;
        fs::copy(file, served.join("debuginfo"))?;
    }
    let (_files, url) = serve(folder.path())?;
    let flags = [&format!("symbolizer.debuginfod-urls={url}"), "symbolizer.refresh-interval=100ms"];
    let server = Server::start(ServerOptions::new().flags(flags)).await?;
    let at: Vec<_> = shrunk.frames.keys().copied().collect();
    push_native(&server, "cpp", profile("cpp", &build_id(&shrunk.file)?, &at, MappedRange::default())).await?;
    wait_until("all inlined functions", async || Ok(query_frames(&server, "cpp").await? == shrunk.frames)).await
}

#[tokio::test]
async fn a_server_that_hangs_or_never_stops_harms_no_query() -> anyhow::Result<()> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("symbolizer.debuginfod-urls=http://{}", listener.local_addr()?);
    let flags = [&url, "symbolizer.debuginfod-timeout=10m", "symbolizer.max-symbol-size-bytes=1MiB"];
    let server = Server::start(ServerOptions::new().flags(flags)).await?;
    push_native(&server, "shop", profile("shop", "ab12cd34", &[0x1000, 0x2000], MappedRange::default())).await?;
    let addresses = query_frames(&server, "shop").await?;

    let (mut hanging, _) = listener.accept().await?;
    ensure!(query_frames(&server, "shop").await? == addresses, "a query does not wait for the fetch");
    hanging.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    let mut sent = 0;
    while hanging.write_all(&[0; 1 << 16]).await.is_ok() {
        sent += 1 << 16;
        ensure!(sent < 64 << 20, "the server stops reading at its limit");
    }
    ensure!(query_frames(&server, "shop").await? == addresses);

    let report: Value =
        serde_json::from_str(&server.client().get_text("/api/v1/readings?query=cpu{}&include=functions").await?)?;
    let binary = &report["unnamed_binaries"][0];
    ensure!(binary["command"] == "flamelake debuginfo upload ./shop" && binary["self"]["sum"] == 2, "{report}");
    Ok(())
}
