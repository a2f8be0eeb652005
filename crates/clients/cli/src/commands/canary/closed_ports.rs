//! `flamelake canary --closed-ports`: checks that a firewall or a network policy keeps this machine away from some ports of the servers.
//!
//! A connection also fails if the server is down or there is no route to it. So a port counts as closed only if the public port at the
//! same address accepts a connection. Nothing is sent over any connection.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Context as _;
use flamelake_runtime::clock::SharedClock;
use futures::future::join_all;
use tokio::net::{TcpStream, lookup_host};
use url::Url;

use super::PAUSE;

/// Most firewalls drop packets without an answer. This time allows for two lost packets on the way to an open port.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How many servers are checked at once, which limits the open files.
const SERVERS_AT_ONCE: usize = 128;
/// How many open ports an error lists. Kubernetes keeps only the end of a long message.
const LISTED_MAX: usize = 6;

/// Checks every address of the host in `url`, and returns their number. It tries again until `wait` has passed, because a network plugin
/// needs some time to apply its rules to a new pod.
pub(super) async fn check(url: &str, ports: &[u16], wait: Duration, clock: &SharedClock) -> anyhow::Result<usize> {
    let host_and_port = |url: Url| Some(format!("{}:{}", url.host()?, url.port_or_known_default()?));
    let public = Url::parse(url).ok().and_then(host_and_port).context("write --url as http://HOST:PORT")?;
    let deadline = clock.monotonic().saturating_add(wait);
    loop {
        match check_once(&public, ports).await {
            Err(_) if clock.monotonic() < deadline => clock.sleep(PAUSE).await,
            outcome => return Ok(outcome?),
        }
    }
}

/// Why the ports are not known to be closed.
#[derive(Debug, thiserror::Error)]
enum NotClosed {
    #[error("cannot check the closed ports, because the public port {0} is not reachable either")]
    Unreachable(String, #[source] io::Error),
    #[error(
        "ports that must be closed accept connections, such as {0}. In Kubernetes, the network policy is not enforced, or a rule admits this \
         pod. Turn on enforcement: on EKS with enableNetworkPolicy of the add-on vpc-cni, on GKE and AKS in the cluster's network settings, \
         and with Flannel by adding Calico or Cilium. If it is on, narrow networkPolicy.metrics and the other policies of the namespace \
         (docs/operations/kubernetes.md#close-the-ports)"
    )]
    Open(String),
}

async fn check_once(public: &str, ports: &[u16]) -> Result<usize, NotClosed> {
    let found = lookup_host(public).await.map_err(|error| NotClosed::Unreachable(public.to_owned(), error))?;
    let servers: Vec<SocketAddr> = found.collect();
    let mut open = Vec::new();
    for batch in servers.chunks(SERVERS_AT_ONCE) {
        for of_server in join_all(batch.iter().map(|server| list_open_ports(*server, ports))).await {
            open.extend(of_server?);
        }
    }
    open.truncate(LISTED_MAX);
    if open.is_empty() { Ok(servers.len()) } else { Err(NotClosed::Open(open.join(", "))) }
}

async fn list_open_ports(public: SocketAddr, ports: &[u16]) -> Result<Vec<String>, NotClosed> {
    connect(public).await.map_err(|error| NotClosed::Unreachable(public.to_string(), error))?;
    let attempts = join_all(ports.iter().map(|port| connect(SocketAddr::new(public.ip(), *port)))).await;
    Ok(attempts.into_iter().flatten().map(|address| address.to_string()).collect())
}

/// Returns the address if it accepts a connection.
async fn connect(address: SocketAddr) -> io::Result<SocketAddr> {
    tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await??;
    Ok(address)
}

#[cfg(test)]
mod tests {
    use flamelake_runtime::clock::SystemClock;
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn a_port_counts_as_closed_only_beside_a_reachable_one() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        // A socket that does not listen keeps its port from other tests.
        let reserved = TcpSocket::new_v4().unwrap();
        reserved.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let (open, closed) = (listener.local_addr().unwrap(), reserved.local_addr().unwrap());
        let run = async |public: SocketAddr, ports: &[u16]| {
            let outcome = check(&format!("http://{public}"), ports, Duration::ZERO, &SystemClock::shared()).await;
            outcome.map_err(|error| error.to_string())
        };
        assert_eq!(run(open, &[closed.port()]).await, Ok(1));
        let error = run(open, &[closed.port(), open.port()]).await.unwrap_err();
        assert!(error.contains(&format!("such as {open}. ")) && error.contains("enableNetworkPolicy"), "{error}");
        let error = run(closed, &[closed.port()]).await.unwrap_err();
        assert!(error.contains("not reachable either"), "{error}");
    }
}
