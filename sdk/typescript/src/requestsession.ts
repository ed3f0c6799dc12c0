/** Whose calls these are. */
export interface Labels {
  /** Who pays, such as a user. */
  readonly agent?: string | undefined;
  /** The run, for limits such as `money=0.50/run`. */
  readonly session?: string | undefined;
  /** A name by which statements can group the calls, such as a sub-agent. It has at most 64 bytes. */
  readonly tag?: string | undefined;
}

/**
 * `trackLabels` sets these functions, so that a program without a block or a middleware does not bundle that code.
 * `current` returns the session of the running code, and `labels` returns all its labels.
 */
export const requestSession: { current?: () => string | undefined; labels?: () => Labels } = {};
