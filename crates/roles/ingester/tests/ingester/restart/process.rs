//! A test ingester on a shared bucket, with a helper that checks what a querier would read.

use std::sync::Arc;
use std::time::Duration;

use flamelake_api::roles::{
    AppendRequest, Budget, IngesterAppendApi as _, IngesterQuery, IngesterQueryApi as _, WalFlushWatermark,
};
use flamelake_block::reader::BlockReader;
use flamelake_call_tree::tree::Tree;
use flamelake_catalog::{CatalogConfig, CatalogStore};
use flamelake_ingester::{Ingester, IngesterConfig, IngesterDeps, NoopRingRegistrar};
use flamelake_journal::{JournalConfig, LogStore, open_log_store};
use flamelake_model::selector::Selector;
use flamelake_model::{ProfileType, StatusError, TenantId, TimeRange, TimestampMs};
use flamelake_object_storage::Bucket;
use flamelake_query_engine::execute_query;
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_runtime::clock::{SharedClock, SystemClock};
use flamelake_runtime::query_memory::QueryMemoryAccount;
use flamelake_testkit::ProfileFrameBuilder;
use prometheus::Registry;

/// A process with its own handles on a shared bucket.
pub(crate) struct Process {
    bucket: Bucket,
    pub(crate) logs: Arc<dyn LogStore>,
    pub(crate) catalog: Arc<CatalogStore>,
    pub(crate) ingester: Ingester,
}

fn journal() -> JournalConfig {
    JournalConfig { url: "bucket".to_owned(), flush_interval: Duration::from_millis(1), ..JournalConfig::default() }
}

pub(crate) fn logs(bucket: &Bucket) -> Arc<dyn LogStore> {
    logs_by(SystemClock::shared(), bucket)
}

pub(crate) fn logs_by(clock: SharedClock, bucket: &Bucket) -> Arc<dyn LogStore> {
    open_log_store(&journal(), bucket, clock, &Registry::new()).unwrap()
}

pub(crate) fn tenant() -> TenantId {
    TenantId::parse("t").unwrap()
}

impl Process {
    pub(crate) async fn start(bucket: &Bucket) -> Self {
        Self::start_with_logs(bucket, logs(bucket)).await
    }

    pub(crate) async fn start_with_logs(bucket: &Bucket, logs: Arc<dyn LogStore>) -> Self {
        let clock = SystemClock::shared();
        let catalog = CatalogConfig::default();
        let catalog = Arc::new(CatalogStore::new(bucket.clone(), Arc::clone(&clock), catalog, &Registry::new()));
        let deps = IngesterDeps {
            symboliser: None,
            bucket: bucket.clone(),
            logs: Arc::clone(&logs),
            catalog: Arc::clone(&catalog),
            registrar: Arc::new(NoopRingRegistrar),
            clock,
            registry: Registry::new(),
            budget: Budget::without_memory_limit(),
        };
        let ingester = Ingester::start("one", IngesterConfig::default(), journal(), deps).await.unwrap();
        Self { bucket: bucket.clone(), logs, catalog, ingester }
    }

    pub(crate) async fn push(&self, number: u64) -> Result<(), StatusError> {
        let frame = ProfileFrameBuilder::cpu("shop")
            .folded_stacks(&format!("main;f{number} 1"))
            .id_from_number(u128::from(number) + 1);
        let mut bytes = Vec::new();
        frame.time_ns(500_000_000).build().encode(&mut bytes);
        self.ingester.append(AppendRequest::new(tenant(), vec![bytes.into()])).await?.remove(0)
    }

    /// Checks the function names and totals in head and blocks, merged as a querier would merge them.
    pub(crate) async fn check(&self, numbers: std::ops::Range<u64>) {
        let selection = Selection {
            profile_type: Some(ProfileType::parse("process_cpu:cpu:nanoseconds:cpu:nanoseconds").unwrap()),
            selector: Selector::all(),
            range: TimeRange::new(TimestampMs(0), TimestampMs(1_000)).unwrap(),
        };
        let query = Query::new(selection, kind::CallTree::default());
        let state = self.catalog.load(&tenant()).await.unwrap();
        let watermarks = state
            .covered
            .iter()
            .map(|(log, through)| WalFlushWatermark { log: log.clone(), through: *through })
            .collect();
        let request = IngesterQuery {
            tenant: tenant(),
            catalog_version: state.version,
            watermarks,
            offered_blocks: Vec::new(),
            query: query.clone(),
            is_background: false,
            memory: QueryMemoryAccount::default(),
        };
        let mut answers = vec![self.ingester.query(request).await.unwrap()];
        for ulid in state.blocks.keys() {
            let reader = BlockReader::open(self.bucket.clone(), &tenant(), *ulid).await.unwrap();
            answers.push(execute_query(&reader, &query).await.unwrap());
        }
        let mut merged = flamelake_call_tree::tree::Tree::default();
        for answer in answers {
            assert!(answer.stats.excluded.is_empty());
            let tree = Tree::try_from(answer.result).unwrap();
            merged.merge(&tree);
        }
        let mut want = flamelake_call_tree::tree::Tree::default();
        for number in numbers {
            want.add(["main", &format!("f{number}")], 1);
        }
        let view = |tree: &flamelake_call_tree::tree::Tree| {
            flamelake_call_tree::flamegraph::FlameGraph::new(&tree.truncated_view(None))
        };
        assert_eq!(view(&merged), view(&want));
    }
}
