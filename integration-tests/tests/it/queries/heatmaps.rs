//! Heatmaps count every span once, wherever its samples are stored and however many spans there are.

use std::collections::BTreeMap;

use anyhow::ensure;
use flamelake_integration_tests::answers::CPU;
use flamelake_integration_tests::pushes::push;
use flamelake_integration_tests::{Client, Server, ServerOptions, now_ns, push_request};
use flamelake_testkit::ProfileBuilder;
use serde_json::{Value, json};

const SECOND_NS: i64 = 1_000_000_000;
const STEP_S: i64 = 20;

/// The count and the largest value of each cell, by the second in which its column ends and by its row.
type Cells = BTreeMap<(i64, usize), (i64, i64)>;

/// Pushes spans, and remembers the value of each by its second and its id.
struct Spans {
    client: Client,
    start_s: i64,
    values: BTreeMap<(i64, u64), i64>,
}

impl Spans {
    fn new(client: Client) -> Self {
        Self { client, start_s: now_ns() / SECOND_NS - 600, values: BTreeMap::new() }
    }

    async fn push(&mut self, service: &str, pod: &str, second: i64, spans: Vec<(u64, i64)>) -> anyhow::Result<()> {
        let mut profile = ProfileBuilder::cpu().time_ns((self.start_s + second) * SECOND_NS);
        for (span, value) in spans {
            *self.values.entry((second, span)).or_default() += value;
            profile = profile.add_sample_with_labels("main;serve", &[value], |labels| {
                labels.span_id_label(span);
            });
        }
        let labels = [("__name__", "process_cpu"), ("service_name", service), ("pod", pod)];
        push(&self.client, &push_request(&labels, vec![(profile.gzip(), "")])).await??;
        Ok(())
    }

    fn count_by_model(&self) -> Cells {
        let min = self.values.values().copied().min().unwrap_or(0);
        let height = (self.values.values().copied().max().unwrap_or(0) - min).max(1);
        let mut cells = Cells::new();
        for (&(second, _), &value) in &self.values {
            let row = (0..20).rfind(|row| min + *row as i64 * height / 20 <= value).unwrap_or(0);
            let (count, largest) = cells.entry(((second + STEP_S - 1) / STEP_S * STEP_S, row)).or_default();
            *count += 1;
            *largest = value.max(*largest);
        }
        cells
    }

    async fn check(&self) -> anyhow::Result<()> {
        let request = json!({
            "profileTypeID": CPU, "labelSelector": "{}", "step": STEP_S,
            "start": self.start_s * 1000, "end": (self.start_s + 300) * 1000,
            "queryType": "HEATMAP_QUERY_TYPE_SPAN", "exemplarType": "EXEMPLAR_TYPE_SPAN",
        });
        let (status, answer) = self.client.json("querier.v1.QuerierService/SelectHeatmap", &request).await?;
        ensure!(status == 200, "{status} {answer}");
        let list = |value: &Value| value.as_array().cloned().unwrap_or_default();
        let number = |value: &Value| value.as_str().and_then(|text| text.parse::<i64>().ok()).unwrap_or(0);
        let mut found = Cells::new();
        for slot in list(&answer["series"][0]["slots"]) {
            let counts = list(&slot["counts"]).into_iter().map(|count| count.as_i64().unwrap_or(0));
            for ((row, count), exemplar) in
                counts.enumerate().filter(|(_, count)| *count > 0).zip(list(&slot["exemplars"]))
            {
                found.insert(
                    (number(&slot["timestamp"]) / 1000 - self.start_s, row),
                    (count, number(&exemplar["value"])),
                );
            }
        }
        let expected = self.count_by_model();
        ensure!(found == expected, "{found:?} instead of {expected:?}");
        Ok(())
    }
}

#[tokio::test]
async fn a_span_in_several_profiles_of_one_time_is_one_dot() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new().flag("ingester.retain-after-commit=0s")).await?;
    let mut spans = Spans::new(server.client());
    for (service, pod, value) in [("shop", "a", 100), ("shop", "b", 30), ("shop", "c", 7), ("bank", "d", 500)] {
        spans.push(service, pod, 20, vec![(1, value), (value as u64, 2)]).await?;
        spans.push(service, pod, 21 + value % 11, vec![(1, value)]).await?;
        spans.check().await?;
        server.flush().await?;
        spans.check().await?;
    }
    Ok(())
}

/// There are more different values than a result counts apart, and more dots at shared times than one query lists.
#[tokio::test]
async fn many_spans_with_many_values_are_counted() -> anyhow::Result<()> {
    let server = Server::start(ServerOptions::new()).await?;
    let mut spans = Spans::new(server.client());
    for second in 0..70 {
        let of_shop = (1..=1500).map(|span| (span as u64, second * 1500 + span));
        spans.push("shop", "a", second, of_shop.collect()).await?;
    }
    spans.check().await?;
    for second in 0..70 {
        spans.push("bank", "b", second, vec![(7, 200_000), (9999, 1)]).await?;
    }
    spans.check().await
}
