// Reads server-sent events.

/** The fields of an event. A comment has the empty name. */
export function eventFields(event: string): Partial<Record<string, string>> {
  const fields: Record<string, string> = {};
  for (const [, name = "", value = ""] of event.matchAll(/(?<![^\r\n])(data|event|id|): ?([^\r\n]*)/g)) {
    fields[name] = name === "data" && "data" in fields ? `${fields.data}\n${value}` : value;
  }
  return fields;
}

/** Finds the events of one stream, however its bytes are divided. */
export class EventReader {
  /** What has arrived since the last event. Some providers omit the last empty line. */
  rest = "";
  /** The last characters of `rest`, because the end of an event may be split between two chunks. */
  #tail = "";
  readonly #decoder = new TextDecoder();
  readonly #end: RegExp;

  constructor(end = /\r\n\r\n|\n\n|\r\r/g) {
    this.#end = end;
  }

  /** The texts of the events that the next bytes complete. */
  read(chunk: Uint8Array): string[] {
    const text = this.#tail + this.#decoder.decode(chunk, { stream: true });
    const events: string[] = [];
    let start = this.#tail.length;
    while (this.#end.test(text)) {
      events.push(this.rest + text.slice(start, this.#end.lastIndex));
      this.rest = "";
      start = this.#end.lastIndex;
    }
    this.rest += text.slice(start);
    this.#tail = text.slice(events.length ? start : 0).slice(-3);
    return events;
  }
}
