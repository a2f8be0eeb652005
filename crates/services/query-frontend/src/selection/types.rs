//! Resolves a name such as `cpu` to the stored profile types of a selection, and lists the kinds of measurement that a selection has.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use flamelake_model::selector::{MatchOp, Matcher, Selector};
use flamelake_model::{Labels, ProfileType, StatusError, is_gauge_profile_type, label_name};
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_readings::kind::{
    EquivalentProfileTypes, allocation_fallback_warning, are_equivalent_profile_types, are_related_profile_types,
    conventional_profile_type_id, default_profile_type_if_absent, group_equivalent_profile_types,
    is_preferred_over_duplicate, is_well_known_kind, resolve_profile_types,
};
use flamelake_readings::reading::{
    AggregationMethod, ProfileAggregator, QueryResultCaveat, note_cpu_time_from_wall_clock,
};
use flamelake_readings::report::{ProfileTypeListEntry, ProfileTypeListResponse};
use flamelake_readings::type_name::{is_cpu_profile_type, sample_unit_of};

use crate::QueryFrontend;
use crate::coverage::CoverageInput;
use crate::request::Request;
use crate::restrict::{restrict_to_services, restrict_to_values};

/// A placeholder profile type ID with valid syntax. It lets a request be validated before a name such as `cpu` has been resolved to the
/// stored profile types.
pub const ANY_TYPE: &str = "::::";

/// The result of resolving a profile type name: the selections that the request must read.
#[derive(Debug)]
pub struct StoredSelections {
    /// One selection per stored profile type. A type has several if tenants differ in whether a service repeats it. Never empty.
    pub selections: Vec<Selection>,
    /// Whether the requested name, such as `cpu`, matched a stored profile type. If not, `selections` has one entry, for the type that this
    /// name most commonly stands for.
    pub is_stored: bool,
    /// Notes for the user, for example about related profile types that are not included.
    pub notes: Vec<QueryResultCaveat>,
}

/// The profile types that occur in a selection.
#[derive(Debug, Default)]
struct StoredTypes {
    /// The services that have each type.
    services: BTreeMap<String, BTreeSet<String>>,
    /// The types whose stacks were estimated from a call graph instead of being recorded.
    estimated: BTreeSet<String>,
    /// The types of CPU time that were estimated from wall-clock samples.
    from_wall_clock: BTreeSet<String>,
}

/// The services whose profiles of one type repeat those of another type. Both maps list the tenants of each service.
#[derive(Debug, Default)]
struct Repeats {
    examined: BTreeMap<String, BTreeSet<String>>,
    twice: BTreeMap<String, BTreeSet<String>>,
}

impl Repeats {
    /// Selects the services that only share their name with another tenant's service that repeats the type. They must still be read.
    fn select_namesakes(&self, whole: &Selection) -> Result<Vec<Selection>, StatusError> {
        let mut selections = Vec::new();
        for (service, repeating) in &self.twice {
            let others: Vec<_> = self.examined[service].difference(repeating).collect();
            if !others.is_empty() {
                let of_service = restrict_to_services(whole, MatchOp::Matches, &[service])?;
                selections.push(restrict_to_values(&of_service, label_name::TENANT_ID, MatchOp::Matches, &others)?);
            }
        }
        Ok(selections)
    }
}

impl StoredTypes {
    fn ids(&self) -> Vec<String> {
        self.services.keys().cloned().collect()
    }

    fn services_of(&self, id: &str) -> impl Iterator<Item = &String> {
        self.services.get(id).into_iter().flatten()
    }

    /// Returns a note for the user if the selection has other profile types that measure the same thing as those in `read`, or something
    /// related. The note says that these types are not included.
    fn left_out(&self, read: &[String]) -> Option<QueryResultCaveat> {
        let covered: BTreeSet<&String> = read.iter().flat_map(|id| self.services_of(id)).collect();
        let is_missed = |(id, services): &(&String, &BTreeSet<String>)| {
            let has_others = || services.iter().any(|service| !covered.contains(service));
            !read.contains(id)
                && (are_equivalent_profile_types(&read[0], id)
                    || are_related_profile_types(&read[0], id) && has_others())
        };
        let missed: Vec<&String> = self.services.iter().filter(is_missed).map(|(id, _)| id).collect();
        let text = || {
            format!(
                "The selection also has related profile types, which are not included: {}.",
                join_first_names(&missed)
            )
        };
        (!missed.is_empty()).then(|| QueryResultCaveat::new("other_types", text()))
    }
}

impl QueryFrontend {
    /// Resolves a type ID, or a short name such as `cpu`, among the types that a selection has. The selection's own type is ignored.
    pub async fn resolve_types(
        &self,
        request: &Request,
        name: &str,
        selection: &Selection,
    ) -> Result<StoredSelections, StatusError> {
        let stored = self.stored_types(request, selection).await?;
        let typed = |profile_type| Selection { profile_type: Some(profile_type), ..selection.clone() };
        // A profile type ID has five parts separated by colons, and can have a sixth. Parsing and formatting it drops the sixth.
        let name = ProfileType::parse(name).map_or_else(|_| name.to_owned(), |id| id.to_string());
        // The list of stored types omits a type whose profiles are all empty, so check directly whether such profiles were pushed. For
        // example, a process that has freed all its memory sends empty profiles of memory in use. Without this check, the query would
        // return its allocations instead.
        if let Some(id) = default_profile_type_if_absent(&name, &stored.ids()).filter(|_| !stored.services.is_empty()) {
            let selections = vec![typed(presumed_type(id)?)];
            if self.read_coverage_of(request, selections[0].clone()).await?.total().profiles > 0 {
                return Ok(StoredSelections { selections, is_stored: true, notes: Vec::new() });
            }
        }
        let ids = resolve_profile_types(&name, &stored.ids()).map_err(|error| ambiguous(&name, &error.candidates))?;
        if ids.is_empty() {
            let presumed = typed(presumed_type(&name)?);
            return self.resolve_absent_kind(request, &name, presumed, &stored).await;
        }
        let mut selections = Vec::new();
        let mut notes: Vec<_> = stored.left_out(&ids).into_iter().collect();
        notes.extend(allocation_fallback_warning(&name, &ids).map(|text| QueryResultCaveat::new("other_types", text)));
        notes.extend(ids.iter().any(|id| stored.estimated.contains(id)).then(QueryResultCaveat::for_estimated_stacks));
        notes.extend(ids.iter().any(|id| stored.from_wall_clock.contains(id)).then(note_cpu_time_from_wall_clock));
        for id in &ids {
            let whole = typed(presumed_type(id)?);
            let mut repeats = Repeats::default();
            for preferred in ids.iter().filter(|preferred| is_preferred_over_duplicate(preferred, id)) {
                let has_both = |service: &&String| stored.services[preferred].contains(*service);
                let services: Vec<&String> = stored.services_of(id).filter(has_both).collect();
                let both = [&typed(presumed_type(preferred)?), &whole];
                Box::pin(self.find_repeats(request, both, &services, &mut repeats)).await?;
            }
            if repeats.twice.is_empty() {
                selections.push(whole);
                continue;
            }
            let repeated: Vec<_> = repeats.twice.keys().cloned().collect();
            let text = format!(
                "{id} is left out for {}: the same processes store this measurement under another type too.",
                join_first_names(&repeated)
            );
            notes.push(QueryResultCaveat::new("other_types", text));
            if stored.services_of(id).any(|service| !repeated.contains(service)) {
                selections.push(restrict_to_services(&whole, MatchOp::MatchesNot, &repeated)?);
            }
            selections.extend(repeats.select_namesakes(&whole)?);
        }
        Ok(StoredSelections { selections, is_stored: true, notes })
    }

    /// Handles a name that matches no stored type. `presumed` has the type that gives the empty answer its unit.
    async fn resolve_absent_kind(
        &self,
        request: &Request,
        name: &str,
        presumed: Selection,
        stored: &StoredTypes,
    ) -> Result<StoredSelections, StatusError> {
        let kinds = group_equivalent_profile_types(&stored.ids());
        let choices = if kinds.is_empty() { "no samples".to_owned() } else { choices(&kinds) };
        // An unknown name is presumed to have the type of CPU time, whose profiles must not be shown under that name. Without such
        // profiles the answer is empty, and programs rely on getting it.
        let is_unknown = !name.is_empty() && !is_well_known_kind(name);
        if is_unknown && self.read_coverage_of(request, presumed.clone()).await?.total().profiles > 0 {
            let message = format!("no profile type is called {name:?}: the selection has {choices}");
            return Err(StatusError::invalid_argument(message));
        }
        let text = format!("No profile type matches {name:?}. The selection has {choices}.");
        let note = (!kinds.is_empty()).then(|| QueryResultCaveat::new("other_types", text));
        Ok(StoredSelections { selections: vec![presumed], is_stored: false, notes: note.into_iter().collect() })
    }

    /// Lists the kinds of measurement of the series that match a selector.
    pub async fn list_selected_kinds(
        &self,
        request: &Request,
        selector: &str,
        start: i64,
        end: i64,
    ) -> Result<ProfileTypeListResponse, StatusError> {
        let request = &request.narrow_to_all(&[selector]);
        let selection =
            self.check(request, start, |checker| checker.labels(start, end, &[selector.to_owned()], || Ok(()))).await?;
        let (stored, declared) = match &selection {
            Some(selection) => {
                (self.stored_types(request, selection).await?, self.declared_states(request, selection).await?)
            }
            None => Default::default(),
        };
        let row = |EquivalentProfileTypes { name, types }: EquivalentProfileTypes| {
            let are_states = types.iter().any(|id| is_gauge_profile_type(id) || declared.contains(id));
            let measure = if are_states { AggregationMethod::Average } else { AggregationMethod::Rate };
            ProfileTypeListEntry { name, unit: sample_unit_of(&types[0]), profile_types: types, measure }
        };
        let kinds = group_equivalent_profile_types(&stored.ids()).into_iter().map(row).collect();
        let notes =
            missing_data_notes(self.range_clamp(request, (start, end), selector, &[]), &request.list_excluded());
        Ok(ProfileTypeListResponse { kinds, notes })
    }

    /// Lists the custom profile types that their clients have declared to be gauges, like memory in use. Label queries do not return that
    /// declaration, so this function reads the pushes of each type that may have it.
    async fn declared_states(&self, request: &Request, selection: &Selection) -> Result<Vec<String>, StatusError> {
        let declares =
            Selector::from_matchers(vec![Matcher::new(label_name::GAUGE_SAMPLE_TYPES_LABEL, MatchOp::NotEqual, "")?]);
        let selection = Selection { selector: selection.selector.clone().and(declares), ..selection.clone() };
        let candidates = self.stored_types(request, &selection).await?;
        let mut states = Vec::new();
        for id in candidates.ids().into_iter().filter(|id| !is_gauge_profile_type(id)) {
            let typed = Selection { profile_type: Some(presumed_type(&id)?), ..selection.clone() };
            if self.read_coverage_of(request, typed).await?.total().measure == AggregationMethod::Average {
                states.push(id);
            }
        }
        Ok(states)
    }

    async fn read_coverage_of(
        &self,
        request: &Request,
        selection: Selection,
    ) -> Result<ProfileAggregator, StatusError> {
        Box::pin(self.read_coverage(request, &CoverageInput::per_process(selection, None))).await
    }

    async fn stored_types(&self, request: &Request, selection: &Selection) -> Result<StoredTypes, StatusError> {
        let mut label_names = Vec::from([label_name::PROFILE_TYPE, label_name::SERVICE_NAME].map(str::to_owned));
        // These labels mark series whose stacks or values are estimates. The catalog does not store them, so asking for them forces the
        // query to read series. Omit them if there is no selector, because the catalog alone can then answer the query.
        if !selection.selector.is_empty() {
            label_names.extend([label_name::HAS_ESTIMATED_STACKS_LABEL, label_name::JFR_EVENT].map(str::to_owned));
        }
        let selection = Selection { profile_type: None, ..selection.clone() };
        let sets: BTreeSet<Labels> =
            self.execute(request, Query::new(selection, kind::LabelSets { names: label_names })).await?;
        let mut stored = StoredTypes::default();
        for (id, labels) in sets.iter().filter_map(|labels| Some((labels.get(label_name::PROFILE_TYPE)?, labels))) {
            let service = labels.value_or_empty(label_name::SERVICE_NAME);
            stored.services.entry(id.to_owned()).or_default().insert(service.to_owned());
            stored.estimated.extend(labels.get(label_name::HAS_ESTIMATED_STACKS_LABEL).map(|_| id.to_owned()));
            if labels.get(label_name::JFR_EVENT) == Some("wall") && is_cpu_profile_type(id) {
                stored.from_wall_clock.insert(id.to_owned());
            }
        }
        Ok(stored)
    }

    /// Records the services in which one process pushes both profile types during the same time. A process that switched from one type to
    /// the other does not count.
    async fn find_repeats(
        &self,
        request: &Request,
        both: [&Selection; 2],
        services: &[&String],
        repeats: &mut Repeats,
    ) -> Result<(), StatusError> {
        let mut push_times = HashMap::new();
        if services.is_empty() {
            return Ok(());
        }
        for (side, selection) in both.into_iter().enumerate() {
            let weighted =
                self.read_coverage_of(request, restrict_to_services(selection, MatchOp::Matches, services)?).await?;
            for process in weighted.profiled_processes() {
                let (Some(first), Some(last)) = (process.periods.first(), process.periods.last()) else { continue };
                let first_ms = first.first_ms;
                let last_ms = last.last_ms;
                if side == 0 {
                    push_times.insert(process.labels.clone(), (first_ms, last_ms));
                    continue;
                }
                let service = process.labels.value_or_empty(label_name::SERVICE_NAME);
                let tenant = process.labels.value_or_empty(label_name::TENANT_ID);
                repeats.examined.entry(service.to_owned()).or_default().insert(tenant.to_owned());
                if push_times.get(&process.labels).is_some_and(|times| times.0 <= last_ms && first_ms <= times.1) {
                    repeats.twice.entry(service.to_owned()).or_default().insert(tenant.to_owned());
                }
            }
        }
        Ok(())
    }
}

/// Parses a full profile type ID. For a short name such as `cpu`, it returns the type that this name most commonly stands for.
pub fn presumed_type(name: &str) -> Result<ProfileType, StatusError> {
    let parsed = ProfileType::parse(name).or_else(|_| ProfileType::parse(conventional_profile_type_id(name)));
    parsed.map_err(|error| StatusError::from_error_with_code(&error))
}

/// Builds the notes that warn the user about missing data. `cut` is the notice that the query's range was [shortened](QueryFrontend::range_clamp),
/// and `excluded` lists the data that could not be read.
pub fn missing_data_notes(cut: Option<String>, excluded: &[String]) -> Vec<QueryResultCaveat> {
    let cut = cut.map(|cut| QueryResultCaveat::new("range_cut", cut));
    let text = || format!("Some data could not be read, so the numbers can be wrong: {}.", join_first_names(excluded));
    cut.into_iter().chain((!excluded.is_empty()).then(|| QueryResultCaveat::new("data_left_out", text()))).collect()
}

fn ambiguous(name: &str, kinds: &[EquivalentProfileTypes]) -> StatusError {
    StatusError::invalid_argument(match name {
        "" => format!("the selection has no CPU profiles: choose one of {}", choices(kinds)),
        _ => format!("{name:?} matches several profile types: choose one of {}", choices(kinds)),
    })
}

/// Formats kinds of measurement for a message. Each is written as its name, followed by its profile types in parentheses.
fn choices(kinds: &[EquivalentProfileTypes]) -> String {
    join_first_names(&kinds.iter().map(|kind| format!("{} ({})", kind.name, kind.types.join(", "))).collect::<Vec<_>>())
}

/// Joins the first few names, and says how many more there are.
pub fn join_first_names(names: &[impl AsRef<str>]) -> String {
    const LISTED_MAX: usize = 12;
    let listed = names.iter().take(LISTED_MAX).map(AsRef::as_ref).collect::<Vec<_>>().join(", ");
    match names.len().saturating_sub(LISTED_MAX) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}
