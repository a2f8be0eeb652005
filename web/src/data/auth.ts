// Holds the user's token, and the tenants that they have recently opened. The token is never part of a link.

import { useSyncExternalStore } from 'react';

const TOKEN = 'flamelake.token';
const TENANTS = 'flamelake.tenants';
/** How many recent tenants are remembered. */
const TENANTS_MAX = 8;

const listeners = new Set<() => void>();

/** Returns the browser's storages. If it refuses them, the token is only kept in memory until the page is closed. */
function stores(): Storage[] {
  try {
    return [sessionStorage, localStorage];
  } catch {
    return [];
  }
}

let current = stores().reduce((found, store) => found || (store.getItem(TOKEN) ?? ''), '');

export const token = (): string => current;

/** Stores the token. With `keep`, it stays in this browser. Otherwise it is forgotten when the tab is closed. */
export function setToken(text: string, keep: boolean): void {
  current = text;
  const [session, local] = stores();
  try {
    for (const store of [session, local]) store?.removeItem(TOKEN);
    if (text) (keep ? local : session)?.setItem(TOKEN, text);
  } catch {
    // The token is still held in memory.
  }
  for (const listener of listeners) listener();
}

export function useToken(): string {
  return useSyncExternalStore(
    (listener) => {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
    () => current,
  );
}

/** Returns the name of the user who signed in with single sign-on, from the server's cookie, or ''. */
export function person(): string {
  const value =
    document.cookie
      .split('; ')
      .find((pair) => pair.startsWith('flamelake_person='))
      ?.split('=')[1] ?? '';
  return decodeURIComponent(value.replaceAll('+', ' '));
}

/** Goes to the sign-on provider, which then returns to this page. */
export function signIn(): void {
  location.assign(`auth/login?${new URLSearchParams({ to: location.pathname + location.search })}`);
}

export async function signOut(): Promise<void> {
  await fetch('auth/logout', { method: 'POST', headers: { 'X-Requested-With': 'XMLHttpRequest' } });
}

/** Whether the token outlives the tab. */
export function isKept(): boolean {
  return Boolean(stores()[1]?.getItem(TOKEN));
}

/** Lists the tenants that were opened, the latest first. */
export function recentTenants(): string[] {
  try {
    const list: unknown = JSON.parse(stores()[1]?.getItem(TENANTS) ?? '[]');
    return Array.isArray(list) ? list.filter((each) => typeof each === 'string').slice(0, TENANTS_MAX) : [];
  } catch {
    return [];
  }
}

export function rememberTenant(tenant: string): void {
  if (!tenant) return;
  try {
    stores()[1]?.setItem(
      TENANTS,
      JSON.stringify([tenant, ...recentTenants().filter((each) => each !== tenant)].slice(0, TENANTS_MAX)),
    );
  } catch {
    // If the storage is full, the tenant is not remembered.
  }
}

/** Says why a text is not a valid tenant id by the server's rule, or returns null if it is valid. */
export function tenantProblem(tenant: string): string | null {
  for (const entry of tenant ? tenant.split('|') : []) {
    // The server checks the rest of a pattern's syntax.
    const id = entry.replace(/^~(?=.)/, '');
    if (!id) return 'A tenant between | is empty.';
    if (id.length > 150) return 'A tenant has at most 150 characters.';
    if (!/^[a-zA-Z0-9!_.*'()-]+$/.test(id) || id === '.' || id === '..')
      return `${id} is not a valid tenant name: use letters, digits and ! - _ . * ' ( )`;
  }
  return null;
}
