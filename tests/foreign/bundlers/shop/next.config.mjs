/** @file Maps for browsers and the server. `agentUpgrade` would ask the registry for newer versions. */
export default {
  productionBrowserSourceMaps: true,
  outputFileTracingRoot: import.meta.dirname,
  experimental: { serverSourceMaps: true, agentUpgrade: false, cpus: 1 },
};
