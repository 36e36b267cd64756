/** Finds the call in which a line of the console is written, also among concurrent ones. */

import { readMark } from "./marks.js";
import { builtIn } from "./platform.js";
import { isReporting } from "./sender.js";

const LEVELS = ["debug", "info", "log", "warn", "error"] as const;

type Listener = (level: string, message: unknown[]) => void;

interface Storage {
  run<Result>(listener: Listener | undefined, work: () => Result): Result;
  getStore(): Listener | undefined;
}

let storage: Storage | undefined;

function watchConsole(): Storage | undefined {
  const hooks = builtIn<{ AsyncLocalStorage: new () => Storage }>("node:async_hooks");
  if (!hooks) return undefined;
  const listeners = new hooks.AsyncLocalStorage();
  for (const level of LEVELS) {
    const print = console[level].bind(console);
    console[level] = (...message: unknown[]) => {
      const listener = listeners.getStore();
      // The report of a loss would be lost and reported again.
      if (listener && !isReporting && !readMark(level, message))
        listeners.run(undefined, () => listener(level, message));
      print(...message);
    };
  }
  return listeners;
}

/** Calls `listener` before each line that `work` writes, if the runtime has `AsyncLocalStorage`. */
export function watchLines<Result>(listener: Listener, work: () => Result): Result {
  storage ??= watchConsole();
  return storage ? storage.run(listener, work) : work();
}
