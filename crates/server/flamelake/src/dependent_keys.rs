//! Refuses a key that would have no effect, because the key that it depends on is not set.
//!
//! A key counts if its value differs from the default. It is accepted if it is in the file and a flag overrides the key that it depends
//! on, because that is deliberate. Keys of other roles are accepted too, so that all processes can share one file.

use anyhow::bail;
use flamelake_config::{ByteSize, ConfigSection as _, ConfiguredValues, parse_duration};
use flamelake_ring::ClusterRole;

use crate::config::ServerSettings;
use crate::target::Roles;

/// Keys that have an effect only with a certain value of another key.
struct Dependency {
    /// The beginnings of the dependent keys.
    keys: &'static [&'static str],
    /// The key that they depend on.
    on: &'static str,
    needs: Needs,
}

#[derive(Clone, Copy)]
enum Needs {
    /// Any value other than the default.
    Set,
    /// The default.
    Unset,
    Value(&'static str),
    OtherThan(&'static str),
    /// `true`, or an explicit `false`, which switches a configured feature off.
    Decided,
}

const fn depend(keys: &'static [&'static str], on: &'static str, needs: Needs) -> Dependency {
    Dependency { keys, on, needs }
}

const STORAGE: &[Dependency] = &[
    depend(&["storage.s3."], "storage.backend", Needs::Value("s3")),
    depend(&["storage.gcs."], "storage.backend", Needs::Value("gcs")),
    depend(&["storage.azure."], "storage.backend", Needs::Value("azure")),
    depend(&["storage.filesystem.reserve-bytes"], "storage.backend", Needs::Value("filesystem")),
    // A folder is accepted beside a bucket, because the systemd unit always passes one.
    depend(&["storage.filesystem.dir"], "storage.backend", Needs::OtherThan("in-memory")),
    depend(&["storage.hedge-after"], "storage.backend", Needs::OtherThan("filesystem")),
    depend(&["storage.s3.secret-access-key"], "storage.s3.access-key-id", Needs::Set),
    depend(&["storage.s3.sse.kms-key-id"], "storage.s3.sse.type", Needs::Value("SSE-KMS")),
];

const ALL_ROLES: &[Dependency] = &[
    depend(&["ring.etcd.", "rpc.tls-", "server.grpc-tls-"], "ring.etcd.endpoints", Needs::Set),
    depend(&["ring.instance-addr", "ring.instance-port"], "ring.etcd.endpoints", Needs::Set),
    depend(&["server.admin-listen-address", "server.admin-tls-"], "server.admin-listen-port", Needs::Set),
    depend(&["auth.open-admin"], "auth.tokens-file", Needs::Unset),
    depend(&["auth.oidc."], "auth.oidc.issuer-url", Needs::Set),
    depend(
        &["distributor.tenant-from-label", "distributor.tenant-prefix", "distributor.max-tenants-from-label"],
        "auth.multitenancy-enabled",
        Needs::Value("true"),
    ),
    depend(&["tracing.sampling-ratio"], "tracing.otlp-endpoint", Needs::Set),
    depend(&["self-profiling."], "self-profiling.push-url", Needs::Set),
    depend(&["symbolizer.debuginfod-"], "symbolizer.debuginfod-urls", Needs::Set),
];

/// The folder is often a flag of the store-gateways alone.
const STORE_GATEWAYS: &[Dependency] =
    &[depend(&["store-gateway.local-cache-"], "store-gateway.local-cache-dir", Needs::Set)];

/// Other roles may lack the variables and secrets that complete these keys.
const QUERIERS: &[Dependency] = &[
    depend(&["vcs.github."], "vcs.github.client-id", Needs::Set),
    depend(&["recording-rules."], "tenant-settings.recording-rules.enabled", Needs::Decided),
    depend(
        &["query-frontend.async-result-bytes-max", "query-frontend.max-async-query-concurrency"],
        "query-frontend.async-queries-enabled",
        Needs::Decided,
    ),
    depend(&["findings.webhook-format"], "findings.webhook-url", Needs::Set),
    depend(&["findings.prometheus-", "findings.requests-query"], "findings.prometheus-url", Needs::Set),
];

/// Checks the keys of a server.
pub(crate) fn check(settings: &ServerSettings, values: &ConfiguredValues) -> anyhow::Result<()> {
    let roles = Roles::parse(&settings.target, settings.has_peers())?;
    let of_role = |role, dependencies| if roles.has(role) { dependencies } else { &[][..] };
    let all = [
        STORAGE,
        ALL_ROLES,
        of_role(ClusterRole::StoreGateway, STORE_GATEWAYS),
        of_role(ClusterRole::Querier, QUERIERS),
    ];
    all.into_iter().try_for_each(|dependencies| refuse_idle_keys(dependencies, settings, values))
}

/// Checks the keys of a command that opens the storage without a server.
pub(crate) fn check_storage(settings: &ServerSettings, values: &ConfiguredValues) -> anyhow::Result<()> {
    refuse_idle_keys(STORAGE, settings, values)
}

fn refuse_idle_keys(
    dependencies: &[Dependency],
    settings: &ServerSettings,
    values: &ConfiguredValues,
) -> anyhow::Result<()> {
    let all: Vec<_> = ServerSettings::keys().into_iter().zip(settings.texts()).collect();
    for Dependency { keys, on, needs } in dependencies {
        let (switch, text) = all.iter().find(|(spec, _)| spec.key == *on).expect("a test checks that the key exists");
        let step = match *needs {
            Needs::Set if *text == switch.default => format!("set {on}"),
            Needs::Unset if *text != switch.default => format!("remove {on}"),
            Needs::Value(value) if !text.eq_ignore_ascii_case(value) => format!("set {on}={value}"),
            Needs::OtherThan(value) if text.eq_ignore_ascii_case(value) => {
                format!("set {on} to another value than {value}")
            }
            Needs::Decided if !values.is_explicitly_set(on) => format!("set {on}=true"),
            _ => continue,
        };
        let changed = all.iter().filter(|(spec, text)| values.is_explicitly_set(spec.key) && *text != spec.default);
        // A key that switches something off has its effect anyway.
        let changed = changed.filter(|(spec, text)| !(spec.doc.contains(" 0 = ") && is_zero(text)));
        let mut dependent =
            changed.map(|(spec, _)| spec.key).filter(|key| keys.iter().any(|start| key.starts_with(start)));
        if let Some(key) = dependent.find(|key| values.is_set_by_flag(key) || !values.is_set_by_flag(on)) {
            bail!("{key} in {} has no effect: {step}, or remove {key}", values.describe_key_origin(key));
        }
    }
    Ok(())
}

fn is_zero(text: &str) -> bool {
    parse_duration(text).is_some_and(|value| value.is_zero()) || ByteSize::parse(text).is_some_and(|size| size.0 == 0)
}

#[cfg(test)]
mod tests {
    use flamelake_config::{CommandLineFlags, EnvVariableSource};

    use super::*;

    fn refusal(yaml: &str, flags: &[&str]) -> Option<String> {
        let mut values = ConfiguredValues::new(ServerSettings::keys());
        values.add_yaml(yaml, "the file", &EnvVariableSource::Process).unwrap();
        let flags: Vec<_> = flags.iter().map(|flag| format!("--{flag}")).collect();
        values.add_flags(CommandLineFlags::parse(&flags, &ServerSettings::keys()).unwrap()).unwrap();
        check(&ServerSettings::load(&mut values).unwrap(), &values).err().map(|error| error.to_string())
    }

    #[test]
    fn every_key_of_the_tables_exists() {
        let known: Vec<_> = ServerSettings::keys().into_iter().map(|spec| spec.key).collect();
        for Dependency { keys, on, .. } in [STORAGE, ALL_ROLES, STORE_GATEWAYS, QUERIERS].into_iter().flatten() {
            assert!(known.contains(on), "{on}");
            assert!(keys.iter().all(|start| known.iter().any(|key| key.starts_with(start))), "{keys:?}");
        }
    }

    #[test]
    fn a_key_without_effect_is_refused_with_the_step() {
        assert_eq!(
            refusal("storage.s3.bucket-name: b", &[]).unwrap(),
            "storage.s3.bucket-name in the file has no effect: set storage.backend=s3, or remove storage.s3.bucket-name"
        );
        for (flags, step) in [
            (&["storage.backend=s3", "storage.gcs.bucket-name=b"][..], "set storage.backend=gcs"),
            (&["storage.backend=in-memory", "storage.filesystem.dir=/data"], "another value than in-memory"),
            (&["ring.etcd.prefix=staging/"], "set ring.etcd.endpoints"),
            (&["auth.oidc.client-secret=hidden"], "set auth.oidc.issuer-url"),
            (&["auth.open-admin", "auth.tokens-file=tokens"], "remove auth.tokens-file"),
            (&["recording-rules.remote-write-url=http://a"], "set tenant-settings.recording-rules.enabled=true"),
        ] {
            let text = refusal("{}", flags).unwrap_or_default();
            assert!(text.contains(step) && !text.contains("hidden"), "{flags:?}: {text}");
        }
    }

    #[test]
    fn defaults_overrides_and_keys_of_other_roles_are_accepted() {
        for (yaml, flags) in [
            ("{storage.s3.bucket-name: '', ring.etcd.timeout: 5s}", &[][..]),
            ("{storage.backend: S3, storage.s3.bucket-name: b}", &["storage.filesystem.dir=/var/lib/flamelake"]),
            ("{storage.backend: s3, storage.s3.bucket-name: b}", &["storage.backend=filesystem"]),
            ("{tenant-settings.recording-rules.enabled: false, recording-rules.interval: 5s}", &[]),
            ("{ring.etcd.endpoints: etcd, findings.webhook-format: slack}", &["target=ingester"]),
        ] {
            assert_eq!(refusal(yaml, flags), None, "{yaml}");
        }
    }
}
