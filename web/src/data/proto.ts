// Writes the one protobuf field that the page changes: the time of an uploaded profile.

function varint(value: bigint): number[] {
  const bytes: number[] = [];
  let rest = BigInt.asUintN(64, value);
  while (rest > 127n) {
    bytes.push(Number(rest & 127n) | 128);
    rest >>= 7n;
  }
  bytes.push(Number(rest));
  return bytes;
}

/**
 * Changes the time of a pprof message by appending field 9, `time_nanos`. In protobuf, the last occurrence of a field
 * counts.
 */
export function withTime(profile: Uint8Array, milliseconds: number): Uint8Array<ArrayBuffer> {
  const tail = [9 << 3, ...varint(BigInt(Math.trunc(milliseconds)) * 1_000_000n)];
  const out = new Uint8Array(profile.length + tail.length);
  out.set(profile);
  out.set(tail, profile.length);
  return out;
}
