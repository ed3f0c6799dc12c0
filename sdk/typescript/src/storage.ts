import { ConfigurationError } from "./errors.js";

/** A value that follows the asynchronous work that `run` starts. */
export interface Storage<T> {
  getStore(): T | undefined;
  run<Result>(value: T, work: () => Result): Result;
}

/** The package imports no module of Node.js, so that it can be bundled for other platforms. */
export function newStorage<T>(user: string): Storage<T> {
  type Process = { getBuiltinModule?(name: string): { AsyncLocalStorage: new () => Storage<T> } };
  const hooks = (globalThis as { process?: Process }).process?.getBuiltinModule?.("node:async_hooks");
  if (!hooks) throw new ConfigurationError(`${user} needs Node.js 20.16 or later`);
  return new hooks.AsyncLocalStorage();
}
