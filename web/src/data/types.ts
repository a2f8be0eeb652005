// Parses the ids of profile types, such as `process_cpu:cpu:nanoseconds:cpu:nanoseconds`, and gives them readable
// names.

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
  'memory:alloc_outside_tlab_bytes': 'Memory allocated outside a TLAB',
  'memory:alloc_outside_tlab_objects': 'Objects allocated outside a TLAB',
  'memory:alloc_sample_bytes': 'Memory allocated',
  'memory:alloc_sample_objects': 'Allocation samples',
  'memory:live': 'Sampled live objects',
  'memory:live_bytes': 'Memory of sampled live objects',
  'memory:malloc_bytes': 'Native memory allocated',
  'memory:malloc_objects': 'Native allocations',
  'memory:samples': 'Memory',
  'memory:growth': 'Memory growth',
  'goroutine:goroutine': 'Goroutines',
  'goroutines:goroutine': 'Goroutines',
  'mutex:contentions': 'Mutex contentions',
  'mutex:delay': 'Mutex delay',
  'block:contentions': 'Block contentions',
  'block:delay': 'Block delay',
  'wall:wall': 'Wall clock',
  'off_cpu:off_cpu': 'Time off the CPU',
  'wait:contentions': 'Calls of Object.wait',
  'wait:delay': 'Time in Object.wait',
  'sleep:contentions': 'Calls of Thread.sleep',
  'sleep:delay': 'Time in Thread.sleep',
  'pinned:contentions': 'Pinned virtual threads',
  'pinned:delay': 'Time of pinned virtual threads',
  'io:file_read': 'Time reading files',
  'io:file_read_bytes': 'Bytes read from files',
  'io:file_write': 'Time writing files',
  'io:file_write_bytes': 'Bytes written to files',
  'io:file_force': 'Time syncing files',
  'io:file_force_calls': 'File syncs',
  'io:socket_read': 'Time reading sockets',
  'io:socket_read_bytes': 'Bytes read from sockets',
  'io:socket_write': 'Time writing sockets',
  'io:socket_write_bytes': 'Bytes written to sockets',
  'method:calls': 'Calls of traced methods',
  'method:duration': 'Time in traced methods',
  'exceptions:exceptions': 'Exceptions',
  'threadcreate:threadcreate': 'Threads created',
};

export function typeLabel(id: string): string {
  const { name, sampleType } = parseType(id);
  return KNOWN[`${name}:${sampleType}`] ?? `${name} ${sampleType.replaceAll('_', ' ')}`.trim();
}

/** The types that users need most, in the order in which they are listed. */
const FIRST = [
  /^process_cpu:cpu:/,
  /:cpu:/,
  /cpu/,
  /:inuse_space:/,
  /:wall:/,
  /:alloc_space:/,
  /:alloc_in_new_tlab_bytes:/,
  /:alloc_sample_bytes:/,
  /:bytes:/,
  /:instructions:/,
];

/** The type to start with: CPU, then memory in use. */
export function preferredType(ids: readonly string[]): string {
  for (const pattern of FIRST) {
    const found = ids.find((id) => pattern.test(id));
    if (found) return found;
  }
  return ids[0] ?? '';
}

/** Sorts types so that those of `FIRST` come first. */
export function sortTypes(ids: readonly string[]): string[] {
  const place = (id: string) => FIRST.findIndex((pattern) => pattern.test(id)) + 1 || FIRST.length + 1;
  return [...ids].sort((a, b) => place(a) - place(b) || (a < b ? -1 : 1));
}

/**
 * Finds the type among `ids` that measures the same as `wanted`, even if another profiler names it differently. Returns
 * '' if there is none.
 */
export function closestType(ids: readonly string[], wanted: string): string {
  const { name, sampleType, unit } = parseType(wanted);
  const alike = ids.filter((id) => parseType(id).unit === unit);
  return (
    ids.find((id) => id === wanted) ??
    alike.find((id) => id.startsWith(`${name}:${sampleType}:`)) ??
    alike.find((id) => parseType(id).sampleType === sampleType) ??
    ''
  );
}
