// The recording of the incident services: its file, and how it is played to a server as if it had just ended.
//
// The file is compressed with Brotli. It has one line of JSON that lists the pushes, followed by their pprof messages without their times.

import { readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { brotliCompressSync, brotliDecompressSync, constants, gunzipSync } from 'node:zlib';
import { MessageWriter } from '../protobuf.mjs';
import { post, push } from '../seed.mjs';

export const SERVICES = fileURLToPath(new URL('../../../integration-tests/clients/incidents', import.meta.url));
const FILE = fileURLToPath(new URL('recording.br', import.meta.url));
/** Fields of pprof. */
const STRING_TABLE = 6;
const TIME_NANOS = 9;
const PUSHES_AT_ONCE = 16;
const BOUNDARY = 'boundary-of-a-recorded-push';

/** Lists the fields of a protobuf message that has only varints and fields with a length. */
function fieldsOf(message) {
  let at = 0;
  const varint = () => {
    let value = 0n;
    for (let shift = 0n; ; shift += 7n) {
      value |= BigInt(message[at] & 127) << shift;
      if (message[at++] < 128) return value;
    }
  };
  const fields = [];
  while (at < message.length) {
    const start = at;
    const tag = Number(varint());
    const number = varint();
    const value = tag % 8 === 2 ? message.subarray(at, (at += Number(number))) : number;
    fields.push({ field: tag >> 3, value, whole: message.subarray(start, at) });
  }
  return fields;
}

const valuesOf = (message, wanted) =>
  fieldsOf(message).flatMap(({ field, value }) => (field === wanted ? [value] : []));
const unzipped = (data) => (data[0] === 0x1f && data[1] === 0x8b ? gunzipSync(data) : data);

/** Takes the time out of a profile, and replaces the beginnings of paths. */
function portable(pprof, paths) {
  const fields = fieldsOf(unzipped(pprof));
  const rewrite = (text) => paths.reduce((path, [from, to]) => path.replace(from, to), text);
  const kept = fields.filter(({ field }) => field !== TIME_NANOS);
  const profile = Buffer.concat(
    kept.map(({ field, value, whole }) =>
      field === STRING_TABLE ? new MessageWriter().string(field, rewrite(String(value))).toBuffer() : whole,
    ),
  );
  return { profile, timeMs: Number(fields.find(({ field }) => field === TIME_NANOS).value / 1_000_000n) };
}

/** Returns the profiles of a request to `/ingest` or to `PusherService`. */
export async function readPush({ url, headers, body }, paths) {
  const { pathname, searchParams } = new URL(url, 'http://server');
  if (pathname === '/ingest') {
    const form = await new Response(body, { headers }).formData();
    const { from, until, ...parameters } = Object.fromEntries(searchParams);
    const lengthMs = Number((BigInt(until) - BigInt(from)) / 1_000_000n);
    return [
      {
        parameters,
        lengthMs,
        config: await form.get('sample_type_config')?.text(),
        ...portable(Buffer.from(await form.get('profile').arrayBuffer()), paths),
      },
    ];
  }
  return valuesOf(unzipped(body), 1).flatMap((series) => {
    const labels = Object.fromEntries(
      valuesOf(series, 1).map((pair) => fieldsOf(pair).map(({ value }) => String(value))),
    );
    return valuesOf(series, 2).map((sample) => ({ labels, ...portable(valuesOf(sample, 1)[0], paths) }));
  });
}

export function writeRecording(facts, pushes) {
  const list = JSON.stringify({
    ...facts,
    pushes: pushes.map(({ profile, ...rest }) => ({ ...rest, size: profile.length })),
  });
  const content = Buffer.concat([Buffer.from(`${list}\n`), ...pushes.map(({ profile }) => profile)]);
  writeFileSync(FILE, brotliCompressSync(content, { params: { [constants.BROTLI_PARAM_LGWIN]: 24 } }));
}

/** Returns `endMs`, the ids of the two slow `requests`, and the `pushes`. */
export function readRecording() {
  const content = brotliDecompressSync(readFileSync(FILE));
  let at = content.indexOf('\n') + 1;
  const recording = JSON.parse(content.subarray(0, at));
  for (const each of recording.pushes) each.profile = content.subarray(at, (at += each.size));
  return recording;
}

/** Encodes files as the body of a multipart form. */
function encodeForm(files) {
  const parts = Object.entries(files).flatMap(([name, content]) => [
    `--${BOUNDARY}\r\nContent-Disposition: form-data; name="${name}"; filename="blob"\r\n`,
    'Content-Type: application/octet-stream\r\n\r\n',
    content,
    '\r\n',
  ]);
  return Buffer.concat([...parts, `--${BOUNDARY}--\r\n`].map((part) => Buffer.from(part)));
}

async function send(url, { labels, parameters, lengthMs, config, profile, timeMs }, shiftMs) {
  const from = timeMs + shiftMs;
  const timed = Buffer.concat([profile, new MessageWriter().int(TIME_NANOS, BigInt(from) * 1_000_000n).toBuffer()]);
  if (labels) return push(url, '', [{ labels, profile: timed }]);
  await post(
    `${url}/ingest?${new URLSearchParams({ ...parameters, from, until: from + lengthMs })}`,
    { 'content-type': `multipart/form-data; boundary=${BOUNDARY}` },
    encodeForm({ profile: timed, ...(config && { sample_type_config: config }) }),
  );
}

/** Pushes the recording so that it ends at `endMs`. */
export async function play(url, endMs) {
  const recording = readRecording();
  const waiting = [...recording.pushes];
  const sendAll = async () => {
    while (waiting.length) await send(url, waiting.shift(), endMs - recording.endMs);
  };
  await Promise.all(Array.from({ length: PUSHES_AT_ONCE }, sendAll));
}
