//! The message that the server prints when it is ready.

use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use flamelake_readings::shell::quote_for_shell;
use flamelake_telemetry::BuildInfo;
use tracing::{info, warn};

use crate::build_kind::{BUILD_KIND, describe_slower_build};
use crate::config::ServerSettings;
use crate::ports::ListenAddresses;

const HOW_TO_OPEN: &str = "to admit other machines, set --server.http-listen-address=:: and --auth.tokens-file";

/// Prints who can reach the server, and where to view and to push profiles. It warns if the port is unprotected. With JSON logs, it only logs.
pub(crate) fn print_banner(settings: &ServerSettings, listening: &ListenAddresses, took: Duration) {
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
        if is_closed(listening.public, required_credential(settings)) {
            info!("only programs on this machine can connect; {HOW_TO_OPEN}");
        }
        return;
    }
    let access = describe_access(listening.public, required_credential(settings));
    let how_to_open = explain_how_to_open(listening.public, required_credential(settings));
    let program = program_name();
    let text = format!(
        "Flamelake {} is ready on {url} ({} ms)\n\
         \x20 access: {access}\n{how_to_open}\
         \x20 web UI: open {url} in a browser\n\
         \x20 send:   {program} scrape http://localhost:6060 --url {url}\n\
         \x20         {program} push cpu.pb.gz --label service_name=my-app --url {url}\n\
         \x20         any Pyroscope SDK or agent to {url}\n\
         \x20 query:  {program} top --url {url}\n\
         \x20         Grafana, data source Grafana Pyroscope, URL {url}\n\
         \x20 ports:  {ports}\n\
         \x20 data:   {}\n\
         \x20 state:  {url}/ready {url}/metrics{config}\n{}",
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

/// Returns the command by which this program was started, as a word for a shell. After `make run`, plain `flamelake` is not on the `PATH`.
fn program_name() -> String {
    let name = std::env::args_os().next().and_then(|name| name.into_string().ok());
    quote_for_shell(name.as_deref().unwrap_or("flamelake"))
}

/// Returns what a client of the public port must present, if anything.
fn required_credential(settings: &ServerSettings) -> Option<&'static str> {
    match (!settings.auth_tokens_file.is_empty(), settings.http_tls.client_auth == "require") {
        (true, true) => Some("a client certificate and a token"),
        (true, false) => Some("a token"),
        (false, true) => Some("a client certificate"),
        (false, false) => None,
    }
}

/// Says who can reach the public port at `address`, and what they need there.
fn describe_access(address: SocketAddr, credential: Option<&str>) -> String {
    let clients = match address.ip().to_canonical() {
        ip if ip.is_loopback() => "only programs on this machine".to_owned(),
        ip if ip.is_unspecified() => "anyone who reaches this machine on any of its interfaces".to_owned(),
        ip => format!("anyone who reaches {ip}"),
    };
    match credential {
        Some(credential) => format!("{clients} can connect; pushes and queries require {credential}"),
        None => format!("{clients} can push and query, without a token"),
    }
}

/// Whether the port is on loopback and without authentication, as it is by default.
fn is_closed(address: SocketAddr, credential: Option<&str>) -> bool {
    credential.is_none() && address.ip().to_canonical().is_loopback()
}

/// Returns a line of the greeting, or nothing if the operator has already opened or protected the port.
fn explain_how_to_open(address: SocketAddr, credential: Option<&str>) -> String {
    if is_closed(address, credential) { format!("          {HOW_TO_OPEN}\n") } else { String::new() }
}

/// Returns the address at which a user on this machine reaches the port.
fn reachable(address: SocketAddr) -> SocketAddr {
    if address.ip().is_unspecified() { ([127, 0, 0, 1], address.port()).into() } else { address }
}

/// Warns if every client on the network can push and query, as in the image and the chart without tokens.
fn warn_if_open(settings: &ServerSettings, address: SocketAddr) {
    if required_credential(settings).is_none() && !address.ip().to_canonical().is_loopback() {
        warn!(
            %address,
            "the public port is open to the network and requires no tokens: every client that reaches it can push and query. Set auth.tokens-file, or \
             server.http-listen-address=127.0.0.1 (docs/security.md)"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_greeting_says_who_can_reach_the_server() {
        let describe = |address: &str, credential| describe_access(address.parse().unwrap(), credential);
        for address in ["0.0.0.0:4040", "[::]:4040"] {
            let open = "anyone who reaches this machine on any of its interfaces can push and query, without a token";
            assert_eq!(describe(address, None), open);
        }
        for address in ["127.0.0.1:4040", "[::1]:4040", "[::ffff:127.0.0.1]:4040"] {
            assert_eq!(describe(address, None), "only programs on this machine can push and query, without a token");
        }
        let guarded = "anyone who reaches 192.0.2.7 can connect; pushes and queries require a token";
        assert_eq!(describe("192.0.2.7:4040", Some("a token")), guarded);
    }
}
