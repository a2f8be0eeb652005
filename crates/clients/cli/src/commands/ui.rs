//! `flamelake ui FILE…`: opens the web UI on files, or on programs that it scrapes. It starts a local server on a free port, with its data
//! in a temporary folder, and removes both when it ends.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::push::Push;
use super::scrape::Scrape;
use crate::desktop::{open_browser, wait_for_stop_signal};
use crate::output::terminal::print_to_stdout;
use crate::pprof_endpoint::{Credentials, is_address};
use crate::target::Target;

/// Timeout for the start of the temporary server. It is generous: a server without data starts in about a second.
const START_WITHIN: Duration = Duration::from_secs(60);

/// Builds the command that starts a temporary server with its data in the given folder, on the given local port. Port 0 selects a free
/// port. When the server is ready, it prints its address on the first line of standard output.
pub type ServerCommandBuilder = fn(&Path, u16) -> anyhow::Result<std::process::Command>;

#[derive(Debug, Args)]
pub(crate) struct Ui {
    /// Files in any format that flamelake push supports. Each file becomes a service with the file's name, so that you can compare
    /// them. The address of a Go program is scraped until Ctrl-C, as flamelake scrape does.
    #[arg(required = true, value_name = "FILE|URL")]
    files: Vec<PathBuf>,
    /// Port of the web UI. 0 = a free port.
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// Only print the address.
    #[arg(long)]
    no_browser: bool,
    #[command(flatten)]
    credentials: Credentials,
}

impl Ui {
    pub(crate) async fn run(self, server: ServerCommandBuilder) -> anyhow::Result<()> {
        // Handle signals from the start, so that interrupting the pushes leaves neither a server nor a folder behind.
        tokio::select! {
            () = wait_for_stop_signal() => Ok(()),
            ended = self.serve(server) => ended,
        }
    }

    async fn serve(self, server: ServerCommandBuilder) -> anyhow::Result<()> {
        let mut server = FileServer::start(server, self.port).await?;
        let (addresses, files): (Vec<_>, Vec<_>) = self.files.into_iter().partition(|file| is_address(file));
        let (pushes, services) = server.pushes(&files);
        for push in pushes {
            push.run().await?;
        }
        if let Some(service) = services.first() {
            let page = format!("{}/?service={service}", server.url);
            print_to_stdout(&format!("{page}\n"))?;
            if !self.no_browser && addresses.is_empty() {
                open_browser(&page);
            }
        }
        print_to_stdout("Press Ctrl-C to stop.\n")?;
        if !addresses.is_empty() {
            let addresses = addresses.iter().map(|address| address.to_string_lossy().into_owned()).collect();
            let scrape = Scrape::with_defaults(
                addresses,
                self.credentials,
                Target { url: server.url.clone(), ..Target::default() },
            );
            tokio::select! {
                ended = Box::pin(scrape.run_until(std::future::pending(), !self.no_browser)) => return ended,
                _ = server.process.wait() => {}
            }
        }
        bail!("the server stopped unexpectedly: {}", server.process.wait().await?)
    }
}

/// A temporary server for the user's files. Dropping it kills the process and deletes its folder.
#[derive(Debug)]
pub(crate) struct FileServer {
    pub(crate) process: Child,
    pub(crate) url: String,
    _folder: TempDir,
}

impl FileServer {
    /// Starts the server and waits until it is ready. Port 0 selects a free port.
    pub(crate) async fn start(server: ServerCommandBuilder, port: u16) -> anyhow::Result<Self> {
        Self::start_with_flags(server, port, &[]).await
    }

    /// Like [`Self::start`], with further `flags` for the server.
    pub(crate) async fn start_with_flags(
        server: ServerCommandBuilder,
        port: u16,
        flags: &[String],
    ) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new()
            .prefix("flamelake-ui-")
            .tempdir()
            .context("cannot create a folder for the temporary server")?;
        let log = folder.path().join("server.log");
        let mut process = Command::from(server(&folder.path().join("data"), port)?)
            .args(flags)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(&log)?)
            .kill_on_drop(true)
            .spawn()
            .context("cannot start the temporary server")?;
        let mut greeting = BufReader::new(
            process.stdout.take().context("internal error: cannot capture the temporary server's standard output")?,
        )
        .lines();
        let line = tokio::time::timeout(START_WITHIN, greeting.next_line())
            .await
            .context("the server did not start within a minute")??;
        let url = line.as_deref().and_then(|line| line.split_whitespace().find(|word| word.starts_with("http://")));
        match url {
            Some(url) => Ok(Self { process, url: url.to_owned(), _folder: folder }),
            None => bail!("the server did not start: {}", std::fs::read_to_string(&log).unwrap_or_default().trim()),
        }
    }

    /// Prepares one push per file, each as a separate service, and returns them with the names of the services.
    pub(crate) fn pushes(&self, files: &[PathBuf]) -> (Vec<Push>, Vec<String>) {
        let services = service_names(files);
        let target = || Target { url: self.url.clone(), ..Target::default() };
        let pushes =
            files.iter().zip(&services).map(|(file, service)| Push::for_current_profile(file, service, target()));
        (pushes.collect(), services)
    }
}

/// Gives each file a unique service name that is as short as possible. It tries the name without its extension, then the full name, then
/// more and more of the parent folders. A file that is listed twice gets a number.
fn service_names(files: &[PathBuf]) -> Vec<String> {
    let lengths = files.iter().map(|file| file.components().count()).max().unwrap_or_default();
    let mut names: Vec<String> = files.iter().map(|file| service_name(file, 0)).collect();
    for parts in 1..=lengths {
        let alike: Vec<bool> =
            names.iter().map(|name| names.iter().filter(|other| *other == name).count() > 1).collect();
        for ((name, file), _) in names.iter_mut().zip(files).zip(alike).filter(|(_, alike)| *alike) {
            *name = service_name(file, parts);
        }
    }
    // If two service names are still equal, the same file was listed twice. Append a number to the later name.
    for at in 1..names.len() {
        let (before, rest) = names.split_at_mut(at);
        let own = rest[0].clone();
        let mut number = 2;
        while before.contains(&rest[0]) {
            rest[0] = format!("{own}-{number}");
            number += 1;
        }
    }
    names
}

/// Builds a name from the last `parts` components of a path, replacing characters that a link would have to escape. If `parts` is 0, it
/// uses the file name without its extension.
fn service_name(file: &Path, parts: usize) -> String {
    let stem = file.file_stem().unwrap_or_default();
    let all: Vec<_> = file.components().collect();
    let path: PathBuf = if parts == 0 { stem.into() } else { all[all.len().saturating_sub(parts)..].iter().collect() };
    let clean = |c: char| if c.is_ascii_alphanumeric() || "._-/".contains(c) { c } else { '_' };
    let name: String = path.to_string_lossy().trim_matches('/').chars().map(clean).collect();
    if name.is_empty() || name == "-" { "profile".to_owned() } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_name_their_services() {
        for (file, service) in
            [("cpu.pb.gz", "cpu.pb"), ("/tmp/my app.jfr", "my_app"), ("-", "profile"), ("käse.pprof", "k_se")]
        {
            assert_eq!(service_names(&[file.into()]), [service]);
        }
    }

    #[test]
    fn files_of_one_name_are_several_services() {
        for (files, services) in [
            (&["a/cpu.pb.gz", "b/cpu.pb.gz"][..], &["a/cpu.pb.gz", "b/cpu.pb.gz"][..]),
            (&["cpu.pb", "cpu.jfr", "heap.pb"], &["cpu.pb", "cpu.jfr", "heap"]),
            (&["/x/1/a/cpu.pb", "/x/2/a/cpu.pb"], &["1/a/cpu.pb", "2/a/cpu.pb"]),
            (&["cpu.pb", "cpu.pb", "cpu.pb"], &["cpu.pb", "cpu.pb-2", "cpu.pb-3"]),
            (&["cpu.pb", "old/cpu.pb"], &["cpu.pb", "old/cpu.pb"]),
        ] {
            let files: Vec<PathBuf> = files.iter().map(PathBuf::from).collect();
            assert_eq!(service_names(&files), services);
        }
    }
}
