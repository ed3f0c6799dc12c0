import assert from "node:assert/strict";
import { test } from "node:test";
import { EventReader, eventFields } from "../src/events.js";

test("no division of a stream changes its events", () => {
  for (const end of ["\n", "\r\n", "\r"]) {
    const text = [": stale", "", "id: 1", "data: é\u2028data: a", "data:b", "", "data: last"].join(end);
    const bytes = new TextEncoder().encode(text);
    for (let first = 0; first <= bytes.length; first++) {
      for (let second = first; second <= bytes.length; second++) {
        const reader = new EventReader();
        const chunks = [bytes.slice(0, first), bytes.slice(first, second), bytes.slice(second)];
        const events = [...chunks.flatMap((chunk) => reader.read(chunk)), reader.rest];
        assert.equal(events.join(""), text);
        assert.deepEqual(events.map(eventFields), [
          { "": "stale" },
          { id: "1", data: "é\u2028data: a\nb" },
          { data: "last" },
        ]);
      }
    }
  }
});
