import type { Statement, StatementQuery } from "./types.js";

const DECIMALS = 9;

/** Add amounts of money exactly. */
function sum(...amounts: unknown[]): string {
  let nanos = 0n;
  for (const amount of amounts) {
    const [whole, fraction = ""] = String(amount ?? 0).split(".");
    nanos += BigInt(whole + fraction.padEnd(DECIMALS, "0"));
  }
  const digits = String(nanos).padStart(DECIMALS + 1, "0");
  return `${digits.slice(0, -DECIMALS)}.${digits.slice(-DECIMALS)}`.replace(/\.?0*$/, "");
}

/** Join all pages of a statement, unless the query asks for one page. */
export async function wholeStatement(
  query: StatementQuery,
  get: (query: StatementQuery) => Promise<Statement>,
): Promise<Statement> {
  const wantsPage = query.after !== undefined || query.limit !== undefined;
  let whole = await get(query);
  while (whole.next && !wantsPage) {
    const { next, ...before } = whole;
    const page = await get({ ...query, after: next });
    // A page of agents has its own total. Any other page has the whole total.
    const isPartial = page.items.some((item) => item.agent);
    whole = {
      ...before,
      ...page,
      items: whole.items.concat(page.items),
      total: isPartial ? sum(whole.total, page.total) : whole.total,
      ...(isPartial && !!page.estimated && { estimated: sum(whole.estimated, page.estimated) }),
    };
  }
  return whole;
}
