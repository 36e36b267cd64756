/** @file Streaming responses: lines as they arrive, and subscriptions that resume with their token. */
import { ApiError, incomplete, request } from "./api.js";

/** @import { Row } from "./api.js" */

/** The server sends a keep-alive every 20 seconds. */
const SILENCE_MS_MAX = 45_000;
/** After a key is revoked, the next connection prompts for another. */
const RECONNECT_CODES = ["unavailable", "unauthenticated"];
const RETRY_MS_MAX = 5000;

/** Yields the complete, non-empty lines of each chunk. @param {Response} response */
export async function* lines(response) {
  const reader = /** @type {ReadableStream<Uint8Array>} */ (response.body).getReader();
  const decoder = new TextDecoder();
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await reader.read().catch(incomplete);
      if (done) return;
      const parts = decoder.decode(value, { stream: true }).split("\n");
      parts[0] = rest + parts[0];
      rest = parts.pop() ?? "";
      yield parts.filter(Boolean);
    }
  } finally {
    // Ends the query if the caller stopped early. An error of the stream has been thrown above.
    reader.cancel().catch(() => {});
  }
}

/**
 * Follows `/v1/stream` until the signal aborts. Reconnects after failures, disconnects while the tab is hidden, and
 * rejects only when a retry cannot help. Uses `fetch` because `EventSource` cannot send an API key.
 * @param {Record<string, string>} query
 * @param {{ signal: AbortSignal, onMessage: (message: Row) => void, onConnection?: (connected: boolean) => void }} options
 */
export async function follow(query, { signal, onMessage, onConnection }) {
  let token = "";
  let failures = 0;
  while (!signal.aborted) {
    const connection = new AbortController();
    const close = () => connection.abort();
    let watchdog = setTimeout(close, SILENCE_MS_MAX);
    document.addEventListener("visibilitychange", close, { signal: connection.signal });
    try {
      const options = { signal: AbortSignal.any([signal, connection.signal]), headers: { "last-event-id": token } };
      const response = await request(`stream?${new URLSearchParams(query)}`, { ...options, isPlain: true });
      onConnection?.(true);
      for await (const chunk of lines(response)) {
        clearTimeout(watchdog);
        watchdog = setTimeout(close, SILENCE_MS_MAX);
        for (const line of chunk.filter((text) => text.startsWith("data:"))) {
          const message = JSON.parse(line.slice(5));
          if (message.type === "error")
            throw new ApiError(message.message, RECONNECT_CODES.includes(message.code) ? 503 : 400);
          failures = 0;
          token = message.token;
          onMessage(message);
        }
      }
    } catch (error) {
      if (!(error instanceof ApiError && (error.status === 0 || error.status === 429 || error.status >= 500)))
        throw error;
    } finally {
      clearTimeout(watchdog);
      close();
    }
    if (signal.aborted) return;
    onConnection?.(false);
    await new Promise((resume) => {
      if (document.hidden) document.addEventListener("visibilitychange", resume, { once: true });
      else setTimeout(resume, Math.min(RETRY_MS_MAX, 200 * 2 ** failures++) * (0.5 + Math.random() / 2));
    });
  }
}
