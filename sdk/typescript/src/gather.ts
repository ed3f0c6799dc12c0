/** Collects the calls of one turn of the event loop, so that they can share a request. */

/** How many agents are remembered as ones whose calls must travel alone. */
export const MAX_DEFERRED = 10_000;
/** How long calls travel alone after a proxy or a quota has refused a batch. */
export const REFUSAL_PAUSE = 60_000;

/** Fake timers of a test replace the global function, and must not stop the calls. Some platforms have none. */
const afterThisTurn = (globalThis as unknown as { setImmediate?: (work: () => void) => void }).setImmediate;

/** A call that waits for the end of the turn. It is resolved with nothing if it must be sent alone. */
export interface Waiting<Item, Result> {
  readonly item: Item;
  readonly resolve: (result?: Result) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Add a call to `waiting`. At the end of the turn, `send` gets the waiting calls, at most `most` at a time. The result
 * is nothing if the call must be sent alone, because it has found no company or the platform cannot wait.
 */
export function gather<Item, Result>(
  waiting: Waiting<Item, Result>[],
  item: Item,
  most: number,
  send: (batch: Waiting<Item, Result>[]) => void,
): Promise<Result | undefined> | undefined {
  return (
    afterThisTurn &&
    new Promise((resolve, reject) => {
      if (waiting.push({ item, resolve, reject }) > 1) return;
      afterThisTurn(() => {
        const all = waiting.splice(0);
        if (all.length === 1) resolve(undefined);
        else for (let at = 0; at < all.length; at += most) send(all.slice(at, at + most));
      });
    })
  );
}
