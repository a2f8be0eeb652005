// The form for the tenant and the token. The tenant is part of the address, and the token is not.

import { useState, type ReactNode } from 'react';
import { isServersToken, refusalOf, SIGN_IN_NEEDED, TENANT_NEEDED, TOKEN_NEEDED } from '../data/api';
import {
  findToken,
  isKept,
  person,
  recentTenants,
  setToken,
  signIn,
  signOut,
  tenantProblem,
  token,
} from '../data/auth';
import { usePage } from '../data/state';
import { ALL_TENANTS, OF_SERVICE } from '../data/url';
import { messageOf } from '../data/use-query';
import { Icon } from './icons';
import { Notice } from './notice';
import { Popover } from './popover';
import { ChooseTenant, openAccessForm, TenantChoices, useOwnTenants } from './tenant-choice';

/** How many tenants the menu lists. Typing a part of a name finds the others. */
const LISTED_MAX = 8;

/** The server takes no shorter name of a tenant for a token. */
const TOKEN_LENGTH_MIN = 16;

/** `refusal` is the error code with which the server answers the caller, or ''. */
export function Access({ refusal }: { refusal: string }) {
  const { state } = usePage();
  const hasToken = token() !== '';
  // A server without tenants and tokens never asks who the user is, so the button is hidden.
  if (!barred(refusal, '') && !state.tenant && !hasToken && !person()) return null;
  return (
    <Popover
      id="tenant"
      label={`Tenant: ${state.tenant || 'none'}${hasToken ? ', with a token' : ''}`}
      align="right"
      className="button quiet tenant"
      button={
        <>
          <Icon name={hasToken ? 'key' : 'tenant'} />
          <span className={state.tenant ? 'tenant-name' : 'wide'}>{state.tenant || 'Tenant'}</span>
        </>
      }
    >
      {(close) => <AccessForm needsToken={[TOKEN_NEEDED, SIGN_IN_NEEDED].includes(refusal)} close={close} />}
    </Popover>
  );
}

/** The page is built anew for another caller or tenant, so the focus must be returned to the new button. */
const refocus = () => requestAnimationFrame(() => document.getElementById('tenant')?.focus());

function AccessForm({ needsToken, close }: { needsToken: boolean; close: () => void }) {
  const { state, update, refresh } = usePage();
  const [tenant, setTenant] = useState(state.tenant);
  const [entered, setEntered] = useState('');
  const [wasMoved, setMoved] = useState(false);
  const [keep, setKeep] = useState(isKept);
  const problem = tenantProblem(tenant.trim());
  const typedToken = findToken(entered) || entered.trim();
  // The browser refuses to send other characters in a header.
  const isTokenValid = /^[ -~]*$/.test(typedToken);
  const search = tenant === state.tenant ? '' : tenant.trim();
  const found = useOwnTenants();
  const own = (found.length > 1 ? [ALL_TENANTS, ...found] : found).filter(
    (each) => each !== state.tenant && each.includes(search),
  );
  const others = recentTenants().filter((each) => each !== state.tenant && !own.slice(0, LISTED_MAX).includes(each));
  const go = (next: string) => {
    if (next !== state.tenant)
      update({ ...OF_SERVICE, tenant: next, among: '', service: '', file: '', against: '', kind: '' });
    refresh();
    close();
    refocus();
  };
  const moveToToken = (text: string) => {
    setEntered(text);
    setTenant(state.tenant);
    setMoved(true);
  };
  const submit = async () => {
    const name = tenant.trim();
    if (name !== state.tenant && name.length >= TOKEN_LENGTH_MIN && (await isServersToken(name)))
      return moveToToken(name);
    setToken(typedToken || token(), keep);
    go(name);
  };
  return (
    <form
      className="form access"
      onSubmit={(event) => {
        event.preventDefault();
        if (!problem && isTokenValid) void submit();
      }}
    >
      <TenantField
        value={tenant}
        problem={problem}
        hasFocus={!needsToken}
        change={(text) => (findToken(text) ? moveToToken(findToken(text)) : setTenant(text))}
      />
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
          placeholder={token() ? 'one is set' : 'only if the server requires one'}
          autoComplete="off"
          autoFocus={needsToken}
          onChange={(event) => setEntered(event.target.value)}
        />
      </label>
      {wasMoved && (
        <p className="hint" role="status">
          That was a token, so it was moved to this field.
        </p>
      )}
      {!isTokenValid && (
        <p className="problem" role="alert">
          A token has only ASCII characters. Copy it again.
        </p>
      )}
      <label className="form-row">
        <span>Keep the token in this browser</span>
        <input type="checkbox" checked={keep} onChange={(event) => setKeep(event.target.checked)} />
      </label>
      {person() && <p className="hint">Signed in as {person()}.</p>}
      <div className="form-actions">
        <ForgetButtons />
        <button type="submit" className="button primary" disabled={problem !== null || !isTokenValid}>
          Switch
        </button>
      </div>
    </form>
  );
}

interface TenantFieldProps {
  value: string;
  problem: string | null;
  hasFocus: boolean;
  change: (value: string) => void;
}

function TenantField({ value, problem, hasFocus, change }: TenantFieldProps) {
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
          autoFocus={hasFocus}
          autoComplete="off"
          autoCapitalize="off"
          onChange={(event) => change(event.target.value)}
        />
      </label>
      {problem ? (
        <p className="problem" role="alert">
          {problem}
        </p>
      ) : (
        <p className="hint">a|b queries both tenants, ~ns-* all that match.</p>
      )}
    </>
  );
}

/** The buttons that sign the user out and remove the token, each if there is something to forget. */
function ForgetButtons() {
  const { notify } = usePage();
  const finish = (message: string) => {
    notify(message);
    refocus();
  };
  const leave = () =>
    signOut().then(
      () => finish('You are signed out'),
      (error: unknown) => notify(`You are still signed in. ${messageOf(error)}`),
    );
  const removeToken = () => {
    setToken('', false);
    finish('Token removed');
  };
  return (
    <>
      {person() && (
        <button type="button" className="button" onClick={() => void leave()}>
          Sign out
        </button>
      )}
      {token() && (
        <button type="button" className="button" onClick={removeToken}>
          Remove token
        </button>
      )}
    </>
  );
}

/** Returns the notice for a request that the server refused for lack of a token or tenant, or null for other errors. */
export function barred(code: string, message: string): ReactNode {
  const action = { text: 'Tenant and token', run: openAccessForm };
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
          {token() ? 'Signing in removes the token that you have entered.' : 'Or enter a token in the menu Tenant.'}{' '}
          {refusalOf(message)}
        </Notice>
      );
    case TENANT_NEEDED:
      return <ChooseTenant message={message} />;
    case 'unauthenticated':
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
