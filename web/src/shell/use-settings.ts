// The tenant's settings that change the whole page.

import { namesSeveralTenants } from '../data/api';
import { TRACE_URL_SETTING } from '../data/requests';
import { readSettings } from '../data/shared-settings';
import { useQuery } from '../data/use-query';

export function useTenantSettings(tenant: string): { banner: string; traceUrl: string } {
  // A query of several tenants has no settings.
  const key = namesSeveralTenants(tenant) ? null : `settings|${tenant}`;
  const { data } = useQuery('', key, (signal) => readSettings({ tenant, signal }));
  return { banner: data?.get('banner') ?? '', traceUrl: data?.get(TRACE_URL_SETTING) ?? '' };
}
