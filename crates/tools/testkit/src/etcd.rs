//! A real etcd on free loopback ports, with a temporary data folder, that a test can kill, pause and restart.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use flamelake_runtime::clock::SystemClock;

use crate::certificates::{CertificateFiles, TestCertificateAuthority};
use crate::{free_port, tools};

const HEALTHY_WITHIN: Duration = Duration::from_secs(60);

/// An etcd process that is running, paused or killed. Dropping it kills the process and deletes its folder.
#[derive(Debug)]
pub struct EtcdProcess {
    binary: PathBuf,
    folder: tempfile::TempDir,
    name: String,
    port: u16,
    peer_port: u16,
    /// All members of the cluster, as `name=url,…`.
    members: String,
    health_port: u16,
    tls: Option<Tls>,
    /// Whether this member joins an existing cluster instead of forming a new one.
    joins_existing_cluster: bool,
    further_flags: Vec<String>,
    child: Option<Child>,
}

/// Mutual TLS for the client port. One CA signs both etcd's certificate and those of its clients.
#[derive(Debug)]
struct Tls {
    authority: PathBuf,
    own: CertificateFiles,
}

impl EtcdProcess {
    /// Starts a single etcd and waits until it is healthy. If etcd is not installed, reports a skip and returns `None`.
    ///
    /// # Panics
    /// If etcd is installed but does not start.
    pub fn start(test_name: &str) -> Option<Self> {
        Self::start_cluster(test_name, 1)?.pop()
    }

    /// Like [`start`](Self::start), with mutual TLS. Clients must trust `authority` and present a certificate that it issued.
    ///
    /// # Panics
    /// If etcd is installed but does not start.
    pub fn start_with_tls(test_name: &str, authority: &TestCertificateAuthority) -> Option<Self> {
        let tls = || Some(Tls { authority: authority.certificate_path(), own: authority.issue_certificate("etcd") });
        Self::start_as(test_name, 1, tls)?.pop()
    }

    /// Like [`start`](Self::start), but starts a cluster of `count` members and waits until all of them are healthy.
    ///
    /// # Panics
    /// If etcd is installed but does not start.
    pub fn start_cluster(test_name: &str, count: usize) -> Option<Vec<Self>> {
        Self::start_as(test_name, count, || None)
    }

    fn start_as(test_name: &str, count: usize, tls: impl Fn() -> Option<Tls>) -> Option<Vec<Self>> {
        let binary = tools::find_program_or_skip_test(test_name, "etcd", &["--version"])?;
        let peer_ports: Vec<u16> = (0..count).map(|_| free_port()).collect();
        let member = |(at, port): (usize, &u16)| format!("n{at}=http://127.0.0.1:{port}");
        let members: Vec<String> = peer_ports.iter().enumerate().map(member).collect();
        let mut etcds: Vec<Self> = Vec::new();
        for (at, peer_port) in peer_ports.into_iter().enumerate() {
            let folder = tempfile::Builder::new().prefix("flamelake-etcd-").tempdir().expect("make a folder");
            let name = format!("n{at}");
            let port = free_port();
            let members = members.join(",");
            let binary = binary.clone();
            let health_port = free_port();
            let tls = tls();
            let joins_existing_cluster = false;
            etcds.push(Self {
                binary,
                folder,
                name,
                port,
                peer_port,
                members,
                health_port,
                tls,
                joins_existing_cluster,
                further_flags: Vec::new(),
                child: None,
            });
        }
        for etcd in etcds.iter_mut() {
            etcd.spawn();
        }
        for etcd in etcds.iter_mut() {
            etcd.until_healthy();
        }
        Some(etcds)
    }

    /// Adds a learner: a member that replicates the data but cannot vote, and refuses most requests.
    ///
    /// # Panics
    /// If the learner does not start.
    pub fn add_learner(&self) -> Self {
        let folder = tempfile::Builder::new().prefix("flamelake-etcd-").tempdir().expect("make a folder");
        let port = free_port();
        let peer_port = free_port();
        let health_port = free_port();
        let peer = format!("http://127.0.0.1:{peer_port}");
        let body = format!(r#"{{"peerURLs":["{peer}"],"isLearner":true}}"#);
        let head = format!("POST /v3/cluster/member/add HTTP/1.0\r\nContent-Length: {}\r\n\r\n", body.len());
        let answer = Self::send_http(self.port, &format!("{head}{body}")).expect("ask for another member");
        assert!(answer.contains("\"isLearner\":true"), "{answer}");
        let mut learner = Self {
            binary: self.binary.clone(),
            folder,
            name: "learner".to_owned(),
            port,
            peer_port,
            members: format!("{},learner={peer}", self.members),
            health_port,
            tls: None,
            joins_existing_cluster: true,
            further_flags: Vec::new(),
            child: None,
        };
        learner.restart();
        learner
    }

    /// Whether this member is the current leader. Returns false if it does not respond.
    pub fn is_leader(&self) -> bool {
        let status = Self::send_http(self.port, "POST /v3/maintenance/status HTTP/1.0\r\nContent-Length: 2\r\n\r\n{}")
            .unwrap_or_default();
        // This member is the leader if `member_id` and `leader` are equal in its status response. Both are quoted numbers, as in
        // `"leader":"1"`.
        let number =
            |name: &str| status.split_once(&format!("\"{name}\":\"")).and_then(|(_, rest)| rest.split('"').next());
        number("leader").is_some_and(|leader| leader != "0" && number("member_id") == Some(leader))
    }

    /// The client endpoint as `host:port`, prefixed with `https://` if it uses TLS.
    pub fn endpoint(&self) -> String {
        let scheme = if self.tls.is_some() { "https://" } else { "" };
        format!("{scheme}127.0.0.1:{}", self.port)
    }

    /// Restarts etcd after [`kill`](Self::kill), with the same folder and ports, and waits until it is healthy.
    ///
    /// # Panics
    /// If etcd does not become healthy.
    pub fn restart(&mut self) {
        self.spawn();
        self.until_healthy();
    }

    /// Kills etcd and restarts it with one more flag, which also applies to later restarts.
    ///
    /// # Panics
    /// If etcd does not become healthy.
    pub fn restart_with_flag(&mut self, flag: &str) {
        self.kill();
        self.further_flags.push(flag.to_owned());
        self.restart();
    }

    /// Restarts etcd with the same folder and ports, without waiting. Use this when it cannot become healthy until
    /// another member is back.
    ///
    /// # Panics
    /// If the process cannot be spawned.
    pub fn restart_without_waiting(&mut self) {
        self.spawn();
    }

    fn spawn(&mut self) {
        let scheme = if self.tls.is_some() { "https" } else { "http" };
        let client = format!("{scheme}://127.0.0.1:{}", self.port);
        let peer = format!("http://127.0.0.1:{}", self.peer_port);
        let tls = self.tls.iter().flat_map(|Tls { authority, own }| {
            let file = |flag: &str, path: &PathBuf| format!("--{flag}={}", path.display());
            let files =
                [file("trusted-ca-file", authority), file("cert-file", &own.certificate), file("key-file", &own.key)];
            files.into_iter().chain(["--client-cert-auth".to_owned()])
        });
        let log = std::fs::File::options().create(true).append(true).open(self.log()).expect("open the log");
        let child = Command::new(&self.binary)
            .arg(format!("--name={}", self.name))
            // Use a heartbeat of 100 ms, because a machine that is busy with tests cannot sustain 50 ms. The election timeout must stay at
            // or below 1 s, or etcd would not grant leases of 2 s.
            .args(["--log-level=warn", "--unsafe-no-fsync", "--heartbeat-interval=100"])
            .args(["--election-timeout=1000", "--auto-tls=false"])
            .arg(format!("--data-dir={}", self.data().display()))
            .args([format!("--listen-client-urls={client}"), format!("--advertise-client-urls={client}")])
            .args([format!("--listen-peer-urls={peer}"), format!("--initial-advertise-peer-urls={peer}")])
            .arg(format!("--initial-cluster={}", self.members))
            .arg(format!("--initial-cluster-state={}", if self.joins_existing_cluster { "existing" } else { "new" }))
            .arg(format!("--listen-metrics-urls=http://127.0.0.1:{}", self.health_port))
            .args(tls)
            .args(&self.further_flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("share the log"))
            .stderr(log)
            .spawn()
            .expect("start etcd");
        self.child = Some(child);
    }

    fn until_healthy(&mut self) {
        let clock = SystemClock::shared();
        while !self.is_healthy() {
            let ended = self.child.as_mut().and_then(|child| child.try_wait().ok().flatten());
            let text = || std::fs::read_to_string(self.log()).unwrap_or_default();
            assert!(ended.is_none(), "etcd ended with {ended:?}:\n{}", text());
            assert!(clock.monotonic() < HEALTHY_WITHIN, "etcd is not healthy:\n{}", text());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // SIGKILL also ends a paused process.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Kills etcd and deletes its data, so that [`restart`](Self::restart) starts an empty etcd.
    pub fn kill_and_delete_data(&mut self) {
        self.kill();
        std::fs::remove_dir_all(self.data()).expect("delete the data");
    }

    /// Sends SIGSTOP. Connections stay open, but requests get no response.
    pub fn pause(&self) {
        self.signal("-STOP");
    }

    /// Sends SIGCONT, which undoes [`pause`](Self::pause).
    pub fn resume(&self) {
        self.signal("-CONT");
    }

    fn signal(&self, signal: &str) {
        let pid = self.child.as_ref().expect("etcd runs").id().to_string();
        let sent = Command::new("kill").args([signal, &pid]).status().expect("run kill");
        assert!(sent.success(), "kill {signal} {pid}");
    }

    fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    fn log(&self) -> PathBuf {
        self.folder.path().join("etcd.log")
    }

    fn is_healthy(&self) -> bool {
        Self::send_http(self.health_port, "GET /health HTTP/1.0\r\n\r\n")
            .is_ok_and(|answer| answer.contains("\"true\""))
    }

    fn send_http(port: u16, request: &str) -> std::io::Result<String> {
        let mut connection = TcpStream::connect(("127.0.0.1", port))?;
        connection.set_read_timeout(Some(Duration::from_secs(2)))?;
        connection.write_all(request.as_bytes())?;
        let mut answer = String::new();
        connection.read_to_string(&mut answer)?;
        Ok(answer)
    }
}

impl Drop for EtcdProcess {
    fn drop(&mut self) {
        self.kill();
    }
}
