//! A TCP proxy on a loopback port that simulates the network between processes. A test can cut it for all clients or for a single process.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::Context as _;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

/// The state of the network between the two ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkState {
    /// Bytes are delivered.
    Up,
    /// Existing and new connections are closed.
    Cut,
    /// Connections stay open but nothing is delivered, as behind a firewall that drops packets.
    Silent,
}

/// The link states of one proxy.
#[derive(Clone, Debug)]
struct Links {
    all: LinkState,
    /// Overrides of `all` for single clients, by process id.
    by_pid: BTreeMap<u32, LinkState>,
}

impl Links {
    async fn for_client(&self, client: &Client) -> LinkState {
        for (pid, link) in &self.by_pid {
            if client.is_process(*pid).await {
                return *link;
            }
        }
        self.all
    }
}

/// A TCP proxy whose connections a test can cut or stall. Dropping it closes the listener and all connections.
#[derive(Debug)]
pub struct TcpProxy {
    address: SocketAddr,
    links: watch::Sender<Links>,
    task: JoinHandle<()>,
}

/// The client of a proxied connection.
#[derive(Debug)]
struct Client {
    address: SocketAddr,
    /// The proxy's end of the connection.
    wire: SocketAddr,
    /// Whether each process that a test has named is this client.
    is_by_pid: Mutex<BTreeMap<u32, bool>>,
}

impl Client {
    /// All proxies of a test share one thread, so a long search here would stall the cluster's etcd and bucket. Therefore it reads the
    /// table of sockets on another thread, and the open files of only one process.
    async fn is_process(&self, pid: u32) -> bool {
        let known = self.is_by_pid.lock().get(&pid).copied();
        if let Some(is_process) = known {
            return is_process;
        }
        let is_process = self.find_socket().await.is_some_and(|socket| has_open_file(pid, &socket));
        self.is_by_pid.lock().insert(pid, is_process);
        is_process
    }

    async fn find_socket(&self) -> Option<String> {
        // `/proc/net/tcp` can omit a row while connections are opened and closed, so retry.
        for _ in 0..TRIES {
            let table = tokio::fs::read_to_string("/proc/net/tcp").await.ok()?;
            if let Some(socket) = find_socket_in(&table, self.address, self.wire) {
                return Some(socket);
            }
        }
        None
    }
}

/// The maximum number of times that `/proc/net/tcp` is searched for a connection.
const TRIES: usize = 5;

/// Watches the link state that applies to one connection.
#[derive(Clone, Debug)]
struct LinkWatcher {
    links: watch::Receiver<Links>,
    client: Arc<Client>,
}

impl LinkWatcher {
    /// Waits until the link state satisfies `holds`, and returns it. Returns `None` if the proxy was dropped.
    async fn wait_for(&mut self, holds: impl Fn(LinkState) -> bool) -> Option<LinkState> {
        loop {
            let links = self.links.borrow_and_update().clone();
            let link = links.for_client(&self.client).await;
            if holds(link) {
                return Some(link);
            }
            self.links.changed().await.ok()?;
        }
    }
}

impl TcpProxy {
    /// Starts a proxy from a free port to `upstream`, which is given as `host:port`. The link starts as [`LinkState::Up`].
    pub async fn start(upstream: &str) -> anyhow::Result<Self> {
        Self::start_at("127.0.0.1:0", upstream).await
    }

    /// Starts a proxy that listens on `address` and forwards to `upstream`. Both are given as `host:port`.
    pub async fn start_at(address: &str, upstream: &str) -> anyhow::Result<Self> {
        let listener = TcpListener::bind(address).await.with_context(|| format!("bind {address}"))?;
        let address = listener.local_addr()?;
        let up = Links { all: LinkState::Up, by_pid: BTreeMap::new() };
        let links = watch::Sender::new(up);
        let upstream = upstream.to_owned();
        let task_links = links.clone();
        let task = tokio::spawn(async move {
            while let Ok((stream, from)) = listener.accept().await {
                let client = Arc::new(Client { address: from, wire: address, is_by_pid: Mutex::default() });
                let watcher = LinkWatcher { links: task_links.subscribe(), client };
                tokio::spawn(connect(stream, upstream.clone(), watcher));
            }
        });
        Ok(Self { address, links, task })
    }

    /// The proxy's address as `host:port`.
    pub fn endpoint(&self) -> String {
        self.address.to_string()
    }

    /// The port on which the proxy listens.
    pub fn port(&self) -> u16 {
        self.address.port()
    }

    /// Sets the link state for all clients, and clears the overrides for single processes.
    pub fn set_link(&self, link: LinkState) {
        self.links.send_replace(Links { all: link, by_pid: BTreeMap::new() });
    }

    /// Sets the link state only for the client with this process id.
    pub fn set_link_for_process(&self, client: u32, link: LinkState) {
        self.links.send_modify(|links| {
            if link == links.all {
                links.by_pid.remove(&client);
            } else {
                links.by_pid.insert(client, link);
            }
        });
    }
}

impl Drop for TcpProxy {
    fn drop(&mut self) {
        self.task.abort();
        self.set_link(LinkState::Cut);
    }
}

async fn connect(near: TcpStream, upstream: String, mut watcher: LinkWatcher) {
    // While packets are dropped, the client must not learn whether the upstream is reachable, so wait before connecting.
    if watcher.wait_for(|link| link != LinkState::Silent).await != Some(LinkState::Up) {
        return;
    }
    let Ok(far) = TcpStream::connect(&upstream).await else { return };
    let _ = near.set_nodelay(true);
    let _ = far.set_nodelay(true);
    let (near_in, near_out) = near.into_split();
    let (far_in, far_out) = far.into_split();
    tokio::join!(copy(near_in, far_out, watcher.clone()), copy(far_in, near_out, watcher));
}

async fn copy(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, mut watcher: LinkWatcher) {
    let mut buffer = vec![0; 64 << 10];
    loop {
        let read = tokio::select! {
            biased;
            _ = watcher.wait_for(|link| link == LinkState::Cut) => return,
            read = from.read(&mut buffer) => read,
        };
        let Ok(count @ 1..) = read else { return };
        let link = watcher.wait_for(|link| link != LinkState::Silent).await;
        if link != Some(LinkState::Up) || to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

/// Returns the name by which `/proc/<pid>/fd` links to the client end of a connection.
/// Both ports must match, because connections to other servers can use the same local port.
fn find_socket_in(table: &str, near: SocketAddr, far: SocketAddr) -> Option<String> {
    let ends = [near, far].map(|address| format!(":{:04X}", address.port()));
    let mut rows = table.lines().skip(1).map(|line| line.split_whitespace().collect::<Vec<_>>());
    let has_ends = |row: &Vec<&str>| row.iter().skip(1).zip(&ends).all(|(address, end)| address.ends_with(end));
    let row = rows.find(has_ends)?;
    Some(format!("socket:[{}]", row.get(9)?))
}

fn has_open_file(pid: u32, name: &str) -> bool {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    files.filter_map(|file| fs::read_link(file.path()).ok()).any(|target| target.as_os_str() == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn echo() -> anyhow::Result<String> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let address = listener.local_addr()?.to_string();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                tokio::spawn(async move {
                    let (mut from, mut to) = stream.split();
                    let _ = tokio::io::copy(&mut from, &mut to).await;
                });
            }
        });
        Ok(address)
    }

    #[tokio::test]
    async fn a_link_that_is_cut_closes_and_a_silent_one_holds() -> anyhow::Result<()> {
        let wire = TcpProxy::start(&echo().await?).await?;
        let mut stream = TcpStream::connect(wire.endpoint()).await?;
        stream.write_all(b"a").await?;
        assert_eq!(stream.read_u8().await?, b'a');
        wire.set_link(LinkState::Silent);
        stream.write_all(b"b").await?;
        let mut byte = [0];
        assert!(stream.try_read(&mut byte).is_err(), "nothing arrives");
        wire.set_link(LinkState::Up);
        assert_eq!(stream.read_u8().await?, b'b');
        wire.set_link(LinkState::Cut);
        assert_eq!(stream.read(&mut byte).await?, 0);
        let mut refused = TcpStream::connect(wire.endpoint()).await?;
        assert!(matches!(refused.read(&mut byte).await, Ok(0) | Err(_)));
        Ok(())
    }

    #[tokio::test]
    async fn one_client_can_be_cut_off() -> anyhow::Result<()> {
        let wire = TcpProxy::start(&echo().await?).await?;
        let mut stream = TcpStream::connect(wire.endpoint()).await?;
        let send = async |stream: &mut TcpStream| {
            stream.write_all(b"a").await?;
            stream.read_u8().await
        };
        wire.set_link_for_process(1, LinkState::Cut);
        assert_eq!(send(&mut stream).await?, b'a', "somebody else was meant");
        wire.set_link_for_process(std::process::id(), LinkState::Cut);
        assert!(send(&mut stream).await.is_err());
        wire.set_link_for_process(std::process::id(), LinkState::Up);
        let mut again = TcpStream::connect(wire.endpoint()).await?;
        assert_eq!(send(&mut again).await?, b'a');
        Ok(())
    }
}
