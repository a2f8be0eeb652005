// Reads and rewrites pprof messages, for two purposes: drawing stacks that have no names, and turning sums into
// averages.

import { Builder } from '../flame/build';
import { allocate, type FlameTree } from '../flame/tree';

type Bytes = Uint8Array<ArrayBufferLike>;

interface Field {
  number: number;
  /** The value of a numeric field. */
  value: number;
  /** The content of a length-delimited field, or null for a numeric field. */
  bytes: Bytes | null;
  start: number;
  end: number;
}

/** Iterates over the fields of a message, and stops at a malformed one. Numbers above 2^53 lose their last digits. */
function* fields(message: Bytes): Generator<Field> {
  let at = 0;
  const next = () => {
    let value = 0;
    for (let shift = 1; at < message.length; shift *= 128) {
      const byte = message[at++];
      value += (byte & 127) * shift;
      if (byte < 128) break;
    }
    return value;
  };
  while (at < message.length) {
    const start = at;
    const tag = next();
    const kind = tag % 8;
    const number = Math.floor(tag / 8);
    if (kind === 0) {
      const value = next();
      yield { number, value, bytes: null, start, end: at };
    } else if (kind === 2) {
      const length = next();
      const bytes = message.subarray(at, at + length);
      at += length;
      yield { number, value: 0, bytes, start, end: at };
    } else if (kind === 1 || kind === 5) at += kind === 1 ? 8 : 4;
    else return;
  }
}

/** Returns the numbers of a repeated field, whether it is packed or not. */
function numbers({ value, bytes }: Field): number[] {
  if (!bytes) return [value];
  const out: number[] = [];
  for (let at = 0, number = 0, shift = 1; at < bytes.length; at++) {
    number += (bytes[at] & 127) * shift;
    shift *= 128;
    if (bytes[at] > 127) continue;
    out.push(number);
    [number, shift] = [0, 1];
  }
  return out;
}

interface Line {
  function: number;
  line: number;
}

export interface Profile {
  samples: { locations: number[]; value: number }[];
  locations: Map<number, { mapping: number; address: number; lines: Line[] }>;
  functions: Map<number, { name: string; file: string; start: number }>;
  /** The name and the start address of each binary. */
  mappings: Map<number, { name: string; start: number; offset: number }>;
}

export function parseProfile(message: Bytes): Profile {
  const strings: string[] = [];
  const samples: Profile['samples'] = [];
  const locations: Profile['locations'] = new Map();
  const functions = new Map<number, { name: number; file: number; start: number }>();
  const mappings = new Map<number, { file: number; start: number; offset: number }>();
  const decoder = new TextDecoder();
  const values = (bytes: Bytes) => {
    const found: number[] = [];
    for (const field of fields(bytes)) if (!field.bytes) found[field.number] = field.value;
    return found;
  };
  for (const { number, bytes } of fields(message)) {
    if (!bytes) continue;
    if (number === 2) {
      const sample: { locations: number[]; values: number[] } = { locations: [], values: [] };
      for (const field of fields(bytes)) {
        if (field.number === 1) sample.locations.push(...numbers(field));
        else if (field.number === 2) sample.values.push(...numbers(field));
      }
      samples.push({ locations: sample.locations, value: sample.values[0] ?? 0 });
    } else if (number === 3) {
      const [, id = 0, start = 0, , offset = 0, file = 0] = values(bytes);
      mappings.set(id, { start, offset, file });
    } else if (number === 4) {
      const lines: Line[] = [];
      for (const field of fields(bytes)) {
        if (field.number !== 4 || !field.bytes) continue;
        const [, id = 0, line = 0] = values(field.bytes);
        lines.push({ function: id, line });
      }
      const [, id = 0, mapping = 0, address = 0] = values(bytes);
      locations.set(id, { mapping, address, lines });
    } else if (number === 5) {
      const [, id = 0, name = 0, , file = 0, start = 0] = values(bytes);
      functions.set(id, { name, file, start });
    } else if (number === 6) strings.push(decoder.decode(bytes));
  }
  const text = (index: number) => strings[index] ?? '';
  return {
    samples,
    locations,
    functions: new Map(
      [...functions].map(([id, each]) => [id, { name: text(each.name), file: text(each.file), start: each.start }]),
    ),
    mappings: new Map(
      [...mappings].map(([id, each]) => [
        id,
        { name: text(each.file).split('/').pop() ?? '', start: each.start, offset: each.offset },
      ]),
    ),
  };
}

/** Builds the flame graph of a profile. A frame without a name is called `binary!0x1234`. */
export function treeOf({ samples, locations, functions, mappings }: Profile): FlameTree {
  const names = ['total'];
  const known = new Map<string, number>([['total', 0]]);
  const nameOf = (name: string) => {
    let number = known.get(name);
    if (number === undefined) known.set(name, (number = names.push(name) - 1));
    return number;
  };
  const framesAt = (id: number): string[] => {
    const location = locations.get(id);
    if (!location) return [];
    const named = location.lines.map((line) => functions.get(line.function)?.name ?? '').filter(Boolean);
    if (named.length > 0) return named;
    const binary = mappings.get(location.mapping);
    const base = binary && location.address >= binary.start ? binary.start - binary.offset : 0;
    return [`${binary?.name || 'unknown'}!0x${Math.max(0, location.address - base).toString(16)}`];
  };
  // The locations of a stack begin with the leaf, and so do the inlined functions within a location.
  const stacks = samples.map(({ locations: stack, value }) => ({
    value,
    frames: stack.flatMap(framesAt).map(nameOf).reverse(),
  }));
  const source = allocate(names, [1], false);
  const builder = new Builder(names, source, 0);
  for (const { value, frames } of stacks) {
    if (!(value > 0) || !frames.length) continue;
    let at = 0;
    for (const frame of frames) at = builder.child(at, frame);
    source.self[0] = value;
    builder.addSelf(at, 0);
  }
  return builder.finish();
}

/**
 * Multiplies all values of a profile, and rounds them to whole numbers. This turns a sum of profiles into their
 * average.
 */
export function scaledProfile(message: Bytes, factor: number): Uint8Array<ArrayBuffer> {
  const parts: Bytes[] = [];
  for (const { number, bytes, start, end } of fields(message)) {
    if (number !== 2 || !bytes) {
      parts.push(message.subarray(start, end));
      continue;
    }
    const inner: number[] = [];
    for (const field of fields(bytes)) {
      if (field.number !== 2) inner.push(...bytes.subarray(field.start, field.end));
      else {
        const values = numbers(field).flatMap((value) => varint(Math.round(value * factor)));
        inner.push(0x12, ...varint(values.length), ...values);
      }
    }
    parts.push(Uint8Array.from([0x12, ...varint(inner.length), ...inner]));
  }
  const out = new Uint8Array(parts.reduce((size, part) => size + part.length, 0));
  let at = 0;
  for (const part of parts) {
    out.set(part, at);
    at += part.length;
  }
  return out;
}

function varint(value: number): number[] {
  const bytes: number[] = [];
  let rest = value;
  while (rest > 127) {
    bytes.push((rest % 128) | 128);
    rest = Math.floor(rest / 128);
  }
  bytes.push(rest);
  return bytes;
}
