// The tenant's settings that change the whole page.

import { useMemo } from 'react';
import { namesSeveralTenants, rpc } from '../data/api';
import { TRACE_URL_SETTING } from '../data/requests';
import { useQuery } from '../data/use-query';

export function useTenantSettings(tenant: string) {
  // A query of several tenants has no settings.
  const settings = useQuery('', namesSeveralTenants(tenant) ? null : `settings|${tenant}`, async (signal) => {
    const { settings: all = [] } = await rpc<{ settings?: { name: string; value?: string }[] }>(
      'settings.v1.SettingsService/Get',
      {},
      { tenant, signal },
    );
    return new Map(all.map(({ name, value = '' }) => [name, value]));
  });
  const valueOf = (name: string) => (!settings.stale && settings.data?.get(name)) || '';
  const template = valueOf(TRACE_URL_SETTING);
  const traceUrl = useMemo(() => ({ template, reload: settings.retry }), [template, settings.retry]);
  return { banner: valueOf('banner'), traceUrl };
}
