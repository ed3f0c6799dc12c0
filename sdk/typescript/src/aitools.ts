// The tools that a provider runs for a call of the AI SDK: how its request states them, and which searches it has made.
import type { LanguageModelV4CallOptions } from "@ai-sdk/provider";
import { listed } from "./answer.js";
import type { Json } from "./usage.js";
import { renamed, snake } from "./wire.js";

type Tool = NonNullable<LanguageModelV4CallOptions["tools"]>[number];

/** A tool as the provider's own request has it. The AI SDK gives the type in an ID such as `openai.web_search`. */
export function nativeTool(tool: Tool): object {
  if (tool.type !== "provider") return tool;
  const type = tool.id === "google.google_search" ? "web_search" : tool.id.slice(tool.id.indexOf(".") + 1);
  return { ...(renamed(tool.args, snake) as object), type, name: tool.name };
}

/** Counts the web searches of OpenAI and Google in an answer. Anthropic states its searches in the usage. */
export class Searches {
  /** The names that the program has given to OpenAI's search. */
  readonly #names: string[];
  #results = 0;
  #queries = 0;

  constructor(tools: readonly Tool[] = []) {
    const isSearch = (tool: Tool): boolean => tool.type === "provider" && tool.id.startsWith("openai.web_search");
    this.#names = tools.filter(isSearch).map((tool) => tool.name);
  }

  get count(): number {
    return this.#results + this.#queries;
  }

  /** Add a part of the answer's content or of its stream. OpenAI does not bill the pages that the model opens. */
  addPart({ type, toolName, result }: Json): void {
    const isResult = type === "tool-result" && this.#names.includes(toolName);
    if (isResult && (result?.action?.type ?? "search") === "search") this.#results++;
  }

  /** Add the `providerMetadata` of the whole answer. Google bills the distinct queries of each request. */
  addMetadata(metadata: Json): void {
    const google = metadata?.google ?? metadata?.vertex;
    for (const grounding of google?.groundingMetadataPerRequest ?? [google?.groundingMetadata]) {
      this.#queries += new Set(listed(grounding?.webSearchQueries).filter(Boolean)).size;
    }
  }
}
