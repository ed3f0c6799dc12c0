const MAX_NAME_BYTES = 128;
/** What no name may contain: a control character, half a character, or an API key. */
const FORBIDDEN = /\p{Cc}|\p{Cs}|ock_[0-9a-f]{16}_/u;

/** A valid name of an agent for any key. An invalid key keeps its beginning, so that patterns still match. */
export async function fitName(key: string): Promise<string> {
  const bytes = new TextEncoder().encode(key);
  if (bytes.length <= MAX_NAME_BYTES && !FORBIDDEN.test(key) && !/^\.{0,2}$/.test(key)) return key;
  const beginning = /^[ -~]{0,90}/.exec(key.split(FORBIDDEN)[0] ?? "")?.[0];
  const hash = new Uint8Array(await crypto.subtle.digest("SHA-256", bytes), 0, 16);
  return `${beginning}~${Array.from(hash, (byte) => byte.toString(16).padStart(2, "0")).join("")}`;
}
