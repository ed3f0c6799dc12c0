export { TokenBucket } from "./bucket.js";
export { OpenClawClient as ClawdClient, OpenClawClient } from "./client.js";
export {
  APIConnectionError,
  APIStatusError,
  ConfigurationError,
  OpenClawError as ClawdError,
  OpenClawError,
  RateLimitError,
} from "./errors.js";
export type { LimitOptions } from "./limit.js";
export { type BillOptions, Reservation, type ReserveOptions, type SettleOptions } from "./reservation.js";
export type { ClientOptions } from "./settings.js";
export type {
  Agent,
  Algorithm,
  Amounts,
  Assignment,
  Decision,
  Limit,
  LimitState,
  LimitWarning,
  OnUnavailable,
  Policy,
  Price,
  RefundOptions,
  Settlement,
  Source,
  Statement,
  StatementQuery,
  TokenClasses,
  TokenUsage,
  UsageEvent,
} from "./types.js";
export { usageOf } from "./usage.js";
