//! A real S3 server for tests, on a free loopback port, backed by a local folder.
//!
//! It is MinIO, or versitygw where MinIO is not installed. `FLAMELAKE_TEST_S3=versitygw` chooses that one anyway.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::certificates::{CertificateFiles, TestCertificateAuthority};
use crate::{MissingTestPrerequisite, free_port, report_skipped_test, script_library, tools};

/// The access key of every test server.
pub const TEST_S3_ACCESS_KEY: &str = "flamelake";
/// The secret key of every test server.
pub const TEST_S3_SECRET_KEY: &str = "flamelake-secret";
/// The bucket that exists when the server starts.
pub const TEST_S3_BUCKET_NAME: &str = "profiles";
/// The one key of MinIO's key management service.
pub const TEST_KMS_KEY_ID: &str = "test-key";

const STARTS_MAX: usize = 5;
const READY_POLLS_MAX: usize = 600;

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
    /// Starts a server that stores its objects in `folder`. If no S3 server is installed, reports a skip and returns `None`.
    ///
    /// # Errors
    /// If the server is installed but does not start.
    pub fn start(test_name: &str, folder: &Path) -> io::Result<Option<Self>> {
        Self::start_as(test_name, folder, None)
    }

    /// Like [`start`](Self::start), but serves TLS with a certificate issued by `authority`.
    ///
    /// # Errors
    /// If the server is installed but does not start.
    pub fn start_with_tls(
        test_name: &str,
        folder: &Path,
        authority: &TestCertificateAuthority,
    ) -> io::Result<Option<Self>> {
        Self::start_as(test_name, folder, Some(authority.issue_certificate("s3")))
    }

    /// Like [`start`](Self::start), but also reports a skip if the server does not have [`TEST_KMS_KEY_ID`].
    ///
    /// # Errors
    /// If the server is installed but does not start.
    pub fn start_with_kms(test_name: &str, folder: &Path) -> io::Result<Option<Self>> {
        let server = Self::start(test_name, folder)?;
        if server.as_ref().is_some_and(|server| !server.program.ends_with("minio")) {
            report_skipped_test(test_name, MissingTestPrerequisite::Machine, "only MinIO has a key management service");
            return Ok(None);
        }
        Ok(server)
    }

    fn start_as(test_name: &str, folder: &Path, tls: Option<CertificateFiles>) -> io::Result<Option<Self>> {
        let Some(program) = find_server_or_skip_test(test_name) else { return Ok(None) };
        for _ in 0..STARTS_MAX {
            let port = free_port();
            let mut server =
                Self { program: program.clone(), folder: folder.to_owned(), port, tls: tls.clone(), child: None };
            if server.try_start()? {
                return Ok(Some(server));
            }
        }
        Err(io::Error::other(format!("the S3 test server {} failed to start", program.display())))
    }

    /// Restarts the server after [`kill`](Self::kill), with the same folder and port, and waits until it answers.
    ///
    /// # Errors
    /// If the process cannot be spawned, exits, or does not answer in time.
    pub fn restart_and_check_ready(&mut self) -> io::Result<()> {
        if self.try_start()? { Ok(()) } else { Err(io::Error::other("the S3 server does not come back")) }
    }

    /// Spawns the server. Returns false if it exits or does not answer in time.
    fn try_start(&mut self) -> io::Result<bool> {
        let tls = self.tls.iter().flat_map(|own| [&own.certificate, &own.key]);
        let child = Command::new(script_library().join("s3-server.sh"))
            .args([&self.program, &self.folder])
            .arg(self.endpoint())
            .args(tls)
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

    /// Gives the bucket a policy that allows all requests without a signature.
    pub fn allow_unsigned_requests(&self) -> io::Result<()> {
        let bucket = format!("arn:aws:s3:::{TEST_S3_BUCKET_NAME}");
        let rule =
            format!(r#"{{"Effect":"Allow","Principal":"*","Action":"s3:*","Resource":["{bucket}","{bucket}/*"]}}"#);
        let policy = format!(r#"{{"Version":"2012-10-17","Statement":[{rule}]}}"#);
        if self.curl("?policy=").args(["--request", "PUT", "--data-binary", &policy]).output()?.status.success() {
            return Ok(());
        }
        Err(io::Error::other("the S3 server has refused the policy of the bucket"))
    }

    fn is_ready(&mut self) -> io::Result<bool> {
        for _ in 0..READY_POLLS_MAX {
            if self.lists_bucket()? {
                return Ok(true);
            }
            if self.child.as_mut().is_none_or(|child| child.try_wait().is_ok_and(|ended| ended.is_some())) {
                return Ok(false);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        Ok(false)
    }

    /// Whether a listing of the bucket succeeds. An open port is not enough, because MinIO refuses requests until it has loaded its data.
    fn lists_bucket(&self) -> io::Result<bool> {
        Ok(self.curl("?list-type=2&max-keys=1").output()?.status.success())
    }

    /// Lists the first 1,000 keys that begin with `prefix`.
    ///
    /// # Errors
    /// If curl cannot be run.
    pub fn list_keys(&self, prefix: &str) -> io::Result<Vec<String>> {
        let output = self.curl(&format!("?list-type=2&prefix={}", prefix.replace('/', "%2F"))).output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        Ok(text.split("<Key>").filter_map(|rest| Some(rest.split_once("</Key>")?.0.to_owned())).collect())
    }

    /// Returns the ID of the object's KMS key, or else the name of its encryption. The result is empty if it is not encrypted.
    ///
    /// # Errors
    /// If the object cannot be read.
    pub fn read_encryption(&self, key: &str) -> io::Result<String> {
        let output = self.curl(&format!("/{}", key.replace('@', "%40"))).arg("--head").output()?;
        if !output.status.success() {
            return Err(io::Error::other(format!("cannot read the headers of {key}")));
        }
        let headers = String::from_utf8_lossy(&output.stdout);
        let find = |wanted: &str| {
            let mut pairs = headers.lines().filter_map(|line| line.split_once(": "));
            pairs.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value)
        };
        let value =
            find("x-amz-server-side-encryption-aws-kms-key-id").or_else(|| find("x-amz-server-side-encryption"));
        Ok(value.unwrap_or_default().trim_start_matches("arn:aws:kms:").to_owned())
    }

    /// Prepares a signed request for a URL that continues the bucket's with `rest`.
    fn curl(&self, rest: &str) -> Command {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let mut command = Command::new("curl");
        command
            .args(["--silent", "--fail", "--insecure", "--noproxy", "*", "--max-time", "30"])
            .args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
            .args(["--user", &format!("{TEST_S3_ACCESS_KEY}:{TEST_S3_SECRET_KEY}")])
            .arg(format!("{scheme}://{}/{TEST_S3_BUCKET_NAME}{rest}", self.endpoint()));
        command
    }
}

fn find_server_or_skip_test(test_name: &str) -> Option<PathBuf> {
    let wants_versitygw = std::env::var("FLAMELAKE_TEST_S3").is_ok_and(|name| name == "versitygw");
    match tools::find_program("minio", &["--version"]) {
        Some(minio) if !wants_versitygw => tools::has_real_clock_or_report_skip(test_name).then_some(minio),
        _ => tools::find_program_or_skip_test(test_name, "versitygw", &["--version"]),
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.kill();
    }
}
