// A comparison of two services finds the same kind of measurement in both, whichever profilers they run.

import { expect, it } from 'vitest';
import { fromWire, typeOfSameKind } from '../src/data/kinds';

const GO_LOCKS = 'mutex:delay:nanoseconds:contentions:count';
const DOTNET_LOCKS = 'wall:lock_time:nanoseconds::';

it('finds the locks of .NET for those of Go', () => {
  const go = fromWire([{ name: 'mutex', profile_types: [GO_LOCKS] }]);
  const dotnet = fromWire([{ name: 'mutex', profile_types: [DOTNET_LOCKS] }]);
  for (const wanted of [GO_LOCKS, DOTNET_LOCKS, 'mutex']) expect(typeOfSameKind(dotnet, go, wanted)).toBe(DOTNET_LOCKS);
  expect(typeOfSameKind(dotnet, go, 'off_cpu')).toBe('');
});
