/** @file Short notation for metrics with a point each minute, as OTLP or as remote write. */
import assert from "node:assert/strict";
import { attributes } from "./spans.mjs";

const MINUTES = Array.from({ length: 21 }, (_, minute) => minute);
const START_MS = (Math.floor(Date.now() / 60_000) - MINUTES.length) * 60_000;
const timeOf = (/** @type {number} */ minute) => START_MS + minute * 60_000;

/** It ends at the last point. */
export const RANGE = { from: new Date(timeOf(10)).toISOString(), to: new Date(timeOf(20)).toISOString() };
export const CUMULATIVE = { aggregationTemporality: 2, isMonotonic: true };

/** @param {number} minute */
export const nanosOf = (minute) => `${timeOf(minute)}000000`;

/** @param {Record<string, string>} labels @param {(minute: number) => object} fields */
export const points = (labels, fields) =>
  MINUTES.map((minute) => ({
    attributes: attributes(labels),
    startTimeUnixNano: nanosOf(0),
    timeUnixNano: nanosOf(minute),
    ...fields(minute),
  }));

/** @param {string} service @param {string} instance @param {object[]} metrics */
export const resource = (service, instance, metrics) => ({
  resource: { attributes: attributes({ "service.name": service, "service.instance.id": instance }) },
  scopeMetrics: [{ metrics }],
});

/** @param {number} number @returns {number[]} */
const varint = (number) => (number < 128 ? [number] : [128 + (number % 128), ...varint(Math.floor(number / 128))]);

/** @param {number} tag @param {Iterable<number>} content */
const field = (tag, content) => [8 * tag + 2, ...varint([...content].length), ...content];

/** Sends version 1.0, which has no metadata. @param {{ http: string }} server @param {[Record<string, string>, (minute: number) => number][]} series */
export async function remoteWrite(server, series) {
  const message = series.flatMap(([labels, valueAt]) => {
    const pairs = Object.entries(labels).flatMap((pair) =>
      field(
        1,
        pair.flatMap((text, at) => field(at + 1, Buffer.from(text))),
      ),
    );
    const samples = MINUTES.flatMap((minute) =>
      field(2, [9, ...new Uint8Array(Float64Array.of(valueAt(minute)).buffer), 16, ...varint(timeOf(minute))]),
    );
    return field(1, [...pairs, ...samples]);
  });
  // A Snappy block of one literal.
  const body = Uint8Array.from([
    ...varint(message.length),
    252,
    ...new Uint8Array(Uint32Array.of(message.length - 1).buffer),
    ...message,
  ]);
  const headers = { "content-type": "application/x-protobuf", "content-encoding": "snappy" };
  const response = await fetch(`${server.http}/api/v1/write`, { method: "POST", headers, body });
  assert(response.ok, await response.text());
}
