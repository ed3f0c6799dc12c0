// @ts-check
// The addresses of the console's pages.

/**
 * addressOf returns the page of a policy, a pool or an agent. An address that ends in /new is the form for a new one, so the
 * name "new" is written with an escape.
 * @param {'policies' | 'pools' | 'agents'} page
 * @param {string} name
 */
export const addressOf = (page, name) => `#/${page}/${name === 'new' ? '%6Eew' : encodeURIComponent(name)}`;

/** @param {string} segment */
function decoded(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment;
  }
}

/**
 * readAddress reads #/page/segment?name=value.
 * @param {string} hash
 */
export function readAddress(hash) {
  const [path, query = ''] = hash.replace(/^#\/?/, '').split('?');
  const [page, ...rest] = path.split('/');
  return { hash, path: rest.join('/'), page, rest: rest.map(decoded), isNew: rest.join('/') === 'new', query: new URLSearchParams(query) };
}
