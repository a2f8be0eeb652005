//! Finds the service that an alert is about, from its clues and the labels of the profiles (docs/alerts.md#how-an-alert-finds-its-service).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use flamelake_model::Labels;
use flamelake_model::label_meaning::WORKLOAD_LABELS;
use flamelake_model::label_meaning::WellKnownLabelKind::{self, Container, Namespace, Pod};
use flamelake_model::label_name::SERVICE_NAME;
use flamelake_model::selector::{MatchOp, Matcher, Selector};

use super::clues::{ClueKind, Clues, ENVIRONMENT_KINDS};
use crate::service::keep::subject::AlertSubject;

/// OpenTelemetry's group of services, which Prometheus puts before the name in `job`.
const GROUP_LABELS: [&str; 2] = ["service.namespace", "service_namespace"];
/// An alert about a pod is not about its mesh proxy, unless it names that container.
const SIDECARS: [&str; 2] = ["istio-proxy", "linkerd-proxy"];

/// Where the services of one tenant run.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    by_pod: Index,
    by_workload: Index,
    /// Agents name a service `namespace/container` by default, so the last part of a name is a key too.
    by_name: Index,
}

/// The keys are normalised.
#[derive(Debug, Default)]
struct Index(BTreeMap<String, Vec<Arc<Place>>>);

/// One service in one environment.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    service: String,
    /// The labels of the environment and the container.
    location: Labels,
    group: Option<String>,
    has_pods: bool,
}

type Places<'a> = BTreeSet<&'a Place>;

/// Why an alert has no subject. The later variants are the more telling ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Mismatch {
    NoService,
    /// This service has the name, but runs only in other environments.
    Elsewhere(String),
    Several(Vec<String>),
}

impl Directory {
    /// Lists the labels of profiles that [`Self::new`] needs.
    pub(super) fn list_label_names() -> Vec<String> {
        let names = list_location_labels().chain(Pod.label_names().iter().copied());
        names.chain(WORKLOAD_LABELS).chain(GROUP_LABELS).chain([SERVICE_NAME]).map(str::to_owned).collect()
    }

    pub(super) fn new(sets: &BTreeSet<Labels>) -> Self {
        let mut directory = Self::default();
        let location_labels: Vec<_> = list_location_labels().collect();
        let mut places = BTreeSet::<Arc<Place>>::new();
        for set in sets {
            let service = set.value_or_empty(SERVICE_NAME);
            let pod = Pod.find_label_value(set);
            let new = Arc::new(Place {
                service: service.to_owned(),
                location: set.only(&location_labels),
                group: GROUP_LABELS.into_iter().find_map(|name| set.get(name)).map(str::to_owned),
                has_pods: pod.is_some(),
            });
            let place = places.get(&new).cloned().unwrap_or(new);
            if places.insert(Arc::clone(&place)) {
                directory.by_name.add([service].into_iter().chain(service.rsplit('/').next()), &place);
            }
            let workloads = WORKLOAD_LABELS.into_iter().filter_map(|name| set.get(name));
            directory.by_workload.add(workloads.chain(pod.and_then(find_workload_of_pod)), &place);
            directory.by_pod.add(pod, &place);
        }
        directory
    }

    /// The first label that fits any profiles chooses them. Each later one can only narrow the choice.
    pub(super) fn find_subject(&self, clues: &Clues<'_>) -> Result<AlertSubject, Mismatch> {
        let container = clues.find(Container).map(|label| label.value);
        let mut chosen = Places::new();
        let mut mismatch = Mismatch::NoService;
        for (kind, label) in clues.list_names() {
            for named in self.look_up(kind, label.value, clues) {
                let mut places = keep_environment(named.clone(), clues);
                if let (Some(place), true, Mismatch::NoService) = (named.first(), places.is_empty(), &mismatch) {
                    mismatch = Mismatch::Elsewhere(place.service.clone());
                }
                if !chosen.is_empty() {
                    places.retain(|place| chosen.contains(place));
                }
                if !places.is_empty() {
                    let is_in_container = |place: &Place| Container.find_label_value(&place.location) == container;
                    chosen = prefer(places, |place| container.is_some() && is_in_container(place));
                }
            }
        }
        let chosen = prefer(chosen, |place| !SIDECARS.iter().any(|sidecar| place.service.ends_with(sidecar)));
        let services: BTreeSet<_> = chosen.iter().map(|place| place.service.clone()).collect();
        match services.first() {
            None => Err(mismatch),
            Some(_) if services.len() > 1 => Err(Mismatch::Several(services.into_iter().collect())),
            Some(service) => {
                Ok(AlertSubject { service: service.clone(), selector: self.select(service, &chosen).to_string() })
            }
        }
    }

    /// Returns what each reading of a label's value fits, the most reliable reading first.
    fn look_up(&self, kind: ClueKind, value: &str, clues: &Clues<'_>) -> Vec<Places<'_>> {
        let namespace = clues.find(Namespace).map(|label| label.value);
        // Among a pod's sidecars, its own service is the one after which it is named.
        let of_workload = |name: &str| vec![self.by_workload.get(name), self.find_by_name(name, namespace)];
        match kind {
            ClueKind::Workload => of_workload(value),
            // A pod that crashes at its start has sent no profiles, but others of its workload have.
            ClueKind::Pod => {
                let of_siblings = find_workload_of_pod(value).map(of_workload).unwrap_or_default();
                [self.by_pod.get(value)].into_iter().chain(of_siblings).collect()
            }
            ClueKind::Service => {
                let whole = [self.find_by_name(value, namespace), self.by_workload.get(value)];
                let qualified = split_qualified_name(value, namespace).into_iter();
                whole.into_iter().chain(qualified.map(|name| self.find_by_qualified_name(name))).collect()
            }
            // Many pods have a container `app`. If the alert's pod is not among a service's pods, that name is a coincidence.
            ClueKind::Container => {
                let names = clues.list_names();
                let names_pod = names.iter().any(|(kind, _)| matches!(kind, ClueKind::Workload | ClueKind::Pod));
                let mut places = self.find_by_name(value, namespace);
                places.retain(|place| !names_pod || !place.has_pods);
                vec![places]
            }
        }
    }

    fn find_by_name(&self, name: &str, namespace: Option<&str>) -> Places<'_> {
        let mut places = self.by_name.get(name);
        // Without a label, only the name `staging/cart` shows that this is not the `cart` of production.
        let is_in_namespace = |place: &Place| {
            let is_labelled = Namespace.find_label_value(&place.location).is_some();
            let named = place.service.rsplit('/').nth(1).filter(|_| !is_labelled && !name.contains('/'));
            named.zip(namespace).is_none_or(|(own, wanted)| own.eq_ignore_ascii_case(wanted))
        };
        places.retain(|place| is_in_namespace(place));
        // Names that differ only in case or in their separators are different services if the tenant has both.
        let has_whole_name = |place: &Place| place.service == name || place.service.contains('/');
        prefer(places, has_whole_name)
    }

    fn find_by_qualified_name(&self, QualifiedName { namespace, name, is_guess }: QualifiedName<'_>) -> Places<'_> {
        let mut places = self.find_by_name(name, namespace);
        if places.is_empty() {
            places = self.by_workload.get(name);
        }
        places.retain(|place| match (Namespace.find_label_value(&place.location), namespace) {
            (Some(own), Some(wanted)) => own == wanted || place.group.as_deref() == namespace,
            _ => !is_guess,
        });
        places
    }

    /// Returns a selector that has the `chosen` places of the service, and leaves out its other ones.
    fn select(&self, service: &str, chosen: &Places<'_>) -> Selector {
        let shared = chosen.iter().map(|place| place.location.clone()).reduce(|all, one| all.intersection(&one));
        let mut selector = Selector::all().with_equal(SERVICE_NAME, service);
        for label in shared.unwrap_or_default().iter() {
            selector = selector.with_equal(&label.name, &label.value);
        }
        for other in self.by_name.get(service).into_iter().filter(|place| place.service == service) {
            let pairs = list_location_labels().map(|name| (name, other.location.value_or_empty(name)));
            let is_selected = pairs.clone().all(|(name, value)| selector.may_match_series_with_label(name, value));
            let is_foreign =
                |(name, value): &(&str, &str)| chosen.iter().all(|place| place.location.value_or_empty(name) != *value);
            if let Some((name, value)) = pairs.clone().find(is_foreign).filter(|_| is_selected) {
                let exclusion = Matcher::new(name, MatchOp::NotEqual, value).into_iter().collect();
                selector = selector.and(Selector::from_matchers(exclusion));
            }
        }
        selector
    }
}

impl Index {
    fn add<'a>(&mut self, keys: impl IntoIterator<Item = &'a str>, place: &Arc<Place>) {
        for key in keys {
            let places = self.0.entry(normalise(key)).or_default();
            if !places.iter().rev().any(|known| Arc::ptr_eq(known, place)) {
                places.push(Arc::clone(place));
            }
        }
    }

    fn get(&self, key: &str) -> Places<'_> {
        self.0.get(&normalise(key)).into_iter().flatten().map(|place| &**place).collect()
    }
}

/// Kubernetes allows neither capitals nor underscores in a name, whereas a service's name can have both.
fn normalise(name: &str) -> String {
    name.to_ascii_lowercase().replace('_', "-")
}

fn list_location_labels() -> impl Iterator<Item = &'static str> + Clone {
    WellKnownLabelKind::DEPLOYMENT_LOCATION_KINDS.into_iter().flat_map(WellKnownLabelKind::label_names).copied()
}

/// Keeps the places that agree with all environment labels of the alert. A place without such a label counts only if no place has it.
fn keep_environment<'a>(mut places: Places<'a>, clues: &Clues<'_>) -> Places<'a> {
    let wanted: Vec<_> = ENVIRONMENT_KINDS.into_iter().filter_map(|kind| Some((kind, clues.find(kind)?))).collect();
    for (kind, label) in &wanted {
        places.retain(|it| kind.find_label_value(&it.location).is_none_or(|own| own.eq_ignore_ascii_case(label.value)));
    }
    for (kind, _) in wanted {
        places = prefer(places, |place| kind.find_label_value(&place.location).is_some());
    }
    places
}

/// Keeps the preferred places, if there are any.
fn prefer(mut places: Places<'_>, is_preferred: impl Fn(&Place) -> bool) -> Places<'_> {
    if places.iter().any(|place| is_preferred(place)) {
        places.retain(|place| is_preferred(place));
    }
    places
}

/// A name that was written together with its namespace.
#[derive(Clone, Copy, Debug)]
struct QualifiedName<'a> {
    namespace: Option<&'a str>,
    name: &'a str,
    /// Whether the text can also be split elsewhere, so that only a profile's namespace can confirm this reading.
    is_guess: bool,
}

/// Reads `shop/cart` of OpenTelemetry, `cart.shop.svc.cluster.local` of a mesh, and `shop-cart-80@kubernetes` or `cart@docker` of Traefik.
/// `own_namespace` is that of the alert.
fn split_qualified_name<'a>(value: &'a str, own_namespace: Option<&'a str>) -> Vec<QualifiedName<'a>> {
    let certain = |namespace, name| vec![QualifiedName { namespace, name, is_guess: false }];
    if let Some((group, name)) = value.rsplit_once('/') {
        return certain(own_namespace.or(Some(group)), name);
    }
    if let [name, namespace, "svc", ..] = value.split(['.', ':']).collect::<Vec<_>>()[..] {
        return certain(Some(namespace), name);
    }
    match value.split_once('@') {
        Some((text, provider)) if provider.starts_with("kubernetes") => {
            let (text, _port) = text.rsplit_once('-').unwrap_or_default();
            let split = |(number, (at, _)): (usize, (usize, &str))| QualifiedName {
                namespace: Some(&text[..at]),
                name: &text[at + 1..],
                is_guess: number > 0,
            };
            text.match_indices('-').enumerate().map(split).collect()
        }
        Some((name, _)) => certain(None, name),
        None => Vec::new(),
    }
}

/// Takes off what Kubernetes has added to the name of a workload: the number in a stateful set, or else a random suffix. The pods of a
/// deployment also have the hash of their template before that, and those of a cron job their time.
fn find_workload_of_pod(pod: &str) -> Option<&str> {
    // Kubernetes generates names without vowels, so that they spell no words.
    let has_no_vowel = |part: &str| !part.contains(['a', 'e', 'i', 'o', 'u']);
    let has_digit = |part: &str| part.contains(|char: char| char.is_ascii_digit());
    let is_hash =
        |part: &str| (4..=10).contains(&part.len()) && (has_digit(part) || part.len() >= 8 && has_no_vowel(part));
    let (rest, suffix) = pod.rsplit_once('-')?;
    if suffix.len() < 5 && suffix.parse::<u16>().is_ok() {
        return Some(rest);
    }
    match rest.rsplit_once('-') {
        _ if suffix.len() > 5 => None,
        Some((workload, hash)) if is_hash(hash) => Some(workload),
        _ => (has_digit(suffix) || has_no_vowel(suffix)).then_some(rest),
    }
}

#[cfg(test)]
mod tests;
