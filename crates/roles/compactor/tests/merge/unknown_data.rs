//! Tests that a merge never loses a column or a file that a later release has added to a block, and that deletes and the retention still
//! apply to such a block.

use std::sync::Arc;
use std::time::Duration;

use arrow_array::{ArrayRef, Int64Array, RecordBatch};
use bytes::Bytes;
use flamelake_block::meta::{BLOCK_META_FILE_NAME, BlockMeta, FileMeta, Ulid};
use flamelake_block::writer::block_folder;
use flamelake_compactor::{Compactor, MergeInputs};
use flamelake_config::Limits;
use flamelake_testkit::seeded_rng;
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

use crate::check;
use crate::deletes::{KIND, POD, finish, range, request};
use crate::world::{Rows, World, block_of_many, remove_matching_rows};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Adds three blocks, and returns their rows.
async fn add_blocks(world: &World, seed: &str) -> Vec<Vec<Rows>> {
    let mut rng = seeded_rng(seed);
    let blocks: Vec<_> = (0..3).map(|_| block_of_many(&["api", "db", "web"], &mut rng)).collect();
    for rows in &blocks {
        world.add(rows.clone(), 0).await;
    }
    blocks
}

async fn block_ids(world: &World) -> Vec<Ulid> {
    world.state().await.blocks.keys().copied().collect()
}

/// Adds the column `weight` to the table in the file `source` of a block, and stores the result in the block as the file `target`.
async fn extend_block(world: &World, block: Ulid, source: &str, target: &str) {
    let key = |file: &str| format!("{}{file}", block_folder(&world.tenant, block));
    let reader = ParquetRecordBatchReaderBuilder::try_new(world.bucket.get(&key(source)).await.unwrap()).unwrap();
    let table = reader.with_batch_size(1 << 20).build().unwrap().next().unwrap().unwrap();
    let weights: ArrayRef = Arc::new(Int64Array::from(vec![7; table.num_rows()]));
    let schema = table.schema();
    let columns = schema.fields().iter().map(|field| field.name().as_str()).zip(table.columns().iter().cloned());
    let table = RecordBatch::try_from_iter(columns.chain([("weight", weights)])).unwrap();

    let mut writer = ArrowWriter::try_new(Vec::new(), table.schema(), None).unwrap();
    writer.write(&table).unwrap();
    writer.flush().unwrap();
    let footer_start = writer.bytes_written() as u64;
    let bytes = Bytes::from(writer.into_inner().unwrap());

    let mut meta = BlockMeta::from_json(&world.bucket.get(&key(BLOCK_META_FILE_NAME)).await.unwrap()).unwrap();
    meta.files.retain(|file| file.name != target);
    meta.files.push(FileMeta {
        name: target.to_owned(),
        bytes: bytes.len() as u64,
        rows: table.num_rows() as u64,
        footer_start,
        checksum_chunk_bytes: bytes.len() as u64,
        crc32c: format!("{:08x}", crc32c::crc32c(&bytes)),
    });
    meta.bytes = meta.files.iter().map(|file| file.bytes).sum();
    world.bucket.put(&key(target), bytes).await.unwrap();
    world.bucket.put(&key(BLOCK_META_FILE_NAME), meta.to_json().into()).await.unwrap();
}

/// Gives the first block an unknown column, lets the compactor exclude that block, and returns its id.
async fn exclude_first_block(world: &World, compactor: &Compactor) -> Ulid {
    let block = block_ids(world).await[0];
    extend_block(world, block, "samples.parquet", "samples.parquet").await;
    compactor.compact_all_owned_tenants().await;
    assert_eq!(excluded_blocks(compactor), [block.to_string()]);
    block
}

fn excluded_blocks(compactor: &Compactor) -> Vec<String> {
    compactor.status().excluded.into_iter().map(|excluded| excluded.block).collect()
}

#[tokio::test]
async fn a_block_with_an_unknown_column_or_file_is_read_but_not_merged() {
    let tables = ["series", "profiles", "samples", "stacks", "fnstacks", "frames", "functions"];
    let files = tables.map(|table| format!("{table}.parquet"));
    let columns = files.iter().map(|file| (file.as_str(), file.as_str(), format!("the column weight of {file}")));
    let file = ("profiles.parquet", "threads.parquet", "the file threads.parquet".to_owned());
    for (source, target, description) in columns.chain([file]) {
        let world = World::new(1 << 30);
        add_blocks(&world, "a_block_with_an_unknown_column_or_file").await;
        let answers = world.some_answers().await;
        let blocks = block_ids(&world).await;
        let extended = blocks[1];
        extend_block(&world, extended, source, target).await;

        let job = MergeInputs { level: 1, blocks };
        let refusal = world.compactor.try_merge_into_one_block(&world.tenant, &*world.state().await, &job).await;
        let refusal = refusal.unwrap_err().to_string();
        assert!(refusal.contains(&format!("({description})")) && refusal.contains(&extended.to_string()), "{refusal}");

        for _ in 0..2 {
            world.compactor.compact_all_owned_tenants().await;
            let blocks = block_ids(&world).await;
            assert!(blocks.len() == 2 && blocks.contains(&extended), "only the other blocks are merged: {description}");
            assert_eq!(excluded_blocks(&world.compactor), [extended.to_string()]);
        }
        check(&world.some_answers().await, &answers, &description);
    }
}

#[tokio::test]
async fn a_delete_rewrites_a_block_with_unknown_data() {
    let world = World::new(1 << 30);
    let expected = World::new(1 << 30);
    for rows in add_blocks(&world, "a_delete_rewrites_a_block_with_unknown_data").await {
        expected.add(remove_matching_rows(&rows, KIND, POD, &range()).0, 0).await;
    }
    // All blocks get the column, so that one with matching rows has it whatever the seed.
    for block in block_ids(&world).await {
        extend_block(&world, block, "samples.parquet", "samples.parquet").await;
    }
    world.compactor.compact_all_owned_tenants().await;
    assert!(!excluded_blocks(&world.compactor).is_empty());
    let before = block_ids(&world).await;

    let status = world.compactor.create_delete_request(&world.tenant, &request()).await.unwrap();
    finish(&world, status.id).await;
    assert_ne!(block_ids(&world).await, before);
    check(&world.answers().await, &expected.answers().await, "after the delete");
}

#[tokio::test]
async fn the_retention_removes_a_block_with_unknown_data_or_sums_it() {
    for keeps_sums in [false, true] {
        let world = World::new(1 << 30);
        add_blocks(&world, "the_retention_removes_a_block_with_unknown_data").await;
        world.upgrade().await;
        let hourly_retention_period = if keeps_sums { 36_500 * DAY } else { Duration::ZERO };
        let limits = Limits { retention_period: DAY, hourly_retention_period, ..Limits::default() };
        let compactor = world.compactor_with_limits_and_newest_format(limits);
        let extended = exclude_first_block(&world, &compactor).await;

        // The block keeps its data during the grace period of two days.
        for hour in 0..6 * 24 {
            compactor.clean_up_all_tenants().await;
            compactor.compact_all_owned_tenants().await;
            assert!(hour >= 48 || block_ids(&world).await.contains(&extended), "hour {hour}");
            world.advance(DAY / 24);
        }
        let state = world.state().await;
        assert!(state.blocks.values().all(|block| block.is_hourly), "{:?}", state.blocks.keys());
        assert_eq!(!state.blocks.is_empty(), keeps_sums);
    }
}
