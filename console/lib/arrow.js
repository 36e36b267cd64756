/** @file Reads an Arrow IPC stream of strings, numbers and times. A value is decoded when it is used. */

/** @import { Row } from "./api.js" */
/** @typedef {(row: number) => string | number | undefined} Column */
/** @typedef {{ name: string, type: number, bits: number }} Field */

/** Members of the `Type` union in Arrow's schema. */
const TYPE = { int: 2, float: 3, utf8: 5, timestamp: 10 };
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** A table of a FlatBuffer. Its fields are addressed by their position in the schema. */
class Table {
  /** @param {DataView} view @param {number} pointer the place of the offset that leads to the table */
  constructor(view, pointer) {
    this.view = view;
    this.start = this.#follow(pointer);
  }

  /** @param {number} pointer */
  #follow = (pointer) => pointer + this.view.getUint32(pointer, true);

  /** The place of a field, or 0 if it has its default. @param {number} field */
  at(field) {
    const vtable = this.start - this.view.getInt32(this.start, true);
    const entry = 4 + 2 * field;
    const offset = entry < this.view.getUint16(vtable, true) ? this.view.getUint16(vtable + entry, true) : 0;
    return offset && this.start + offset;
  }

  /** Reads an integer below 2³², also from a field of 64 bits. @param {number} field */
  number = (field) => this.at(field) && this.view.getUint32(this.at(field), true);

  /** @param {number} field */
  table = (field) => new Table(this.view, this.at(field));

  /** The places of a vector's elements. @param {number} field @param {number} size of an element */
  vector(field, size) {
    const start = this.#follow(this.at(field));
    return Array.from({ length: this.view.getUint32(start, true) }, (_, index) => start + 4 + index * size);
  }
}

/** @param {Table} field @returns {Field} */
function fieldOf(field) {
  const name = decoder.decode(Uint8Array.from(field.vector(0, 1), (at) => field.view.getUint8(at)));
  const type = field.view.getUint8(field.at(2));
  if (!Object.values(TYPE).includes(type)) throw new Error(`The column ${name} has the unsupported type ${type}.`);
  return { name, type, bits: type === TYPE.int ? field.table(3).number(0) : 64 };
}

/** @param {Field} field @param {() => DataView} nextBuffer @returns {Column} */
function valuesOf({ type, bits }, nextBuffer) {
  const data = nextBuffer();
  if (type === TYPE.float) return (row) => data.getFloat64(8 * row, true);
  if (bits === 32) return (row) => data.getInt32(4 * row, true);
  if (type !== TYPE.utf8) return (row) => data.getInt32(8 * row + 4, true) * 2 ** 32 + data.getUint32(8 * row, true);
  const bytes = nextBuffer();
  /** @type {string | undefined} */
  let all;
  return (row) => {
    const from = data.getInt32(4 * row, true);
    const to = data.getInt32(4 * row + 4, true);
    all ??= decoder.decode(bytes);
    // In ASCII text, the offsets of bytes are those of characters.
    if (all.length === bytes.byteLength) return all.slice(from, to);
    return decoder.decode(new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from));
  };
}

/** @param {Table} batch @param {Field[]} fields @param {number} body where its buffers begin @returns {Column[]} */
function columnsOf(batch, fields, body) {
  const { view } = batch;
  const nullCounts = batch.vector(1, 16).map((node) => view.getUint32(node + 8, true));
  const buffers = batch
    .vector(2, 16)
    .map((at) => new DataView(view.buffer, body + view.getUint32(at, true), view.getUint32(at + 8, true)));
  const nextBuffer = () => /** @type {DataView} */ (buffers.shift());
  return fields.map((field, index) => {
    const validity = nextBuffer();
    const values = valuesOf(field, nextBuffer);
    if (nullCounts[index] === 0) return values;
    return (row) => ((validity.getUint8(row >> 3) >> (row & 7)) & 1 ? values(row) : undefined);
  });
}

/** Returns rows whose properties are the columns. Times are microseconds. @param {ArrayBuffer} stream @returns {Row[]} */
export function readArrow(stream) {
  class LazyRow {
    /** @param {Column[]} columns @param {number} row */
    constructor(columns, row) {
      this.columns = columns;
      this.row = row;
    }
  }
  const view = new DataView(stream);
  /** @type {Field[] | undefined} */
  let fields;
  const rows = [];
  // A message is a marker, the length of its header, the header and a body. The length 0 ends the stream.
  for (let at = 0; view.getUint32(at + 4, true) > 0;) {
    const message = new Table(view, at + 8);
    const header = message.table(2);
    const body = at + 8 + view.getUint32(at + 4, true);
    at = body + message.number(3);
    if (fields) {
      const columns = columnsOf(header, fields, body);
      for (let row = 0, length = header.number(0); row < length; row++) rows.push(new LazyRow(columns, row));
      continue;
    }
    fields = header.vector(1, 4).map((pointer) => fieldOf(new Table(view, pointer)));
    for (const [index, { name }] of fields.entries())
      Object.defineProperty(LazyRow.prototype, name, {
        /** @this {LazyRow} */
        get() {
          return this.columns[index](this.row);
        },
      });
  }
  return rows;
}
