//! The message that the server prints when it is ready.

use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use flamelake_telemetry::BuildInfo;
use tracing::{info, warn};

use crate::build_kind::{BUILD_KIND, describe_slower_build};
use crate::config::ServerSettings;
use crate::ports::ListenAddresses;

/// Prints where to view and where to push profiles, and warns if the port is unprotected. With JSON logs, it only logs.
pub(crate) fn greet(settings: &ServerSettings, listening: &ListenAddresses, took: Duration) {
    warn_if_open(settings, listening.public);
    let scheme = if listening.has_tls { "https" } else { "http" };
    let url = format!("{scheme}://{}", reachable(listening.public));
    // If there is an admin port, `/config` is served only there.
    let config = if settings.admin_listen_port == 0 { format!(" {url}/config") } else { String::new() };
    let ports = &listening.ports;
    info!(version = %BuildInfo::current(), build = BUILD_KIND, url, ports, milliseconds = took.as_millis() as u64, "ready");
    // With JSON logs, do not print the plain-text greeting. Container runtimes merge standard output and standard error, so the text would
    // reach a log collector that expects JSON.
    if settings.telemetry.has_json_logs() {
        return;
    }
    let text = format!(
        "Flamelake {} is ready on {url} ({} ms)\n  web UI: open {url} in a browser\n  send:   flamelake scrape http://localhost:6060 --url \
         {url}\n          flamelake push cpu.pb.gz --label service_name=my-app --url {url}\n          any Pyroscope SDK or agent to \
         {url}\n  query:  flamelake top --url {url}\n          Grafana, data source Grafana Pyroscope, URL {url}\n\
         \x20 ports:  {ports}\n  data:   {}\n  state:  {url}/ready {url}/metrics{config}\n{}",
        BuildInfo::current(),
        took.as_millis(),
        match settings.storage.backend.as_str() {
            "filesystem" => settings.storage.filesystem.dir.as_str(),
            other => other,
        },
        describe_slower_build(),
    );
    // Ignore errors, because a closed standard output must not stop the server.
    let _ = std::io::stdout().write_all(text.as_bytes());
}

/// Returns the address at which a user on this machine reaches the port.
fn reachable(address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() { ([127, 0, 0, 1], address.port()).into() } else { address }
}

/// Warns if every client on the network can push and query. That is the usual default for this kind of server, but operators should learn
/// of it early.
fn warn_if_open(settings: &ServerSettings, address: SocketAddr) {
    let asks = !settings.auth_tokens_file.is_empty() || settings.http_tls.client_auth == "require";
    if !asks && !address.ip().to_canonical().is_loopback() {
        warn!(
            %address,
            "the public port is open to the network and requires no tokens: every client that reaches it can push and query. Set auth.tokens-file, or \
             server.http-listen-address=127.0.0.1 (docs/security.md)"
        );
    }
}
