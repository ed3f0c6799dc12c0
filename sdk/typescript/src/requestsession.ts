import type { Labels } from "./labels.js";

/**
 * `trackLabels` sets these functions, so that a program without a block or a middleware does not bundle that code.
 * `current` returns the session of the running code, and `labels` returns all its labels.
 */
export const requestSession: { current?: () => string | undefined; labels?: () => Labels } = {};
