// Holds the user's token, and knows when the caller changes. The token is never part of a link.
//
// The *caller* is the user as the server sees them: the token, and the person who has signed in. All that was loaded
// belongs to one caller, so it is dropped when they change or are refused, in every tab.

import { useSyncExternalStore } from 'react';

const TOKEN = 'flamelake.token';
const TENANTS = 'flamelake.tenants';
/** How many recent tenants are remembered. */
const TENANTS_MAX = 8;

/** Returns the browser's storages. If it refuses them, the token is only kept in memory until the page is closed. */
function stores(): Storage[] {
  try {
    // Where storage is turned off, reading it either throws or gives nothing.
    return [sessionStorage, localStorage].filter(Boolean);
  } catch {
    return [];
  }
}

const storedToken = (): string => stores().reduce((found, store) => found || (store.getItem(TOKEN) ?? ''), '');

/** Stores a value for this browser or only for this tab, in place of any other. An empty value is only removed. */
function store(name: string, value: string, keep: boolean): void {
  const [session, local] = stores();
  try {
    for (const each of [session, local]) each?.removeItem(name);
    if (value) (keep ? local : session)?.setItem(name, value);
  } catch {
    // If the storage is full, the value lasts until the page is closed.
  }
}

let current = storedToken();
let knownPerson = '';
/** Counts how often everything was dropped. */
let caller = 0;
/** Whether an answer has arrived since then. */
let hasAnswers = false;
/**
 * The kinds of request that were refused, until one of them is answered again. Only a new kind drops everything.
 * Otherwise the page would load itself again for ever if the server refused just some of its requests.
 */
const refused = new Set<string>();
const listeners = new Set<() => void>();
let otherTabs: BroadcastChannel | undefined;

/** What a tab tells the others about a token, or about the sign-in if `token` is empty. */
interface News {
  event: 'opened' | 'dropped' | 'refused';
  token: string;
}

const tell = (event: News['event'], token: string) => otherTabs?.postMessage({ event, token } satisfies News);

export const token = (): string => current;

/** Returns a number that changes whenever all that was loaded must be dropped. */
export const callerNumber = (): number => caller;

export function onNewCaller(listener: () => void): () => void {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

export const useCallerNumber = (): number => useSyncExternalStore(onNewCaller, callerNumber);

function dropAnswers(): void {
  caller++;
  hasAnswers = false;
  for (const listener of listeners) listener();
}

/** Drops everything if the token or the person is another one than before. */
function becomeCaller(text: string): void {
  if (text === current && person() === knownPerson) return;
  current = text;
  knownPerson = person();
  refused.clear();
  forgetTenants();
  dropAnswers();
}

/** Sets the token. With `keep`, it stays in this browser. Otherwise it is forgotten when the tab is closed. */
export function setToken(text: string, keep: boolean): void {
  store(TOKEN, text, keep);
  if (text === current) return;
  tell('dropped', current);
  becomeCaller(text);
}

/** Notes that the server has answered a `kind` of request. */
export function noteAnswer(kind: string): void {
  hasAnswers = true;
  if (refused.has(kind)) refused.clear();
}

/**
 * Drops what was loaded, because the server now refuses the caller. If it does not accept the token or the session at
 * all, other tabs that use them are affected too.
 */
export function noteRefusal(kind: string, of: 'credentials' | 'tenant'): void {
  const isNews = hasAnswers && !refused.has(kind);
  refused.add(kind);
  if (of === 'credentials') forgetTenants();
  if (!isNews) return;
  if (of === 'credentials') tell('refused', current);
  dropAnswers();
}

function hear({ event, token: text }: News): void {
  if (event === 'refused' && text === current && hasAnswers) dropAnswers();
  if (event !== 'dropped' || text !== current) return becomeCaller(current);
  stores()[0]?.removeItem(TOKEN);
  // This tab may see the other tab's change of the storage only later.
  becomeCaller(storedToken() === text ? '' : storedToken());
}

/** Begins to follow what other tabs do with the token and the sign-in. */
export function watchCaller(): void {
  knownPerson = person();
  otherTabs = new BroadcastChannel('flamelake.caller');
  otherTabs.onmessage = ({ data }: MessageEvent<News>) => hear(data);
  // This page may be the end of a sign-in.
  tell('opened', '');
  addEventListener('storage', ({ key, newValue }) => key === TOKEN && newValue && becomeCaller(storedToken()));
  // The cookies of a session expire without an event.
  for (const type of ['focus', 'pageshow']) addEventListener(type, () => becomeCaller(current));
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
  // The server ignores the session of a request that has a token.
  setToken('', false);
  location.assign(`auth/login?${new URLSearchParams({ to: location.pathname + location.search })}`);
}

export async function signOut(): Promise<void> {
  const { ok, status } = await fetch('auth/logout', {
    method: 'POST',
    headers: { 'X-Requested-With': 'XMLHttpRequest' },
  });
  if (!ok) throw new Error(`The server answered with status ${status}.`);
  tell('dropped', '');
  becomeCaller(current);
}

/** Whether the token outlives the tab. */
export function isKept(): boolean {
  return Boolean(stores()[1]?.getItem(TOKEN));
}

/** Returns the token within a text, if it has the form of one that Flamelake generates. Otherwise returns ''. */
export const findToken = (text: string): string => /\bfl[ks]_[\w-]{29,}/.exec(text)?.[0] ?? '';

/** Lists the tenants that this caller has opened, the latest first. */
export function recentTenants(): string[] {
  try {
    const list: unknown = JSON.parse(
      stores().reduce((found, each) => found || each.getItem(TENANTS) || '', '') || '[]',
    );
    const isTenant = (each: unknown) => typeof each === 'string' && !findToken(each);
    return Array.isArray(list) ? list.filter(isTenant).slice(0, TENANTS_MAX) : [];
  } catch {
    return [];
  }
}

/** The list lasts no longer than the token. */
export function rememberTenant(tenant: string): void {
  const list = [tenant, ...recentTenants().filter((each) => each !== tenant)].filter(Boolean);
  store(TENANTS, JSON.stringify(list.slice(0, TENANTS_MAX)), !current || isKept());
}

const forgetTenants = (): void => store(TENANTS, '', false);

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
