//! Tests the shortcuts that queries take on the rows in an ingester's memory.

use flamelake_api::roles::{AppendRequest, IngesterAppendApi as _, IngesterQuery, IngesterQueryApi as _};
use flamelake_call_tree::table::FunctionTable;
use flamelake_model::function_selector::FunctionSelector;
use flamelake_model::selector::Selector;
use flamelake_model::{TimeRange, TimestampMs, TimestampNs};
use flamelake_object_storage::Bucket;
use flamelake_query_model::query::{Query, SampleFilter, kind};
use flamelake_query_model::stack_filter::StackFilter;
use flamelake_testkit::ProfileFrameBuilder;

use crate::stand_in::{Process, tenant};

const HIDE_LIBRARIES: &str = "hide=file:lib1 hide=file:lib2";

/// Pushes one stack of two functions, each in a file of its own name. With `has_one_name`, both functions get the name of the first.
async fn push_stack(process: &Process, id: u128, stack: &str, has_one_name: bool) {
    let mut frame = ProfileFrameBuilder::cpu("shop").add_sample(stack, &[1]).id_from_number(id).time_ns(5).build();
    let first_name = frame.functions[0].name;
    for function in &mut frame.functions {
        function.filename = function.name;
        function.name = if has_one_name { first_name } else { function.name };
    }
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    process.ingester.append(AppendRequest::new(tenant(), vec![bytes.into()])).await.unwrap().remove(0).unwrap();
}

async fn read_table(process: &Process, stacks: &str) -> String {
    let request = process.plan().await;
    let query = Query::new(
        request.query.selection.clone(),
        kind::Table { functions: FunctionSelector::All, is_by_service: false },
    )
    .with_filter(SampleFilter { stacks: Some(StackFilter::parse(stacks).unwrap().into()), ..SampleFilter::default() });
    let answer = process.ingester.query(IngesterQuery { query, ..request }).await.unwrap();
    let table = FunctionTable::try_from(answer.result).unwrap().rows().next().unwrap().1.unpack();
    table.iter().map(|(name, [own, total])| format!("{name} {own}/{total}")).collect::<Vec<_>>().join(", ")
}

#[tokio::test]
async fn hidden_functions_follow_new_pushes_and_are_told_apart_by_their_files() {
    let process = Process::in_bucket("one", &Bucket::in_memory()).await;
    push_stack(&process, 1, "main;lib1", false).await;
    assert_eq!(read_table(&process, HIDE_LIBRARIES).await, "main 1/1");
    push_stack(&process, 2, "main;lib2", false).await;
    assert_eq!(read_table(&process, HIDE_LIBRARIES).await, "main 2/2");
    // The leaf comes first, so both functions are named `lib1`. Only the one in the file `lib1` is hidden.
    push_stack(&process, 3, "cart;lib1", true).await;
    for _ in 0..2 {
        assert_eq!(read_table(&process, HIDE_LIBRARIES).await, "lib1 1/1, main 2/2");
    }
}

#[tokio::test]
async fn an_answer_says_when_the_selected_services_start_even_after_its_range() {
    let process = Process::in_bucket("one", &Bucket::in_memory()).await;
    process.push("shop").await;
    for (selector, start) in [(r#"{service_name="shop"}"#, 500_000_000), (r#"{service_name="bank"}"#, i64::MAX)] {
        let mut request = process.plan().await;
        request.query.selection.selector = Selector::parse(selector).unwrap();
        request.query.selection.range = TimeRange::new(TimestampMs(0), TimestampMs(1)).unwrap();
        let answer = process.ingester.query(request).await.unwrap();
        assert_eq!(answer.stats.head_start, Some(TimestampNs(start)));
    }
}
