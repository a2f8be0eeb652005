//! Chooses the addresses of the ports that the operator has not set. A server without tokens is not reachable from other machines by
//! accident.

use std::net::IpAddr;

use flamelake_config::{ConfigError, ConfiguredValues, EnvVariableSource};

use crate::config::ServerSettings;

const LOOPBACK: &str = "localhost";

/// Sets the public port's address from `FLAMELAKE_LISTEN_ADDRESS`. Call it before the file and the flags are added, so that these win. The
/// image and the chart open the port in this way, because a flag would override the user's file.
pub(crate) fn add_from_environment(values: &mut ConfiguredValues) -> Result<(), ConfigError> {
    let environment = EnvVariableSource::Process;
    if environment.get("FLAMELAKE_LISTEN_ADDRESS").is_none_or(|address| address.is_empty()) {
        return Ok(());
    }
    let yaml = "server: {http-listen-address: '${FLAMELAKE_LISTEN_ADDRESS}'}";
    values.add_yaml(yaml, "the variable FLAMELAKE_LISTEN_ADDRESS", &environment)
}

/// Without tokens, puts the public port on loopback, and the admin port too if the public port is there.
pub(crate) fn derive(settings: &mut ServerSettings, values: &ConfiguredValues) {
    if !settings.auth_tokens_file.is_empty() {
        return;
    }
    if !values.is_explicitly_set("server.http-listen-address") {
        LOOPBACK.clone_into(&mut settings.http_listen_address);
    }
    let has_admin_port = settings.admin_listen_port != 0;
    if has_admin_port
        && !values.is_explicitly_set("server.admin-listen-address")
        && is_loopback(&settings.http_listen_address)
    {
        LOOPBACK.clone_into(&mut settings.admin_listen_address);
    }
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    host.eq_ignore_ascii_case(LOOPBACK) || address.is_ok_and(|address| address.to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use flamelake_config::{CommandLineFlags, ConfigSection as _};

    use super::*;

    #[test]
    fn without_tokens_a_port_is_open_only_if_the_operator_says_so() {
        for (flags, expected) in [
            ("", ["localhost", "localhost"]),
            ("--server.http-listen-address=127.0.0.1", ["127.0.0.1", "localhost"]),
            ("--server.http-listen-address=::", ["::", ""]),
            ("--server.http-listen-address=", ["", ""]),
            ("--server.admin-listen-address=::", ["localhost", "::"]),
            ("--auth.tokens-file=tokens", ["", ""]),
        ] {
            let words = flags.split_whitespace().chain(["--server.admin-listen-port=4041"]);
            let words: Vec<_> = words.map(str::to_owned).collect();
            let mut values = ConfiguredValues::new(ServerSettings::keys());
            values.add_flags(CommandLineFlags::parse(&words, &ServerSettings::keys()).unwrap()).unwrap();
            let mut settings = ServerSettings::load(&mut values).unwrap();
            derive(&mut settings, &values);
            assert_eq!([settings.http_listen_address, settings.admin_listen_address], expected, "{flags}");
        }
    }
}
