//! Tests how the limits on series and services affect whole pushes.

use super::*;

/// A profile with one sample of value 1 for each of `threads` threads.
fn threaded(threads: usize) -> Vec<u8> {
    let add = |profile: ProfileBuilder, thread: usize| {
        profile.add_sample_with_labels("main;work", &[1], |sample| {
            sample.label("thread.id", &thread.to_string()).label("cpu.logical_number", "3").label("pool", "io");
        })
    };
    (0..threads).fold(cpu(), add).gzip()
}

fn notes(harness: &Harness) -> String {
    serde_json::to_string(&harness.distributor.metrics.refusals.for_tenant(&TenantId::anonymous())).unwrap()
}

#[tokio::test]
async fn near_the_limit_thread_labels_are_left_out_and_the_total_stays() {
    for keeps_names in [true, false] {
        let harness = Harness::limited(|limits| {
            limits.max_global_series_per_tenant = 10;
            limits.disable_label_sanitization = keeps_names;
        });
        harness.push_one(threaded(5)).await.unwrap();
        assert_eq!(notes(&harness), "[]");
        harness.push_one(threaded(50)).await.unwrap();
        let [few, many] = harness.frames().try_into().unwrap();
        assert_eq!((few.groups.len(), many.groups.len()), (5, 1));
        assert_eq!(labels(&many, 0), format!("{BASE} pool=io service_name=s"));
        assert_eq!(many.sample_values, [50]);
        assert_eq!(harness.discarded(), "thread_labels=0");
        assert!(notes(&harness).contains("such as thread.id, were left out"));
    }
}

#[tokio::test]
async fn a_key_always_leaves_out_thread_labels_but_not_labels_of_the_push() {
    let harness = Harness::limited(|limits| limits.drop_thread_labels = true);
    harness.push_one(threaded(5)).await.unwrap();
    let own = [("__name__", "process_cpu"), ("service_name", "s"), ("thread.id", "main")];
    harness.push(vec![with_labels(&own, vec![threaded(5)])]).await.unwrap();
    let [of_samples, of_push] = harness.frames().try_into().unwrap();
    assert_eq!(labels(&of_samples, 0), format!("{BASE} pool=io service_name=s"));
    assert_eq!(of_samples.sample_values, [5]);
    assert_eq!(labels(&of_push, 0), format!("{BASE} pool=io service_name=s thread.id=main"));
    assert_eq!(notes(&harness), "[]");
}

#[tokio::test]
async fn a_new_service_above_the_limit_is_refused_and_known_ones_are_stored() {
    let harness = Harness::limited(|limits| limits.max_services_per_tenant = 1);
    harness.push_one(good()).await.unwrap();
    let error = harness.push(vec![series("new", vec![good()]), series("s", vec![good()])]).await.unwrap_err();
    assert_eq!(error.code, ErrorCode::ResourceExhausted);
    assert!(error.message.ends_with("the label with the most values is service_name (2)"), "{error}");
    assert_eq!((harness.frames().len(), harness.discarded().as_str()), (2, "service_limit=1"));
    for (service, frames) in [("idle", 3), ("also-idle", 3), ("s", 4)] {
        harness.push(vec![series(service, vec![cpu().gzip()])]).await.unwrap();
        assert_eq!(harness.frames().len(), frames, "an empty profile of {service}");
    }
}
