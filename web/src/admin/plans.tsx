// All plans, with their limits and the number of their tenants.

import type { Plan, PlanList } from '../data/wire';
import { SortedTable, type Column } from '../ui/sorted-table';
import { Loaded } from './loaded';

const COLUMNS: Column<Plan>[] = [
  { title: 'Plan', value: (plan) => plan.name },
  { title: 'Tenants', unit: 'count', value: (plan) => plan.tenants },
  {
    title: 'Limits',
    value: (plan) =>
      Object.entries(plan.limits)
        .map(([name, value]) => `${name}=${value}`)
        .join(', '),
  },
];

export const Plans = () => (
  <Loaded<PlanList> path="plans">
    {({ plans }) => (
      <SortedTable
        title="Plans"
        rows={plans}
        columns={COLUMNS}
        empty="Add the first plan with: flamelake admin plans create NAME LIMIT=VALUE"
      />
    )}
  </Loaded>
);
