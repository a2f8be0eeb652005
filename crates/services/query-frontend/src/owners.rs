//! Finds out whose service a request of several tenants means. If several tenants have it, each counts as an environment of that service.
//! A note says so, because two teams may also use one name for different programs.

use std::collections::BTreeSet;

use flamelake_model::label_meaning::WellKnownLabelKind;
use flamelake_model::label_name::{SERVICE_NAME, TENANT_ID};
use flamelake_model::selector::{Matcher, Selector};
use flamelake_model::{DAY_MS, Labels, StatusError, TimeRange, TimestampMs};
use flamelake_query_model::query::{Query, Selection, kind};
use flamelake_readings::reading::QueryResultCaveat;

use crate::QueryFrontend;
use crate::check::FunctionSeriesInput;
use crate::request::Request;
use crate::selection::join_first_names;

/// The services that a selector matches, and the tenants that have them.
#[derive(Debug, Default)]
struct Owners {
    selector: Selector,
    services: BTreeSet<String>,
    tenants: BTreeSet<String>,
}

/// A request without the tenants that it does not need.
#[derive(Debug)]
pub struct NarrowedRequest {
    /// The request of the remaining tenants.
    pub request: Request,
    /// Names the tenants if several have the service.
    pub note: Option<QueryResultCaveat>,
}

impl Owners {
    /// Returns a note if one name stands for the services of several tenants. A selection of many services is meant as a sum anyway.
    fn note_namesakes(&self) -> Option<QueryResultCaveat> {
        let service = self.services.first().filter(|_| self.services.len() == 1 && self.tenants.len() > 1)?;
        let tenants = join_first_names(&self.tenants.iter().collect::<Vec<_>>());
        let text = format!(
            "Several tenants have a service {service:?}, and each counts as an environment of it: {tenants}. If these are different programs, select one by the label {TENANT_ID}."
        );
        Some(QueryResultCaveat::new("several_tenants", text))
    }

    fn only_tenant(&self) -> Option<&String> {
        self.tenants.first().filter(|_| self.tenants.len() == 1)
    }

    fn list_matchers_without_version(&self) -> BTreeSet<(&str, &str, &str)> {
        let is_kept = |matcher: &&Matcher| !WellKnownLabelKind::Version.includes_label_name(matcher.name());
        let kept = self.selector.matchers().iter().filter(is_kept);
        kept.map(|matcher| (matcher.name(), matcher.op().as_str(), matcher.value())).collect()
    }
}

impl QueryFrontend {
    /// Returns the request and the selector of an overview. If one tenant has the service, the selector gets a matcher on that tenant,
    /// which the overview's links keep.
    pub async fn narrow_overview(
        &self,
        request: &Request,
        selector: &str,
        (start, end): (i64, i64),
    ) -> Result<(NarrowedRequest, String), StatusError> {
        if !request.shows_tenant {
            return Ok((NarrowedRequest { request: request.clone(), note: None }, selector.to_owned()));
        }
        let mut owners = self.find_owners(request, selector, start, end).await?;
        // The overview also reports a service that has fallen silent.
        if owners.tenants.is_empty() {
            owners = self.find_owners(request, selector, start.saturating_sub(DAY_MS), end).await?;
        }
        let request = request.keep_tenants(|own| owners.tenants.contains(own.tenant.as_str()));
        let narrowed = NarrowedRequest { request, note: owners.note_namesakes() };
        let Some(tenant) = owners.only_tenant() else { return Ok((narrowed, selector.to_owned())) };
        let others = owners.selector.matchers().iter().filter(|matcher| matcher.name() != TENANT_ID);
        let selector = Selector::from_matchers(others.cloned().collect()).with_equal(TENANT_ID, tenant);
        Ok((narrowed, selector.to_string()))
    }

    /// Returns the request with which two sides are compared. If one tenant has both, that is the tenant's own request.
    pub async fn narrow_comparison(
        &self,
        request: &Request,
        sides: [&[FunctionSeriesInput]; 2],
    ) -> Result<NarrowedRequest, StatusError> {
        if !request.shows_tenant {
            return Ok(NarrowedRequest { request: request.clone(), note: None });
        }
        let before = self.find_owners_of_side(request, sides[0]).await?;
        let after = self.find_owners_of_side(request, sides[1]).await?;
        let both = Owners {
            services: &before.services | &after.services,
            tenants: &before.tenants | &after.tenants,
            ..Owners::default()
        };
        // Two times or two versions are meant to be of one program. Other labels, such as the namespace, choose two tenants on purpose.
        let is_one_program = before.list_matchers_without_version() == after.list_matchers_without_version();
        let note = both.note_namesakes().filter(|_| is_one_program);
        let note = note.or_else(|| after.note_namesakes()).or_else(|| before.note_namesakes());
        let request = match both.only_tenant() {
            Some(tenant) => request.of_tenant(tenant),
            None => request.narrow_to_any(&[before.selector.to_string(), after.selector.to_string()]),
        };
        Ok(NarrowedRequest { request, note })
    }

    async fn find_owners_of_side(
        &self,
        request: &Request,
        ranges: &[FunctionSeriesInput],
    ) -> Result<Owners, StatusError> {
        let Some((first, last)) = ranges.first().zip(ranges.last()) else { return Ok(Owners::default()) };
        self.find_owners(request, &first.label_selector, first.start, last.end).await
    }

    /// Finds no owner if the selector or the range is invalid. The request is then refused when it is checked.
    async fn find_owners(
        &self,
        request: &Request,
        selector: &str,
        start: i64,
        end: i64,
    ) -> Result<Owners, StatusError> {
        let oldest = self.now().retained_range(self.limits(request).lookback).start();
        let range = TimeRange::new(TimestampMs(start).max(oldest), TimestampMs(end));
        let (Ok(selector), Ok(range)) = (Selector::parse(selector), range) else { return Ok(Owners::default()) };
        let selection = Selection { profile_type: None, selector: selector.clone(), range };
        let names = Vec::from([SERVICE_NAME, TENANT_ID].map(str::to_owned));
        let sets: BTreeSet<Labels> = self.execute(request, Query::new(selection, kind::LabelSets { names })).await?;
        let list_values =
            |name: &str| sets.iter().map(|set| set.value_or_empty(name).to_owned()).collect::<BTreeSet<_>>();
        Ok(Owners { selector, services: list_values(SERVICE_NAME), tenants: list_values(TENANT_ID) })
    }
}
