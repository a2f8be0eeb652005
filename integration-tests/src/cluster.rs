//! A cluster of real processes on loopback: etcd, an S3 server, and the Flamelake roles that a test chooses.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use flamelake_testkit::certificates::TestCertificateAuthority;
use flamelake_testkit::s3_server::{S3Server, TEST_S3_ACCESS_KEY, TEST_S3_BUCKET_NAME, TEST_S3_SECRET_KEY};
use flamelake_testkit::{EtcdProcess, MissingTestPrerequisite, report_skipped_test};

use crate::wire::TcpProxy;
use crate::{Client, Server, ServerOptions};

/// A running cluster. Dropping it kills all of its processes and deletes their data.
#[derive(Debug)]
pub struct Cluster {
    /// The etcd members that hold the ring: a single one, or several that form a cluster.
    pub etcds: Vec<EtcdProcess>,
    /// The object store that holds all durable data.
    pub s3: S3Server,
    options: ServerOptions,
    servers: BTreeMap<String, Server>,
    disk: Option<Tmpfs>,
    folder: tempfile::TempDir,
}

/// A mounted tmpfs of limited size. It is unmounted on drop.
#[derive(Debug)]
struct Tmpfs(PathBuf);

impl Tmpfs {
    /// Mounts a tmpfs on `folder`. If that is not possible, reports a skip and returns `None`.
    fn mount(test_name: &str, folder: &Path, size: &str) -> Option<Self> {
        let options = format!("size={size}");
        let mounted = Command::new("mount").args(["-t", "tmpfs", "-o", &options, "tmpfs"]).arg(folder).output();
        match mounted {
            Ok(output) if output.status.success() => Some(Self(folder.to_owned())),
            Ok(output) => {
                let error = String::from_utf8_lossy(&output.stderr);
                report_skipped_test(
                    test_name,
                    MissingTestPrerequisite::Machine,
                    format!("cannot mount a file system\n{}", error.trim()),
                );
                None
            }
            Err(error) => {
                report_skipped_test(
                    test_name,
                    MissingTestPrerequisite::Machine,
                    format!("cannot mount a file system\n{error}"),
                );
                None
            }
        }
    }
}

impl Drop for Tmpfs {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(&self.0).status();
    }
}

/// The proxies through which one process communicates. A test can cut each of them.
#[derive(Debug)]
pub struct ProcessProxies {
    /// The proxies for the connections from the process to etcd, one per etcd member.
    pub etcd: Vec<TcpProxy>,
    /// The proxy for the connections from the process to the S3 server.
    pub bucket: TcpProxy,
    /// The proxy for the connections from other Flamelake processes to this process.
    pub incoming: TcpProxy,
}

impl Cluster {
    /// Starts etcd and an S3 server, but no Flamelake process. If either is not installed, reports a skip and returns `None`.
    pub fn prepare(test_name: &str, options: ServerOptions) -> anyhow::Result<Option<Self>> {
        Self::prepare_with_etcd_members(test_name, options, 1)
    }

    /// Like [`prepare`](Self::prepare), with an etcd cluster of `etcds` members.
    pub fn prepare_with_etcd_members(
        test_name: &str,
        options: ServerOptions,
        etcds: usize,
    ) -> anyhow::Result<Option<Self>> {
        let folder = tempfile::Builder::new().prefix("flamelake-s3-").tempdir()?;
        Self::prepare_in(test_name, options, etcds, folder, None)
    }

    /// Like [`prepare`](Self::prepare), but the S3 server stores its objects on a tmpfs. `size` uses the syntax of `mount`, such as `64m`.
    pub fn prepare_on_tmpfs(test_name: &str, options: ServerOptions, size: &str) -> anyhow::Result<Option<Self>> {
        let folder = tempfile::Builder::new().prefix("flamelake-s3-").tempdir()?;
        let Some(disk) = Tmpfs::mount(test_name, folder.path(), size) else { return Ok(None) };
        Self::prepare_in(test_name, options, 1, folder, Some(disk))
    }

    fn prepare_in(
        test_name: &str,
        options: ServerOptions,
        etcds: usize,
        folder: tempfile::TempDir,
        disk: Option<Tmpfs>,
    ) -> anyhow::Result<Option<Self>> {
        let Some(s3) = S3Server::start(test_name, folder.path())? else { return Ok(None) };
        let Some(etcds) = EtcdProcess::start_cluster(test_name, etcds) else { return Ok(None) };
        Ok(Some(Self::from_parts(etcds, s3, folder, disk, options.flag("storage.s3.insecure=true"))))
    }

    /// Like [`prepare`](Self::prepare), but etcd and the S3 server use TLS with certificates from `authority`. etcd also requires client
    /// certificates.
    pub fn prepare_with_tls(
        test_name: &str,
        options: ServerOptions,
        authority: &TestCertificateAuthority,
    ) -> anyhow::Result<Option<Self>> {
        let folder = tempfile::Builder::new().prefix("flamelake-s3-").tempdir()?;
        let Some(s3) = S3Server::start_with_tls(test_name, folder.path(), authority)? else { return Ok(None) };
        let Some(etcd) = EtcdProcess::start_with_tls(test_name, authority) else { return Ok(None) };
        let trusted = authority.certificate_path();
        let own = authority.issue_certificate("etcd-client");
        let flags = [
            format!("storage.s3.tls-ca-path={}", trusted.display()),
            format!("ring.etcd.tls-ca-path={}", trusted.display()),
            format!("ring.etcd.tls-cert-path={}", own.certificate.display()),
            format!("ring.etcd.tls-key-path={}", own.key.display()),
        ];
        Ok(Some(Self::from_parts(vec![etcd], s3, folder, None, options.flags(flags.iter().map(String::as_str)))))
    }

    fn from_parts(
        etcds: Vec<EtcdProcess>,
        s3: S3Server,
        folder: tempfile::TempDir,
        disk: Option<Tmpfs>,
        options: ServerOptions,
    ) -> Self {
        let endpoints: Vec<String> = etcds.iter().map(EtcdProcess::endpoint).collect();
        let flags = [
            "storage.backend=s3".to_owned(),
            format!("storage.s3.endpoint={}", s3.endpoint()),
            format!("storage.s3.bucket-name={TEST_S3_BUCKET_NAME}"),
            format!("storage.s3.access-key-id={TEST_S3_ACCESS_KEY}"),
            format!("storage.s3.secret-access-key={TEST_S3_SECRET_KEY}"),
            "storage.s3.force-path-style=true".to_owned(),
            format!("ring.etcd.endpoints={}", endpoints.join(",")),
            "ring.instance-addr=127.0.0.1".to_owned(),
        ];
        // Many tests push profiles one at a time, and each push waits until its log segment is written. A short flush interval keeps those
        // tests fast.
        let options = options.flags(flags.iter().map(String::as_str)).default_flag("log.flush-interval=20ms");
        // Spread every tenant over all ingesters. Most tests have one small tenant, which must have rows on whichever ingester the test
        // breaks.
        let options = options.default_flag("distributor.tenant-rate-per-shard=0");
        Self { etcds, s3, options, servers: BTreeMap::new(), disk, folder }
    }

    /// Starts etcd, an S3 server, and one Flamelake process for each `(name, target)`. If etcd or the S3 server is not installed, reports a
    /// skip and returns `None`.
    pub async fn start(
        test_name: &str,
        options: ServerOptions,
        processes: &[(&str, &str)],
    ) -> anyhow::Result<Option<Self>> {
        let Some(mut cluster) = Self::prepare(test_name, options)? else { return Ok(None) };
        for (name, target) in processes {
            cluster.add(name, target).await?;
        }
        Ok(Some(cluster))
    }

    /// Starts another Flamelake process with the roles in `target`, and waits until it is ready.
    pub async fn add(&mut self, name: &str, target: &str) -> anyhow::Result<()> {
        self.add_with_flags(name, target, &[]).await
    }

    /// Starts another Flamelake process with extra environment variables, and waits until it is ready.
    pub async fn add_with_env(&mut self, name: &str, target: &str, env: &[(&str, &str)]) -> anyhow::Result<()> {
        let options =
            env.iter().fold(self.process(name, target, &[]), |options, (name, value)| options.env(name, value));
        let server = Server::start(options).await.with_context(|| format!("start {name}"))?;
        self.servers.insert(name.to_owned(), server);
        Ok(())
    }

    /// Starts another Flamelake process with extra flags, and waits until it is ready.
    pub async fn add_with_flags(&mut self, name: &str, target: &str, flags: &[&str]) -> anyhow::Result<()> {
        let server = Server::start(self.process(name, target, flags)).await.with_context(|| format!("start {name}"))?;
        self.servers.insert(name.to_owned(), server);
        Ok(())
    }

    /// Starts another Flamelake process and waits until it is ready. Its connections to etcd and the bucket, and the connections from other
    /// processes, go through the returned proxies.
    pub async fn add_behind_proxies(&mut self, name: &str, target: &str) -> anyhow::Result<ProcessProxies> {
        let mut server = Server::prepare(self.process(name, target, &[]))?;
        let mut etcd = Vec::new();
        for one in &self.etcds {
            etcd.push(TcpProxy::start(&one.endpoint()).await?);
        }
        let bucket = TcpProxy::start(&self.s3.endpoint()).await?;
        let incoming = TcpProxy::start(&server.internal_endpoint()).await?;
        let endpoints: Vec<String> = etcd.iter().map(TcpProxy::endpoint).collect();
        server.set_flags(&[
            format!("ring.etcd.endpoints={}", endpoints.join(",")),
            format!("storage.s3.endpoint={}", bucket.endpoint()),
            format!("ring.instance-port={}", incoming.port()),
        ]);
        server.launch().await.with_context(|| format!("start {name}"))?;
        self.servers.insert(name.to_owned(), server);
        Ok(ProcessProxies { etcd, bucket, incoming })
    }

    /// Fills the tmpfs that [`prepare_on_tmpfs`](Self::prepare_on_tmpfs) mounted, so that no space is left.
    pub fn fill_disk(&self) -> anyhow::Result<()> {
        ensure!(self.disk.is_some(), "fill_disk requires a cluster from prepare_on_tmpfs");
        let mut file = File::create(self.folder.path().join("filler"))?;
        for size in [1 << 20, 4 << 10, 1] {
            let chunk = vec![0; size];
            while file.write_all(&chunk).is_ok() {}
        }
        Ok(())
    }

    /// Frees the space that [`fill_disk`](Self::fill_disk) took.
    pub fn free_disk(&self) -> anyhow::Result<()> {
        Ok(std::fs::remove_file(self.folder.path().join("filler"))?)
    }

    /// The folder in which the S3 server keeps its objects as files.
    pub fn bucket_folder(&self) -> &Path {
        self.folder.path()
    }

    /// Makes the processes that are started from now on use a different S3 endpoint, given as `host:port`.
    pub fn set_bucket_endpoint(&mut self, endpoint: &str) {
        self.options = self.options.clone().flag(&format!("storage.s3.endpoint={endpoint}"));
    }

    /// Makes the processes that are started from now on run this binary.
    pub fn set_binary(&mut self, binary: &Path) {
        self.options = self.options.clone().binary(binary);
    }

    /// The flags that all processes share, each written as `key=value`.
    pub fn flags(&self) -> Vec<String> {
        self.options.list_flags()
    }

    /// The first etcd member, which is usually the only one.
    pub fn etcd(&mut self) -> &mut EtcdProcess {
        &mut self.etcds[0]
    }

    /// Starts another process without waiting until it is ready.
    pub fn add_without_waiting(&mut self, name: &str, target: &str) -> anyhow::Result<()> {
        let mut server = Server::prepare(self.process(name, target, &[]))?;
        server.launch_without_waiting()?;
        self.servers.insert(name.to_owned(), server);
        Ok(())
    }

    fn process(&self, name: &str, target: &str, flags: &[&str]) -> ServerOptions {
        let options = self.options.clone().flag(&format!("target={target}")).flag(&format!("ring.instance-id={name}"));
        options.flags(flags.iter().copied())
    }

    /// The process with this name. Panics if the name is unknown.
    pub fn server(&mut self, name: &str) -> &mut Server {
        self.servers.get_mut(name).unwrap_or_else(|| panic!("no process is called {name}"))
    }

    /// A client for the public port of the named process.
    pub fn client(&self, name: &str) -> Client {
        self.servers[name].client()
    }

    /// The last lines of the named process's log, for the message of a failure.
    pub fn log_tail(&self, name: &str) -> String {
        self.servers[name].log_tail()
    }

    /// Hands a running process over to the caller, who is then responsible for stopping it.
    pub fn take(&mut self, name: &str) -> Option<Server> {
        self.servers.remove(name)
    }

    /// All processes with their names, sorted by name.
    pub fn servers(&mut self) -> impl Iterator<Item = (&str, &mut Server)> {
        self.servers.iter_mut().map(|(name, server)| (name.as_str(), server))
    }

    /// Makes the named ingesters write all profiles that they hold in memory as blocks, and commit those blocks.
    pub async fn flush(&self, ingesters: &[&str]) -> anyhow::Result<()> {
        for name in ingesters {
            self.servers[*name].flush().await?;
        }
        Ok(())
    }

    /// Fails if any process has repaired a catalog, which a cluster without damage never needs.
    pub fn expect_no_repairs(&self) -> anyhow::Result<()> {
        for (name, server) in &self.servers {
            let log = server.log();
            let repair = log.lines().find(|line| line.contains("is repaired from the blocks"));
            anyhow::ensure!(repair.is_none(), "{name}: {repair:?}");
        }
        Ok(())
    }

    /// Fails if any process has logged a panic or an error, and lists those lines.
    pub fn expect_no_errors(&self) -> anyhow::Result<()> {
        let logged_errors: Vec<(&String, Vec<String>)> = self
            .servers
            .iter()
            .map(|(name, server)| (name, server.logged_errors()))
            .filter(|(_, t)| !t.is_empty())
            .collect();
        ensure!(logged_errors.is_empty(), "{logged_errors:#?}");
        Ok(())
    }
}
