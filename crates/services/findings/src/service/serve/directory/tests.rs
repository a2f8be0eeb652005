//! Tests which profiles the usual shapes of alerts lead to.

use super::*;

const PROFILES: [&str; 18] = [
    "service_name=checkout k8s.namespace.name=shop k8s.pod.name=checkout-5c8b-k4 k8s.container.name=app",
    "service_name=envoy k8s.namespace.name=shop k8s.pod.name=checkout-5c8b-k4 k8s.container.name=proxy",
    "service_name=shop/cart namespace=shop pod=basket-0 container=cart",
    "service_name=staging/cart pod=basket-staging-0",
    "service_name=shop/app namespace=shop pod=invoices-7f9c6d5b8-w2n5x container=app",
    "service_name=shop/istio-proxy namespace=shop pod=invoices-7f9c6d5b8-w2n5x container=istio-proxy",
    "service_name=api-worker namespace=shop pod=api-worker-5c8b7d9f4-k4x2z",
    "service_name=csv-exporter namespace=back-office pod=csv-exporter-5c8b7d9f4-m7q9z",
    "service_name=Ad_Server namespace=demo service.namespace=otel",
    "service_name=search",
    "service_name=kube-state-metrics namespace=monitoring pod=ksm-1 container=ksm",
    "service_name=node-exporter namespace=monitoring pod=node-exporter-b7x2k",
    "service_name=traefik namespace=ingress pod=traefik-66dd8f7b5-q9x2k",
    "service_name=pay cluster=eu env=staging pod=pay-0",
    "service_name=pay cluster=eu env=production pod=pay-1",
    "service_name=pay k8s.cluster.name=us env=production pod=pay-2",
    "service_name=mail env=staging",
    "service_name=mail",
];

fn to_pairs(labels: &str) -> impl Iterator<Item = (&str, &str)> {
    labels.split(' ').filter_map(|pair| pair.split_once('='))
}

fn to_alert(labels: &str) -> BTreeMap<String, String> {
    to_pairs(labels).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn find(labels: &str) -> Result<AlertSubject, Mismatch> {
    let directory = Directory::new(&PROFILES.map(|labels| Labels::from_pairs(to_pairs(labels))).into());
    directory.find_subject(&Clues::new(&to_alert(labels)))
}

/// An empty name stands for no service.
#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for (labels, expected) in cases {
        assert_eq!(find(labels).unwrap_or_default().service, *expected, "{labels}");
    }
}

#[test]
fn the_labels_of_a_target_lead_to_its_service() {
    check(&[
        ("pod=checkout-5c8b-k4", "checkout"),
        ("pod=checkout-5c8b-k4 container=proxy", "envoy"),
        ("service=search namespace=shop", "search"),
        ("job=search", "search"),
        ("service=ad-server", "Ad_Server"),
        ("job=csv-exporter", "csv-exporter"),
        ("service=checkout namespace=shop exported_namespace=shop", "checkout"),
        ("container=cart namespace=staging", "staging/cart"),
        ("container=cart namespace=shop", "shop/cart"),
        ("container=cart namespace=production", ""),
        ("service=cart", ""),
        ("instance=192.0.2.7:9100 pod=", ""),
    ]);
}

#[test]
fn a_workload_has_only_its_own_pods() {
    check(&[
        ("statefulset=basket namespace=shop pod=ksm-1 service=kube-state-metrics", "shop/cart"),
        ("deployment=invoices namespace=shop", "shop/app"),
        ("horizontalpodautoscaler=checkout namespace=shop job=kube-state-metrics", "checkout"),
        ("pod=invoices-bcdfghjkl-zzzzz container=app job=kube-state-metrics", "shop/app"),
        ("deployment=api namespace=shop", ""),
        ("pod=api-0 namespace=shop", ""),
        ("pod=search-admin", ""),
        ("pod=unprofiled-1 container=app namespace=shop job=kube-state-metrics", ""),
    ]);
}

#[test]
fn an_alert_is_about_what_was_measured_and_not_about_its_reporter() {
    check(&[
        ("destination_workload=checkout destination_workload_namespace=shop pod=pay-0 namespace=bank", "checkout"),
        ("destination_canonical_service=checkout destination_workload=unknown", "checkout"),
        ("destination_service=checkout.shop.svc.cluster.local", "checkout"),
        ("destination_service=checkout.production.svc.cluster.local", ""),
        ("destination_workload=pay destination_cluster=Kubernetes", "pay"),
        ("destination_workload=unprofiled pod=pay-0", ""),
        ("deployment=pay dst_deployment=checkout dst_namespace=shop", "checkout"),
        ("job=shop/checkout", "checkout"),
        ("job=otel/ad-server", "Ad_Server"),
        ("job=production/checkout", ""),
        ("job=collector pod=pay-0 exported_job=shop/checkout", "checkout"),
        ("service=shop-checkout-80@kubernetes pod=traefik-66dd8f7b5-q9x2k namespace=ingress", "checkout"),
        ("exported_service=back-office-csv-exporter-http@kubernetescrd service=traefik", "csv-exporter"),
        ("service=shop-old-search-80@kubernetes", ""),
        ("service=search@docker", "search"),
        ("exported_namespace=shop exported_service=checkout namespace=ingress service=traefik", "checkout"),
        ("exported_namespace=shop exported_service=unprofiled namespace=ingress service=traefik", ""),
        ("pod=node-exporter-b7x2k job=node-exporter namespace=monitoring mountpoint=/", ""),
        ("node=node-1 job=kube-state-metrics", ""),
        ("pod=node-exporter-b7x2k job=kube-state-metrics namespace=monitoring", "node-exporter"),
    ]);
}

#[test]
fn all_environment_labels_must_agree() {
    for (labels, expected) in [
        ("service=pay", r#"{service_name="pay"}"#),
        ("service=pay environment=Production", r#"{service_name="pay",env="production"}"#),
        ("service=pay cluster=us", r#"{service_name="pay",env="production","k8s.cluster.name"="us"}"#),
        ("service=pay pod=pay-0", r#"{service_name="pay",cluster="eu",env="staging"}"#),
        ("service=mail env=staging", r#"{service_name="mail",env="staging"}"#),
        ("service=mail env=production", r#"{service_name="mail",env!="staging"}"#),
    ] {
        assert_eq!(find(labels).unwrap().to_selector(), Selector::parse(expected).unwrap(), "{labels}");
    }
    assert_eq!(find("service=pay cluster=us env=staging"), Err(Mismatch::Elsewhere("pay".to_owned())));
}

#[test]
fn a_user_can_see_which_labels_were_tried() {
    let describe = |labels| Clues::new(&to_alert(labels)).describe();
    assert_eq!(
        describe("deployment=api cluster=eu job=kube-state-metrics severity=page"),
        "Tried the labels deployment=api, cluster=eu. These labels only say where the metric came from: job=kube-state-metrics."
    );
    assert_eq!(describe("node=node-1"), "It needs a label such as service, deployment or pod.");
}
