/** @file Starts other programs, which end with the test. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { eventually } from "./server.mjs";

/** @type {(() => void)[]} */
const stops = [];
// Before the temporary folders are deleted.
process.prependListener("exit", () => {
  for (const stop of stops) stop();
});

/**
 * Runs a program in a process group of its own, and waits for a line of its output.
 * @param {string} program @param {string[]} words @param {RegExp} ready @param {import("node:child_process").SpawnOptions} options
 */
export async function start(program, words, ready, options = {}) {
  const child = spawn(program, words, { ...options, detached: true, stdio: ["ignore", "pipe", "pipe"] });
  await once(child, "spawn");
  const exited = once(child, "exit");
  const isRunning = () => child.exitCode === null && child.signalCode === null;
  /** @param {NodeJS.Signals} signal */
  const end = (signal) => isRunning() && process.kill(-Number(child.pid), signal);
  stops.push(() => end("SIGKILL"));
  /** @type {string[]} */
  const lines = [];
  for (const output of [child.stdout, child.stderr]) createInterface(output).on("line", (line) => lines.push(line));
  const find = () => lines.map((line) => ready.exec(line)).find(Boolean);
  await eventually(() => assert(find() || !isRunning(), lines.join("\n")));
  const match = find();
  assert(match, `${program} did not start:\n${lines.join("\n")}`);
  /** @param {NodeJS.Signals} signal */
  async function stop(signal = "SIGKILL") {
    end(signal);
    await exited;
  }
  return { match, lines, stop };
}
