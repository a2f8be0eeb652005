//! Checks that DuckDB computes the same sums from a block, using the views in docs/formats/block.sql. Requires Python with the package
//! `duckdb`, and is skipped otherwise.

use std::collections::BTreeMap;
use std::process::Command;

use flamelake_block::reader::BlockReader;
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, SampleBatch};
use flamelake_symbols::SymbolDetailLevel;
use flamelake_testkit::{cargo_package_dir, tools};

use crate::support::{Shape, open, partition, store, write};

/// Sums the samples by service, profile type and leaf function.
async fn sums(reader: &BlockReader) -> BTreeMap<(String, String, String), i64> {
    let mut sums = BTreeMap::new();
    for partition in &reader.meta().partitions {
        let series = reader.read_partition_series(partition.part).await.unwrap();
        let symbols = reader.read_partition_symbols(partition.part, SymbolDetailLevel::Functions).await.unwrap();
        let all: Vec<u32> = (0..series.len() as u32).collect();
        let mut sink = |batch: SampleBatch<'_>| {
            let kind = series[batch.series as usize].labels.value_or_empty("__profile_type__");
            for (stack, value) in batch.stacks.iter().zip(batch.values) {
                let node = symbols.function_node(*stack);
                let name = if node == 0 { "" } else { symbols.name(symbols.function_node_name(node)) };
                let key = (partition.service_name.clone(), kind.to_owned(), name.to_owned());
                *sums.entry(key).or_insert(0) += value;
            }
        };
        let from = TimestampNs(i64::MIN);
        let to = TimestampNs(i64::MAX);
        reader
            .read_sample_batches(partition.part, &all, from, to, OptionalSampleColumns::default(), &mut sink)
            .await
            .unwrap();
    }
    sums
}

#[tokio::test]
async fn duckdb_gets_the_same_sums() {
    let Some(python) = tools::find_python_with_module("duckdb_gets_the_same_sums", "duckdb") else { return };
    let shape = Shape { series: 4, profiles: 20, samples: 300, spans: true };
    let block = write(vec![partition("a", 21, shape), partition("b", 22, shape)]);
    let folder = tempfile::tempdir().unwrap();
    for (name, bytes) in &block.files {
        std::fs::write(folder.path().join(name), bytes).unwrap();
    }
    let script = cargo_package_dir().join("tests/block/duckdb_sums.py");
    let views = cargo_package_dir().join("../../../docs/formats/block.sql");
    let output = Command::new(python).arg(script).arg(views).current_dir(folder.path()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let ours = sums(&open(&store(&block.files).await).await.unwrap()).await;
    let ours: String =
        ours.into_iter().map(|((service, kind, name), sum)| format!("{service}\t{kind}\t{name}\t{sum}\n")).collect();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), ours);
}
