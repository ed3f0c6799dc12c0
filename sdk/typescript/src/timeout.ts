/** A timeout consists of so many timers in a row. A paused process uses up only one, so its pause is no node's failure. */
const STEPS = 4;

/** Calls `giveUp` when a request must end. The returned function prevents that. */
export type Timer = (giveUp: (error: Error) => void) => () => void;

/** Call `giveUp` after so long. The returned function prevents that. */
export function startTimeout(ms: number, giveUp: (error: Error) => void): () => void {
  let left = STEPS;
  const ring = (): void => {
    if (--left) timer = setTimeout(ring, ms / STEPS);
    else giveUp(new DOMException("The operation was aborted due to timeout", "TimeoutError"));
  };
  let timer = setTimeout(ring, ms / STEPS);
  return () => {
    // Node.js clears a timer with less CPU time if the timer no longer keeps the process alive.
    (timer as { unref?: () => void }).unref?.();
    clearTimeout(timer);
  };
}
