// The form for the tenant and the token. The tenant is part of the address, and the token is not.

import { useState, type ReactNode } from 'react';
import { labelValues, refusalOf, SIGN_IN_NEEDED, TENANT_LABEL, TOKEN_NEEDED } from '../data/api';
import {
  isKept,
  person,
  recentTenants,
  rememberTenant,
  setToken,
  signIn,
  signOut,
  tenantProblem,
  useToken,
} from '../data/auth';
import { usePage } from '../data/state';
import { resolve } from '../data/time';
import { ALL_TENANTS, OF_SERVICE } from '../data/url';
import { useQuery } from '../data/use-query';
import { Icon } from './icons';
import { Notice } from './notice';
import { Popover } from './popover';

/** How many tenants the menu lists. Typing a part of a name finds the others. */
const LISTED_MAX = 8;

/** A server without tenants and tokens never asks who the user is, so the button is hidden. */
export function Access({ isAsked }: { isAsked: boolean }) {
  const { state } = usePage();
  const token = useToken();
  if (!isAsked && !state.tenant && !token && !person()) return null;
  return (
    <Popover
      id="tenant"
      label={`Tenant: ${state.tenant || 'none'}${token ? ', with a token' : ''}`}
      align="right"
      className="button quiet tenant"
      button={
        <>
          <Icon name={token ? 'key' : 'tenant'} />
          <span className={state.tenant ? 'tenant-name' : 'wide'}>{state.tenant || 'Tenant'}</span>
        </>
      }
    >
      {(close) => <AccessForm close={close} />}
    </Popover>
  );
}

function AccessForm({ close }: { close: () => void }) {
  const { state, update, refresh } = usePage();
  const token = useToken();
  const [tenant, setTenant] = useState(state.tenant);
  const [entered, setEntered] = useState('');
  const [keep, setKeep] = useState(isKept);
  const problem = tenantProblem(tenant.trim());
  const search = tenant === state.tenant ? '' : tenant.trim();
  const own = useOwnTenants().filter((each) => each !== state.tenant && each.includes(search));
  const others = recentTenants().filter((each) => each !== state.tenant && !own.slice(0, LISTED_MAX).includes(each));
  const go = (next: string) => {
    rememberTenant(next);
    if (next !== state.tenant)
      update({ ...OF_SERVICE, tenant: next, among: '', service: '', file: '', against: '', kind: '' });
    refresh();
    close();
  };
  return (
    <form
      className="form access"
      onSubmit={(event) => {
        event.preventDefault();
        if (problem) return;
        if (entered.trim()) setToken(entered.trim(), keep);
        else if (token && keep !== isKept()) setToken(token, keep);
        go(tenant.trim());
      }}
    >
      <TenantField value={tenant} problem={problem} change={setTenant} />
      <TenantChoices label="Your tenants" tenants={own.slice(0, LISTED_MAX)} choose={go} />
      {own.length > LISTED_MAX && <p className="hint">Type to search {own.length - LISTED_MAX} more.</p>}
      <TenantChoices label="Recent tenants" tenants={others} choose={go} />
      <label className="form-column">
        Token
        <input
          className="input"
          type="password"
          name="token"
          value={entered}
          placeholder={token ? 'one is set' : 'only if the server requires one'}
          autoComplete="off"
          onChange={(event) => setEntered(event.target.value)}
        />
      </label>
      <label className="form-row">
        <span>Keep the token in this browser</span>
        <input type="checkbox" checked={keep} onChange={(event) => setKeep(event.target.checked)} />
      </label>
      {person() && <p className="hint">Signed in as {person()}.</p>}
      <div className="form-actions">
        <ForgetButtons close={close} />
        <button type="submit" className="button primary" disabled={problem !== null}>
          Switch
        </button>
      </div>
    </form>
  );
}

/** Lists the user's tenants that have profiles in the range. If there are several, the pattern for all comes first. */
function useOwnTenants(): string[] {
  const { state, now } = usePage();
  const { data = [], error } = useQuery('', `tenants|${state.from}|${state.until}|${now}`, (signal) =>
    labelValues(TENANT_LABEL, [], resolve(state, now), { tenant: ALL_TENANTS, signal }),
  );
  if (error) return [];
  return data.length > 1 ? [ALL_TENANTS, ...data] : data;
}

interface TenantChoicesProps {
  label: string;
  tenants: string[];
  choose: (tenant: string) => void;
}

function TenantChoices({ label, tenants, choose }: TenantChoicesProps) {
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

interface TenantFieldProps {
  value: string;
  problem: string | null;
  change: (value: string) => void;
}

function TenantField({ value, problem, change }: TenantFieldProps) {
  return (
    <>
      {' '}
      <label className="form-column">
        Tenant
        <input
          className="input"
          name="tenant"
          value={value}
          placeholder="none"
          spellCheck={false}
          autoFocus
          autoCapitalize="off"
          onChange={(event) => change(event.target.value)}
        />
      </label>
      {problem ? (
        <p className="problem" role="alert">
          {problem}
        </p>
      ) : (
        <p className="hint">Sent as X-Scope-OrgID. a|b queries both tenants, ~ns-* all that match.</p>
      )}
    </>
  );
}

/** The buttons that sign the user out and remove the token, each if there is something to forget. */
function ForgetButtons({ close }: { close: () => void }) {
  const { refresh, notify } = usePage();
  const token = useToken();
  const finish = (message: string) => {
    notify(message);
    refresh();
    close();
  };
  const removeToken = () => {
    setToken('', false);
    finish('Token removed');
  };
  return (
    <>
      {person() && (
        <button
          type="button"
          className="button"
          onClick={() => void signOut().then(() => finish('You are signed out'))}
        >
          Sign out
        </button>
      )}
      {token && (
        <button type="button" className="button" onClick={removeToken}>
          Remove token
        </button>
      )}
    </>
  );
}

/** Returns the notice for a request that the server refused for lack of a token or tenant, or null for other errors. */
export function barred(code: string, message: string): ReactNode {
  const action = { text: 'Tenant and token', run: () => document.getElementById('tenant')?.click() };
  switch (code) {
    case TOKEN_NEEDED:
      return (
        <Notice title="This server requires a token" action={action}>
          Ask the operator for a token with the right <code>query</code>, and enter it here. {refusalOf(message)}
        </Notice>
      );
    case SIGN_IN_NEEDED:
      return (
        <Notice title="Sign in to see profiles" action={{ text: 'Sign in', run: signIn }}>
          Or enter a request token in the menu <i>Tenant</i>.
        </Notice>
      );
    case 'unauthenticated':
      return (
        <Notice title="Choose a tenant" action={action}>
          This server separates tenants. Every request must name one (X-Scope-OrgID).
        </Notice>
      );
    case 'permission_denied':
      return (
        <Notice tone="error" title="Not allowed" action={action}>
          {message}
        </Notice>
      );
    default:
      return null;
  }
}
