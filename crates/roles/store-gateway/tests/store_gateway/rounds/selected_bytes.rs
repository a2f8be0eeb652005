//! Counts the bytes that queries read for a short time range, a span or a trace of a large block.

use flamelake_block::writer::write_block;
use flamelake_model::function_selector::FunctionSelector;

use super::*;

const BUSY: Shape = Shape { services: 1, profiles: 2_000, samples: 400 };
const TRACED: Shape = Shape { services: 1, profiles: 2_000, samples: 200 };

fn size_of_samples(block: &FinishedBlock) -> u64 {
    block.meta.file("samples.parquet").unwrap().bytes
}

/// Returns a store-gateway that has loaded the series and profiles of a block, as it does when it starts.
async fn start_gateway(world: &World, block: &FinishedBlock) -> StoreGateway {
    let gateway = world.gateway(StoreGatewayConfig::default());
    gateway.preload_block_indexes(vec![(TenantId::anonymous(), block.meta.ulid)]).await;
    gateway
}

/// Returns the answer, and the bytes that the query has read.
async fn count_bytes(world: &World, gateway: &StoreGateway, query: &Query) -> (PartialAnswer, u64) {
    let before = world.bytes_read();
    let (answer, _) = world.run_query(gateway, query).await;
    (answer, world.bytes_read() - before)
}

#[tokio::test(start_paused = true)]
async fn a_short_range_reads_a_small_part_of_the_samples() {
    for has_rollups in [true, false] {
        let blocks = [block(1, BUSY, has_rollups)];
        let world = World::new(&blocks).await;
        for gateway in [world.gateway(StoreGatewayConfig::default()), start_gateway(&world, &blocks[0]).await] {
            for minutes in [(101, 104), (7, 22)] {
                let (answer, bytes) = count_bytes(&world, &gateway, &flame_graph(minutes)).await;
                assert_eq!(stacks(&answer).values().sum::<i64>(), total(BUSY, minutes));
                assert!(bytes <= size_of_samples(&blocks[0]) / 3, "{minutes:?}: {bytes} bytes");
            }
        }
    }
}

/// Each time bucket uses other rollups than the whole range does.
#[tokio::test(start_paused = true)]
async fn the_buckets_of_a_chart_are_fetched_together() {
    let world = World::new(&[block(1, BUSY, true)]).await;
    let kind = kind::FunctionSeries { group_by: Vec::new(), step_ms: 13 * 60_000, functions: FunctionSelector::All };
    let query = Query::new(selection("{}", (0, 360)), kind);
    let (_, cost) = world.run_query(&world.gateway(StoreGatewayConfig::default()), &query).await;
    assert!(cost.rounds <= ROUNDS_MAX, "{cost:?}");
}

/// The id of the span that has the sample in this row. Every other sample has no span.
fn span_of(row: usize) -> u64 {
    if row.is_multiple_of(2) { (row as u64 / 4 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15) } else { 0 }
}

/// The trace id of a span, which has only 64 bits, like those of Jaeger and Datadog.
fn trace_of(span: u64) -> [u8; 16] {
    u128::from(span.rotate_left(17)).to_be_bytes()
}

fn trace_selector(span: u64) -> String {
    format!(r#"{{trace_id="{:032x}"}}"#, u128::from_be_bytes(trace_of(span)))
}

/// Returns a block with a service without ids, one with ids, and one whose series has the trace of `labelled_span` as an ordinary label.
fn traced_block(labelled_span: u64) -> FinishedBlock {
    let mut traced = partition(1, TRACED);
    let series = &mut traced.series[0];
    series.spans = (0..series.stacks.len()).map(span_of).collect();
    series.traces = series.spans.iter().copied().map(trace_of).collect();
    let mut labelled = partition(2, SMALL);
    let trace = format!("{:032x}", u128::from_be_bytes(trace_of(labelled_span)));
    labelled.series[0].labels =
        Labels::from_pairs([("service_name", "service-002"), ("__profile_type__", CPU), ("trace_id", &*trace)]);
    let provenance = BlockProvenance {
        ulid: Ulid::from_parts(1, 1),
        tenant: TenantId::anonymous(),
        level: 1,
        log_ranges: Vec::new(),
        sources: Vec::new(),
    };
    write_block(provenance, [partition(0, BUSY), traced, labelled].into_iter()).unwrap()
}

fn flame_graph_of_span(span: u64) -> Query {
    flame_graph((0, 360)).with_filter(SampleFilter { span_ids: vec![span], ..SampleFilter::default() })
}

#[tokio::test(start_paused = true)]
async fn one_trace_or_span_reads_a_small_part_of_the_samples() {
    let blocks = [traced_block(1)];
    let world = World::new(&blocks).await;
    let values = partition(1, TRACED).series.remove(0).values;
    let row = 200_000;
    let span = span_of(row);
    let of_trace = Query::new(selection(&trace_selector(span), (0, 360)), kind::CallTree::default());
    for query in [of_trace, flame_graph_of_span(span)] {
        let gateway = start_gateway(&world, &blocks[0]).await;
        let (answer, bytes) = count_bytes(&world, &gateway, &query).await;
        assert_eq!(stacks(&answer).values().sum::<i64>(), values[row] + values[row + 2]);
        // The service with ids is half of the file. The bound leaves room for a row group that a filter lets through wrongly.
        assert!(bytes <= size_of_samples(&blocks[0]) / 6, "{bytes} of {} bytes", size_of_samples(&blocks[0]));
        assert_eq!(count_bytes(&world, &gateway, &query).await.1, 0, "the filters and the samples are cached");
    }
}

/// A block that is queried without a plan tests every sample, so it serves as the model.
#[tokio::test(start_paused = true)]
async fn skipping_rows_without_the_ids_changes_no_answer() {
    let span = span_of(100_000);
    let blocks = [traced_block(span)];
    let world = World::new(&blocks).await;
    let model = BlockReader::open(world.bucket.clone(), &TenantId::anonymous(), blocks[0].meta.ulid).await.unwrap();
    let gateway = world.gateway(StoreGatewayConfig::default());
    let span_text = format!("{:016x}", span.swap_bytes());
    let selectors = [
        trace_selector(span),
        trace_selector(span_of(100_400)),
        trace_selector(1),
        format!(r#"{{span_id="{span_text}"}}"#),
        format!(r#"{{span_id!="{span_text}"}}"#),
        format!(r#"{{profile_id="{span_text}"}}"#),
        format!(r#"{{"local root span id"="{}"}}"#, span.rotate_left(17)),
        r#"{trace_id!=""}"#.to_owned(),
        r#"{span_id=""}"#.to_owned(),
    ];
    let minutes = (85, 95);
    let mut queries = Vec::new();
    for selector in &selectors {
        let totals = kind::TimeSeries { group_by: Vec::new(), step_ms: 60_000, exemplars: ExemplarKind::None };
        queries.push(Query::new(selection(selector, minutes), totals));
        queries.push(Query::new(selection(selector, minutes), kind::CallTree::default()));
    }
    queries.extend([span_of(0), span_of(TRACED.profiles * TRACED.samples - 2), 1].map(flame_graph_of_span));
    for query in queries {
        let (planned, _) = world.run_query(&gateway, &query).await;
        let scanned = execute_query(&model, &query).await.unwrap();
        assert_eq!(stacks(&planned), stacks(&scanned), "{query:?}");
        if matches!(query.kind, Kind::TimeSeries(_)) {
            assert_eq!(format!("{:?}", planned.result), format!("{:?}", scanned.result), "{query:?}");
        }
    }
}
