import { describe, expect, it } from 'vitest';
import { parseProfile, scaledProfile, treeOf as treeOfProfile } from '../src/data/pprof';
import { sourceLink } from '../src/data/sources';
import { nameBuckets, packages } from '../src/flame/color';
import { leftHeavy } from '../src/flame/build';
import { folded } from '../src/flame/folded';
import { formatTerms, granularityOf, NO_RUNTIME, parseTerms, toggled } from '../src/data/stacks';
import { parse } from '../src/data/url';
import { functions } from '../src/flame/functions';
import { asRegex, matcher } from '../src/flame/search';
import { timelines } from '../src/data/timeline';
import { fromDiffLevels, scaled, scaledSides, type FlameTree } from '../src/flame/tree';
import { treeOf } from './trees';

const STACKS =
  'main.run;runtime.mallocgc;runtime.scan 3\nmain.run;shop/cart.Add;runtime.memmove 2\nmain.run;shop/cart.Add;shop/cart.Load 4\nmain.idle 1\n';
const tree = treeOf(STACKS);

describe('frames', () => {
  it('are filtered by terms, which a second click removes', () => {
    const term = { word: 'focus', value: 'name:say "a b"' };
    const two = toggled(toggled('', NO_RUNTIME), term);
    expect(two).toBe('hide=origin:runtime focus="name:say ""a b"""');
    expect(parseTerms(toggled(two, NO_RUNTIME))).toEqual([term]);
    expect(formatTerms(parseTerms(" OWN\nhide='a' "))).toBe('own hide=a');
    expect(['', 'own granularity=Lines'].map((each) => granularityOf(each))).toEqual(['function', 'line']);
  });
  it('keep the rules of old links', () => {
    const link = new URLSearchParams({ frames: '?x\n~\n~@runtime\n-@package:net/http\n+f', frame: 'file' });
    expect(parse(String(link)).stacks).toBe(
      'hide=origin:runtime ignore=package:net/http focus=name:f granularity=file',
    );
  });
  it('in the table are those of the focused block', () => {
    const node = tree.names.indexOf('shop/cart.Add');
    const at = [...tree.name].indexOf(node);
    expect(functions(tree, at).map(({ label, self, total }) => [label, self, total])).toEqual([
      ['shop/cart.Add', 0, 6],
      ['runtime.memmove', 2, 2],
      ['shop/cart.Load', 4, 4],
    ]);
    const nested = treeOf('f;g;f;h 3');
    expect(functions(nested, 2).map(({ label, total }) => [label, total])).toEqual([
      ['f', 3],
      ['g', 3],
      ['h', 3],
    ]);
  });
  it('are found by package', () => {
    const wanted = matcher('package:shop/cart')!;
    expect([wanted('shop/cart.Add'), wanted('shop/cartel.Add')]).toEqual([true, false]);
    expect(asRegex('package:shop/cart')).toEqual({ regex: 'shop/cart[./:].*' });
  });
});

describe('siblings', () => {
  it('stand by name, or the heaviest first', () => {
    const heavy = leftHeavy(treeOf('a 1\nb 5\nb;x 1\nb;y 2\nc 3'));
    expect([...heavy.name].map((name) => heavy.names[name]).join(' ')).toBe('total b c a y x');
    expect(heavy.total[0]).toBe(12);
  });
});

describe('packages', () => {
  it('stand by what they cost', () =>
    expect(packages(tree)).toEqual(
      [
        { name: 'shop/cart', cost: 4 },
        { name: 'runtime', cost: 5 },
        { name: 'main', cost: 1 },
      ].sort((a, b) => b.cost - a.cost),
    ));
  it('keep their colour, whatever else a graph has', () => {
    const [alone, among] = [
      ['total', 'shop/cart.Add'],
      ['total', 'runtime.gc', 'main.run', 'shop/cart.Sum'],
    ].map((names) => nameBuckets(names, 'package').at(-1));
    expect(alone).toBe(among);
  });
});

describe('scales', () => {
  it('make means of sums', () => expect(folded(scaled(treeOf('a 30\na;b 60'), 0.1))).toBe('a 3\na;b 6\n'));
  it('of a diff are costs, or shares', () => {
    const levels = [
      { values: [0, 100, 0, 0, 400, 0, 0] },
      { values: [0, 100, 100, 0, 100, 100, 1, 0, 0, 0, 0, 300, 300, 2] },
    ];
    const raw = fromDiffLevels({ names: ['total', 'same', 'new'], levels, leftTicks: 100, rightTicks: 400 });
    // The right side was looked at for four times as long: it costs the same, and half of that is new.
    const cost = scaledSides(raw, 1, 0.5, false);
    expect(cost.sides).toMatchObject({ leftTicks: 100, rightTicks: 200, byShare: false });
    expect([...cost.total].map(Math.round)).toEqual([1_000_000, 500_000, 500_000]);
    const share = scaledSides(raw, 1, 0.5, true);
    expect([...share.total].map(Math.round)).toEqual([1_000_000, 625_000, 375_000]);
  });
});

/** The little of protobuf that a test writes; numbers below 128 alone. */
const field = (number: number, value: number | number[]): number[] =>
  typeof value === 'number' ? [number << 3, value] : [(number << 3) | 2, value.length, ...value];
const text = (value: string) => [...new TextEncoder().encode(value)];

describe('profiles', () => {
  const strings = ['', 'work', 'shop/cart.go', '/usr/bin/shop'].flatMap((each) => field(6, text(each)));
  const named = Uint8Array.from([
    ...field(2, [...field(1, [1, 2]), ...field(2, [7])]),
    ...field(2, [...field(1, [2]), ...field(2, [9])]),
    ...field(3, [...field(1, 1), ...field(2, 64), ...field(4, 16), ...field(5, 3)]),
    ...field(4, [...field(1, 1), ...field(2, 1), ...field(3, 100)]),
    ...field(4, [...field(1, 2), ...field(4, [...field(1, 5), ...field(2, 42)])]),
    ...field(5, [...field(1, 5), ...field(2, 1), ...field(4, 2), ...field(5, 40)]),
    ...strings,
  ]);
  it('have addresses where nobody uploaded names', () => {
    const found = treeOfProfile(parseProfile(named));
    // 100 in memory, where the binary's byte 16 lies at 64.
    expect(folded(found)).toBe('work 9\nwork;shop!0x34 7\n');
  });
  it('become means', () => {
    const half = parseProfile(scaledProfile(named, 0.5));
    expect(half.samples).toEqual([
      { locations: [1, 2], value: 4 },
      { locations: [2], value: 5 },
    ]);
    expect(half.functions).toEqual(parseProfile(named).functions);
  });
  it('that are broken end early', () =>
    expect(parseProfile(Uint8Array.of(18, 200, 1, 2)).samples.length).toBeLessThan(2));
});

describe('source code', () => {
  const place = { file: '/src/a b/cart.go', line: 42 };
  it.each([
    ['https://x.org/blob/main/{file}#L{line}', 'https://x.org/blob/main/src/a%20b/cart.go#L42'],
    ['vscode://file/{file}:{line}', 'vscode://file/src/a%20b/cart.go:42'],
    ['javascript:alert({line})', null],
    ['{file}', null],
    ['', null],
  ])('by %s is at %s', (template, wanted) => expect(sourceLink(template, 'f', place)).toBe(wanted));
});

describe('files that know the time', () => {
  const bytes = (file: unknown) => new Blob([new TextEncoder().encode(JSON.stringify(file))]).stream();
  const blocks = (tree: FlameTree) =>
    [...tree.x]
      .map((x, node) => `${tree.names[tree.name[node]]}@${x}+${tree.total[node]}(${tree.self[node]})`)
      .join(' ');
  const shared = { frames: [{ name: 'main' }, { name: 'read' }, { name: 'parse' }] };
  it('of speedscope keep the order, a thread each', async () => {
    const found = await timelines(
      bytes({
        shared,
        profiles: [
          {
            type: 'sampled',
            name: 'worker',
            unit: 'milliseconds',
            startValue: 0,
            endValue: 10,
            samples: [
              [0, 1],
              [0, 1],
              [0, 2],
              [0, 1],
            ],
            weights: [2, 3, 4, 1],
          },
          {
            type: 'evented',
            name: '',
            unit: 'none',
            startValue: 5,
            endValue: 9,
            events: [
              { type: 'O', at: 5, frame: 0 },
              { type: 'O', at: 6, frame: 2 },
              { type: 'C', at: 8, frame: 2 },
              { type: 'C', at: 9, frame: 0 },
            ],
          },
        ],
      }),
    );
    expect(found.map(({ name, unit }) => `${name} ${unit}`)).toEqual(['worker milliseconds', 'Thread 2 count']);
    expect(blocks(found[0].tree)).toBe('total@0+10(0) main@0+10(0) read@0+5(5) parse@5+4(4) read@9+1(1)');
    expect(blocks(found[1].tree)).toBe('total@0+4(0) main@0+4(2) parse@1+2(2)');
    // Merged, with the heaviest on the left, it is the other view.
    expect(folded(leftHeavy(found[0].tree))).toBe('main;read 6\nmain;parse 4\n');
  });
  it('of browsers do too', async () => {
    const nodes = [
      { id: 1, callFrame: { functionName: '(root)' }, children: [2] },
      { id: 2, callFrame: { functionName: 'a' }, children: [3] },
      { id: 3, callFrame: { functionName: '' } },
    ];
    const [found] = await timelines(bytes({ nodes, samples: [2, 3, 2], timeDeltas: [0, 10, 5, 5] }));
    expect(blocks(found.tree)).toBe('total@0+20(0) a@0+20(15) (anonymous)@10+5(5)');
  });
  it('are read from packed files too', async () => {
    const packed = bytes({
      nodes: [
        { id: 1, children: [2] },
        { id: 2, callFrame: { functionName: 'a' } },
      ],
      samples: [2, 2],
      timeDeltas: [0, 10],
    }).pipeThrough(new CompressionStream('gzip'));
    expect((await timelines(packed)).map(({ tree }) => blocks(tree))).toEqual(['total@0+10(0) a@0+10(10)']);
  });
  it.each(['{"profiles": 1}', '{"a": ', 'main;work 1', '{"nodes": []}'])('are not %s', async (text) =>
    expect(await timelines(new Blob([text]).stream())).toEqual([]),
  );
});

describe('packages of functions whose file is apart from their name', () => {
  const files = new Map(
    Object.entries({
      decode: '/usr/lib/python3.11/json/decoder.py',
      'Session.get': 'C:\\My venv\\Lib\\site-packages\\requests\\sessions.py',
      _find_and_load: '<frozen importlib._bootstrap>',
      'main.run': '/src/main.go',
    }).map(([name, file]) => [name, { file }]),
  );

  it('come from the file, for colours and search', () => {
    const tree = treeOf('main.run;decode 4\nSession.get 3\n_find_and_load 2\nmain.run 1');
    expect(packages(tree, files).map(({ name }) => name)).toEqual(['json', 'requests', 'importlib', 'main']);
    expect([undefined, files].map((known) => nameBuckets(['total', 'decode'], 'package', known)[1] >= 0)).toEqual([
      false,
      true,
    ]);
    expect(matcher('package:requests', files)?.('Session.get')).toBe(true);
  });
});
