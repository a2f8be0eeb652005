//! An ingester for unit tests. No background task runs, so each test starts flushes itself, and moves the clock.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{AppendRequest, Budget};
use flamelake_catalog::{CatalogConfig, CatalogStore};
use flamelake_config::ByteSize;
use flamelake_journal::{JournalConfig, open_log_store};
use flamelake_model::TenantId;
use flamelake_object_storage::Bucket;
use flamelake_runtime::clock::SystemClock;
use flamelake_testkit::{FakeClock, ProfileFrameBuilder};
use prometheus::Registry;

use crate::append::append;
use crate::keep_log::open_and_maintain;
use crate::metrics::Metrics;
use crate::shared::IngesterState;
use crate::{IngesterConfig, IngesterDeps, NoopRingRegistrar};

pub(crate) const GIB: u64 = 1 << 30;

pub(crate) struct World {
    pub(crate) shared: Arc<IngesterState>,
    pub(crate) clock: FakeClock,
    /// The number of pushed profiles, from which the next one gets its id.
    pub(crate) pushes: u128,
    pub(crate) profile_time_ns: i64,
}

impl World {
    pub(crate) async fn new(head_bytes_max: u64, log_bytes_max: u64) -> Self {
        let bucket = Bucket::in_memory();
        let registry = Registry::new();
        // The clock starts at 00:06 UTC, just after the daily cut-off at which all small heads are flushed.
        let clock = FakeClock::at_unix_nanos(1_700_006_760_000_000_000);
        let journal = JournalConfig {
            url: "bucket".to_owned(),
            flush_interval: Duration::from_nanos(1),
            bytes_max: ByteSize(log_bytes_max),
            ..JournalConfig::default()
        };
        let catalog = CatalogStore::new(bucket.clone(), SystemClock::shared(), CatalogConfig::default(), &registry);
        let metrics = Arc::new(Metrics::register(&registry));
        let deps = IngesterDeps {
            logs: open_log_store(&journal, &bucket, SystemClock::shared(), &registry).unwrap(),
            bucket,
            catalog: Arc::new(catalog),
            registrar: Arc::new(NoopRingRegistrar),
            symboliser: None,
            clock: clock.to_shared_clock(),
            registry,
            budget: Budget::without_memory_limit(),
        };
        let shared =
            Arc::new(IngesterState::new(IngesterConfig::default(), head_bytes_max, log_bytes_max, &deps, metrics));
        drop(open_and_maintain(&shared, deps.logs, "one", journal, deps.registrar).await.unwrap());
        Self { shared, clock, pushes: 0, profile_time_ns: 1 }
    }

    /// Pushes one profile for each of a tenant's services.
    pub(crate) async fn push(&mut self, tenant: &str, services: usize) {
        let mut frames = Vec::new();
        for service in 0..services {
            self.pushes += 1;
            let frame = ProfileFrameBuilder::cpu(&format!("s{service}"))
                .folded_stacks("main;work 1")
                .id_from_number(self.pushes);
            let mut bytes = Vec::new();
            frame.time_ns(self.profile_time_ns).build().encode(&mut bytes);
            frames.push(bytes.into());
        }
        let request = AppendRequest::new(TenantId::parse(tenant).unwrap(), frames);
        assert!(append(&self.shared, request).await.unwrap().iter().all(Result::is_ok));
    }
}
