//! Implements the label `__tenant_id__`, which is not stored in any row. The querier applies matchers on it to choose the tenants to query,
//! and adds the label to their answers.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use flamelake_model::coverage::GroupByValues;
use flamelake_model::label_name::TENANT_ID;
use flamelake_model::process::tenant_fingerprint;
use flamelake_model::query::{PartialQuery, PartialResult};
use flamelake_model::selector::Selector;
use flamelake_model::stack_filter::StackFilter;
use flamelake_model::{Labels, LabelsBuilder, TenantId};

/// The rules with which tenants declare functions to be their own code or libraries. They are keyed by tenant and then by service name,
/// because two tenants can have services of the same name.
pub(crate) type CorrectionsByTenant = BTreeMap<TenantId, BTreeMap<String, StackFilter>>;

/// The part of a request that is sent for one of its tenants, without the matchers on `__tenant_id__`.
pub(crate) struct TenantQuery<'a> {
    pub(crate) tenant: &'a TenantId,
    pub(crate) query: Cow<'a, PartialQuery>,
    asked: &'a PartialQuery,
    /// Whether the request is for more than one tenant. If so, results that list labels include `__tenant_id__` even if the request does
    /// not ask for it.
    has_neighbours: bool,
}

impl<'a> TenantQuery<'a> {
    /// Returns `None` if the selector excludes the tenant.
    pub(crate) fn new(tenant: &'a TenantId, asked: &'a PartialQuery, has_neighbours: bool) -> Option<Self> {
        let selector = &asked.selection().selector;
        let mut query = Cow::Borrowed(asked);
        if selector.matchers().iter().any(|matcher| matcher.name() == TENANT_ID) {
            let others = selector.matchers().iter().filter(|matcher| matcher.name() != TENANT_ID);
            query.to_mut().selection_mut().selector = Selector::from_matchers(others.cloned().collect());
        }
        if has_neighbours
            && let Some(filter) = query.to_mut().sample_filter_mut().and_then(|filter| filter.processes.as_mut())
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
        match &*query {
            PartialQuery::LabelValues { selection, name } if name == TENANT_ID => {
                query = Cow::Owned(PartialQuery::LabelValues { selection: selection.clone(), name: service() });
            }
            PartialQuery::Series { selection, label_names } if label_names.iter().any(|name| name == TENANT_ID) => {
                query = Cow::Owned(PartialQuery::Series {
                    selection: selection.clone(),
                    label_names: [label_names, &[service()][..]].concat(),
                });
            }
            _ => {}
        }
        selector.may_match_series_with_label(TENANT_ID, tenant.as_str()).then_some(Self {
            tenant,
            query,
            asked,
            has_neighbours,
        })
    }

    /// Adds to the query's stack filter the rules with which the tenant declares functions to be its own code or libraries.
    pub(crate) fn correct_own_code(mut self, corrections: &CorrectionsByTenant) -> Self {
        if let Some(own) = corrections.get(self.tenant)
            && let Some(stacks) = self.query.to_mut().sample_filter_mut().and_then(|filter| filter.stacks.as_mut())
        {
            Arc::make_mut(stacks).corrections.clone_from(own);
        }
        self
    }

    /// Adds the label `__tenant_id__` to the tenant's result, wherever the original query lists it or groups by it.
    pub(crate) fn add_tenant_label(&self, result: &mut PartialResult) {
        let labelled = |labels: &Labels| {
            let mut all = LabelsBuilder::from_labels(labels);
            all.set(TENANT_ID, self.tenant.as_str());
            all.build()
        };
        match (self.asked, result) {
            (_, PartialResult::Strings(found)) if found.is_empty() => {}
            (PartialQuery::LabelNames(_), PartialResult::Strings(names)) if self.has_neighbours => {
                names.extend([TENANT_ID.to_owned()])
            }
            (PartialQuery::LabelValues { name, .. }, PartialResult::Strings(values)) if name == TENANT_ID => {
                *values = [self.tenant.to_string()].into()
            }
            (PartialQuery::Series { label_names, .. }, PartialResult::LabelSets(sets)) => match &label_names[..] {
                [] if self.has_neighbours => *sets = sets.iter().map(labelled).collect(),
                names if names.iter().any(|name| name == TENANT_ID) => {
                    *sets = sets.iter().map(|set| labelled(set).only(names)).collect()
                }
                _ => {}
            },
            (PartialQuery::TimeSeries(query), PartialResult::TimeSeries(all)) => {
                self.fill(&query.group_by, all.iter_mut().map(|it| &mut it.group))
            }
            (PartialQuery::Heatmap(query), PartialResult::Heatmap(all)) => {
                self.fill(&query.group_by, all.iter_mut().map(|it| &mut it.group))
            }
            (PartialQuery::FunctionSeries(query), PartialResult::FunctionSeries(all)) => {
                self.fill(
                    &query.group_by,
                    all.functions
                        .iter_mut()
                        .map(|it| &mut it.group)
                        .chain(all.totals.iter_mut().map(|it| &mut it.group)),
                );
            }
            (PartialQuery::Coverage(query), PartialResult::Coverage(all)) => {
                self.fill(
                    &query.group_by,
                    all.processes.iter_mut().flat_map(|it| &mut it.groups).map(|it| &mut it.group),
                );
                // Two tenants can have processes with the same labels, so add the tenant label to keep them apart.
                if self.has_neighbours {
                    all.processes.iter_mut().for_each(|process| process.labels = labelled(&process.labels));
                    all.processes.sort_by(|left, right| left.labels.cmp(&right.labels));
                }
            }
            _ => {}
        }
    }

    fn fill<'g>(&self, group_by: &[String], groups: impl Iterator<Item = &'g mut GroupByValues>) {
        if let Some(at) = group_by.iter().position(|name| name == TENANT_ID) {
            groups.filter_map(|group| group.get_mut(at)).for_each(|value| *value = Some(self.tenant.to_string()));
        }
    }
}
