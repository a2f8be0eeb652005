//! The setup script for DuckDB: the paths of the blocks, the credentials for them, and the views of `docs/formats/tenant.sql`.

use std::fmt::Write as _;
use std::path::Path;

use anyhow::{Context as _, bail};
use flamelake_model::TenantId;
use flamelake_object_storage::{S3Config, StorageConfig};

/// The SQL that defines DuckDB's views of a tenant's blocks. It is the same file that the documentation publishes.
const VIEWS: &str = include_str!("../../../../../docs/formats/tenant.sql");

/// The live blocks of a tenant: those that its catalog currently lists.
pub(super) struct Blocks<'a> {
    pub(super) tenant: &'a TenantId,
    pub(super) ids: Vec<String>,
}

/// Whether the script contains the credentials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Secrets {
    /// The real credentials, for a script that only DuckDB reads.
    Included,
    /// Placeholders, for a script that is printed.
    Redacted,
}

/// Builds the script. Fails for storage backends that DuckDB cannot read directly.
pub(super) fn script(storage: &StorageConfig, blocks: &Blocks<'_>, secrets: Secrets) -> anyhow::Result<String> {
    let (access, root) = match storage.backend.as_str() {
        "filesystem" => (String::new(), folder(Path::new(&storage.filesystem.dir))?),
        "s3" => (s3(&storage.s3, secrets), format!("s3://{}", storage.s3.bucket_name)),
        "in-memory" => {
            bail!(
                "storage.backend is in-memory, so flamelake sql cannot read the server's data: use the filesystem or s3 backend"
            )
        }
        other => bail!(
            "storage.backend is {other}: flamelake sql supports only folders and S3. Copy tenants/{}/ to a folder with the tools of that \
             store, and use --storage.backend=filesystem --storage.filesystem.dir=FOLDER",
            blocks.tenant
        ),
    };
    let prefix = match storage.prefix.trim_matches('/') {
        "" => String::new(),
        prefix => format!("{prefix}/"),
    };
    let mut text = access;
    text.push_str("SET VARIABLE flamelake_blocks = [\n");
    for id in &blocks.ids {
        let path = format!("{root}/{prefix}tenants/{}/blocks/{id}", blocks.tenant);
        writeln!(text, "    {},", quoted(&without_wildcards(&path)))?;
    }
    text.push_str("];\n\n");
    text.push_str(VIEWS);
    Ok(text)
}

/// Makes the path absolute, because DuckDB may be started in another folder.
fn folder(dir: &Path) -> anyhow::Result<String> {
    let whole = std::fs::canonicalize(dir).with_context(|| format!("the folder {}", dir.display()))?;
    whole.to_str().map(str::to_owned).with_context(|| {
        format!("the path of the storage folder {} is not UTF-8, so it cannot be passed to DuckDB", whole.display())
    })
}

fn s3(config: &S3Config, secrets: Secrets) -> String {
    let mut options = vec!["TYPE s3".to_owned()];
    let mut text = "INSTALL httpfs;\nLOAD httpfs;\n".to_owned();
    if config.access_key_id.is_empty() {
        // No access key is configured, so let DuckDB find credentials as the server does: in the environment, in files, or from the
        // machine's IAM role.
        text.push_str("INSTALL aws;\nLOAD aws;\n");
        options.push("PROVIDER credential_chain".to_owned());
    } else {
        let (id, secret) = match secrets {
            Secrets::Included => (config.access_key_id.expose(), config.secret_access_key.expose()),
            Secrets::Redacted => ("storage.s3.access-key-id", "storage.s3.secret-access-key"),
        };
        options.push(format!("KEY_ID {}", quoted(id)));
        options.push(format!("SECRET {}", quoted(secret)));
    }
    let region = if config.region.is_empty() { "us-east-1" } else { &config.region };
    options.push(format!("REGION {}", quoted(region)));
    let (scheme, host) = config.endpoint.split_once("://").unwrap_or(("", &config.endpoint));
    if !host.is_empty() {
        options.push(format!("ENDPOINT {}", quoted(host.trim_end_matches('/'))));
    }
    if config.requires_path_style() {
        options.push("URL_STYLE 'path'".to_owned());
    }
    if config.insecure || scheme == "http" {
        options.push("USE_SSL false".to_owned());
    }
    text + &format!("CREATE OR REPLACE SECRET flamelake ({});\n\n", options.join(", "))
}

/// Quotes a text as an SQL string literal.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// Escapes the characters of a path that DuckDB would read as a glob pattern.
fn without_wildcards(path: &str) -> String {
    path.chars()
        .map(|char| if matches!(char, '*' | '?' | '[') { format!("[{char}]") } else { char.to_string() })
        .collect()
}

#[cfg(test)]
mod tests {
    use flamelake_config::Secret;

    use super::*;

    fn storage(backend: &str) -> StorageConfig {
        let mut storage = StorageConfig { backend: backend.into(), ..StorageConfig::default() };
        storage.s3.bucket_name = "profiles".to_owned();
        storage.s3.endpoint = "http://minio:9000/".to_owned();
        storage.s3.access_key_id = flamelake_config::Secret::new("id");
        storage.s3.secret_access_key = Secret::new("it's secret");
        storage.s3.force_path_style = true;
        storage.prefix = "/a/b/".to_owned();
        storage
    }

    fn head(storage: &StorageConfig, tenant: &str, secrets: Secrets) -> String {
        let tenant = TenantId::parse(tenant).unwrap();
        let text = script(storage, &Blocks { tenant: &tenant, ids: vec!["01A".to_owned(), "01B".to_owned()] }, secrets)
            .unwrap();
        text.strip_suffix(VIEWS).unwrap().to_owned()
    }

    #[test]
    fn blocks_in_s3_are_named_with_a_secret() {
        assert_eq!(
            head(&storage("s3"), "team'*", Secrets::Included),
            "INSTALL httpfs;\nLOAD httpfs;\nCREATE OR REPLACE SECRET flamelake (TYPE s3, KEY_ID 'id', SECRET 'it''s secret', REGION 'us-east-1', \
             ENDPOINT 'minio:9000', URL_STYLE 'path', USE_SSL false);\n\nSET VARIABLE flamelake_blocks = [\n    \
             's3://profiles/a/b/tenants/team''[*]/blocks/01A',\n    's3://profiles/a/b/tenants/team''[*]/blocks/01B',\n];\n\n"
        );
        let shown = head(&storage("s3"), "t", Secrets::Redacted);
        assert!(!shown.contains("it''s") && shown.contains("storage.s3.secret-access-key"), "{shown}");
        let mut chain = storage("s3");
        chain.s3.access_key_id = flamelake_config::Secret::default();
        assert!(head(&chain, "t", Secrets::Included).contains("PROVIDER credential_chain"));
    }

    #[test]
    fn folders_are_named_in_full_and_other_stores_refused() {
        let folder = tempfile::tempdir().unwrap();
        let mut own = storage("filesystem");
        own.prefix.clear();
        own.filesystem.dir = folder.path().join(".").display().to_string();
        let whole = std::fs::canonicalize(folder.path()).unwrap();
        assert!(head(&own, "t", Secrets::Included).contains(&format!("'{}/tenants/t/blocks/01A',", whole.display())));
        let tenant = TenantId::parse("t").unwrap();
        for backend in ["in-memory", "gcs", "azure"] {
            let error =
                script(&storage(backend), &Blocks { tenant: &tenant, ids: Vec::new() }, Secrets::Included).unwrap_err();
            assert!(error.to_string().contains(backend), "{error}");
        }
    }
}
