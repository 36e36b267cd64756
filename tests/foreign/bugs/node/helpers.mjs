// Helpers that the shop's handlers share.
import { readFile } from "node:fs/promises";

class ValidationError extends Error {
  name = "ValidationError";
}

function fail(why) {
  throw new ValidationError(why);
}

export function check(ok, why) {
  if (!ok) fail(why);
}

export function requireField(body, field) {
  check(field in body, `missing field "${field}"`);
}

export async function readAsset(path) {
  return await readFile(new URL(path, import.meta.url), "utf8");
}

export function withTransaction(handler) {
  return async function transaction(request) {
    try {
      return await handler(request);
    } catch (cause) {
      throw new Error(`transaction ${request.id} rolled back`, { cause });
    }
  };
}

export async function settle(tasks) {
  const results = await Promise.allSettled(tasks);
  const errors = results.filter((result) => result.status === "rejected").map((result) => result.reason);
  if (errors.length) throw new AggregateError(errors, `${errors.length} of ${tasks.length} tasks failed`);
}
