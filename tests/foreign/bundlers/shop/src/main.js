/** @file The page that Vite builds. */
import("./cart.js").then(({ BUGS }) => {
  globalThis.BUGS = BUGS;
});
