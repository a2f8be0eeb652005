// Reads a route of the admin API, and asks for a token if the server wants one.

import type { ReactNode } from 'react';
import { get, refusalOf, SIGN_IN_NEEDED, TOKEN_NEEDED } from '../data/api';
import { setToken, signIn } from '../data/auth';
import { forget, useQuery } from '../data/use-query';
import { Notice } from '../ui/notice';

export function Loaded<T>({
  path,
  params = {},
  children,
}: {
  path: string;
  params?: Record<string, string>;
  children: (answer: T) => ReactNode;
}) {
  const { data, error, code, retry } = useQuery(path, `${path}|${JSON.stringify(params)}`, (signal) =>
    get<T>(`api/v1/admin/${path}`, params, { tenant: '', signal }),
  );
  if (!error)
    return data === undefined ? (
      <p className="muted" role="status">
        Loading…
      </p>
    ) : (
      children(data)
    );
  if (![TOKEN_NEEDED, SIGN_IN_NEEDED, 'permission_denied'].includes(code))
    return (
      <Notice tone="error" title="This could not be read" action={{ text: 'Try again', run: retry }}>
        {error}
      </Notice>
    );
  return (
    <Notice
      title="These pages are for operators"
      action={code === SIGN_IN_NEEDED ? { text: 'Sign in', run: signIn } : undefined}
    >
      They require the right <code>admin</code> for all tenants. {refusalOf(error)}
      <form
        className="sorted-head"
        onSubmit={(event) => {
          event.preventDefault();
          setToken(String(new FormData(event.currentTarget).get('token')).trim(), false);
          forget();
        }}
      >
        <input
          className="input"
          type="password"
          name="token"
          aria-label="Token"
          placeholder="Token"
          autoComplete="off"
        />
        <button type="submit" className="button primary">
          Open
        </button>
      </form>
    </Notice>
  );
}
