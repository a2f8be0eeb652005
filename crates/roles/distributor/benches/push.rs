//! Measures how many profiles per second one distributor turns from gzipped pprof into frames, with an ingester that does nothing.
#![allow(missing_docs, reason = "criterion's macros")]

use std::sync::Arc;

use async_trait::async_trait;
use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use flamelake_api::roles::{AppendRequest, Budget, IngesterAppendApi};
use flamelake_config::Limits;
use flamelake_distributor::{
    Distributor, DistributorConfig, DistributorCountFn, DistributorDeps, IncomingSeries, ProfileContent, PushBatch,
    UnvalidatedProfile,
};
use flamelake_model::{StatusError, TenantId};
use flamelake_testkit::profile::gunzip;
use flamelake_testkit::{FakeClock, ProfileBuilder, read_shared_test_data_or_skip};

#[derive(Debug)]
struct NullIngester;

#[async_trait]
impl IngesterAppendApi for NullIngester {
    async fn append(&self, request: AppendRequest) -> Result<Vec<Result<(), StatusError>>, StatusError> {
        Ok(vec![Ok(()); request.frames.len()])
    }
}

fn distributor() -> Arc<Distributor> {
    let limits = Limits {
        ingestion_rate_mb: 0.0,
        reject_older_than: std::time::Duration::ZERO,
        retention_period: std::time::Duration::ZERO,
        ..Limits::default()
    };
    let deps = DistributorDeps {
        source_maps: None,
        clock: FakeClock::default().to_shared_clock(),
        limits: Arc::new(Arc::new(limits)),
        ingester: Arc::new(NullIngester),
        distributors: DistributorCountFn::single(),
        registry: prometheus::Registry::new(),
        budget: Budget::without_memory_limit(),
    };
    Distributor::new(DistributorConfig::default(), deps)
}

fn profile(file: &str) -> Vec<u8> {
    let made_up = || {
        ProfileBuilder::cpu().folded_stacks(&(0..500).map(|n| format!("main;a{n};b 1\n")).collect::<String>()).gzip()
    };
    read_shared_test_data_or_skip(file, &format!("corpus/pprof/{file}.pb.gz")).unwrap_or_else(made_up)
}

fn push(c: &mut Criterion) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let mut group = c.benchmark_group("push");
    for file in ["go-cpu-small", "go-heap-medium", "java-cpu", "go-heap-small"] {
        let pprof = profile(file);
        group.throughput(Throughput::Bytes(gunzip(&pprof).len() as u64));
        let labels = [("__name__", "process_cpu"), ("service_name", "bench"), ("pod", "p")];
        let series = IncomingSeries {
            labels: labels.map(|(n, v)| (n.to_owned(), v.to_owned())).to_vec(),
            profiles: vec![UnvalidatedProfile { content: ProfileContent::Pprof(pprof.into()), id: String::new() }],
        };
        let distributor = distributor();
        let tenant = TenantId::anonymous();
        group.bench_function(file, |b| {
            b.iter(|| {
                let batch = PushBatch { series: vec![series.clone()] };
                runtime.block_on(distributor.push(&tenant, batch)).expect("the push succeeds");
            });
        });
    }
    group.finish();
}

criterion_group!(benches, push);
criterion_main!(benches);
