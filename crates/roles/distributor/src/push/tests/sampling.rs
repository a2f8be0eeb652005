//! Tests of the rules that keep only a share of the profiles.

use flamelake_config::ConfigValueType;
use flamelake_model::TenantId;

use super::{Harness, cpu, good, labels, labels_contain, series, with_labels};

fn sampled(keep_stripped: bool, probability: f64) -> Harness {
    Harness::limited(|limits| {
        limits.distributor_usage_groups =
            ConfigValueType::from_text("{all: '{}', mine: '{service_name=\"s\"}'}").unwrap();
        let rule = format!("{{mine: {{probability: {probability}}}}}");
        let text = format!("{{usage_groups: {rule}, keep_stripped_profiles: {keep_stripped}}}");
        limits.distributor_sampling = ConfigValueType::from_text(&text).unwrap();
    })
}

#[tokio::test]
async fn sampling_drops_and_counts() {
    let harness = sampled(false, 0.0);
    harness.push_one(good()).await.unwrap();
    assert_eq!((harness.frames().len(), harness.discarded()), (0, "dropped_by_sampling_rules=1".to_owned()));
    harness.push(vec![series("other", vec![good()])]).await.unwrap();
    assert_eq!(harness.frames().len(), 1, "a profile of another usage group is kept");
    let costs = harness.distributor.metrics.costs.for_tenant(&TenantId::anonymous());
    assert_eq!((costs.len(), &costs[0].service_name[..], costs[0].profiles), (1, "other", 1));
    let families = harness.registry.gather();
    let bytes = |name: &str, group: &str| {
        let family = families.iter().find(|family| family.name() == name).unwrap();
        let of_group =
            |metric: &&prometheus::proto::Metric| metric.get_label().iter().any(|label| label.value() == group);
        family.get_metric().iter().find(of_group).map_or(0.0, |metric| metric.get_counter().get_value())
    };
    let received = "flamelake_usage_group_received_bytes_total";
    assert!(bytes(received, "all") > bytes(received, "mine") && bytes(received, "mine") > 0.0);
    let discarded = "flamelake_usage_group_discarded_bytes_total";
    assert_eq!(bytes(discarded, "all"), bytes(received, "mine"));
}

#[tokio::test]
async fn what_sampling_drops_may_leave_its_totals() {
    let harness = sampled(true, 0.0);
    let profile = cpu().add_sample_with_labels("main;a", &[3], |s| {
        s.label("pod", "x");
    });
    harness.push_one(profile.folded_stacks("main;b 4\nmain;c 5").gzip()).await.unwrap();
    let [frame] = harness.frames().try_into().unwrap();
    let base = "__name__=process_cpu __period_type__=cpu __period_unit__=nanoseconds";
    let expected = format!("{base} __sampled__=true __service_name__=s service_name=s");
    assert_eq!((frame.groups.len(), labels(&frame, 0)), (1, expected));
    let stack = frame.locations_of_stack(frame.sample_stacks[0]);
    assert_eq!((frame.sample_values.clone(), stack.len(), frame.functions.len()), (vec![12], 1, 1));
    assert_eq!(frame.strings.get(frame.functions[0].name), "[no stack]");
    assert_eq!(harness.discarded(), "");
}

#[tokio::test]
async fn what_sampling_keeps_says_so() {
    let harness = sampled(false, 0.999_999_999);
    let own = [("__name__", "process_cpu"), ("service_name", "s"), ("__sampled_by__", "me")];
    harness.push(vec![with_labels(&own, vec![good()]), series("other", vec![good()])]).await.unwrap();
    let by_rule = r#"__sampled_by__={"body":{"source":{"probability":0.999999999,"usageGroup":"mine"}}}"#;
    let of = |service: &str| {
        let service = format!("service_name={service}");
        harness.frames().into_iter().find(|frame| labels_contain(frame, &service)).unwrap()
    };
    assert!(labels_contain(&of("s"), by_rule), "{}", labels(&of("s"), 0));
    assert!(!labels(&of("other"), 0).contains("__sampled_by__"), "no sampling rule applies to this service");
}
