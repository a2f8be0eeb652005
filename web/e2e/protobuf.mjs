// Encodes the protobuf messages of the test data. The tests generate tens of megabytes, so nested messages share one buffer.

/** The largest size of a varint. */
const VARINT_BYTES_MAX = 10;

export class MessageWriter {
  #buffer = Buffer.allocUnsafe(1024);
  #length = 0;

  /** Writes a field with an integer or a BigInt. Zero is the default value, and is left out. */
  int(field, value) {
    if (value) {
      this.#varint(field << 3);
      this.#varint(value);
    }
    return this;
  }

  string(field, text) {
    const size = Buffer.byteLength(text);
    this.#varint((field << 3) | 2);
    this.#varint(size);
    this.#reserve(size);
    this.#length += this.#buffer.write(text, this.#length);
    return this;
  }

  /** Writes a repeated field of integers. */
  packed(field, values) {
    return this.message(field, () => values.forEach((value) => this.#varint(value)));
  }

  /** Writes a field with a nested message, whose fields `writeFields` writes to this writer. */
  message(field, writeFields) {
    this.#varint((field << 3) | 2);
    const start = this.#length;
    writeFields();
    // The size comes before the content, but is known only now.
    const end = this.#length;
    let sizeBytes = 1;
    while (end - start >= 128 ** sizeBytes) sizeBytes++;
    this.#reserve(VARINT_BYTES_MAX);
    this.#buffer.copyWithin(start + sizeBytes, start, end);
    this.#length = start;
    this.#varint(end - start);
    this.#length = end + sizeBytes;
    return this;
  }

  toBuffer() {
    return this.#buffer.subarray(0, this.#length);
  }

  #varint(value) {
    this.#reserve(VARINT_BYTES_MAX);
    // BigInt is slow, so only the part that does not fit a number is computed with it.
    let rest = value;
    if (!Number.isSafeInteger(rest)) {
      for (rest = BigInt(rest); rest > Number.MAX_SAFE_INTEGER; rest >>= 7n)
        this.#buffer[this.#length++] = Number(rest & 127n) | 128;
      rest = Number(rest);
    }
    for (; rest > 127; rest = Math.floor(rest / 128)) this.#buffer[this.#length++] = (rest & 127) | 128;
    this.#buffer[this.#length++] = rest;
  }

  #reserve(size) {
    if (this.#length + size > this.#buffer.length)
      this.#buffer = Buffer.concat([this.#buffer], 2 * (this.#length + size));
  }
}
