//! Tests the binary from the outside: its help, its configuration, its errors, and the generated page of all keys.

use std::path::PathBuf;
use std::process::{Command, Output};

fn flamelake(arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_flamelake")).args(arguments).output().expect("the binary is built with its tests")
}

fn stdout(arguments: &[&str]) -> String {
    let output = flamelake(arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn stderr(arguments: &[&str]) -> String {
    let output = flamelake(arguments);
    assert_eq!(output.status.code(), Some(1), "{arguments:?}");
    String::from_utf8(output.stderr).unwrap()
}

const FIRST_KEYS: &str = "storage.filesystem.dir limits.retention_period memory.limit server.http-listen-address server.http-listen-port \
    server.admin-listen-port storage.backend storage.s3.bucket-name storage.s3.endpoint storage.s3.region target ring.etcd.endpoints \
    auth.multitenancy-enabled auth.tokens-file limits.ingestion_rate_mb limits.reject_older_than findings.webhook-url \
    findings.link-url limits.price_per_core_hour log.level";
const OTHER_NAMES_HEAD: &str = "\
## Other names of limits

Each limit has a second name, which works too. `--help-all` and some messages of the server use it.

| Other name | Limit |
|---|---|
";
const PAGE_HEAD: &str = "\
# Configuration

This page is generated from the help texts of the keys. `make docs` updates it.

Write keys into a YAML file (`--config.file=flamelake.yaml`), or set them as flags. Flags take precedence. As a flag, a key has one or two dashes
(`-server.http-listen-port=4040`). In YAML, dots are levels, and `-` and `_` are the same:

```yaml
server:
  http_listen_port: 4040
storage:
  filesystem:
    dir: ${DATA_DIR:/var/lib/flamelake}
limits:
  retention_period: 30d
```

- `${VAR}` and `${VAR:default}` are replaced by environment variables. A variable that is not set and has no default is an error. Write `$${` for a plain `${`.
- Durations are written as `1h30m`, `7d` or `500ms`, and sizes as `64MiB` (1024) or `64MB` (1000). Lists are separated by commas, or are YAML lists.
- Unknown keys are errors, and so are keys that have no effect without another one, such as a bucket's name without `storage.backend`. `--config.check` checks the configuration.
- `--config.show` prints the result without secrets. `/config?mode=diff` of a running server shows what differs from the defaults.

";

/// Reads the folder at run time, because several checkouts may share one build folder.
fn package_dir() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| ".".into(), PathBuf::from)
}

/// Shows each limit by its name under `limits:`, as the guides do. A table at the end leads from its other name to it.
fn show_one_name_per_limit(keys: &str) -> String {
    let (mut page, mut other_names) = (keys.to_owned(), Vec::new());
    for row in keys.lines() {
        let Some((_, rest)) = row.split_once(" Also `limits.") else { continue };
        let key = row.split('`').nth(1).expect("a row begins with its key");
        let shown = format!("limits.{}", rest.split('`').next().unwrap_or_default());
        page = page.replace(&format!(" Also `{shown}`."), "").replace(&format!("`{key}`"), &format!("`{shown}`"));
        other_names.push(format!("| `{key}` | [`{shown}`](#{shown}) |"));
    }
    format!("{}\n\n{OTHER_NAMES_HEAD}{}", page.trim_end(), other_names.join("\n"))
}

/// Gives the row of a key an anchor, which is the key itself.
fn add_anchor(line: &str) -> String {
    match line.strip_prefix("| `").and_then(|rest| rest.split_once("` | ")) {
        Some((key, rest)) if !rest.starts_with('[') => format!("| <a id=\"{key}\"></a>`{key}` | {rest}"),
        _ => line.to_owned(),
    }
}

#[test]
fn the_page_of_keys_is_up_to_date() {
    let page = package_dir().join("../../../docs/configuration.md");
    let all = show_one_name_per_limit(&stdout(&["--config.docs"]));
    let row = |key: &str| all.lines().find(|line| line.starts_with(&format!("| `{key}` |"))).expect(key);
    let first = FIRST_KEYS.split_whitespace().map(row).collect::<Vec<_>>().join("\n");
    let anchored = all.lines().map(add_anchor).collect::<Vec<_>>().join("\n");
    let expected = format!(
        "{PAGE_HEAD}## The first twenty keys\n\n| Key | Type | Default | Meaning |\n|---|---|---|---|\n{first}\n\n{anchored}\n"
    );
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::create_dir_all(page.parent().unwrap()).unwrap();
        std::fs::write(&page, &expected).unwrap();
    }
    let written = std::fs::read_to_string(&page).unwrap_or_default();
    assert!(
        written == expected,
        "docs/configuration.md is out of date; run this test with UPDATE_GOLDEN=1 to regenerate it"
    );
}

#[test]
fn help_lists_every_key() {
    let help = stdout(&["--help-all"]);
    for key in
        ["--target", "--server.http-listen-port", "--storage.filesystem.dir", "--retention-period", "--log.level"]
    {
        assert!(
            help.lines().any(|line| line.trim_start().starts_with(&format!("{key} "))),
            "{key} is missing in\n{help}"
        );
    }
    let short = stdout(&["--help"]);
    assert!(help.starts_with(&short) && short.contains("docs/quick-start.md"), "{short}");
    assert_eq!(stdout(&["-h"]), short);
    assert_eq!(stdout(&["help"]), short);
    assert!(stdout(&["query", "--help"]).contains("flamegraph"));
}

#[test]
fn the_version_names_the_build_that_its_folder_holds() {
    let folder = std::path::Path::new(env!("CARGO_BIN_EXE_flamelake")).parent().unwrap();
    let kind = match folder.file_name().unwrap().to_str().unwrap() {
        "release" => "optimised",
        "local" => "local",
        _ => "unoptimised",
    };
    let version = stdout(&["--version"]);
    assert!(version.starts_with(concat!("flamelake ", env!("CARGO_PKG_VERSION"), " ")), "{version}");
    assert!(version.ends_with(&format!(" {kind} build\n")), "{version}");
}

#[test]
fn the_program_prints_the_licences_of_the_software_in_it() {
    let licenses = stdout(&["--licenses"]);
    // A crate, a C library inside a crate, and a package of the web UI.
    for holder in ["Tokio Contributors", "Jason Evans", "Leon Sorokin"] {
        assert!(licenses.contains(holder), "the copyright notice of {holder} is missing");
    }
}

#[test]
fn every_admin_command_has_help() {
    let all = stdout(&["admin", "--help"]);
    assert!(all.contains("  blocks list TENANT ") && all.contains("  log inspect "), "{all}");
    assert_eq!(stdout(&["help", "admin"]), all);
    let backup = stdout(&["admin", "backup", "--help"]);
    assert!(backup.contains("  --keep DURATION ") && !all.contains("--keep"), "{backup}");
    assert!(all.lines().chain(backup.lines()).all(|line| line.chars().count() <= 100), "{all}{backup}");
    let one = stdout(&["admin", "blocks", "verify", "--help"]);
    assert!(one.contains("  blocks verify TENANT [BLOCK]") && !one.contains("log inspect"), "{one}");
    assert!(stdout(&["admin", "delete", "create", "--help"]).contains("--until"));
}

/// These are the flags that the golden scenarios and existing manifests use.
#[test]
fn flags_of_manifests_are_taken() {
    stdout(&[
        "--config.check",
        "-target=all",
        "-auth.multitenancy-enabled=true",
        "-validation.reject-older-than=0",
        "-validation.reject-newer-than=0",
        "-querier.max-query-lookback=0",
        "-querier.max-query-length=0",
        "-retention-period=0",
        "-distributor.ingestion-rate-limit-mb=1000",
        "-distributor.ingestion-burst-size-mb=2000",
        "-log.format=json",
        "-config.expand-env=true",
    ]);
}

#[test]
fn the_resolved_configuration_can_be_given_again() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("flamelake.yaml");
    let shown = stdout(&["--config.show", "--server.http-listen-port=1234", "--validation.max-profile-size-bytes=7"]);
    assert!(shown.contains("http-listen-port: 1234"), "{shown}");
    std::fs::write(&file, &shown).unwrap();
    let again = stdout(&["--config.show", &format!("--config.file={}", file.display())]);
    assert_eq!(again, shown);
}

#[test]
fn errors_name_the_right_key() {
    let text = stderr(&["--server.http-listen-prot=1"]);
    assert!(text.contains("did you mean server.http-listen-port?"), "{text}");
    let text = stderr(&["--config.check", "--retention-period=5"]);
    assert!(text.contains("retention-period") && text.contains("1h30m"), "{text}");
    let text = stderr(&["--config.file=no/such/file.yaml"]);
    assert!(text.contains("no/such/file.yaml"), "{text}");
    let text = stderr(&["--config.check", "--runtime-config.file=no/such/limits.yaml"]);
    assert!(text.contains("no/such/limits.yaml"), "{text}");
    let text = stderr(&["--config.check", "--target=ingester"]);
    assert!(text.contains("set ring.etcd.endpoints"), "{text}");
    let text = stderr(&["--config.check=flamelake.yaml"]);
    assert!(text.contains("--config.file=flamelake.yaml --config.check"), "{text}");
    let text = stderr(&["--config.check", "--storage.filesystem.dir=~/data"]);
    assert!(text.contains("write the whole path"), "{text}");
    let text = stderr(&["--target=ingester"]);
    assert!(text.contains("set ring.etcd.endpoints"), "{text}");
}

#[test]
fn keys_of_pyroscope_get_their_counterpart_and_only_typos_get_a_guess() {
    const NO_GUESS: &str = "see --help-all for the keys that exist";
    let cases = [
        ("limits.compactor_blocks_retention_period", "use limits.retention_period instead"),
        ("pyroscopedb.data_path", "use storage.filesystem.dir instead"),
        ("server.log_level", "use log.level instead"),
        ("compaction_worker.metrics_exporter.remote_write_address", "use recording_rules.remote_write_url instead"),
        ("compaction_worker.metrics_exporter.enabled", "use tenant_settings.recording_rules.enabled instead"),
        ("compaction_worker.metrics_exporter.rules_source.client_address", "it is not supported: queriers evaluate"),
        ("frontend_worker.grpc_client_config.tls_enabled", "use rpc.tls_enabled instead"),
        ("frontend.grpc_client_config.max_recv_msg_size", "it is not needed"),
        ("distributor.ring.instance_addr", "use ring.instance_addr instead"),
        ("analytics.reporting_enabled", "it is not needed, so remove it: Flamelake never sends usage reports"),
        ("tracing.enabled", "it is not needed"),
        ("memberlist.join_members", "it is not needed"),
        ("limits.max_local_series_per_tenant", "it is not needed"),
        ("limits.max_query_parallelism", "it is not needed"),
        ("pyroscopedb.min_free_disk_gb", "it is not supported: a full disk"),
        ("storage.s3.http.insecure_skip_verify", "it is not supported: certificates are always checked"),
        ("storage.cos.endpoint", "it is not supported"),
        ("limits.retension_period", "did you mean limits.retention_period?"),
        ("storage.s3.secret_access_key_fil", "did you mean storage.s3.secret_access_key_file?"),
        ("server_http_listen_port", "did you mean server.http_listen_port?"),
        ("s3.bucket_name", "did you mean storage.s3.bucket_name?"),
        ("server.storage.backend", "did you mean storage.backend?"),
        ("bucket_name", NO_GUESS),
        ("auth_enabled", NO_GUESS),
        ("ruler.retention_period", NO_GUESS),
        ("limits.blocks_retention_period", NO_GUESS),
    ];
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, cases.map(|(key, _)| format!("{key}: x\n")).concat()).unwrap();
    let path = file.path().display();
    let text = stderr(&["--config.check", &format!("--config.file={path}")]);
    for (key, advice) in cases {
        assert!(text.contains(&format!("unknown key {key} in {path}; {advice}")), "{key}: {text}");
    }
}

#[test]
fn the_table_of_pyroscope_names_only_keys_that_exist() {
    let table = std::fs::read_to_string(package_dir().join("../../foundation/config/src/pyroscope.rs")).unwrap();
    let keys: Vec<_> = table.split("Key(\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
    let page = stdout(&["--config.docs"]).replace('_', "-");
    assert!(keys.len() > 20, "{keys:?}");
    for key in keys {
        assert!(page.contains(&format!("| `{key}` |")) || page.contains(&format!("Also `{key}`")), "{key}");
    }
}

#[test]
fn settings_that_cannot_work_are_refused_and_doubtful_ones_warned_of() {
    for (flag, expected) in [
        ("--storage.backend=s3", "storage.s3.bucket-name"),
        ("--storage.backend=azure", "storage.azure.container-name"),
        ("--storage.s3.bucket-name=profiles", "set storage.backend=s3"),
        ("--auth.tokens-file=flk_secret", "the file that auth.tokens-file in flag --auth.tokens-file names"),
        ("--storage.backend=disk", "use filesystem, s3"),
        ("--storage.filesystem.dir=Cargo.toml/data", "is a file"),
        ("--memory.limit=512", "for example 512MiB"),
        ("--ingester.head-bytes-max=2048", "for example 2048MiB"),
        ("--compactor.cleanup-interval=0", "above 0"),
        ("--log.url=/var/log/flamelake", "file://<folder>"),
        ("--log.format=xml", "logfmt or json"),
        ("--server.http-listen-address=0.0.0.0:4040", "without a port"),
        ("--vcs.github.client-id=a", "vcs.github.client-secret"),
        ("--tenant-settings.recording-rules.enabled", "remote-write-url"),
        ("--log.arbiter=etcd", "ring.etcd.endpoints"),
        ("--ring.instance-id=a/b", "ring.instance-id"),
    ] {
        let text = stderr(&["--config.check", flag]);
        assert!(text.contains(expected), "{flag}: {text}");
    }
    assert!(stdout(&["--config.check", "--retention-period=6m"]).contains("`m` means minutes"));
    assert_eq!(stdout(&["--config.check", "--retention-period=1h"]), "the configuration is valid\n");
}
