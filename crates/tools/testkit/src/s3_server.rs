//! A real S3 server for tests: versitygw on a free loopback port, backed by a local folder.

use std::io;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::certificates::{CertificateFiles, TestCertificateAuthority};
use crate::{free_port, tools};

/// The access key of every test server.
pub const TEST_S3_ACCESS_KEY: &str = "flamelake";
/// The secret key of every test server.
pub const TEST_S3_SECRET_KEY: &str = "flamelake-secret";
/// The bucket that exists when the server starts.
pub const TEST_S3_BUCKET_NAME: &str = "profiles";

const STARTS_MAX: usize = 5;
const READY_POLLS_MAX: usize = 1_000;

/// An S3 server process, which is killed on drop. Its conditional creates are atomic: it honours `If-None-Match: *` even when requests
/// race.
#[derive(Debug)]
pub struct S3Server {
    program: PathBuf,
    folder: PathBuf,
    port: u16,
    tls: Option<CertificateFiles>,
    child: Option<Child>,
}

impl S3Server {
    /// Starts a server that stores its objects in `folder`. If versitygw is not installed, reports a skip and returns `None`.
    ///
    /// # Errors
    /// If versitygw is installed but does not start.
    pub fn start(test_name: &str, folder: &Path) -> io::Result<Option<Self>> {
        Self::start_as(test_name, folder, None)
    }

    /// Like [`start`](Self::start), but serves TLS with a certificate issued by `authority`.
    ///
    /// # Errors
    /// If versitygw is installed but does not start.
    pub fn start_with_tls(
        test_name: &str,
        folder: &Path,
        authority: &TestCertificateAuthority,
    ) -> io::Result<Option<Self>> {
        Self::start_as(test_name, folder, Some(authority.issue_certificate("s3")))
    }

    fn start_as(test_name: &str, folder: &Path, tls: Option<CertificateFiles>) -> io::Result<Option<Self>> {
        let Some(program) = tools::find_program_or_skip_test(test_name, "versitygw", &["--version"]) else {
            return Ok(None);
        };
        std::fs::create_dir_all(folder.join("objects").join(TEST_S3_BUCKET_NAME))?;
        for _ in 0..STARTS_MAX {
            let port = free_port();
            let mut server =
                Self { program: program.clone(), folder: folder.to_owned(), port, tls: tls.clone(), child: None };
            if server.try_start()? {
                return Ok(Some(server));
            }
        }
        Err(io::Error::other("the S3 test server versitygw failed to start"))
    }

    /// Restarts the server after [`kill`](Self::kill), with the same folder and port, and waits until it listens.
    ///
    /// # Errors
    /// If the process cannot be spawned, exits, or does not start listening in time.
    pub fn restart_and_check_ready(&mut self) -> io::Result<()> {
        if self.try_start()? { Ok(()) } else { Err(io::Error::other("the S3 server does not come back")) }
    }

    /// Spawns the server. Returns false if it exits or does not start listening in time.
    fn try_start(&mut self) -> io::Result<bool> {
        let tls = self.tls.iter().flat_map(|own| [Path::new("--cert"), &own.certificate, Path::new("--key"), &own.key]);
        let child = Command::new(&self.program)
            .args(["--access", TEST_S3_ACCESS_KEY, "--secret", TEST_S3_SECRET_KEY, "--quiet"])
            .args(["--port", &self.endpoint()])
            .args(tls)
            // Let the server keep object metadata in extended attributes, and do not pass `--sidecar`. With that flag, killing the server
            // during a create leaves a key that can be neither created nor read.
            .arg("posix")
            .arg(self.folder.join("objects"))
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        self.child = Some(child);
        self.is_ready()
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// The endpoint as `host:port`. It expects path-style requests, over plain HTTP unless it was started with TLS.
    pub fn endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    fn is_ready(&mut self) -> io::Result<bool> {
        for _ in 0..READY_POLLS_MAX {
            if TcpStream::connect(("127.0.0.1", self.port)).is_ok() {
                return Ok(true);
            }
            if self.child.as_mut().is_none_or(|child| child.try_wait().is_ok_and(|ended| ended.is_some())) {
                return Ok(false);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(false)
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.kill();
    }
}
