// Reads and changes the settings that all users of a tenant share.

import { rpc, type Call } from './api';
import type { SettingsV1GetSettingsResponse as Settings } from './wire';

const SERVICE = 'settings.v1.SettingsService';

export async function readSettings(call: Call): Promise<Map<string, string>> {
  const { settings = [] } = await rpc<Settings>(`${SERVICE}/Get`, {}, call);
  return new Map(settings.map(({ name = '', value = '' }) => [name, value]));
}

/**
 * Stores what `change` makes of a setting's present value, which another user may have set since the page has loaded.
 * An empty value deletes the setting.
 */
export async function changeSetting(name: string, change: (present: string) => string, call: Call): Promise<void> {
  const value = change((await readSettings(call)).get(name) ?? '');
  await (value ? rpc(`${SERVICE}/Set`, { setting: { name, value } }, call) : rpc(`${SERVICE}/Delete`, { name }, call));
}

/** Returns the change that replaces the value which the user has `seen`, and no other. */
export const replacing = (seen: string, value: string) => (present: string) => {
  if (present === seen || present === value) return value;
  const what = present ? `has just set it to ${present}` : 'has just removed it';
  throw new Error(`Not saved, because another user ${what}. To replace that, try again.`);
};
