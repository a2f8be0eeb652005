//! The search for span ids and trace ids finds every row that has them, and the Bloom filters are those of the Parquet format.

use flamelake_block::reader::{BlockReader, RequiredId};
use flamelake_block::writer::FinishedBlock;
use flamelake_model::TimestampNs;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;

use crate::support::{Shape, open, partition, store, write};

const SHAPE: Shape = Shape { series: 1, profiles: 2_000, samples: 200, spans: false };

/// Returns a block whose second partition has the ids `n` in its profile `n`, and the first row of each of these profiles.
fn numbered_block() -> (FinishedBlock, Vec<(u64, u64)>) {
    let large = (0..).map(|seed| partition("b", seed, SHAPE)).find(|rows| rows.series[0].stacks.len() > 100_000);
    let mut traced = large.unwrap();
    let series = &mut traced.series[0];
    series.spans = vec![0; series.stacks.len()];
    let mut first_rows = Vec::new();
    let mut next_row = 0;
    for (id, profile) in (1..).zip(series.profiles.iter().filter(|row| row.samples_start < row.samples_end)) {
        series.spans[profile.samples_start as usize..profile.samples_end as usize].fill(id);
        first_rows.push((id, next_row));
        next_row += u64::from(profile.samples_end - profile.samples_start);
    }
    series.traces = series.spans.iter().map(|id| u128::from(*id).to_be_bytes()).collect();
    (write(vec![partition("a", 1, SHAPE), traced]), first_rows)
}

async fn find(reader: &BlockReader, part: u16, required: &[RequiredId]) -> Vec<std::ops::Range<u64>> {
    let found = reader.find_rows_with_ids(&[part], required, TimestampNs(0), TimestampNs(i64::MAX)).await;
    found.unwrap().by_partition.remove(&part).unwrap()
}

#[tokio::test]
async fn each_id_is_found_in_few_rows() {
    let (block, first_rows) = numbered_block();
    let reader = open(&store(&block.files).await).await.unwrap().with_sample_cache(1 << 20);
    let all_rows = block.meta.partitions[1].samples;
    let mut candidates = 0;
    for &(id, row) in &first_rows {
        for required in [RequiredId::Span(vec![id]), RequiredId::Trace(vec![u128::from(id).to_be_bytes()])] {
            let rows = find(&reader, 1, &[required]).await;
            assert!(rows.iter().any(|rows| rows.contains(&row)), "{id} is in row {row}, not in {rows:?}");
            candidates += rows.iter().map(|rows| rows.end - rows.start).sum::<u64>();
        }
    }
    assert!(candidates / (2 * first_rows.len() as u64) < all_rows / 3);
    assert_eq!(find(&reader, 1, &[RequiredId::Span(Vec::new())]).await, [0..all_rows]);
    assert_eq!(find(&reader, 0, &[RequiredId::Span(Vec::new())]).await, []);
}

#[test]
fn an_ordinary_reader_finds_the_filters_before_the_footer() {
    let (block, _) = numbered_block();
    let (_, bytes) = block.files.iter().find(|(name, _)| name == "samples.parquet").unwrap();
    let file = ParquetRecordBatchReaderBuilder::try_new(bytes.clone()).unwrap();
    let groups = file.metadata().row_groups();
    let [span_column, trace_column] = [5, 6];
    let first = groups.iter().position(|group| group.column(span_column).bloom_filter_offset().is_some()).unwrap();
    assert!(first > 0, "rows without ids have no filter");
    let filter = |column| file.get_row_group_column_bloom_filter(first, column).unwrap().unwrap();
    assert!(filter(span_column).check(&1_i64) && filter(trace_column).check(1_u128.to_be_bytes().as_slice()));

    // The filters of each column are adjacent, so that one request fetches them.
    let chunks =
        [span_column, trace_column].map(|column| groups[first..].iter().map(move |group| group.column(column)));
    let mut end = groups[first].column(span_column).bloom_filter_offset().unwrap();
    for chunk in chunks.into_iter().flatten() {
        assert_eq!(chunk.bloom_filter_offset(), Some(end));
        assert!(chunk.offset_index_offset().is_some());
        end += i64::from(chunk.bloom_filter_length().unwrap());
    }
    assert_eq!(end as u64, block.meta.file("samples.parquet").unwrap().footer_start);
}
