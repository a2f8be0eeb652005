//! The configuration keys `storage.*`.

use std::time::Duration;

use flamelake_config::{ByteSize, CaseInsensitiveKeyword, Secret};

flamelake_config::section! {
    /// Object storage: where blocks, catalogs and, in a cluster, logs are stored.
    pub struct StorageConfig {
        /// Type of the object store: `filesystem`, `s3`, `gcs`, `azure`, or `in-memory`, whose data is lost when the process ends.
        "storage.backend" => pub backend: CaseInsensitiveKeyword = "filesystem".into(),
        /// Folder of the bucket in which all objects are stored. It can contain letters, digits, `-`, `_`, `.` and `/`. Empty: the root of
        /// the bucket.
        "storage.prefix" => pub prefix: String = String::new(),
        /// Timeout of one request for a small object. Large objects get one more second per MiB.
        "storage.request-timeout" => pub request_timeout: Duration = Duration::from_secs(30),
        /// Maximum number of attempts per request, including the first. Attempts that get status 429 do not count: they are repeated every
        /// one to two seconds until `storage.request-timeout` has passed.
        "storage.attempts-max" => pub attempts_max: u64 = 4,
        /// If a read has not completed after this time, send it again and use whichever response arrives first. At most one read in twenty
        /// is repeated. Does not apply to the `filesystem` backend. 0 = never.
        "storage.hedge-after" => pub hedge_after: Duration = Duration::from_millis(500),
        nested {
            /// A local folder.
            pub filesystem: FilesystemConfig,
            /// AWS S3 and compatible object stores.
            pub s3: S3Config,
            /// Google Cloud Storage.
            pub gcs: GcsConfig,
            /// Azure Blob Storage.
            pub azure: AzureConfig,
            /// Injected faults, for tests.
            pub testing: StorageFaultInjectionConfig,
        }
    }
}

flamelake_config::section! {
    /// Local folder: for `storage.backend=filesystem`.
    pub struct FilesystemConfig {
        /// The folder. It is created if it does not exist.
        "storage.filesystem.dir" => pub dir: String = "./data".to_owned(),
        /// Disk space that stays free for flushes, deletes and retention, but at most a twentieth of the disk. With less free space, pushes
        /// and uploads fail with `resource_exhausted`. With less than twice as much, merges pause and expired blocks are deleted without
        /// waiting for `compactor.retention-grace`. 0 = no reserve, and none of these effects.
        "storage.filesystem.reserve-bytes" => pub reserve_bytes: ByteSize = ByteSize(1 << 30),
    }
}

flamelake_config::section! {
    /// S3: AWS S3 and compatible object stores, for `storage.backend=s3`.
    pub struct S3Config {
        /// Host, or URL with scheme. Empty: `AWS_ENDPOINT_URL_S3` of the environment, or else AWS.
        "storage.s3.endpoint" => pub endpoint: String = String::new(),
        /// Name of the bucket.
        "storage.s3.bucket-name" => pub bucket_name: String = String::new(),
        /// Region of the bucket. Empty: `AWS_REGION` of the environment, or else `us-east-1`.
        "storage.s3.region" => pub region: String = String::new(),
        /// Access key ID. Empty: credentials of the environment, or the role of the machine.
        "storage.s3.access-key-id" => pub access_key_id: Secret = Secret::default(),
        /// Secret access key.
        "storage.s3.secret-access-key" => pub secret_access_key: Secret = Secret::default(),
        /// If true, use HTTP instead of HTTPS.
        "storage.s3.insecure" => pub insecure: bool = false,
        /// PEM file with CA certificates for the endpoint, in addition to those of the machine.
        "storage.s3.tls-ca-path" => pub tls_ca_path: String = String::new(),
        /// If true, requests name the bucket in the path instead of in the host name. If false, the first request determines which form a
        /// custom endpoint accepts. The path is always used with an IP address, and on AWS for a bucket name with dots.
        "storage.s3.force-path-style" => pub force_path_style: bool = false,
        /// Server-side encryption to request: `SSE-S3` or `SSE-KMS`. Empty: the default of the bucket.
        "storage.s3.sse.type" => pub sse_type: CaseInsensitiveKeyword = CaseInsensitiveKeyword::default(),
        /// ID of the key for `SSE-KMS`. Empty: the default key.
        "storage.s3.sse.kms-key-id" => pub sse_kms_key_id: String = String::new(),
    }
}

flamelake_config::section! {
    /// Google Cloud Storage: for `storage.backend=gcs`.
    pub struct GcsConfig {
        /// Name of the bucket.
        "storage.gcs.bucket-name" => pub bucket_name: String = String::new(),
        /// JSON key of a service account, or credentials of the type `external_account`. Empty: application default credentials.
        "storage.gcs.service-account" => pub service_account: Secret = Secret::default(),
        /// URL of the XML API, for example a regional or private endpoint. Empty: the public one.
        "storage.gcs.endpoint" => pub endpoint: String = String::new(),
    }
}

flamelake_config::section! {
    /// Azure Blob Storage: for `storage.backend=azure`.
    pub struct AzureConfig {
        /// Name of the storage account.
        "storage.azure.account-name" => pub account_name: String = String::new(),
        /// Key of the storage account. Empty: credentials of the environment, or the managed identity.
        "storage.azure.account-key" => pub account_key: Secret = Secret::default(),
        /// Name of the container.
        "storage.azure.container-name" => pub container_name: String = String::new(),
        /// URL of the service, if it is not the public one.
        "storage.azure.endpoint" => pub endpoint: String = String::new(),
    }
}

flamelake_config::section! {
    /// Testing: deliberate faults for the tests of Flamelake itself. Never use them with data that you need.
    pub struct StorageFaultInjectionConfig {
        /// Rules of the form `<operation> <key> <fault> [<when>]`, separated by `;`, for example `put block.json abort-after nth:3; any
        /// tenants/ fail chance:10; any * delay:50ms`. `crates/storage/object-storage/src/faulty/schedule.rs` lists all words. Empty: no faults.
        "testing.storage-faults" => pub storage_faults: String = String::new(),
        /// Seed for random faults.
        "testing.storage-faults-seed" => pub storage_faults_seed: u64 = 0,
    }
}
