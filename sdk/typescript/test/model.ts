import type { ServerResponse } from "node:http";
import { setTimeout as delay } from "node:timers/promises";
import { bodyOf, serve } from "./support.js";

/** What the mock model reports for every call: 100 tokens of input and 20 of output. */
export const USAGE = 120;

/** A local server that answers like OpenAI and Anthropic. */
export class MockModel {
  calls = 0;
  /** Status of the next answers. */
  status = 200;
  /** Tokens of input that each answer reports. */
  inputTokens = USAGE - 20;
  /** Chunks of a stream; the usage follows after them. */
  chunks = 4;
  /** Every stream of a chat completion asks for a tool. */
  loops = false;

  private constructor(
    readonly url: string,
    readonly close: () => Promise<void>,
  ) {}

  static async start(): Promise<MockModel> {
    const { url, close } = await serve(async (request, response) => {
      const body = JSON.parse((await bodyOf(request)) || "{}");
      model.calls++;
      if (model.status !== 200) {
        response.writeHead(model.status, { "content-type": "application/json" }).end('{"error":{"message":"failed"}}');
      } else if (request.url?.endsWith("/messages")) await model.#anthropic(body, response);
      else if (request.url?.endsWith("/embeddings")) {
        const data = [{ object: "embedding", index: 0, embedding: [0.5] }];
        json(response, { object: "list", data, model: "m", usage: { prompt_tokens: 7, total_tokens: 7 } });
      } else await model.#openai(body, response);
    });
    const model = new MockModel(url, close);
    return model;
  }

  async #openai(body: { stream?: boolean; stream_options?: { include_usage?: boolean } }, response: ServerResponse) {
    const { inputTokens } = this;
    const usage = { prompt_tokens: inputTokens, completion_tokens: 20, total_tokens: inputTokens + 20 };
    const base = { id: "c", created: 1, model: "gpt-4o" };
    if (!body.stream) {
      const choices = [{ index: 0, message: { role: "assistant", content: "Hello" }, finish_reason: "stop" }];
      return json(response, { ...base, object: "chat.completion", choices, usage });
    }
    const event = (data: object) =>
      response.write(`data: ${JSON.stringify({ ...base, object: "chat.completion.chunk", ...data })}\n\n`);
    response.writeHead(200, { "content-type": "text/event-stream" });
    for (let i = 0; i < this.chunks && !response.destroyed; i++) {
      event({ choices: [{ index: 0, delta: { role: "assistant", content: "12345678" } }] });
      await delay(2);
    }
    const tool = {
      index: 0,
      id: `call${this.calls}`,
      type: "function",
      function: { name: "session_status", arguments: "{}" },
    };
    if (this.loops) event({ choices: [{ index: 0, delta: { tool_calls: [tool] } }] });
    event({ choices: [{ index: 0, delta: {}, finish_reason: this.loops ? "tool_calls" : "stop" }] });
    if (body.stream_options?.include_usage) event({ choices: [], usage });
    response.end("data: [DONE]\n\n");
  }

  async #anthropic(body: { stream?: boolean }, response: ServerResponse) {
    const message = {
      id: "m",
      type: "message",
      role: "assistant",
      model: "claude",
      stop_reason: null,
      stop_sequence: null,
    };
    if (!body.stream) {
      const content = [{ type: "text", text: "Hello" }];
      return json(response, {
        ...message,
        content,
        stop_reason: "end_turn",
        usage: { input_tokens: 100, output_tokens: 20 },
      });
    }
    const event = (type: string, data: object) =>
      response.write(`event: ${type}\ndata: ${JSON.stringify({ type, ...data })}\n\n`);
    response.writeHead(200, { "content-type": "text/event-stream" });
    event("message_start", { message: { ...message, content: [], usage: { input_tokens: 100, output_tokens: 1 } } });
    event("content_block_start", { index: 0, content_block: { type: "text", text: "" } });
    for (let i = 0; i < this.chunks && !response.destroyed; i++) {
      event("content_block_delta", { index: 0, delta: { type: "text_delta", text: "12345678" } });
      await delay(2);
    }
    event("content_block_stop", { index: 0 });
    event("message_delta", { delta: { stop_reason: "end_turn", stop_sequence: null }, usage: { output_tokens: 20 } });
    event("message_stop", {});
    response.end();
  }
}

function json(response: ServerResponse, body: object): void {
  response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(body));
}
