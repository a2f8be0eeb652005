// Reads the files that record when each function ran: speedscope and .cpuprofile. Each thread becomes a graph in order
// of time. The browser does this, because the server merges stacks and loses their order.

import { allocate, type FlameTree } from '../flame/tree';

export interface Timeline {
  name: string;
  unit: string;
  tree: FlameTree;
}

interface Block {
  name: number;
  parent: number;
  start: number;
  end: number;
}

/** Collects blocks as they open and close. A function that continues from one sample to the next is one block. */
class Recorder {
  private readonly levels: Block[][] = [];
  /** The index of each open block within its level. */
  private readonly open: number[] = [];

  constructor(private readonly names: string[]) {}

  enter(name: number, at: number): void {
    const depth = this.open.length;
    const level = (this.levels[depth] ??= []);
    this.open.push(level.push({ name, parent: depth ? this.open[depth - 1] : 0, start: at, end: at }) - 1);
  }

  leave(at: number): void {
    const place = this.open.pop();
    if (place !== undefined) this.levels[this.open.length][place].end = at;
  }

  /** Records the stack at a time. Its frames begin with the root. */
  stack(frames: readonly number[], at: number): void {
    let common = 0;
    while (
      common < this.open.length &&
      common < frames.length &&
      this.levels[common][this.open[common]].name === frames[common]
    )
      common++;
    while (this.open.length > common) this.leave(at);
    for (const frame of frames.slice(common)) this.enter(frame, at);
  }

  finish(start: number, end: number): FlameTree {
    while (this.open.length) this.leave(end);
    const tree = allocate(['total', ...this.names], [1, ...this.levels.map((level) => level.length)], false);
    tree.total[0] = tree.self[0] = Math.max(0, end - start);
    this.levels.forEach((level, depth) => {
      const first = tree.levelStart[depth + 1];
      level.forEach((block, i) => {
        const node = first + i;
        const parent = tree.levelStart[depth] + block.parent;
        tree.x[node] = block.start - start;
        tree.total[node] = tree.self[node] = Math.max(0, block.end - block.start);
        tree.name[node] = block.name + 1;
        tree.parent[node] = parent;
        tree.self[parent] = Math.max(0, tree.self[parent] - tree.total[node]);
      });
    });
    return tree;
  }
}

interface Speedscope {
  shared?: { frames?: { name?: string }[] };
  profiles?: {
    type?: string;
    name?: string;
    unit?: string;
    startValue?: number;
    endValue?: number;
    events?: { type?: string; at?: number; frame?: number }[];
    samples?: number[][];
    weights?: number[];
  }[];
}

function speedscope({ shared, profiles = [] }: Speedscope): Timeline[] {
  const names = (shared?.frames ?? []).map(({ name = '' }) => name);
  return profiles.map(
    ({ type, name = '', unit = 'none', startValue = 0, endValue = 0, events = [], samples = [], weights = [] }, i) => {
      const recorder = new Recorder(names);
      let at = startValue;
      if (type === 'evented') {
        for (const event of events) {
          at = event.at ?? at;
          if (event.type === 'O') recorder.enter(event.frame ?? 0, at);
          else recorder.leave(at);
        }
      } else {
        samples.forEach((frames, n) => {
          recorder.stack(frames, at);
          at += weights[n] ?? 0;
        });
      }
      return {
        name: name || `Thread ${i + 1}`,
        unit: unit === 'none' ? 'count' : unit,
        tree: recorder.finish(startValue, Math.max(at, endValue)),
      };
    },
  );
}

interface CpuProfile {
  nodes: {
    id: number;
    callFrame?: { functionName?: string; url?: string; lineNumber?: number };
    children?: number[];
  }[];
  samples?: number[];
  timeDeltas?: number[];
}

function cpuProfile({ nodes, samples = [], timeDeltas = [] }: CpuProfile): Timeline[] {
  // A function without a name is called by its file and line, as in the server's graph of the file.
  const names = nodes.map(
    ({ callFrame: { functionName, url, lineNumber = 0 } = {} }) =>
      functionName || (url ? `(anonymous) ${url.split(/[/\\]/).pop()}:${lineNumber + 1}` : '(anonymous)'),
  );
  const places = new Map(nodes.map(({ id }, i) => [id, i]));
  const parents = new Map(
    nodes.flatMap(({ children = [] }, i) => children.map((child) => [places.get(child) ?? -1, i])),
  );
  const recorder = new Recorder(names);
  let at = 0;
  samples.forEach((id, i) => {
    const frames: number[] = [];
    // The graph has a root of its own, so this one is skipped. A stack with more frames than there are nodes runs in a
    // circle.
    for (
      let node = places.get(id);
      node !== undefined && parents.has(node) && frames.length <= nodes.length;
      node = parents.get(node)
    )
      frames.unshift(node);
    recorder.stack(frames, at);
    at += Math.max(0, timeDeltas[i + 1] ?? 0);
  });
  return [{ name: 'Main thread', unit: 'microseconds', tree: recorder.finish(0, at) }];
}

/** Tests the first chunk of a stream. Returns the complete stream, and the result of the test. */
async function begins(
  stream: ReadableStream<Uint8Array<ArrayBuffer>>,
  test: (first: Uint8Array) => boolean,
): Promise<[ReadableStream<Uint8Array<ArrayBuffer>>, boolean]> {
  const reader = stream.getReader();
  const first = await reader.read();
  const whole = new ReadableStream<Uint8Array<ArrayBuffer>>({
    start: (to) => (first.done ? to.close() : to.enqueue(first.value)),
    pull: async (to) => {
      const { done, value } = await reader.read();
      if (done) to.close();
      else to.enqueue(value);
    },
    cancel: (reason) => reader.cancel(reason),
  });
  return [whole, !first.done && test(first.value)];
}

/**
 * Returns the threads of a file in order of time, or none if the file has no times. A file that is not JSON is not read
 * to its end.
 */
export async function timelines(sent: ReadableStream<Uint8Array<ArrayBuffer>>): Promise<Timeline[]> {
  try {
    const [packed, isZipped] = await begins(sent, (first) => first[0] === 0x1f && first[1] === 0x8b);
    const [plain, isJson] = await begins(
      isZipped ? packed.pipeThrough(new DecompressionStream('gzip')) : packed,
      (first) => /^\s*\{/.test(new TextDecoder().decode(first.subarray(0, 64))),
    );
    if (!isJson) {
      await plain.cancel();
      return [];
    }
    const text = await new Response(plain).text();
    const file = JSON.parse(text) as Speedscope & Partial<CpuProfile>;
    const found = Array.isArray(file.profiles)
      ? speedscope(file)
      : Array.isArray(file.nodes) && file.samples
        ? cpuProfile({ ...file, nodes: file.nodes })
        : [];
    return found.filter(({ tree }) => tree.total[0] > 0);
  } catch {
    // The server reports what is wrong with the file.
    return [];
  }
}
