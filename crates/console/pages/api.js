// Requests to the console's own server.

/** An error response of the server. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} message
   */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** The session and the services of the console. */
export const session = {
  /** @type {string | null} */
  user: null,
  needsSignIn: false,
  hasProvider: false,
  hasAudit: false,
  hasTeams: false,
  /** @type {string | null} */
  bootstrap: null,
  version: "",
  hasSchemas: false,
  hasSql: false,
  hasConnect: false,
  hasQuestions: false,
  /** @type {{url: string, attribution: string} | null} the background of maps */
  mapTiles: null,
  /** @type {string | null} */
  role: null,
  /** @type {{name: string, host: string | null, port: number, isEncrypted: boolean}[]} the other ports of the node */
  services: [],
  /** Whether a node runs the console, and so has values for its graphs. */
  hasNode: false,
  /** @type {string | null} the name of this cluster, unless it is the console's own */
  cluster: null,
  /** @type {string[] | null} the names of all others */
  clusters: null,
};

/** The folder in the address of the page: that of a proxy, followed by that of another cluster. */
export const folder = location.pathname.replace(/\/[^/]*$/, "");

/** Loads the session. */
export async function loadSession() {
  Object.assign(session, await get(["session"]));
}

/** @typedef {Record<string, string | number | null | undefined>} Query */

/**
 * @param {(string | number)[]} path
 * @param {Query} [query]
 */
export function address(path, query) {
  const entries = Object.entries(query ?? {}).flatMap(([name, value]) =>
    value == null || value === "" ? [] : [[name, String(value)]],
  );
  const suffix = entries.length ? `?${new URLSearchParams(entries)}` : "";
  return `${folder}/api/${path.map(encodeURIComponent).join("/")}${suffix}`;
}

/**
 * @param {(string | number)[]} path
 * @param {Query} [query]
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export async function get(path, query, signal) {
  const response = await request(address(path, query), { signal });
  return response.json();
}

/**
 * The text of a response that is no JSON.
 * @param {(string | number)[]} path
 * @param {Query} [query]
 */
export async function text(path, query) {
  const response = await request(address(path, query), {});
  return response.text();
}

/**
 * Sends a request that changes something.
 * @param {"POST" | "DELETE"} method
 * @param {(string | number)[]} path
 * @param {unknown} [body]
 * @param {string} [team] the team as which the user acts
 * @returns {Promise<any>}
 */
export async function change(method, path, body, team) {
  const response = await request(address(path), {
    method,
    headers: { "content-type": "application/json", ...(team && { "ottla-team": team }) },
    body: JSON.stringify(body ?? {}),
  });
  return response.json();
}

/**
 * The JSON lines of a response as they arrive. Leaving the loop ends the request.
 * @param {string} url
 * @param {RequestInit} options
 * @returns {AsyncGenerator<any>}
 */
export async function* lines(url, options) {
  const response = await request(url, options);
  const reader = (response.body ?? new ReadableStream()).pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      const parts = (rest + value).split("\n");
      rest = parts.pop() ?? "";
      for (const part of parts) {
        const line = JSON.parse(part);
        if (line.error) throw new ApiError(line.error.status, line.error.message);
        yield line;
      }
    }
  } finally {
    await reader.cancel().catch(() => {});
  }
}

/**
 * @param {string} url
 * @param {RequestInit} options
 */
async function request(url, options) {
  let response;
  try {
    response = await fetch(url, options);
  } catch (error) {
    if (options.signal?.aborted) throw error;
    throw new ApiError(0, "The console server is not responding. Check that the node is running.");
  }
  if (response.ok) return response;
  const answer = await response.json().catch(() => null);
  if (response.status === 401) window.dispatchEvent(new Event("signed-out"));
  throw new ApiError(
    response.status,
    answer?.error?.message ?? `The server responded with status ${response.status}.`,
  );
}
