/** @file A grid of panels with one range and one cursor. It loads them in one request, and refreshes them. */
import { errorBox, h, place } from "../../lib/dom.js";
import { setRange } from "../../lib/time.js";
import { DeadlineError, resumable } from "../../lib/work.js";
import { runInEnvironment } from "./run.js";
import { Tile } from "./tile.js";

/** @import { Panel } from "./model.js" */
/** @import { Inputs } from "./run.js" */
/**
 * @typedef {object} Source
 * @property {string} key another one makes all results outdated
 * @property {() => Inputs} read
 * @property {number} refreshMs 0 for never
 */

/** @param {Panel} panel */
const requestOf = ({ query, display, range, thresholds, releases, unit }) => ({
  query,
  display,
  range,
  releases,
  ...(thresholds && { thresholds, unit }),
});

export class Board {
  element = h("div", "board");
  /** The failure of the request as a whole. */
  failure = h("div", { hidden: true });
  /** In reading order. @type {Tile[]} */
  tiles = [];
  /** @type {Source | undefined} */
  #source;
  /** Those of the last refresh, so that a new panel has the range of the others. @type {Inputs | undefined} */
  #inputs;
  #loading = new AbortController();
  /** When the last request ended; never while one runs. */
  #endedAt = Infinity;
  #signal;

  /** @param {AbortSignal} signal @param {(tile: Tile) => import("../../lib/dom.js").Child[]} actions @param {(tile: Tile) => void} [onCreate] */
  constructor(signal, actions, onCreate) {
    this.#signal = signal;
    const options = { cursor: new Set(), colors: new Map(), onZoom: setRange };
    this.create = (/** @type {Panel} */ panel) => {
      const tile = new Tile(panel, options, actions);
      onCreate?.(tile);
      return tile;
    };
    const timer = setInterval(() => {
      const every = this.#source?.refreshMs || Infinity;
      if (!document.hidden && Date.now() - this.#endedAt >= every) this.#refresh();
    }, 250);
    signal.addEventListener("abort", () => clearInterval(timer));
  }

  /** Shows these panels, and loads the ones that are outdated. @param {Panel[]} panels @param {Source} source */
  show(panels, source) {
    const unused = new Set(this.tiles);
    /** @param {(tile: Tile) => boolean} fits */
    const take = (fits) => [...unused].find((tile) => fits(tile) && unused.delete(tile));
    // A panel keeps its tile, and an edited one takes over the tile in its place.
    const same = panels.map((panel) => take((tile) => JSON.stringify(tile.panel) === JSON.stringify(panel)));
    this.tiles = panels.map((panel, at) => {
      const tile = same[at] ?? take((one) => one === this.tiles[at]) ?? this.create(panel);
      const isChanged = tile.panel !== panel;
      tile.set(panel);
      if (isChanged && tile.data && tile.key === this.#keyOf(tile)) tile.view.show(panel, tile.data);
      return tile;
    });
    place(
      this.element,
      this.tiles.map(({ element }) => element),
    );
    if (source.key !== this.#source?.key) this.#inputs = undefined;
    this.#source = source;
    const outdated = this.tiles.filter((tile) => tile.key !== this.#keyOf(tile));
    for (const tile of this.tiles) tile.element.ariaBusy = `${outdated.includes(tile)}`;
    if (outdated.length > 0) this.#load(outdated);
  }

  /** @param {Tile} tile */
  #keyOf = (tile) => JSON.stringify([this.#source?.key, requestOf(tile.panel)]);

  #refresh() {
    this.#inputs = undefined;
    this.#load(this.tiles);
  }

  /** @param {Tile[]} tiles @returns {Promise<void>} */
  async #load(tiles) {
    this.#loading.abort();
    this.#loading = new AbortController();
    this.#endedAt = Infinity;
    const signal = AbortSignal.any([this.#signal, this.#loading.signal]);
    const waiting = new Set(tiles);
    try {
      await resumable(signal, async (running, job) => {
        this.#endedAt = Infinity;
        const onResult = () => {
          const done = tiles.length - waiting.size;
          job.position = { share: done / tiles.length, note: `${done} of ${tiles.length} panels are loaded.` };
        };
        const late = waiting.size > 0 && (await this.#run(waiting, running, onResult));
        if (!late) return;
        // Refreshes go on without the user.
        this.#endedAt = Date.now();
        throw new DeadlineError(late);
      });
      this.failure.hidden = true;
      this.failure.replaceChildren();
    } catch (error) {
      if (signal.aborted) return;
      this.#fail(error, waiting);
    }
    if (!signal.aborted) this.#endedAt = Date.now();
  }

  /**
   * Only the tiles that reach their deadline stay in `waiting`. Returns the error of one.
   * @param {Set<Tile>} waiting @param {AbortSignal} signal @param {() => void} onResult
   */
  async #run(waiting, signal, onResult) {
    const tiles = [...waiting];
    const [keys, panels] = [tiles.map(this.#keyOf), tiles.map(({ panel }) => requestOf(panel))];
    let late = "";
    this.#inputs ??= /** @type {Source} */ (this.#source).read();
    for await (const result of runInEnvironment(panels, this.#inputs, signal)) {
      const tile = tiles[result.index];
      if (result.error && result.reason === "deadline") late = result.error;
      else waiting.delete(tile);
      if (keys[result.index] === this.#keyOf(tile)) tile.receive(keys[result.index], result);
      onResult();
    }
    return late;
  }

  /** A result stays if only its refresh failed. @param {unknown} error @param {Set<Tile>} tiles */
  #fail(error, tiles) {
    const box = errorBox(error);
    if ([...tiles].some((tile) => tile.key === this.#keyOf(tile))) box.append(" The panels show older results.");
    if (this.failure.textContent !== box.textContent) this.failure.replaceChildren(box);
    this.failure.hidden = false;
    for (const tile of tiles) {
      tile.element.ariaBusy = "false";
      if (tile.key === this.#keyOf(tile)) continue;
      [tile.key, tile.data] = ["", undefined];
      tile.view.note("Not loaded");
    }
  }
}
