//! A query of several tenants is each tenant's own query, added up (docs/design/teams.md#queries). This file narrows a request to the
//! tenants that a selector means, and says what a query may read of each.

use std::sync::Arc;

use flamelake_api::roles::TenantReadLimits;
use flamelake_model::label_name::TENANT_ID;
use flamelake_model::selector::Selector;

use crate::limits::{RequestLimits, TenantLimits};
use crate::range_clamp::RangeClamp;
use crate::request::Request;

/// Maximum number of tenants that one query reads. The answer says if it leaves out further ones.
const TENANTS_MAX: usize = 10_000;
/// How many of the requests of [`Request::split_by_tenant`] run concurrently.
pub const TENANTS_AT_ONCE: usize = 16;

fn is_selected(own: &TenantLimits, selector: &Selector) -> bool {
    selector.may_match_series_with_label(TENANT_ID, own.tenant.as_str())
}

impl Request {
    /// Returns the request without the tenants that a selector excludes, so that their limits and their hourly sums play no part.
    pub fn narrow(&self, selector: &Selector) -> Self {
        self.keep_tenants(|own| is_selected(own, selector))
    }

    /// Like [`Self::narrow`], for texts that must all match. An invalid text is ignored here, and refused when the request is checked.
    pub fn narrow_to_all(&self, selectors: &[impl AsRef<str>]) -> Self {
        self.narrow(&self.parse_selectors(selectors).into_iter().fold(Selector::all(), Selector::and))
    }

    /// Like [`Self::narrow_to_all`], for the sides of a comparison, of which one must match.
    pub fn narrow_to_any(&self, selectors: &[impl AsRef<str>]) -> Self {
        let selectors = self.parse_selectors(selectors);
        self.keep_tenants(|own| selectors.iter().any(|selector| is_selected(own, selector)))
    }

    /// Parses only the texts that can exclude a tenant. The others count as matching everything.
    fn parse_selectors(&self, texts: &[impl AsRef<str>]) -> Vec<Selector> {
        let parse = |text: &str| match self.tenants.len() > 1 && text.contains(TENANT_ID) {
            true => Selector::parse(text).unwrap_or_default(),
            false => Selector::all(),
        };
        texts.iter().map(|text| parse(text.as_ref())).collect()
    }

    /// Returns the request that one of the tenants would make itself. It shares this request's permit, deadline and notices.
    pub fn of_tenant(&self, tenant: &str) -> Self {
        self.keep_tenants(|own| own.tenant.as_str() == tenant).showing_tenant(false)
    }

    /// Returns the request of each tenant that a selector matches, as [`Self::of_tenant`] does.
    pub fn split_by_tenant(&self, selector: &Selector) -> Vec<Self> {
        let alone = |own: &TenantLimits| self.with_tenants(RequestLimits::from_iter([own.clone()]), false);
        self.list_read_tenants(selector).into_iter().map(alone).collect()
    }

    /// Sets the field `shows_tenant`, also in the querier.
    pub(crate) fn showing_tenant(self, shows_tenant: bool) -> Self {
        Self { querier: self.querier.narrow(Arc::clone(&self.tenants), shows_tenant), shows_tenant, ..self }
    }

    /// Returns the request for queries that need single profiles. It reads each tenant only as far back as that tenant keeps them.
    pub fn for_single_profiles(&self) -> Self {
        let shorten =
            |own: &TenantLimits| TenantLimits { tenant: own.tenant.clone(), limits: own.limits.for_single_profiles() };
        Self { limits: Arc::new(self.limits.each.iter().map(shorten).collect()), ..self.clone() }
    }

    /// Says which tenants a query with this selector reads, and by which limits.
    pub fn list_read_limits(&self, selector: &Selector) -> Arc<[TenantReadLimits]> {
        let allow = |own: &TenantLimits| TenantReadLimits {
            tenant: own.tenant.clone(),
            samples_max: own.limits.samples,
            oldest: own.limits.find_shorter_reach(&self.limits.widest).map(|age| self.began.before(age)),
        };
        self.list_read_tenants(selector).into_iter().map(allow).collect()
    }

    /// Returns the tenants that notices and errors name. The list is empty if the request names exactly one tenant.
    pub fn shown_tenants(&self) -> &[TenantLimits] {
        if self.shows_tenant { &self.limits.each } else { &[] }
    }

    /// Checks whether the limits of any tenant shorten a range.
    pub fn find_cut(&self, start: i64, end: i64) -> Option<RangeClamp> {
        RangeClamp::check_tenants(start, end, self.began.0, &self.limits.widest, self.shown_tenants())
    }

    fn list_read_tenants(&self, selector: &Selector) -> Vec<&TenantLimits> {
        let mut selected: Vec<_> = self.limits.each.iter().filter(|own| is_selected(own, selector)).collect();
        if let Some(TenantLimits { tenant, .. }) = selected.get(TENANTS_MAX) {
            let note = format!("the tenants from {tenant} on, because a query reads at most {TENANTS_MAX} tenants");
            self.notices.record_excluded(vec![note]);
        }
        selected.truncate(TENANTS_MAX);
        selected
    }

    /// A request always has a tenant. So it stays as it is if none would be left, and its selector then matches nothing.
    pub fn keep_tenants(&self, keep: impl Fn(&TenantLimits) -> bool) -> Self {
        let kept: Vec<_> = self.limits.each.iter().filter(|own| keep(own)).collect();
        if kept.is_empty() || kept.len() == self.tenants.len() {
            return self.clone();
        }
        self.with_tenants(kept.into_iter().cloned().collect(), self.shows_tenant)
    }

    fn with_tenants(&self, limits: RequestLimits, shows_tenant: bool) -> Self {
        let tenants = limits.each.iter().map(|own| own.tenant.clone()).collect();
        Self { tenants, limits: Arc::new(limits), ..self.clone() }.showing_tenant(shows_tenant)
    }
}

#[cfg(test)]
mod tests {
    use flamelake_config::Limits;
    use flamelake_model::TenantId;
    use flamelake_query_model::query::Query;

    use super::*;
    use crate::fixture::api_with_results;
    use crate::notices::Notices;

    #[test]
    fn the_limit_on_tenants_counts_only_the_selected_ones() {
        let tenants: Vec<_> =
            (0..=TENANTS_MAX).map(|number| TenantId::parse(&format!("t{number:05}")).unwrap()).collect();
        let api = api_with_results(Limits::default(), Query::empty_result);
        let request = api.begin_request(&tenants, false, Notices::default());
        assert_eq!(request.list_read_limits(&Selector::all().with_equal(TENANT_ID, "t10000")).len(), 1);
        assert!(request.list_excluded().is_empty());
        assert_eq!(request.list_read_limits(&Selector::all()).len(), TENANTS_MAX);
        assert!(request.list_excluded()[0].starts_with("the tenants from t10000 on"));
    }
}
