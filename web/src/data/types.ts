// Profile types: `process_cpu:cpu:nanoseconds:cpu:nanoseconds` as people say it.

export interface ProfileType {
  id: string;
  name: string;
  sampleType: string;
  unit: string;
}

export function parseType(id: string): ProfileType {
  const [name = '', sampleType = '', unit = ''] = id.split(':');
  return { id, name, sampleType, unit };
}

const KNOWN: Record<string, string> = {
  'process_cpu:cpu': 'CPU',
  'process_cpu:samples': 'CPU samples',
  'process_cpu:sample': 'CPU samples',
  'memory:inuse_space': 'Memory in use',
  'memory:inuse_objects': 'Objects in use',
  'memory:alloc_space': 'Memory allocated',
  'memory:alloc_objects': 'Objects allocated',
  'memory:alloc_in_new_tlab_bytes': 'Memory allocated',
  'memory:alloc_in_new_tlab_objects': 'Objects allocated in a new TLAB',
  'goroutine:goroutine': 'Goroutines',
  'goroutines:goroutine': 'Goroutines',
  'mutex:contentions': 'Mutex contentions',
  'mutex:delay': 'Mutex delay',
  'block:contentions': 'Block contentions',
  'block:delay': 'Block delay',
  'wall:wall': 'Wall clock',
};

export function typeLabel(id: string): string {
  const { name, sampleType } = parseType(id);
  return KNOWN[`${name}:${sampleType}`] ?? `${name} ${sampleType.replaceAll('_', ' ')}`.trim();
}

/** What people look at first, in this order. */
const FIRST = [/^process_cpu:cpu:/, /:cpu:/, /cpu/, /:inuse_space:/, /:wall:/, /:alloc_space:/, /:alloc_in_new_tlab_bytes:/, /:bytes:/];

/** The type to start with: CPU, then memory in use. */
export function preferredType(ids: readonly string[]): string {
  for (const pattern of FIRST) {
    const found = ids.find((id) => pattern.test(id));
    if (found) return found;
  }
  return ids[0] ?? '';
}

/** What people look at first stands first. */
export function sortTypes(ids: readonly string[]): string[] {
  const place = (id: string) => (FIRST.findIndex((pattern) => pattern.test(id)) + 1 || FIRST.length + 1);
  return [...ids].sort((a, b) => place(a) - place(b) || (a < b ? -1 : 1));
}

/** Of the types that a service has, the one that says the same as `wanted`: itself, or what another profiler calls so; '' if none does. */
export function closestType(ids: readonly string[], wanted: string): string {
  const { name, sampleType, unit } = parseType(wanted);
  const alike = ids.filter((id) => parseType(id).unit === unit);
  return ids.find((id) => id === wanted) ?? alike.find((id) => id.startsWith(`${name}:${sampleType}:`)) ?? alike.find((id) => parseType(id).sampleType === sampleType) ?? '';
}
