//! Turns a query into that of one tenant. No row stores the label `__tenant_id__`, so it is taken out of the query, and added to the answer.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_api::roles::TenantReadLimits;
use flamelake_model::TenantId;
use flamelake_model::label_name::TENANT_ID;
use flamelake_model::process::tenant_fingerprint;
use flamelake_model::selector::Selector;
use flamelake_query_model::query::{Kind, PartialResult, Query, TenantLabel, kind};
use flamelake_query_model::stack_filter::StackFilter;

/// The rules with which tenants declare functions to be their own code or libraries. They are keyed by tenant and then by service name,
/// because two tenants can have services of the same name.
pub(crate) type CorrectionsByTenant = BTreeMap<TenantId, BTreeMap<String, StackFilter>>;

/// The part of a request that is sent for one of its tenants, without the matchers on `__tenant_id__`.
pub(crate) struct TenantQuery<'a> {
    pub(crate) tenant: &'a TenantId,
    pub(crate) query: Cow<'a, Query>,
    /// See [`TenantReadLimits::samples_max`].
    pub(crate) samples_max: u64,
    asked: &'a Query,
    /// Whether the request may be for more than one tenant. If so, results that list labels include `__tenant_id__` even if the request does
    /// not ask for it.
    has_neighbours: bool,
}

impl<'a> TenantQuery<'a> {
    /// Returns `None` if the whole range is older than the tenant allows.
    pub(crate) fn new(execution_limits: &'a TenantReadLimits, asked: &'a Query, has_neighbours: bool) -> Option<Self> {
        let selector = &asked.selection.selector;
        let tenant = &execution_limits.tenant;
        let mut query = match execution_limits.oldest {
            Some(oldest) => Cow::Owned(asked.without_profiles_before(oldest)?),
            None => Cow::Borrowed(asked),
        };
        if selector.matchers().iter().any(|matcher| matcher.name() == TENANT_ID) {
            let others = selector.matchers().iter().filter(|matcher| matcher.name() != TENANT_ID);
            query.to_mut().selection.selector = Selector::from_matchers(others.cloned().collect());
        }
        if has_neighbours
            && asked.filter.processes.is_some()
            && let Some(filter) = &mut query.to_mut().filter.processes
        {
            let ranges = &mut Arc::make_mut(filter).ranges;
            *ranges = std::mem::take(ranges)
                .into_iter()
                .map(|(process, own)| (process ^ tenant_fingerprint(tenant.as_str()), own))
                .collect();
        }
        // Ingesters and store-gateways do not store the label `__tenant_id__`, so ask them for the service name instead. Every series has a
        // service name, so the answer shows whether this tenant has any matching series.
        let service = || flamelake_model::label_name::SERVICE_NAME.to_owned();
        if let Kind::LabelValues(values) = &asked.kind
            && values.name == TENANT_ID
        {
            query.to_mut().kind = kind::LabelValues { name: service() }.into();
        }
        if let Kind::LabelSets(sets) = &asked.kind
            && sets.names.iter().any(|name| name == TENANT_ID)
        {
            let stored = sets.names.iter().filter(|name| *name != TENANT_ID).cloned();
            query.to_mut().kind = kind::LabelSets { names: stored.chain([service()]).collect() }.into();
        }
        if let Some(at) = find_withheld_group(asked)
            && let Kind::Coverage(coverage) = &mut query.to_mut().kind
        {
            coverage.group_by.remove(at);
        }
        Some(Self { tenant, query, samples_max: execution_limits.samples_max, asked, has_neighbours })
    }

    /// Adds to the query's stack filter the rules with which the tenant declares functions to be its own code or libraries.
    pub(crate) fn correct_own_code(mut self, corrections: &CorrectionsByTenant) -> Self {
        if let Some(own) = corrections.get(self.tenant)
            && let Some(stacks) = &mut self.query.to_mut().filter.stacks
        {
            Arc::make_mut(stacks).corrections.clone_from(own);
        }
        self
    }

    /// Adds the label `__tenant_id__` to the tenant's result, wherever the original query lists it or groups by it.
    pub(crate) fn add_tenant_label(&self, result: &mut PartialResult) {
        if let Some(at) = find_withheld_group(self.asked)
            && let PartialResult::Coverage(coverage) = result
        {
            let groups = coverage.processes.iter_mut().flat_map(|process| &mut process.groups);
            for totals in groups.filter(|totals| at <= totals.group.len()) {
                totals.group.insert(at, None);
            }
        }
        let label = TenantLabel { tenant: self.tenant, has_neighbours: self.has_neighbours };
        self.asked.kind.add_tenant_label(result, label);
    }
}

/// Returns the position of `__tenant_id__` among the groups of a query that may read pools. The label is not sent on, because pools
/// answer only queries that group by nothing but the service.
fn find_withheld_group(query: &Query) -> Option<usize> {
    let Kind::Coverage(coverage) = &query.kind else { return None };
    coverage.group_by.iter().position(|name| name == TENANT_ID).filter(|_| coverage.may_pool)
}
