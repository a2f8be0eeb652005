//! Refuses settings that cannot work, and warns about those that are probably a mistake. Startup and `--config.check` run the same checks.
//!
//! The checks read the files that the settings name, but send no requests and create nothing.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{bail, ensure};
use flamelake_auth::TokensFile;
use flamelake_catalog::CATALOG_FORMAT_MAX;
use flamelake_config::{
    ByteSize, ConfigSection as _, ConfiguredValues, Limits, NumberSpellings, SHORTEST_PLAUSIBLE_RETENTION_PERIOD,
    format_duration, parse_duration,
};
use flamelake_findings::FindingsService;
use flamelake_object_storage::Bucket;
use flamelake_recording_rules::RecordingRules;
use flamelake_ring::{ClusterRole, EtcdUniqueNameRegistry};
use flamelake_rpc::{AllowedHosts, PathPrefix, TenancyMode};
use flamelake_runtime::clock::SystemClock;
use flamelake_vcs::{SourceCodeService, SourceCodeServiceDeps};
use prometheus::Registry;

use crate::config::ServerSettings;
use crate::target::Roles;
use crate::tls::Tls;
use crate::{arbiter, membership, retention_size};

/// Keys that cannot be 0, because every request would fail or a loop would never pause.
const ABOVE_ZERO: [&str; 32] = [
    "server.request-bodies-bytes-max",
    "server.http-idle-timeout",
    "server.http-body-idle-timeout",
    "auth.oidc.session-lifetime",
    "storage.request-timeout",
    "ingester.tenants-max",
    "log.queue-bytes",
    "log.queue-entries",
    "log.bytes-max",
    "log.tombstone-keep",
    "rpc.connect-timeout",
    "rpc.message-bytes-max",
    "rpc.append-timeout",
    "rpc.query-timeout",
    "ring.lease-ttl",
    "ring.etcd.timeout",
    "store-gateway.blocks-per-query-max",
    "symbolizer.debuginfod-timeout",
    "symbolizer.upload-timeout",
    "querier.promql-samples-max",
    "vcs.github.timeout",
    "recording-rules.remote-write-timeout",
    "recording-rules.interval",
    "findings.interval",
    "compactor.cleanup-interval",
    "compactor.compaction-interval",
    "compactor.first-window",
    "compactor.second-window",
    "compactor.memory-bytes-max",
    "compactor.block-services-max",
    "compactor.deletes-pending-max",
    "self-profiling.push-interval",
];

/// The minimum values of size settings. Below them, a server cannot accept an ordinary profile. A smaller value usually means that the
/// operator forgot the unit, such as `MiB`.
const SIZES_MIN: [(&str, ByteSize); 9] = [
    ("memory.limit", ByteSize(32 << 20)),
    ("server.request-bodies-bytes-max", ByteSize(16 << 10)),
    ("distributor.inflight-bytes-max", ByteSize(16 << 10)),
    ("ingester.head-bytes-max", ByteSize(16 << 10)),
    ("log.queue-bytes", ByteSize(16 << 10)),
    ("log.bytes-max", ByteSize(16 << 10)),
    ("rpc.message-bytes-max", ByteSize(16 << 10)),
    ("compactor.memory-bytes-max", ByteSize(16 << 10)),
    ("compactor.retention-size", ByteSize(4 << 20)),
];

/// Returns the warnings, or the first reason why the settings cannot work. Requires a Tokio runtime, because it builds clients.
pub(crate) fn check_settings(settings: &ServerSettings, values: &ConfiguredValues) -> anyhow::Result<Vec<String>> {
    Roles::parse(&settings.target, settings.has_peers())?;
    crate::dependent_keys::check(settings, values)?;
    flamelake_telemetry::check_config(&settings.telemetry)?;
    let mut warnings = check_values(settings, values)?;
    let format = settings.catalog.format_max;
    anyhow::ensure!(
        (1..=CATALOG_FORMAT_MAX).contains(&format),
        "catalog.format-max is {format}: set it to a number from 1 to {CATALOG_FORMAT_MAX}"
    );
    check_folder(settings)?;
    check_storage(settings, values)?;
    warnings.extend(retention_size::check(settings, values)?);
    membership::check(settings)?;
    if settings.peers.allow_insecure {
        warnings.push(
            "rpc.allow-insecure is no longer needed, because members authenticate each other: remove it".to_owned(),
        );
    }
    check_clients(settings)?;
    settings.sign_on.validate(!settings.auth_tokens_file.is_empty())?;
    Tls::open(settings)?;
    AllowedHosts::parse(&settings.allowed_hosts).map_err(anyhow::Error::msg)?;
    PathPrefix::parse(&settings.http_tls.path_prefix).map_err(anyhow::Error::msg)?;
    if !settings.auth_tokens_file.is_empty() {
        warnings.extend(TokensFile::open(Path::new(&settings.auth_tokens_file))?.list_warnings());
    }
    let limits = crate::tenant_keys::open_limits(settings)?;
    warnings.extend(warn_of_retention("retention-period", limits.defaults()));
    warnings.extend(limits.list_warnings());
    let lines = limits.list_overrides_and_patterns();
    for (tenant, own) in &lines {
        if own.retention_period != limits.defaults().retention_period {
            warnings.extend(warn_of_retention(&format!("retention_period of tenant {tenant}"), own));
        }
    }
    // Only queriers have the files of the receivers.
    if Roles::parse(&settings.target, settings.has_peers())?.has(ClusterRole::Querier) {
        let of_defaults = FindingsService::list_receiver_mistakes(limits.defaults());
        for (tenant, own) in &lines {
            let mistakes =
                FindingsService::list_receiver_mistakes(own).into_iter().filter(|it| !of_defaults.contains(it));
            warnings.extend(mistakes.map(|mistake| format!("in tenant {tenant}, {mistake}")));
        }
        warnings.extend(of_defaults);
    }
    let mut all = lines.iter().map(|(_, own)| &**own).chain([limits.defaults()]);
    if settings.tenancy() == TenancyMode::Single && all.any(|own| !own.tenant_from_label.is_empty()) {
        warnings
            .push("tenant_from_label has no effect without multi-tenancy: set auth.multitenancy-enabled".to_owned());
    }
    Ok(warnings)
}

/// Builds the clients of other services, which validates their keys and reads their certificates.
fn check_clients(settings: &ServerSettings) -> anyhow::Result<()> {
    let clock = SystemClock::shared();
    if settings.has_peers() {
        EtcdUniqueNameRegistry::new(&settings.ring, Arc::clone(&clock))?;
    }
    // Check the clients for source code, findings and recording rules only in a querier. The Helm chart gives all roles the same
    // configuration file, but gives these clients' secrets only to queriers.
    if Roles::parse(&settings.target, settings.has_peers())?.has(ClusterRole::Querier) {
        SourceCodeService::new(&settings.vcs, SourceCodeServiceDeps { clock, registry: Registry::new() })?;
        FindingsService::validate_config(&settings.findings)?;
        if settings.recording_rules.enabled {
            RecordingRules::validate_config(&settings.recording_rules)?;
        }
    }
    Ok(())
}

fn check_values(settings: &ServerSettings, values: &ConfiguredValues) -> anyhow::Result<Vec<String>> {
    let mut warnings = Vec::new();
    for (spec, text) in ServerSettings::keys().iter().zip(settings.texts()) {
        let key = spec.key;
        let origin = values.describe_key_origin(spec.key);
        if ABOVE_ZERO.contains(&key) && parse_duration(&text).is_some_and(|value| value.is_zero()) {
            bail!("{key} is 0 in {origin}, but must not be 0: set a value above 0, or leave the key out");
        }
        // Later errors name these files by their paths, where the secret itself may be written by mistake.
        if (key.ends_with("-key-path") || key == "auth.tokens-file")
            && !text.is_empty()
            && let Err(error) = std::fs::metadata(&text)
        {
            bail!("cannot read the file that {key} in {origin} names: {error}");
        }
        if spec.kind == "decimal" && text.starts_with('-') {
            warnings.push(format!("{key} is {text} in {origin}, and should not be negative"));
        }
        let is_host = text.parse::<IpAddr>().is_ok() || url::Host::parse(&text).is_ok();
        ensure!(
            !key.ends_with("-listen-address") || text.is_empty() || is_host,
            "{key} is {text:?} in {origin}: write a host name or an IP address, without a port"
        );
        let is_url = |text: &str| url::Url::parse(text).or_else(|_| url::Url::parse(&format!("http://{text}"))).is_ok();
        if (key.ends_with("url") || key.ends_with("-urls")) && !text.split_terminator(',').all(is_url) {
            warnings.push(format!("{key} in {origin} is not a URL"));
        }
        let size = ByteSize::parse(&text).filter(|size| spec.kind == "size" && size.0 > 0);
        let Some(size) = size else { continue };
        let found = format!("{key} is {} bytes in {origin}", size.0);
        let example = if size.0 < 1 << 16 { size.0 } else { 512 };
        let advice = format!("a size without a unit is in bytes, so write for example {example}MiB");
        match SIZES_MIN.iter().find(|(bounded, _)| *bounded == key) {
            Some((_, min)) if size < *min => bail!("size too small: {found}, but the minimum is {min}; {advice}"),
            _ if size.0 <= 1 << 10 => warnings.push(format!("{found}: {advice}")),
            _ => {}
        }
    }
    Ok(warnings)
}

fn warn_of_retention(name: &str, limits: &Limits) -> Option<String> {
    let retention = limits.retention_period;
    (!retention.is_zero() && retention < SHORTEST_PLAUSIBLE_RETENTION_PERIOD).then(|| {
        format!(
            "{name} is {}, which is less than an hour, and older profiles are deleted: `m` means minutes, so write months in days, such as 180d",
            format_duration(retention)
        )
    })
}

fn check_storage(settings: &ServerSettings, values: &ConfiguredValues) -> anyhow::Result<()> {
    // Refuse an unquoted folder name that YAML reads as a number, such as `1.10`. Earlier Flamelake releases stored the data in `1.1` in
    // that case. Using `1.10` now would silently switch an existing installation to an empty folder.
    for key in ["storage.prefix", "storage.filesystem.dir"] {
        if let Some(NumberSpellings { written, normalised: number }) = values.original_and_normalised_number_text(key) {
            bail!(
                "{key} in {} is an ambiguous folder name, because YAML reads {written} as the number {number}. \
                 If an earlier release already stored your data in the folder {number}, write \"{number}\" with the quotes. Otherwise write \"{written}\"",
                values.describe_key_origin(key)
            );
        }
    }
    Bucket::validate_config(&settings.storage)?;
    flamelake_journal::LogLocation::from_url(&settings.journal.url)?;
    arbiter::check(settings)
}

/// A shell does not expand `~` after `=`, so the server would create a folder with that name. If that folder already exists, it may hold
/// data and is accepted.
fn check_folder(settings: &ServerSettings) -> anyhow::Result<()> {
    let folder = std::path::Path::new(&settings.storage.filesystem.dir);
    let is_unexpanded = settings.storage.backend == "filesystem" && folder.starts_with("~") && !folder.exists();
    ensure!(!is_unexpanded, "storage.filesystem.dir begins with ~, which only a shell expands: write the whole path");
    Ok(())
}

#[cfg(test)]
mod tests {
    use flamelake_config::CommandLineFlags;

    use super::*;

    #[tokio::test]
    async fn every_key_whose_help_explains_0_accepts_it() {
        let explained = ServerSettings::keys().into_iter().filter(|spec| spec.doc.contains(" 0 = "));
        let keys: Vec<&str> = explained.map(|spec| spec.key).collect();
        assert!(keys.len() > 30, "{keys:?}");
        for key in keys {
            let mut values = ConfiguredValues::new(ServerSettings::keys());
            values
                .add_flags(CommandLineFlags::parse(&[format!("--{key}=0")], &ServerSettings::keys()).unwrap())
                .unwrap();
            let checked = check_settings(&ServerSettings::load(&mut values).unwrap(), &values);
            assert!(checked.as_ref().is_ok_and(Vec::is_empty), "{key}: {checked:?}");
        }
    }
}
