// The pprof of a query, as far as the page needs it: stacks without names, and values that are means.

import { Builder } from '../flame/build';
import { allocate, type FlameTree } from '../flame/tree';

type Bytes = Uint8Array<ArrayBufferLike>;

interface Field {
  number: number;
  /** Of a number. */
  value: number;
  /** Of what has a length; null for numbers. */
  bytes: Bytes | null;
  start: number;
  end: number;
}

/** The fields of a message. Numbers above 2^53 lose their last digits; what is broken ends it. */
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

/** Numbers of a repeated field, packed or not. */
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
  /** Names of binaries and where they begin in memory. */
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

/** The flame graph of stacks of which some have no names: those are `binary!0x1234`. */
export function treeOf({ samples, locations, functions, mappings }: Profile): FlameTree {
  const names = ['total'];
  const known = new Map<string, number>([['total', 0]]);
  const nameOf = (name: string) => {
    let number = known.get(name);
    if (number === undefined) known.set(name, (number = names.push(name) - 1));
    return number;
  };
  const stacks = samples.map(({ locations: stack, value }) => ({
    value,
    // Leaf first, as inlined functions are within a location.
    frames: stack
      .flatMap((id) => {
        const at = locations.get(id);
        const lines = at?.lines.map((line) => functions.get(line.function)?.name ?? '').filter(Boolean) ?? [];
        if (lines.length || !at) return lines;
        const binary = mappings.get(at.mapping);
        return [
          `${binary?.name || 'unknown'}!0x${Math.max(0, at.address - (binary && at.address >= binary.start ? binary.start - binary.offset : 0)).toString(16)}`,
        ];
      })
      .map(nameOf)
      .reverse(),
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

/** Whether nothing but addresses is known of most of a graph's own cost. */
export function isNameless(tree: FlameTree): boolean {
  const bare = Uint8Array.from(tree.names, (name) => (/!0x[0-9a-f]+$/.test(name) ? 1 : 0));
  let cost = 0;
  for (let node = 1; node < tree.x.length; node++) if (bare[tree.name[node]]) cost += tree.self[node];
  return cost > tree.total[0] / 2;
}

/** A profile whose values are multiplied, rounded to whole ones: a mean of many. */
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
