import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { MockModel } from "./model.js";
import { ClawdNode } from "./support.js";

const run = promisify(execFile);
const directory = ".build/readme";
const examples = [...readFileSync("README.md", "utf8").matchAll(/^```ts\n(.*?)^```/gms)].map(([, code]) => code ?? "");

let node: ClawdNode;
let model: MockModel;

before(async () => {
  [node, model] = await Promise.all([ClawdNode.start(), MockModel.start()]);
  mkdirSync(directory, { recursive: true });
  examples.forEach((code, index) => void writeFileSync(`${directory}/example-${index}.mts`, code));
});
after(async () => {
  await model?.close();
  await node?.remove();
});

test("the examples of the README have the right types", async () => {
  const files = examples.map((_, index) => `${directory}/example-${index}.mts`);
  const options = ["--strict", "--target", "es2022", "--module", "nodenext", "--skipLibCheck", "--ignoreConfig"];
  const compiler = ["node_modules/typescript/bin/tsc", ...options, "--types", "node", ...files];
  await run(process.execPath, compiler).catch(({ stdout }) => assert.fail(stdout));
});

test("the examples of the README run", async () => {
  assert.ok(examples.length >= 7);
  const env = { ...process.env, CLAWD_ADDR: node.url, OPENAI_BASE_URL: `${model.url}/v1`, OPENAI_API_KEY: "k" };
  const outputs: string[] = [];
  for (const index of examples.keys()) {
    const { stdout } = await run(process.execPath, [`${directory}/example-${index}.mjs`], { env, timeout: 50_000 });
    outputs.push(stdout);
  }
  assert.match(outputs[0] ?? "", /^995 of 1000 tokens left/);
  assert.match(outputs[1] ?? "", /^12345678/);
  assert.match(outputs[2] ?? "", /^Hello/);
});
