// The receivers that a tenant sets for its findings. The server never returns their URLs.

import { get, postJson, sendJson, type Call } from './api';
import type { OwnReceiverList, OwnReceiverRequest, ReceiverTest } from './wire';

const PATH = 'api/v1/findings/receivers';
const pathOf = (name: string): string => `${PATH}/${encodeURIComponent(name)}`;

export const listReceivers = (call: Call): Promise<OwnReceiverList> => get(PATH, {}, call);

export const setReceiver = (name: string, request: OwnReceiverRequest, call: Call): Promise<OwnReceiverList> =>
  sendJson('PUT', pathOf(name), request, call);

export const removeReceiver = (name: string, call: Call): Promise<OwnReceiverList> =>
  sendJson('DELETE', pathOf(name), undefined, call);

export const testReceiver = (name: string, call: Call): Promise<ReceiverTest> =>
  postJson(`${pathOf(name)}/test`, {}, call);
