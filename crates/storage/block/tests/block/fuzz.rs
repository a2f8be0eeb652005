//! Fuzzes one file of a block at a time. The checksums are either left alone, as after disk corruption, or recomputed, as a buggy or
//! foreign writer would do. The reader must return an error or a result. It must not panic or use memory out of proportion to the input.
//! Memory can be measured because the test runner gives each test its own process.

use bytes::Bytes;
use flamelake_block::meta::{BLOCK_META_FILE_NAME, BlockMeta};
use flamelake_block::reader::{BlockReader, ReadError};
use flamelake_block::writer::{BlockProvenance, BlockWriter, FinishedBlock, block_folder};
use flamelake_model::TimestampNs;
use flamelake_model::rows::{OptionalSampleColumns, SampleBatch};
use flamelake_object_storage::Bucket;
use flamelake_symbols::{SymbolDetailLevel, SymbolSource};
use flamelake_testkit::fuzz;

use crate::support::{Shape, ULID, open, partition, store, tenant, write};

/// Maximum growth of the process's peak memory during a test.
const GROWTH_BYTES_MAX: usize = 512 << 20;

fn small_block() -> FinishedBlock {
    let shape = Shape { series: 2, profiles: 3, samples: 6, spans: true };
    let mut writer = BlockWriter::new(ULID).unwrap().with_rollups().unwrap();
    for mut rows in [partition("a", 1, shape), partition("b", 2, Shape { spans: false, profiles: 40, ..shape })] {
        // Use so few stacks that rollups save rows and are written.
        let stacks = rows.symbols.stack_count().min(2);
        for series in &mut rows.series {
            for stack in &mut series.stacks {
                *stack %= stacks;
            }
            for value in &mut series.values {
                *value = (value.unsigned_abs() % 1000 + 1) as i64;
            }
        }
        writer.write_partition(rows).unwrap();
    }
    let log_ranges = Vec::new();
    let sources = Vec::new();
    let identity = BlockProvenance { ulid: ULID, tenant: tenant(), level: 1, log_ranges, sources };
    let block = writer.finish(identity).unwrap();
    assert!(block.meta.partitions.iter().any(|partition| !partition.tables.rollups.is_empty()), "there are rollups");
    block
}

/// Recomputes the checksum of `block.json`.
fn with_valid_checksum(json: &[u8]) -> Vec<u8> {
    let mut json = json.to_vec();
    let digits = b"{\"crc32c\":\"".len();
    if json.len() > digits + 10 {
        let crc = format!("{:08x}", crc32c::crc32c(&json[digits + 10..]));
        json[digits..digits + 8].copy_from_slice(crc.as_bytes());
    }
    json
}

/// Updates the size and checksums of one file in the metadata to match `bytes`.
fn with_file(meta: &BlockMeta, name: &str, bytes: &[u8]) -> BlockMeta {
    let mut meta = meta.clone();
    for file in meta.files.iter_mut().filter(|file| file.name == name) {
        let was = file.bytes;
        file.bytes = bytes.len() as u64;
        file.footer_start = file.footer_start.saturating_add(file.bytes).saturating_sub(was).min(file.bytes);
        let chunks = bytes.chunks(file.checksum_chunk_bytes as usize);
        file.crc32c = chunks.map(|chunk| format!("{:08x}", crc32c::crc32c(chunk))).collect();
    }
    meta
}

/// Reads everything that a query could request, as text. Unlike `rows_read`, it makes no assumptions about the content.
async fn read_everything(reader: &BlockReader) -> Result<Vec<String>, ReadError> {
    let mut out = Vec::new();
    let from = TimestampNs(i64::MIN);
    let to = TimestampNs(i64::MAX);
    for partition in &reader.meta().partitions {
        let part = partition.part;
        let series = reader.read_partition_series(part).await?;
        let all: Vec<u32> = (0..series.len() as u32 + 1).collect();
        out.extend(series.iter().map(|entry| format!("{part} {}", entry.labels)));
        let mut profiles = |number, rows: &[_]| out.push(format!("{number} {rows:?}"));
        reader.read_profile_rows(part, &all, from, to, &mut profiles).await?;
        let functions = reader.read_partition_symbols(part, SymbolDetailLevel::Functions).await?;
        let locations = reader.read_partition_symbols(part, SymbolDetailLevel::Locations).await?;
        for spans in [false, true] {
            let columns = OptionalSampleColumns { spans, traces: spans };
            let mut sink = |batch: SampleBatch<'_>| {
                for row in batch.profiles {
                    let rows = row.samples_start as usize..row.samples_end as usize;
                    out.push(format!("{:?} {:?}", &batch.values[rows.clone()], batch.spans.get(rows.clone())));
                    for stack in &batch.stacks[rows] {
                        out.push(names(&*functions, *stack) + &locations_text(&*locations, *stack));
                    }
                }
            };
            reader.read_sample_batches(part, &all, from, to, columns, &mut sink).await?;
        }
        let mut sums = |batch: SampleBatch<'_>| {
            for (stack, value) in batch.stacks.iter().zip(batch.values) {
                out.push(format!("{value} {}", names(&*functions, *stack)));
            }
        };
        reader.read_samples_using_rollups(part, &all, from, TimestampNs(i64::MAX - 1), &mut sums).await?;
    }
    Ok(out)
}

fn names(symbols: &dyn SymbolSource, stack: u32) -> String {
    let mut text = String::new();
    let mut node = symbols.function_node(stack);
    while node != 0 {
        assert!(symbols.function_node_parent(node) < node, "a walk up comes to an end");
        text = text + symbols.name(symbols.function_node_name(node)) + ";";
        node = symbols.function_node_parent(node);
    }
    text
}

fn locations_text(symbols: &dyn SymbolSource, mut stack: u32) -> String {
    let mut text = String::new();
    while stack != 0 {
        assert!(symbols.stack_parent(stack) < stack, "a walk up comes to an end");
        let location = symbols.location(symbols.stack_location(stack));
        text += &format!("{:?} {:x}", symbols.mapping(location.mapping), location.address);
        for line in location.lines {
            text += &format!("{:?}:{}", symbols.function(line.function), line.line);
        }
        stack = symbols.stack_parent(stack);
    }
    text
}

async fn read(bucket: &Bucket) -> Result<Vec<String>, ReadError> {
    read_everything(&open(bucket).await?).await
}

/// Returns the peak memory of this process, or 0 if the kernel does not report it.
fn peak_bytes() -> usize {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    peak.and_then(|text| text.split_whitespace().next()?.parse::<usize>().ok()).unwrap_or_default() << 10
}

#[test]
fn fuzz_block_json() {
    let good = [small_block().meta, write(Vec::new()).meta];
    fuzz::fuzz_with_mutations("block.json", &good.each_ref().map(BlockMeta::to_json), |bytes| {
        if let Ok(meta) = BlockMeta::from_json(bytes) {
            assert!(good.contains(&meta), "its checksum says that it was written");
        }
        if let Ok(meta) = BlockMeta::from_json(&with_valid_checksum(bytes)) {
            assert_eq!(BlockMeta::from_json(&meta.to_json()).unwrap(), meta);
        }
    });
}

/// An input consists of a file's number, a byte that selects whether the checksums are recomputed, and the file's content.
#[test]
fn fuzz_block_files() {
    let block = small_block();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let bucket = runtime.block_on(store(&block.files));
    let good = runtime.block_on(read(&bucket)).unwrap();
    let key = |name: &str| format!("{}{name}", block_folder(&tenant(), ULID));
    let input = |checksum_mode, (number, (_, bytes)): (usize, &(String, Bytes))| {
        [&[number as u8, checksum_mode], &bytes[..]].concat()
    };
    let corpus: Vec<Vec<u8>> = [0, 1]
        .into_iter()
        .flat_map(|checksum_mode| block.files.iter().enumerate().map(move |file| input(checksum_mode, file)))
        .collect();
    let before = peak_bytes();
    fuzz::fuzz_with_mutations("block files", &corpus, |bytes| {
        let [number, checksum_mode, bytes @ ..] = bytes else { return };
        let (name, original) = &block.files[usize::from(*number) % block.files.len()];
        let has_valid_checksums = checksum_mode % 2 == 1;
        let put = |name: &str, bytes: Vec<u8>| runtime.block_on(bucket.put(&key(name), Bytes::from(bytes))).unwrap();
        match (has_valid_checksums, name == BLOCK_META_FILE_NAME) {
            (true, true) => put(name, with_valid_checksum(bytes)),
            (true, false) => {
                put(BLOCK_META_FILE_NAME, with_file(&block.meta, name, bytes).to_json());
                put(name, bytes.to_vec());
            }
            (false, _) => put(name, bytes.to_vec()),
        }
        match runtime.block_on(read(&bucket)) {
            Ok(rows) => assert!(has_valid_checksums || rows == good, "{name}: other rows and no error"),
            Err(error) => assert!(!error.to_string().is_empty()),
        }
        put(name, original.to_vec());
        put(BLOCK_META_FILE_NAME, block.meta.to_json());
    });
    assert_eq!(runtime.block_on(read(&bucket)).unwrap(), good);
    assert!(peak_bytes() - before < GROWTH_BYTES_MAX, "it took {} MiB", (peak_bytes() - before) >> 20);
}
