// Whose model calls the running code makes: the labels of the blocks that enclose it.
import { type Labels, requestSession } from "./requestsession.js";
import { newStorage, type Storage } from "./storage.js";

export type { Labels };

/** HTTP drops the spaces around a header's value, so the agent "ada " would spend the budget of "ada". */
const INVALID = /^$|^ | $|\p{Cc}/u;

let blocks: Storage<Labels> | undefined;

/** @internal Start to keep labels. `user` names what needs them, for the error on a platform that cannot. */
export function trackLabels(user: string): Storage<Labels> {
  blocks ??= newStorage<Labels>(user);
  requestSession.labels = currentLabels;
  requestSession.current = () => currentLabels().session;
  return blocks;
}

/** The labels that apply to the running code, for example to find the user for whom a tool is called. */
export function currentLabels(): Labels {
  return blocks?.getStore() ?? {};
}

/**
 * Run `work`, and say whose model calls it makes. The labels apply to `sidecarFetch`, `meteredFetch` and
 * `rateLimitMiddleware`, also in everything that `work` awaits or starts. An inner block keeps the labels that it omits.
 *
 * @throws RangeError if a label is empty, has a control character, or begins or ends with a space.
 */
export function metered<T>({ agent, session, tag }: Labels, work: () => T): T {
  const stated = Object.entries({ agent, session, tag }).filter(([, value]) => value !== undefined);
  for (const [name, value] of stated) {
    if (typeof value !== "string") throw new TypeError(`the ${name} must be a string, not ${value}`);
    if (INVALID.test(value)) {
      const rule = "must not be empty, have a control character, or have spaces at its ends";
      throw new RangeError(`the ${name} ${JSON.stringify(value)} ${rule}`);
    }
  }
  return trackLabels("metered()").run({ ...currentLabels(), ...Object.fromEntries(stated) }, work);
}
