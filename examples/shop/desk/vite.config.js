// The mode is the release: `vite build --mode 1.0.0` writes dist/1.0.0.
import { readFileSync } from "node:fs";

/** The snippet needs rrweb before the page's bundle runs. @type {import("vite").Plugin} */
const rrweb = {
  name: "rrweb",
  generateBundle() {
    this.emitFile({ type: "asset", fileName: "assets/rrweb.js", source: readFileSync("node_modules/rrweb/umd/rrweb.min.js") });
  },
};

/** @type {import("vite").UserConfigFnObject} */
export default ({ mode }) => ({
  root: "page",
  logLevel: "error",
  plugins: [rrweb],
  // The first release is for older browsers. The helpers that they need shift the minified names.
  build: { outDir: `../dist/${mode}`, emptyOutDir: true, target: mode === "1.0.0" ? "es2015" : "es2022" },
});
