/** The JavaScript runtime that the client runs in. */

export const isPage = "document" in globalThis;
export const isWorker = "WebSocketPair" in globalThis;
export const isNode = "process" in globalThis && !isWorker;

/** A module of the runtime, if it has it. An `import` would fail in all others. */
export function builtIn<Module>(name: string): Module | undefined {
  return (globalThis as { process?: { getBuiltinModule?(name: string): Module } }).process?.getBuiltinModule?.(name);
}

export const now = () => Math.floor(performance.now());

/** Hexadecimal digits of random bytes. */
export function randomHex(bytes: number): string {
  const digits = (byte: number) => byte.toString(16).padStart(2, "0");
  return Array.from(crypto.getRandomValues(new Uint8Array(bytes)), digits).join("");
}
