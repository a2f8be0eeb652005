// Offers the user's tenants where a view or an action needs exactly one.

import { labelValues, TENANT_LABEL, TENANT_NEEDED, tenantsIn, ApiError } from '../data/api';
import { usePage } from '../data/state';
import { resolve } from '../data/time';
import { ALL_TENANTS, enterTenant } from '../data/url';
import { messageOf, useQuery } from '../data/use-query';
import { Notice } from './notice';

/** How many tenants are offered at once. The form in the top bar finds the others. */
const OFFERED_MAX = 20;

export const openAccessForm = () => document.getElementById('tenant')?.click();

/** Lists the user's tenants that have profiles in the range. */
export function useOwnTenants(): string[] {
  const { state, now } = usePage();
  const { data = [], error } = useQuery('', `tenants|${state.from}|${state.until}`, (signal) =>
    labelValues(TENANT_LABEL, [], resolve(state, now), { tenant: ALL_TENANTS, signal }),
  );
  return error ? [] : data;
}

interface ChoicesProps {
  label: string;
  tenants: string[];
  choose: (tenant: string) => void;
}

export function TenantChoices({ label, tenants, choose }: ChoicesProps) {
  if (tenants.length === 0) return null;
  return (
    <div className="choices" role="group" aria-label={label}>
      {tenants.map((each) => (
        <button type="button" key={each} className="option" onClick={() => choose(each)}>
          <span className="option-text">{each === ALL_TENANTS ? 'All my tenants' : each}</span>
        </button>
      ))}
    </div>
  );
}

interface OffersProps {
  /** The message of the error that has asked for one tenant. */
  message: string;
  /** By default, the page opens the tenant, and keeps its view. */
  choose?: (tenant: string) => void;
}

function Offers({ message, choose }: OffersProps) {
  const { state, update } = usePage();
  // The server's message also names tenants without profiles, but no tenants of a pattern.
  const named = tenantsIn(message);
  const own = useOwnTenants();
  const open = choose ?? ((tenant: string) => update(enterTenant(state, tenant)));
  return (
    <span className="offers" role="group" aria-label="Tenants">
      {(named.length ? named : own).slice(0, OFFERED_MAX).map((each) => (
        <button type="button" key={each} className="chip" onClick={() => open(each)}>
          {each}
        </button>
      ))}
    </span>
  );
}

/** Replaces a view that needs one tenant. */
export function ChooseTenant({ message }: { message: string }) {
  return (
    <Notice title="Choose a tenant" action={{ text: 'Tenant and token', run: openAccessForm }}>
      This view shows the data of one tenant.
      <Offers message={message} />
    </Notice>
  );
}

/** Says in a dialog why its action has failed. If that needs one tenant, it offers the choice. */
export function Failure({ error, choose }: { error: unknown; choose?: (tenant: string) => void }) {
  if (!error) return null;
  const needsTenant = error instanceof ApiError && error.code === TENANT_NEEDED;
  return (
    <div className="problem" role="alert">
      {needsTenant ? 'This belongs to one tenant. Choose it:' : messageOf(error)}
      {needsTenant && <Offers message={error.message} choose={choose} />}
    </div>
  );
}
