// Resumes live views after the connection to the node was lost.

import { address, ApiError, lines } from "./api.js";

/** The pause before the node is asked again. */
const PAUSE_MS = 1000;

/**
 * Whether a request failed because the node is down.
 * @param {unknown} error
 */
export function isLost(error) {
  // Browsers throw a TypeError if a response breaks off.
  return error instanceof TypeError || (error instanceof ApiError && error.status === 0);
}

/**
 * @template {{partition: number, offset: number}} Message
 * @typedef {{topic: string, reading: AbortController, messages: Message[], read: () => Promise<void>, draw: () => void, say: (text: string) => void}} List
 */

/**
 * Continues a live view as soon as the node is back, and adds the messages that it missed.
 * @template {{partition: number, offset: number}} Message
 * @param {List<Message>} list
 * @param {Record<string, any>} query the query of the list
 */
export async function resume(list, query) {
  const { reading, messages } = list;
  // Clocks may differ a little. Messages that are found twice are skipped.
  const lost = Date.now() - 5000;
  list.say("The connection to the node was lost. Reconnecting…");
  for (let isBack = false; !isBack; ) {
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    if (list.reading !== reading || reading.signal.aborted) return;
    isBack = await fetch(address(["session"])).then(
      ({ ok }) => ok,
      () => false,
    );
  }
  list.read();
  list.messages = messages;
  list.draw();
  const { signal } = list.reading;
  const missed = address(["topics", list.topic, "messages"], { ...query, from: `time:${lost}`, limit: 1000 });
  try {
    for await (const { record } of lines(missed, { signal })) {
      const isKnown = (/** @type {Message} */ { partition, offset }) =>
        partition === record.partition && offset === record.offset;
      if (record && !list.messages.some(isKnown)) list.messages.push(record);
    }
  } catch (error) {
    // The live view reports a lost connection, too.
    if (!signal.aborted && !isLost(error)) throw error;
  }
  if (!signal.aborted) list.draw();
}
