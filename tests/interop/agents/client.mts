// Calls every tool with the official TypeScript client, which checks each answer against the tool's schema.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StdioClientTransport } from "@modelcontextprotocol/sdk/client/stdio.js";

type Arguments = Record<string, unknown>;
type Reply = {
  state: string;
  code?: string;
  next: { text: string; tool?: string; arguments?: Arguments };
  untrusted_data: Arguments;
};

const client = new Client({ name: "interop", version: "1" });
const server = JSON.parse(readFileSync(".mcp.json", "utf8")).mcpServers.redlatch;
// Only the whole list has the schemas of the answers. agent.py uses the short one.
assert.equal(server.args.pop(), "--few-tools");
await client.connect(new StdioClientTransport(server));
const uncalled = new Set((await client.listTools()).tools.map((tool) => tool.name));

async function call(name: string, values: Arguments, state = "done"): Promise<Reply> {
  uncalled.delete(name);
  const reply = (await client.callTool({ name, arguments: values })).structuredContent as Reply;
  if (reply.state !== state && ["waiting", "unavailable", "unknown"].includes(reply.state) && reply.next.tool) {
    return call(reply.next.tool, reply.next.arguments ?? {}, state);
  }
  assert.equal(reply.state, state, JSON.stringify(reply));
  return reply;
}

await call("status", {});
execSync("echo true > typescript.test && git add typescript.test && git commit -q -m typescript");
assert.match(JSON.stringify((await call("land", { dry_run: true })).untrusted_data.dry_run), /"verdict":"alone"/);
const { landing, intent } = (await call("land", {})).untrusted_data;
await call("wait", { landing });
assert.match(String((await call("check_log", {})).untrusted_data.end), /typescript.test/);
await call("receipt", { intent });
await call("withdraw", { intent }, "refused");
const empty = await call("queue", {});
assert.deepEqual(empty.untrusted_data.entries, []);
assert.equal(empty.next.text, "The queue is empty.");
await call("journal", { limit: 3 });
assert.deepEqual((await call("autonomy", {})).untrusted_data, { is_measured: false, standings: [] });
const { mission } = (await call("mission_new", { brief: 'goal = "Try"\n[[steps]]\nland = "main"' })).untrusted_data;
await call("mission_next", {}, "waiting");
await call("mission_update", { mission, action: "cancel" });
await call("actions", {});
const asked = await call("call", { action: "count", inputs: { text: "typescript.test" } }, "waiting");
await call("withdraw", { intent: asked.untrusted_data.intent });
await call("wait", { call: asked.untrusted_data.intent }, "refused");
const north = await call("north", { task: "check.sh" });
assert.match(JSON.stringify((await call("context", north.next.arguments ?? {})).untrusted_data.hits), /FAILED/);
assert.equal((await call("seek", { words: "no_such_name" })).untrusted_data.verdict, "abstain");
await call("impact", { target: "check.sh" });
await call("remember", { text: "It runs every test.", on: ["check.sh"] });
assert.match(JSON.stringify((await call("recall", {})).untrusted_data.records), /It runs every test/);
await call("jobs", {});
await call("prove", { target: "typescript.test" });
await call("apply", { patch: execSync("git show -R --format= HEAD", { encoding: "utf8" }) });
assert.deepEqual([...uncalled], []);
await client.close();
