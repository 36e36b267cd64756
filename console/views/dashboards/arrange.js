/** @file Moves and resizes the tiles of a board, by the pointer or by keys. */
import { SIZE_MAX, sizeOf } from "./model.js";

/** @import { Board } from "./board.js" */
/** @import { Tile } from "./tile.js" */

const DRAG_PIXELS_MIN = 4;
/** Dragging this close to the top or the bottom scrolls. */
const EDGE_PIXELS = 40;
/** @type {Record<string, [number, number]>} */
const ARROWS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

/** @param {Board} board @param {Tile} tile @param {(summary: string) => void} onChange */
export function makeArrangeable(board, tile, onChange) {
  function done() {
    const { width, height } = sizeOf(tile.panel);
    onChange(`Position ${board.tiles.indexOf(tile) + 1} of ${board.tiles.length}, ${width} wide, ${height} high`);
  }
  tile.grip.addEventListener("keydown", (event) => {
    if (!Object.hasOwn(ARROWS, event.key) || event.altKey || event.ctrlKey || event.metaKey) return;
    event.preventDefault();
    const [right, down] = ARROWS[event.key];
    const { width, height } = sizeOf(tile.panel);
    if (event.shiftKey) resize(tile, width + right, height + down);
    else move(board, tile, down ? neighbour(board, tile, down) : board.tiles[board.tiles.indexOf(tile) + right]);
    tile.element.scrollIntoView({ block: "nearest" });
    done();
  });
  onDrag(tile, tile.header, done, (down) => {
    const start = tile.element.getBoundingClientRect();
    /** A larger tile may still be at the pointer after the move, and must not move back. @type {Tile | undefined} */
    let passed;
    return ({ x, y }) => {
      const target = board.tiles.find((other) => {
        const { left, right, top, bottom } = other.element.getBoundingClientRect();
        return other !== tile && x > left && x < right && y > top && y < bottom;
      });
      if (target !== passed) move(board, tile, target);
      passed = target;
      tile.element.style.translate = "";
      const now = tile.element.getBoundingClientRect();
      tile.element.style.translate = `${start.x + x - down.x - now.x}px ${start.y + y - down.y - now.y}px`;
    };
  });
  onDrag(tile, tile.corner, done, (down) => {
    const [size, start] = [sizeOf(tile.panel), tile.element.getBoundingClientRect()];
    const gap = Number.parseFloat(getComputedStyle(board.element).gap);
    const top = board.element.getBoundingClientRect().y;
    return ({ x, y }) => {
      const scrolled = top - board.element.getBoundingClientRect().y;
      resize(
        tile,
        Math.round(size.width * (1 + (x - down.x) / (start.width + gap))),
        Math.round(size.height * (1 + (y + scrolled - down.y) / (start.height + gap))),
      );
    };
  });
}

/** @param {Tile} tile @param {HTMLElement} handle @param {() => void} onEnd @param {(down: PointerEvent) => (move: PointerEvent) => void} start */
function onDrag(tile, handle, onEnd, start) {
  handle.addEventListener("pointerdown", (down) => {
    if (down.button !== 0 || /** @type {Element} */ (down.target).closest(".opener, [popover]")) return;
    const follow = start(down);
    const { classList, style } = tile.element;
    handle.setPointerCapture(down.pointerId);
    handle.onpointermove = (move) => {
      if (Math.hypot(move.x - down.x, move.y - down.y) >= DRAG_PIXELS_MIN) classList.add("dragged");
      if (!classList.contains("dragged")) return;
      const direction = Number(move.y > innerHeight - EDGE_PIXELS) - Number(move.y < EDGE_PIXELS);
      tile.element.closest("main")?.scrollBy(0, (direction * EDGE_PIXELS) / 2);
      follow(move);
    };
    handle.onlostpointercapture = () => {
      handle.onpointermove = null;
      style.translate = "";
      if (classList.contains("dragged")) onEnd();
      classList.remove("dragged");
    };
  });
}

/** @param {Tile} tile @param {number} width @param {number} height */
function resize(tile, width, height) {
  const within = (/** @type {number} */ size, /** @type {number} */ limit) => Math.max(1, Math.min(limit, size));
  const size = { width: within(width, SIZE_MAX.width), height: within(height, SIZE_MAX.height) };
  if (JSON.stringify(size) !== JSON.stringify(sizeOf(tile.panel))) tile.set({ ...tile.panel, ...size });
}

/** Takes the place of another tile. The others move in the page, so that it keeps the focus and the pointer. @param {Board} board @param {Tile} tile @param {Tile} [target] */
function move({ tiles }, tile, target) {
  if (!target) return;
  const [from, to] = [tiles.indexOf(tile), tiles.indexOf(target)];
  const elements = tiles.map(({ element }) => element);
  if (to > from) tile.element.before(...elements.slice(from + 1, to + 1));
  else tile.element.after(...elements.slice(to, from));
  tiles.splice(to, 0, ...tiles.splice(from, 1));
}

/** The closest tile of the next row, up or down. @param {Board} board @param {Tile} tile @param {number} direction */
function neighbour({ tiles }, tile, direction) {
  const rise = (/** @type {Tile} */ { element }) => direction * (element.offsetTop - tile.element.offsetTop);
  const shift = (/** @type {Tile} */ { element }) => Math.abs(element.offsetLeft - tile.element.offsetLeft);
  return tiles.filter((other) => rise(other) > 0).sort((a, b) => rise(a) - rise(b) || shift(a) - shift(b))[0];
}
