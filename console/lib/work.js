/** @file Reads that the user can follow, stop and continue. For its caller, a stopped read is only a slow one. */

/**
 * @typedef {object} Job
 * @property {number} startedAt
 * @property {boolean} isLong whether it was continued, which gives it the longer deadline
 * @property {{ read: number, planned: number }} [events] as the server reports them
 * @property {{ share: number, note: string }} [position] of a job with several steps
 * @property {() => void} [stop] while it runs
 * @property {() => void} [resume] while it does not
 * @property {string} [reason] the server's, if it has stopped the job
 */

/** Quicker work is not shown. */
export const QUIET_MS = 1000;

export class DeadlineError extends Error {}

/** @type {Set<Job>} */
export const jobs = new Set();
/** @type {WeakMap<AbortSignal, Job>} */
const bySignal = new WeakMap();

// Without its file, the server is gone, which the read itself reports.
const show = () =>
  import("../ui/work.js").then(
    (bar) => bar.update(),
    () => {},
  );

/**
 * Runs `attempt`, and again each time that the user continues it. Requests with its signal are part of the same job.
 * @template T @param {AbortSignal} signal @param {(signal: AbortSignal, job: Job) => Promise<T>} attempt @returns {Promise<T>}
 */
export async function resumable(signal, attempt) {
  const outer = bySignal.get(signal);
  if (outer) return attempt(signal, outer);
  /** @type {Job} */
  const job = { startedAt: Date.now(), isLong: false };
  const timer = setInterval(show, QUIET_MS);
  jobs.add(job);
  try {
    for (;;) {
      const running = new AbortController();
      const own = AbortSignal.any([signal, running.signal]);
      bySignal.set(own, job);
      job.stop = () => running.abort();
      try {
        return await attempt(own, job);
      } catch (error) {
        const reason = error instanceof DeadlineError ? error.message : undefined;
        if (signal.aborted || !(reason || own.aborted)) throw error;
        running.abort();
        await new Promise((resume) => {
          Object.assign(job, { stop: undefined, resume, reason });
          signal.addEventListener("abort", resume);
          show();
        });
        if (signal.aborted) throw error;
        Object.assign(job, { resume: undefined, reason: undefined, isLong: true });
        show();
      }
    }
  } finally {
    clearInterval(timer);
    jobs.delete(job);
    if (document.getElementById("work")) show();
  }
}
