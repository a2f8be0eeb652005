// Reads and sends the files that a user uploads. The server detects their format, as it does for every push.

import { ingest, type Call } from './api';

/** Uploads above this are refused before they are sent. */
export const UPLOAD_BYTES_MAX = 256 * 1024 * 1024;
/** The largest file that the server keeps for viewing. */
export const FILE_BYTES_MAX = 64 * 1024 * 1024;

export interface Upload {
  name: string;
  /** The unchanged content of the file. */
  bytes: Uint8Array<ArrayBuffer>;
}

export async function read(file: File): Promise<Upload> {
  if (file.size > UPLOAD_BYTES_MAX) throw new Error('the file is larger than 256 MiB');
  return { name: file.name, bytes: new Uint8Array(await file.arrayBuffer()) };
}

/** Derives a service name from the name of a file. */
export function serviceOf(fileName: string): string {
  const base = fileName.replace(
    /(\.speedscope)?\.(pb\.gz|pb|pprof|prof|jfr\.gz|jfr|json|cpuprofile|perf|txt|folded|collapsed|gz)$/i,
    '',
  );
  return base.replace(/[^a-zA-Z0-9_./-]+/g, '-').replace(/^-+|-+$/g, '') || 'upload';
}

/** Encodes bytes in pieces, because a function call accepts only a limited number of arguments. */
export function base64(bytes: Uint8Array): string {
  const PIECE = 3 * 8192;
  let out = '';
  for (let at = 0; at < bytes.length; at += PIECE) out += btoa(String.fromCharCode(...bytes.subarray(at, at + PIECE)));
  return out;
}

/**
 * Sends a file as if it was recorded now, as `flamelake push --now` does. Returns what the server left out or warns of,
 * in sentences.
 */
export function send({ name: fileName, bytes }: Upload, service: string, call: Call): Promise<string[]> {
  // In front of the braces, the server would take the end of a name such as `api.cpu` for what the file measures.
  const name = `upload{service_name="${service.replace(/["\\]/g, '\\$&')}"}`;
  return ingest({ name, fileName, now: 'true', spyName: 'flamelake-push' }, bytes, 'application/octet-stream', call);
}
