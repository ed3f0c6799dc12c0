// What a request for a model can use at most. The sidecar has the same rules and the same test vectors.
import { listed, modelName, tierOf } from "./answer.js";
import * as facts from "./facts.js";
import type { TokenUsage } from "./types.js";
import { first, type Json, size } from "./usage.js";

/** The member `call` of a hold, as the contract describes it. */
export interface CallBound {
  model?: string | undefined;
  inputTokens: number;
  maxOutputTokens?: number;
  choices?: number;
  requests?: number;
  noOutput?: boolean;
  serviceTier?: string | undefined;
  images?: number;
  seconds?: number;
  characters?: number;
  searches?: number;
  unbounded?: string;
  unmetered?: string;
  [member: string]: unknown;
}

/** The seconds of a recording, or 0, and whether they follow from all of its data. */
export type Length = readonly [seconds: number, counted: boolean];

export type Unit = "images" | "seconds" | "characters" | "searches";

// A token covers at least one byte of text. These bounds are for the tokens that a provider adds to a request.
const TEMPLATE = 256;
const TOOLS = 1024;
const DEFINED_TOOL = 8192;
const IMAGE = 16_384;
const GENERATED_IMAGE = 32_768;
const MOST_CHOICES = 1_000_000;
const MOST_TOKENS = 2 ** 31;
/** In an estimate, an image or a recording counts as about a thousand tokens, however long its encoding is. */
const ATTACHMENT = 4000;
/** The estimate for a response in the background without a maximum. No wrapper sees its usage. */
const AMPLE_OUTPUT = 16_384;
const ASSUMED_SECONDS = 10;

/** A route of text: the members with its prompt, and those with its maximum. */
type Route = readonly [prompts: string[], maxima: string[]];
const CHAT: Route = [["messages"], ["max_tokens", "max_completion_tokens", "n_predict"]];
const COMPLETIONS: Route = [
  ["prompt", "suffix"],
  ["max_tokens", "n_predict"],
];
const RESPONSES: Route = [["input", "instructions"], ["max_output_tokens"]];
const MESSAGES: Route = [["messages", "system"], ["max_tokens"]];
const ANY: Route = [
  ["messages", "system", "input", "instructions", "prompt"],
  ["max_tokens", "max_completion_tokens", "max_output_tokens"],
];

/** Members with which the provider adds input that it has stored. */
const STORED = ["previous_response_id", "conversation", "container", "thread", "resumption"];
const UNBOUNDED = ["plugins", "search_parameters", "models", "data_sources", "mcp_servers", "fallbacks", "multi_agent"];
const MEDIA = /^((image|audio|video|document|file)_url|input_audio|file(_id|_data)?)$/;
const IMAGE_PART = /^(image|image_url|input_image|image_generation_call|computer_screenshot)$/;
const TEXT_PART =
  /^(|message|refusal|reasoning|compaction|(input_)?json)$|(text|thinking|call|_output|result|_error|tool_(use|reference))$/i;
const DEFINED =
  /^((local_)?shell|apply_patch|computer(_use_preview)?|tool_search|(bash|text_editor|computer|(computer|browser)_toolset|memory|wait)_20\d+)$/;

const present = (value: Json): boolean => (Array.isArray(value) ? value.length > 0 : Boolean(value));
const sizeAsJson = (value: Json): number => size(JSON.stringify(value) ?? "");
/** Replaces bytes, which JSON would list one by one. */
const withoutBytes = (_: string, value: Json): Json =>
  ArrayBuffer.isView(value) ? ".".repeat(Math.min(value.byteLength, ATTACHMENT)) : value;

/** Reads one request. */
export class RequestReader {
  readonly bound: CallBound = { inputTokens: 0 };
  /** What is billed beside tokens, if the answer does not state it. */
  readonly units: Partial<Record<Unit, number>> = {};
  /** The estimate for an answer whose maximum is far too high. */
  usualOutput: number | undefined;
  /** The class of all output, if the answer does not state it. */
  outputClass: keyof TokenUsage | undefined;
  /** The units are no estimate. */
  exactUnits: boolean | undefined;
  /** The provider may run a tool with a fee that the answer does not show. */
  hiddenTool: boolean | undefined;
  /** Bytes of the prompt, for the estimate. */
  #text = 0;
  /** Tokens that the provider may add, less the bytes of the body that are not text. */
  #added = 0;
  #images = 0;
  /** How often the provider may run the model again, on a prompt that has grown. */
  #reruns = 0;
  readonly #provider: string | undefined;

  /** `path` is the route without a version, or empty for the arguments of a framework. */
  constructor(request: Json, path: string, provider?: string, recording: Length = [0, false]) {
    const { bound } = this;
    this.#provider = provider;
    const text = JSON.stringify(request, withoutBytes);
    const body = JSON.parse(text);
    bound.model = modelName(/\/(?:deployments|engines|models(?=\/[^/]+:))\/([^/:]+)[/:]/.exec(path)?.[1] ?? body.model);
    const route = textRoute(path);
    if (path === "/messages/batches" || (!path && body.requests)) this.#batch(body);
    else if (route) this.#generation(body, route);
    else if (/\/(embeddings|moderations)$/.test(path)) {
      bound.noOutput = true;
      this.#content(body.input);
    } else if (path === "/decisions") this.#decision(body);
    else if (
      /\/images\/\w+$|\/audio\/(speech|transcriptions|translations)$|^\/videos(\/(generations|edits|extensions|[^/]+\/remix))?$/.test(
        path,
      )
    )
      this.#media(request, path, recording);
    else {
      bound.unmetered = `clawd does not know the route ${path.slice(0, 200)}: reserve its cost with bucket.reserve()`;
      bound.toolFees = true;
      bound.route = "unknown";
      if (path.includes("/deployments/")) bound.model = modelName(body.model); // Anthropic's are no models
      this.#content(Object.values({ ...body, model: null }));
      this.#limits({ ...body, ...body.parameters }, ANY);
    }
    if (this.#reruns) {
      bound.storedInput = true;
      bound.requests = Math.min((bound.requests ?? 1) + this.#reruns, MOST_CHOICES);
    }
    bound.imageTokens ||= this.#images > 0 && !bound.noOutput;
    bound.inputTokens = Math.ceil(this.#text / 4);
    const images = this.#images * (facts.IMAGE_TOKENS.find(([fact]) => this.#has(fact))?.[1] ?? IMAGE);
    bound.maxInputTokens = Math.max(size(text) + this.#added + images, bound.inputTokens);
  }

  /** Whether a fact applies to the provider and the model of the call. */
  #has(fact: RegExp): boolean {
    return fact.test([this.#provider, this.bound.model].join("\t").toLowerCase());
  }

  /** A number of answers or units; 0 if it is absent. */
  #count(value: Json, name: string): number {
    const count = first(value ?? 0);
    if (count === undefined) this.bound.unbounded = `${name} is not a whole number: correct it`;
    return Math.min(Math.max(0, count ?? 0), MOST_CHOICES);
  }

  #limits(body: Json, [, names]: Route): void {
    const { bound } = this;
    // Servers differ in which maximum they prefer, and some read one that is not positive as no limit.
    const maxima = names.filter((name) => body[name] != null).map((name) => Math.max(0, first(body[name]) ?? 0));
    const isIgnored = body.max_completion_tokens && !body.max_tokens && this.#has(facts.ONLY_MAX_TOKENS);
    const covers = maxima.every(Boolean) && !isIgnored && !this.#has(facts.MAXIMUM_EXCLUDES_REASONING);
    bound.maxOutputTokens = covers ? Math.min(Math.max(0, ...maxima), MOST_TOKENS) : 0;
    bound.choices = Math.max(this.#count(body.n, "n"), this.#count(body.best_of, "best_of"));
  }

  #generation(body: Json, route: Route): void {
    const { bound } = this;
    const { cache_control, functions, tools, service_tier } = body;
    this.#added += TEMPLATE + TOOLS * [tools, functions].filter(present).length;
    this.#content(route[0].map((name) => body[name]));
    this.#plain({ cache_control, functions });
    this.#limits(body, route);
    this.#tools(body);
    bound.cacheWrite ||= route !== MESSAGES; // the provider may cache any prompt
    bound.longCacheWrite ||= (body.prompt_cache_options?.ttl ?? "30m") !== "30m";
    bound.serviceTier = service_tier === "auto" && route !== MESSAGES ? "auto" : tierOf(body);
    for (const kind of listed(body.modalities))
      if (kind !== "text") bound[kind === "audio" ? kind : "imageTokens"] = true;
    if (body.web_search_options) bound.searches = this.units.searches = 1;
    bound.storedInput ||= STORED.some((name) => body[name]);
    const name = [...UNBOUNDED, ...(route === RESPONSES ? ["prompt"] : [])].find((one) => present(body[one]));
    const mode = body.reasoning?.mode === "pro" && "the reasoning mode pro";
    const cause = name || mode || (this.#has(facts.ADDS_INPUT) && bound.model);
    if (cause) bound.unbounded = `with ${cause}, the provider can add input or run other models: remove it`;
    if (body.compaction || JSON.stringify(body.context_management)?.includes("compact")) this.#reruns++;
    // The maximum applies to each run.
    if (this.#reruns && (route === MESSAGES || route === ANY)) bound.choices = Math.min(this.#reruns + 1, MOST_CHOICES);
    const asksForNothing = route === MESSAGES && body.max_tokens === 0 && !this.#reruns;
    bound.noOutput = asksForNothing && this.#has(facts.ZERO_FILLS_CACHE);
    if (body.background) this.usualOutput = bound.maxOutputTokens || AMPLE_OUTPUT;
    if (route === COMPLETIONS) {
      const prompts = listed(body.prompt).filter((one) => typeof one !== "number").length;
      bound.choices = Math.min((bound.choices || 1) * (prompts || 1), MOST_CHOICES);
    }
  }

  #tools(body: Json): void {
    const { bound } = this;
    let shared = 0;
    const reached = [...listed(body.models), ...listed(body.fallbacks)];
    for (const tool of listed(body.tools)) {
      const kind = String(tool?.type ?? "").slice(0, 64);
      const dated = /_20\d{6}$/.test(kind); // one of Anthropic's
      this.#plain(dated ? { ...tool, type: null } : tool);
      if (/^(|function|custom|namespace)$/.test(kind)) continue;
      if (DEFINED.test(kind) && (tool.environment?.type ?? "local") === "local") this.#added += DEFINED_TOOL;
      else if (/^(web_search|web_fetch|mcp|tool_search_tool)/.test(kind)) {
        const limit = dated ? "max_uses" : "max_tool_calls";
        const uses = this.#count((dated ? tool : body)[limit], limit);
        if (!uses) bound.unbounded = `the provider can run the tool ${kind} any number of times: set ${limit}`;
        if (kind.startsWith("web_search")) bound.searches = uses + (dated ? (bound.searches ?? 0) : 0);
        if (dated) this.#reruns += uses;
        else shared = uses;
      } else if (/advisor/.test(kind)) {
        reached.push(tool.parameters ?? tool); // OpenRouter, Anthropic
        this.#reruns += this.#count(tool.max_uses, "max_uses");
        bound.unbounded = "the maximum does not apply to an advisor: remove the tool";
      } else {
        bound.unmetered = `the answer does not state the fee of the tool ${kind}: remove the tool`;
        bound.toolFees = true;
        this.hiddenTool ||= !/^(code_interpreter|file_search|image_generation)$/.test(kind);
      }
    }
    this.#reruns += shared;
    bound.reaches = reached.map((one) => modelName(one?.model ?? one)).join(" ");
  }

  /** Questions about an input, for which a provider bills only that input. */
  #decision(body: Json): void {
    const { bound } = this;
    this.#content(body.input);
    for (const question of Object.values<Json>(body.questions ?? {})) {
      this.#added += TEMPLATE;
      this.#content(question?.instructions);
      this.#plain({ ...question, instructions: null });
    }
    bound.noOutput = true;
    bound.cacheWrite = true;
    bound.imageTokens ||= this.#images > 0;
    bound.serviceTier = "decisions";
  }

  #batch(body: Json): void {
    const { bound } = this;
    const models = new Set<unknown>();
    const maxima = listed(body.requests).map((request) => {
      this.#plain(request?.custom_id);
      this.#generation(request?.params ?? {}, MESSAGES);
      bound.model = modelName(request?.params?.model);
      models.add(bound.model);
      return bound.maxOutputTokens ?? 0;
    });
    if (models.size > 1 || this.#reruns || bound.unbounded || bound.toolFees) {
      bound.toolFees = false;
      bound.unmetered = "the answer of a batch states no usage: use one model, and no tools of the provider";
    }
    const calls = Math.min(maxima.length || 1, MOST_CHOICES);
    bound.noOutput = false;
    bound.choices = bound.requests = calls;
    bound.maxOutputTokens = maxima.every(Boolean) ? Math.ceil(maxima.reduce((a, b) => a + b, 0) / calls) : 0;
    bound.serviceTier = bound.serviceTier?.endsWith("us") ? "batch-us" : "batch";
  }

  /** Some models are priced by tokens, and the others by images, characters or seconds. */
  #media(body: Json, path: string, [length, counted]: Length): void {
    const { bound } = this;
    const byUnits = (unit: Unit, most: number, usual = most): void => {
      bound.noOutput = true;
      bound[unit] = most;
      this.units[unit] = usual;
    };
    const byTokens = this.#has(facts.MEDIA_BY_TOKENS);
    const files = Object.values(body).filter((one) => one instanceof Blob);
    this.#plain([body.prompt, body.instructions, body.input]);
    if (path.startsWith("/videos")) {
      bound.model ??= "sora-2";
      const seconds =
        this.#count(Number(body.seconds ?? body.duration ?? 0), "seconds") || (path === "/videos" ? 4 : 0);
      if (!seconds) bound.unbounded = "the length of the video is unknown: state it";
      byUnits("seconds", seconds || ASSUMED_SECONDS);
      this.exactUnits = seconds > 0;
    } else if (path.includes("/images/")) {
      bound.model ??= "dall-e-2";
      const images = this.#count(Number(body.n ?? 0), "n") || 1;
      this.#images += files.length + listed(body.images).length;
      if (byTokens) {
        bound.choices = images;
        bound.maxOutputTokens = GENERATED_IMAGE;
        bound.imageTokens = true;
        this.usualOutput = 4160 * images;
        this.outputClass = "imageOutputTokens";
      } else byUnits("images", images);
    } else if (path.endsWith("/speech")) {
      const characters = String(body.input ?? "").length;
      if (byTokens) {
        bound.audio = true;
        bound.maxOutputTokens = 8 * characters + TEMPLATE;
        this.usualOutput = 2 * characters;
        this.outputClass = "audioOutputTokens";
      } else byUnits("characters", characters);
    } else {
      const bytes = files.reduce((sum, file) => sum + file.size, 0);
      if (!bytes) bound.unbounded = "the length of the recording is unknown: send the file in a form";
      // A second has at least 500 bytes, usually 16,000, and at most 40 tokens of audio and 20 of text.
      const most = counted ? length + 1 : Math.max(Math.floor(bytes / 500) + 1, length);
      const usual = length || Math.floor(bytes / 16_000) + 1;
      this.#text += 4 * usual; // so that a limit of tokens counts the call
      this.exactUnits = length > 0 && !byTokens;
      if (byTokens) {
        bound.audio = true;
        bound.maxOutputTokens = 20 * most + TEMPLATE;
        this.#added = 40 * most + TEMPLATE;
        this.usualOutput = 20 * usual;
      } else byUnits("seconds", most, usual);
    }
  }

  /** Read a value that the model gets as text, whatever its members are called. */
  #plain(value: Json): void {
    if (typeof value === "string") this.#text += size(value);
    else {
      for (const [name, one] of Object.entries<Json>(value ?? {})) {
        if (name !== "cache_control" && name !== "cacheControl") this.#plain(one);
        else if (one) {
          this.bound.cacheWrite = true;
          this.bound.longCacheWrite ||= (one.ttl ?? "5m") !== "5m";
        }
      }
    }
  }

  /** Read messages and their parts. Only a part can be an attachment: text that looks like one counts in full. */
  #content(value: Json): void {
    if (Array.isArray(value)) for (const one of value) this.#content(one);
    else if (value && typeof value === "object") this.#part(value);
    else this.#plain(value);
  }

  #part(part: Json): void {
    const kind = String(part.type ?? "");
    const payloads: Json[] = [];
    for (const [name, value] of Object.entries<Json>(part)) {
      if (name === "content" || name === "output") this.#content(value);
      else if (name === "source" && value?.type) {
        const { type: _, content, ...rest } = value;
        this.#content(content);
        payloads.push(...Object.values(rest));
      } else if (MEDIA.test(name) || /^(result|source|data)$/.test(name)) payloads.push(value);
      else this.#plain({ [name]: value });
    }
    const before = this.#text;
    this.#plain(payloads);
    if (kind.includes("audio") || part.audio) this.bound.audio = true;
    // The provider looks up an item that is little more than its ID.
    const lacks = kind === "reasoning" ? !part.encrypted_content : !kind && !("content" in part || "output" in part);
    const stored = (part.id && lacks) || part.audio || Object.keys(part).some((name) => MEDIA.test(name));
    const isText = kind === "document" ? /^(text|content)$/.test(part.source?.type) : TEXT_PART.test(kind);
    if (IMAGE_PART.test(kind) || /^image/.test(part.mediaType)) this.#images++;
    else if (isText && !stored) return;
    // The size of a file does not bound its tokens, because it may be compressed or stored elsewhere.
    else this.bound.storedInput = true;
    for (const payload of payloads) this.#added -= sizeAsJson(payload);
    this.#text = Math.min(this.#text, before + ATTACHMENT);
  }
}

function textRoute(path: string): Route | undefined {
  if (/(?<!^\/agents)\/completions$/.test(path)) return path.endsWith("/chat/completions") ? CHAT : COMPLETIONS;
  if (/\/responses(\/compact)?$/.test(path)) return RESPONSES;
  if (/^\/messages$|rawpredict$/i.test(path)) return MESSAGES;
  return path ? undefined : ANY;
}
