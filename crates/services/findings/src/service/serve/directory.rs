//! Finds the service that an alert is about, from the labels of the alert and those of the profiles.

use std::collections::{BTreeMap, BTreeSet};

use flamelake_model::label_meaning::WellKnownLabelKind::{self, Container, Namespace, Pod};
use flamelake_model::label_meaning::{SERVICE_LABELS, WORKLOAD_LABELS};
use flamelake_model::{Labels, label_name};

/// Where the services of one tenant run.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    by_pod: BTreeMap<String, BTreeSet<Place>>,
    /// Agents name a service `namespace/container` by default, so the last part of a name is a key too.
    by_name: BTreeMap<String, BTreeSet<Place>>,
}

/// A missing label is empty.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    service: String,
    namespace: String,
    container: String,
}

/// Returns the value that an alert has for a label of some meaning.
pub(super) fn find_label(alert: &BTreeMap<String, String>, kind: WellKnownLabelKind) -> Option<&str> {
    list_values(alert, kind.label_names()).next()
}

fn list_values<'a>(alert: &'a BTreeMap<String, String>, names: &[&str]) -> impl Iterator<Item = &'a str> {
    names.iter().filter_map(|name| alert.get(*name)).map(|value| value.trim()).filter(|value| !value.is_empty())
}

impl Directory {
    /// Lists the labels of profiles that [`Self::new`] needs.
    pub(super) fn list_label_names() -> Vec<String> {
        let names = WellKnownLabelKind::list_label_names(&[Pod, Namespace, Container]);
        names.chain([label_name::SERVICE_NAME]).map(str::to_owned).collect()
    }

    pub(super) fn new(sets: &BTreeSet<Labels>) -> Self {
        let mut directory = Self::default();
        for set in sets {
            let value = |kind: WellKnownLabelKind| kind.find_label_value(set).unwrap_or_default().to_owned();
            let service = set.value_or_empty(label_name::SERVICE_NAME);
            let place = Place { service: service.to_owned(), namespace: value(Namespace), container: value(Container) };
            for name in [service].into_iter().chain(service.rsplit('/').next()) {
                directory.by_name.entry(name.to_owned()).or_default().insert(place.clone());
            }
            directory.by_pod.entry(value(Pod)).or_default().insert(place);
        }
        directory
    }

    /// Tries the labels in turn, until one service is left. The workload comes first, because an alert from kube-state-metrics has that
    /// exporter's own `pod`, `service` and `job`.
    pub(super) fn find_service(&self, alert: &BTreeMap<String, String>) -> Option<&str> {
        let namespace = find_label(alert, Namespace);
        let container = find_label(alert, Container);
        let by_name = |name: &str| self.by_name.get(name).into_iter().flatten().collect::<Vec<_>>();
        let of_workloads =
            list_values(alert, &WORKLOAD_LABELS).flat_map(|name| [by_name(name), self.list_pods_of(name)]);
        let of_pod = find_label(alert, Pod).map(|pod| self.by_pod.get(pod).into_iter().flatten().collect::<Vec<_>>());
        let of_names = list_values(alert, &SERVICE_LABELS).chain(container).map(by_name);

        let mut left = BTreeSet::new();
        for mut places in of_workloads.chain(of_pod).chain(of_names) {
            places.retain(|it| it.namespace.is_empty() || namespace.is_none_or(|name| name == it.namespace));
            places.retain(|it| left.is_empty() || left.contains(it.service.as_str()));
            if places.iter().any(|it| Some(it.container.as_str()) == container) {
                places.retain(|it| Some(it.container.as_str()) == container);
            }
            if !places.is_empty() {
                left = places.into_iter().map(|it| it.service.as_str()).collect();
            }
            if left.len() == 1 {
                return left.pop_first();
            }
        }
        // Among a pod's sidecars, its own service is the one after which it is named.
        let pod = find_label(alert, Pod)?;
        left.into_iter().rfind(|service| pod.starts_with(service.rsplit('/').next().unwrap_or(service)))
    }

    fn list_pods_of(&self, workload: &str) -> Vec<&Place> {
        let prefix = format!("{workload}-");
        let pods = self.by_pod.range(prefix.clone()..).take_while(|(pod, _)| pod.starts_with(&prefix));
        pods.flat_map(|(_, places)| places).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_labels_of_common_alerts_lead_to_their_service() {
        let profiles = [
            ["checkout", "shop", "checkout-5c8b-k4", "app"],
            ["envoy", "shop", "checkout-5c8b-k4", "proxy"],
            ["shop/cart", "shop", "basket-0", "cart"],
            ["staging/cart", "staging", "basket-0", "cart"],
            ["kube-state-metrics", "monitoring", "ksm-1", "ksm"],
            ["search", "", "", ""],
        ];
        let names = ["service_name", "k8s.namespace.name", "k8s.pod.name", "k8s.container.name"];
        let directory =
            Directory::new(&profiles.map(|values| Labels::from_pairs(names.into_iter().zip(values))).into());
        for (labels, expected) in [
            ("pod=checkout-5c8b-k4", Some("checkout")),
            ("pod=checkout-5c8b-k4 container=proxy", Some("envoy")),
            ("service=search namespace=shop", Some("search")),
            ("job=search", Some("search")),
            ("container=cart namespace=staging", Some("staging/cart")),
            ("statefulset=basket namespace=shop pod=ksm-1 service=kube-state-metrics", Some("shop/cart")),
            ("service=cart", None),
            ("pod=unprofiled-1 container=app namespace=shop job=kube-state-metrics", None),
            ("instance=192.0.2.7:9100 pod=", None),
        ] {
            let pairs = labels.split(' ').filter_map(|pair| pair.split_once('='));
            let alert = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            assert_eq!(directory.find_service(&alert), expected, "{labels}");
        }
    }
}
