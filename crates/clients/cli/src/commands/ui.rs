//! `flamelake ui FILE…`: the web page on files. A server of its own runs on a free port of this machine with its data in a temporary
//! folder; both go when the command ends.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use super::push::Push;
use crate::output::terminal::print;
use crate::target::Target;

/// A server without data starts in a second.
const START_WITHIN: Duration = Duration::from_secs(60);

/// How the program starts a server for a command: with its data in this folder, on this port of the machine. Port 0 is a free one. The first
/// line on standard output holds the address, once the server is ready.
pub type ServerCommand = fn(&Path, u16) -> anyhow::Result<std::process::Command>;

#[derive(Debug, Args)]
pub(crate) struct Ui {
    /// Files in any format that flamelake push supports. Each file becomes a service with the file's name, so that you can compare
    /// them.
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Port of the web UI. 0 = a free port.
    #[arg(long, default_value_t = 0)]
    port: u16,
    /// Only print the address.
    #[arg(long)]
    no_browser: bool,
}

impl Ui {
    pub(crate) async fn run(self, server: ServerCommand) -> anyhow::Result<()> {
        // From the beginning: who gives up while files are read leaves no server behind, and no folder.
        tokio::select! {
            () = asked_to_end() => Ok(()),
            ended = self.serve(server) => ended,
        }
    }

    async fn serve(self, server: ServerCommand) -> anyhow::Result<()> {
        let mut server = FileServer::start(server, self.port).await?;
        let (pushes, services) = server.pushes(&self.files);
        for push in pushes {
            push.run().await?;
        }
        let page = format!("{}/?service={}", server.url, services[0]);
        print(&format!("{page}\nPress Ctrl-C to stop.\n"))?;
        if !self.no_browser {
            open_browser(&page);
        }
        bail!("the server stopped unexpectedly: {}", server.process.wait().await?)
    }
}

/// A server for files of the user: process and folder go with the value.
#[derive(Debug)]
pub(crate) struct FileServer {
    process: Child,
    pub(crate) url: String,
    _folder: TempDir,
}

impl FileServer {
    /// On this port of the machine, or on a free one.
    pub(crate) async fn start(server: ServerCommand, port: u16) -> anyhow::Result<Self> {
        let folder = tempfile::Builder::new().prefix("flamelake-ui-").tempdir().context("make a temporary folder")?;
        let log = folder.path().join("server.log");
        let mut process = Command::from(server(&folder.path().join("data"), port)?)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(&log)?)
            .kill_on_drop(true)
            .spawn()
            .context("start the server")?;
        let mut greeting = BufReader::new(process.stdout.take().context("its output is piped")?).lines();
        let line = tokio::time::timeout(START_WITHIN, greeting.next_line())
            .await
            .context("the server did not start within a minute")??;
        let url = line.as_deref().and_then(|line| line.split_whitespace().find(|word| word.starts_with("http://")));
        match url {
            Some(url) => Ok(Self { process, url: url.to_owned(), _folder: folder }),
            None => bail!("the server did not start: {}", std::fs::read_to_string(&log).unwrap_or_default().trim()),
        }
    }

    /// What stores the files, each as a service, and the names of these.
    pub(crate) fn pushes(&self, files: &[PathBuf]) -> (Vec<Push>, Vec<String>) {
        let services = service_names(files);
        let target = || Target { url: self.url.clone(), ..Target::default() };
        let pushes = files.iter().zip(&services).map(|(file, service)| Push::of_now(file, service, target()));
        (pushes.collect(), services)
    }
}

/// A name for each file, no two alike: as short as that allows. First comes the name without its ending, then the whole name, then the folders
/// that it lies in; the same file given twice gets a number.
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

/// The last so many parts of a path without what a link would have to escape; 0: the file's name without its ending.
fn service_name(file: &Path, parts: usize) -> String {
    let stem = file.file_stem().unwrap_or_default();
    let all: Vec<_> = file.components().collect();
    let path: PathBuf = if parts == 0 { stem.into() } else { all[all.len().saturating_sub(parts)..].iter().collect() };
    let clean = |c: char| if c.is_ascii_alphanumeric() || "._-/".contains(c) { c } else { '_' };
    let name: String = path.to_string_lossy().trim_matches('/').chars().map(clean).collect();
    if name.is_empty() || name == "-" { "profile".to_owned() } else { name }
}

pub(crate) async fn asked_to_end() {
    use tokio::signal::unix::{SignalKind, signal};
    let signals = (signal(SignalKind::terminate()), signal(SignalKind::hangup()));
    let (Ok(mut terminate), Ok(mut hangup)) = signals else { return std::future::pending().await };
    tokio::select! {
        _ = tokio::signal::ctrl_c() => {}
        _ = terminate.recv() => {}
        _ = hangup.recv() => {}
    }
}

/// Where there is none, the address was printed.
pub(crate) fn open_browser(page: &str) {
    let opener = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
    let mut command = std::process::Command::new(opener);
    let _ = command.arg(page).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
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
