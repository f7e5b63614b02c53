// An agent works, and a person follows it on every page of the console. Other persons decide in a terminal.

import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StdioClientTransport } from "@modelcontextprotocol/sdk/client/stdio.js";
import {
  HOSTILE,
  assertNoFaults,
  browser,
  follow,
  inspect,
  origin,
  page,
  reach,
  sees,
  shared,
  start,
  use,
} from "./reader.mts";

const ended = new AbortController();

/** Runs the tool. Each of `texts` is one more argument. */
async function tool(line: string, ...texts: string[]): Promise<Record<string, string>> {
  const { stdout } = await promisify(execFile)("redlatch", ["-o", "json", ...line.split(" "), ...texts], {
    signal: ended.signal,
  });
  return JSON.parse(stdout);
}

const git = (...words: string[]) => execFileSync("git", words).toString().trim();

function commit(message: string, files: Record<string, string>): string {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, content);
    git("add", "--force", path);
  }
  git("commit", "--quiet", "--author", `agent${HOSTILE.slice(-1)} <agent@example.com>`, "-m", message + HOSTILE);
  return git("rev-parse", "HEAD");
}

const retry = (tries: number) => ({
  "src/retry.py": `"""Repeats a call that has failed."""\n\n\ndef retry(call, tries=${tries}):\n    for left in reversed(range(tries)):\n        try:\n            return call()\n        except OSError:\n            if not left:\n                raise\n`,
});
const test = (expected: number) => ({
  "tests/test_retry.py": `import unittest\nfrom retry import retry\n\n\nclass RetryTest(unittest.TestCase):\n    def test_result(self):\n        self.assertEqual(retry(lambda: 1), ${expected}, ${JSON.stringify(`the result${HOSTILE}`).replace("\u202e", "\\u202e")})\n`,
});
const shownIntent = () => page.url().slice(-64);
const approve = (intent: string) => tool(`--as deputy approve --yes ${intent}`);

async function openWaiting(text: string) {
  await page.goto(origin);
  await follow(`[data-waiting] a:has-text("${text}")`);
}

/** Waits until the mission needs this step. */
async function awaits(step: string) {
  for (let tries = 0, answer; (answer = await tool("mission next m1")).next !== step; tries++) {
    assert(tries < 300, JSON.stringify(answer));
    await setTimeout(300);
  }
}

async function rules() {
  const constitution = execFileSync("redlatch", ["constitution"]).toString();
  writeFileSync("../constitution.toml", constitution.replaceAll("http://localhost:7480", origin));
  await approve((await tool("propose constitution ../constitution.toml")).intent);
  await page.goto(start);
  await sees("main", "Nothing waits for you.");
  const { intent } = await tool(
    "propose check test --path tox.ini --future --time-limit 600 --command",
    `${process.env.CHECK} --failfast`,
  );
  await follow(`[data-waiting="${intent}"] a`);
  await sees("#rules", "command", "unittest --failfast", "1800", "600", "tox.ini");
  await sees("#terms", "all other rules stay", "unittest --failfast");
  assert.doesNotMatch(await page.innerText("#terms"), /modes allowed/);
  await inspect("rules");
  await use("#terms summary");
  await sees("#terms", "modes allowed");
  await approve(shownIntent());
  await sees("#decision", "in force");
}

async function mission() {
  const steps = `[[steps]]\ncommand = "${process.env.CHECK}"\n[[steps]]\nland = "main"\n[[steps]]\nland = "main"\nclaim = "the manual describes it"`;
  writeFileSync("../brief.toml", `goal = 'Calls survive a short outage${HOSTILE}'\nbudget = 20\n${steps}`);
  await tool("mission new ../brief.toml");
  await openWaiting("Calls survive");
  await inspect("scope");
  await tool("mission note m1 meanwhile");
  await sees("#timeline", "meanwhile");
  assert(await page.isVisible("#confirm"));
  await tool("--as deputy mission confirm m1 --yes");
  await sees("#decision", "has moved on");
  assert(await page.isHidden("#confirm"));
  await awaits("claim");
  const broken = commit("Add retry", {
    ...retry(3),
    ...test(2),
    ...(process.env.CLONE ? {} : { "tests/__init__.py": "" }),
  });
  await tool("mission claim m1 --commit HEAD");
  await sees("#timeline", `failed on ${broken.slice(0, 8)}`);
  await tool(
    "mission branch m1 --cause tokens --kind spending --amount 30 --judge budget --claim",
    `the repair needs more tokens${HOSTILE}`,
  );
  await tool("mission claim m1 --note", "one more try");
  await tool("--as deputy mission answer m1 --yes");
  await awaits("claim");
  await tool("mission spend m1 35 --for", `model tokens${HOSTILE}`);
  commit("Expect the result of the call", test(1));
  await tool("mission claim m1 --commit HEAD");
  await awaits("land");
  await tool("land --mission m1 --step 2");
  await awaits("land");
  const last = commit("Describe retry", {
    "manual/retry.md": "# Retry\n\n`retry(call)` repeats a call after an `OSError`.\n",
  });
  await tool("land --mission m1 --step 3");
  await awaits("judge");
  await tool("mission claim m1 --note", `retry() is tested and described${HOSTILE}`);
  await openWaiting("Calls survive");
  await sees("#state", "spent 35 of 50");
  await sees("#terms", "budget\n50");
  await sees("#steps", `passed on ${last.slice(0, 8)}`, `commit ${last.slice(0, 8)}`, "branch 1");
  await sees("#delivery", "3 commits", "def retry(call, tries=3)", "# Retry");
  await use("#timeline .log summary");
  await sees("#timeline", "AssertionError: 1 != 2", "35: model tokens", "branch opened");
  await inspect("mission");
}

/** Comments on a removed and on an added line, and sends the request back. */
async function sendBack() {
  await sees("#controls", "needs no passkey", "Both end the request.");
  await use("#send-back");
  await sees("#problem", "Write why");
  await reach("[aria-label*='test_retry.py:4:']");
  for (const key of ["ArrowDown", "ArrowDown", "ArrowDown", "Enter"]) {
    await page.keyboard.press(key);
  }
  await page.keyboard.type(`The test must stay${HOSTILE}`);
  await use(".file:has(.line-comment) [data-load]");
  await sees(".file:has(.line-comment)", "import unittest");
  await use("[aria-label*='tox.ini:1:']");
  await page.keyboard.type("Why tox?");
  await use("#decline");
  await sees("#problem", "Only Send back");
  await inspect("comments");
  await use("#send-back");
  await sees("#decision", "sent back", "Why tox?");
}

/** Three requests wait. One is taken out, and the two others change the same file. */
async function queue() {
  git("fetch", "--quiet", "../organism/repositories/demo.git", "main");
  const base = git("rev-parse", "FETCH_HEAD");
  const request = async (message: string, old: string, text: string) => {
    git("reset", "--quiet", "--hard", base);
    commit(message, { "src/retry.py": readFileSync("src/retry.py", "utf8").replace(old, text) });
    return (await tool("land --rebase --detach")).request;
  };
  await request("Name the error", "has failed", "has raised an OSError");
  await request("Explain the last try", "raise", "raise  # No try is left.");
  const unwanted = await request("Never give up", "tries=3", "tries=9999");
  await follow("nav a[href='/queue']");
  await page.locator("td:has-text('waits for persons: approver, deputy')").nth(2).waitFor();
  await sees("#live", "Name the error", "Explain the last try", "Never give up");
  await use(`#remove-${unwanted} summary`);
  await inspect("queue");
  await use(`#cause-${unwanted}`, `Three tries are enough${HOSTILE}`);
  await sees("#outcome", "has left the queue");
  assert.match((await tool(`queue show ${unwanted}`)).summary, /by approver: Three tries/);

  await openWaiting("Name the error");
  const review = shownIntent();
  await approve(review);
  await sees("#decision", "has used this approval");
  await follow("#decision a");
  await sees("#state", "done");
  await sees("#approval a", review.slice(0, 8));

  await openWaiting("Explain the last try");
  await sees(".review", "on later heads", "not a code review", "No check, verifier or person has objected.");
  const first = shownIntent();
  await approve(first);
  await page.goto(origin);
  await follow(`[data-waiting]:not([data-waiting="${first}"]) a:has-text("Explain the last try")`);
  await sees("#since .added", "raised an OSError");
  await sees("#change .added", "No try is left");
  await inspect("review");
  await approve(shownIntent());
  await follow("nav a[href='/queue']");
  await sees("#live", "No landing request is open.");
}

async function decisions(): Promise<string> {
  await approve((await tool("propose mode HUMAN_GATED --evidence ../dev.log --rollback-plan ../dev.log")).intent);
  commit("Accept any result", { ...test(3), "tox.ini": "[tox]\nenvlist = py\n" });
  const locked = Array.from({ length: 600 }, (_, number) => `package-${number}==1.0\n`).join("");
  const risky = commit("Pin the dependencies\n\nThe tests need fixed versions.", {
    [`requirements${HOSTILE}.lock`]: locked,
  });
  await assert.rejects(tool("land"));
  const refusal = () =>
    tool(`land --waive test --commit ${risky}`).then(
      () => "landed",
      (it) => it.stdout + it.stderr,
    );
  const sentBack = refusal();
  git("reset", "--quiet", "--hard", "HEAD~2");
  const landed = tool(`land --commit ${commit("Try a failed call five times", retry(5))}`);
  writeFileSync("../notes.md", `# 2.0\n\nCalls are repeated after a short outage.${HOSTILE}\n`);
  const called = tool(
    "effect call announce --wait 1000 --input notes=../notes.md --arg",
    `title=Version 2.0${HOSTILE}`,
  );
  await page.goto(origin);
  await sees("#live", "Pin the dependencies", "five times", "announce", "min left", "waiting ");
  await sees("#questions", "4");
  await inspect("inbox");

  await openWaiting("announce");
  await sees("#call", "pr --header Version 2.0", "notes.md", "Calls are repeated");
  await sees(".concerns", "No verifier has judged this");
  await tool(`decline --yes ${shownIntent()} --reason`, `Not today${HOSTILE}`);
  await sees(".concerns", "Declined by approver", "Not today");
  await inspect("call");
  await approve(shownIntent());
  await called;

  await openWaiting("Pin the dependencies");
  const first = shownIntent();
  await sendBack();
  assert.match(await sentBack, /test_retry.py:7: \(removed line\) The test must stay.*tox.ini:1: Why tox/s);
  const declined = refusal();
  await page.goto(origin);
  await follow(`[data-waiting]:not([data-waiting="${first}"]) a:has-text("Pin the dependencies")`);
  await sees(
    ".concerns",
    "is waived",
    "failed 1 time",
    "defines a check: tox.ini",
    "existing tests",
    "The test must stay",
  );
  await inspect("objections");
  assert(await page.isDisabled("#approve"));
  await use("[data-unread] button");
  await sees("main", "package-599");
  assert(await page.isEnabled("#approve"));
  await tool(`decline --yes ${shownIntent()} --reason`, `Repair the code, not the test${HOSTILE}`);
  assert.match(await declined, /Repair the code/);

  await openWaiting("five times");
  await sees(".review", "v1 approves v2 approves v3 approves v4 approves advice, as a node reports it", "passed test");
  await sees(".lines .added b", "5");
  await sees(".lines .added .keyword", "def");
  await sees("#impact", "1 test", "(an estimate)");
  await inspect("landing");
  const bar = (await page.locator("#decision").boundingBox())!;
  for (const [part, limit] of Object.entries({
    ".lines": bar.y,
    "#checks": bar.y,
    "#verifiers": bar.y,
    "#impact": bar.y,
    "#approve": 800,
  })) {
    const box = (await page.locator(part).boundingBox())!;
    assert(box.y >= 0 && box.y + box.height <= limit, `${part} needs scrolling`);
  }
  await use("#impact summary");
  await sees("#impact", "tests/test_retry.py", "uses retry of src/retry.py", "may still be reached");
  await inspect("impact");
  await use("#checks summary");
  await sees("#checks pre", "OK");
  await use(".file summary");
  assert(await page.isHidden(".lines"));
  await reach("#approve");
  await approve(shownIntent());
  await landed;
  await sees("#decision", "done", "is at");
  await sees("#state", "done");
  return shownIntent();
}

async function endedMission() {
  await tool("--as deputy mission answer m1 --yes");
  await awaits("complete");
  await tool("mission close m1");
  await follow("nav a[href='/missions']");
  await sees("table", "complete");
  await inspect("missions");
  await follow("table a");
  await sees("main", "complete", "def retry(call, tries=3)", "closed");
  await inspect("ended-mission");
  await follow("#timeline a");
  await sees("#verifiers", "approves", "signed by");
  await inspect("landed");
}

async function stop(landing: string) {
  await tool(
    `--as deputy --deadline 600 red raise --verb rollback --scope intent:${landing} --reason`,
    `Five tries overload the server${HOSTILE}`,
  );
  await follow("nav a[href='/stops']");
  await sees("#strip", "Stopped");
  await sees(".stop", "deputy", "Five tries overload", "all that agent does");
  await page.locator(".stop .badge:text-is('undone')").waitFor();
  const time = page.locator(".stop time").first();
  const local = new Date((await time.getAttribute("datetime"))!).toLocaleTimeString("en-GB", {
    timeZone: "Asia/Kolkata",
    timeStyle: "short",
  });
  await sees(".stop time", local);
  await sees("#way-back", "Propose the reset");
  await inspect("stop");
  await use("#red > summary");
  await use("#red-reason", `A drill${HOSTILE}`);
  await sees("#stop-outcome", "RED 2 stops everything");
  await sees("#way-back", "Stop 2", "Propose the reset");
  await use("#cause", `The server has a queue now${HOSTILE}`);
  await sees("#problem", "Another stop");
  await reach("#choice-2");
  await page.keyboard.press("Space");
  await follow("#propose");
  await sees("main", "has a queue now", "Five tries overload", "A drill", "another person must approve");
  assert.equal(await page.locator("#approve").count(), 0);
  await inspect("reset");
  await assert.rejects(tool(`approve --yes ${shownIntent()}`));
  await approve(shownIntent());
  await follow("nav a[href='/stops']");
  await sees("#way-back", "agent back to A3");
  await inspect("return");
  await follow("#propose");
  await sees("main", "has a queue now");
  await sees("#rules", "grant of agent: tier", "A0", "A3");
  await sees(".review", "Not measured.", "no evidence rule");
  await approve(shownIntent());
}

async function lists() {
  await follow("nav a[href='/organism']");
  await sees("#strip", "Running", "HUMAN_GATED");
  await sees("main", "A3 for land", "left", "leader", "v4", "sentinel", "actuator", "runner", "effector", "deputy");
  await inspect("organism");
  await follow("nav a[href='/history']");
  await inspect("history");
  await reach("[name=outcome]");
  await page.keyboard.type("declined");
  await page.fill("[name=from]", "2020-02-29");
  await follow("#search button");
  await sees("main", "2 actions,", "Repair the code", "The test must stay");
  assert.equal(await page.inputValue("[name=from]"), "2020-02-29");
  const [download] = await Promise.all([page.waitForEvent("download"), use("td a[href^='/receipts']")]);
  assert.equal(
    (await tool("receipt verify --policy ../organism/trust-policy.txt", await download.path())).event,
    "declined",
  );
  await page.fill("[name=until]", "2020-03-01");
  await follow("#search button");
  await sees("#found", "0 actions");
  await page.goto(`${origin}/missions/m9`);
  await inspect("failure");
}

async function blocks() {
  await approve((await tool("block ratify manual --path manual --path guide --future --check", "lint=echo ok")).intent);
  await page.goto(`${origin}/blocks`);
  await sees("#live", "demo: manual", "0 of 1");
  await page.reload();
  await sees(".brain", "An estimate", "guide", "empty path", "unowned");
  await inspect("blocks");
}

async function evidenceRule() {
  await follow("nav a[href='/autonomy']");
  await sees("main", "Not measured.");
  git("fetch", "--quiet", "../organism/repositories/demo.git", "main");
  git("reset", "--quiet", "--hard", "FETCH_HEAD");
  commit("Describe the release", {
    "release.toml": `name = "retry"
build = "tar cf retry.tar src/retry.py"
artifacts = ["retry.tar"]
sbom = "sbom.json"
rollback_plan = "ROLLBACK.md"
gates = [
  { name = "rehearsal", command = "tar tf $REDLATCH_ARTIFACTS/retry.tar" },
  { name = "windows", about = 'No runner has Windows${HOSTILE}' },
]\n`,
    "sbom.json": '{"bomFormat": "CycloneDX"}\n',
    "ROLLBACK.md": `Install the earlier archive.${HOSTILE}\n`,
  });
  await approve((await tool("propose evidence --reviewer reviewer --hide-verdicts")).intent);
  await sees("[data-subject=agent]", "not proven", "60 more cases");
  await tool("propose evidence --cases 1 --error-bound 96 --reversal-window 0 --release release.toml");
  await openWaiting("evidence rule");
  await sees(".concerns", "Weaker", "more errors are allowed", "begin again");
  await sees("#rules", "5%", "96%", "NOT RUN");
  await inspect("evidence-rule");
  await approve(shownIntent());
}

async function casesThatTheAgentSees(): Promise<string[]> {
  const agent = new Client({ name: "tour", version: "1" });
  await agent.connect(new StdioClientTransport({ command: "redlatch", args: ["--dir", "../organism", "mcp"] }));
  const answer = await agent.callTool({ name: "autonomy", arguments: {} }).finally(() => agent.close());
  const reply = answer.structuredContent as { untrusted_data: { standings: Record<string, string>[] } };
  return reply.untrusted_data.standings.map((it) => `${it.subject}: ${it.cases}`);
}

async function firstCase(): Promise<string> {
  const landed = tool("land");
  await openWaiting("Describe the release");
  const intent = shownIntent();
  await sees("#case", "Only the reviewer knows");
  for (const text of [await page.content(), JSON.stringify(await tool(`intent show ${intent}`))]) {
    assert(!text.includes("small and tested"), "a person can read the sealed verdict");
  }
  await inspect("sealed");
  await approve(intent);
  await landed;
  await sees("#case", "APPROVE", "small and tested");
  await follow("nav a[href='/autonomy']");
  await sees("[data-subject=agent]", "meets the rule", "Cases\n1", "95.0001%");
  await sees("[data-subject=reviewer]", "not proven", "30 more cases in a block of high risk");
  await inspect("autonomy");
  assert.deepEqual(await casesThatTheAgentSees(), ["agent: 1"]);
  await page.goto(`${origin}/intents/${(await tool("propose grant renew agent --budget 200")).intent}`);
  await sees("#evidence", "meets the rule");
  await sees("#measurements", "agent as agent", "95.0001%");
  await inspect("measured");
  await approve(shownIntent());
  return intent;
}

async function release() {
  const released = tool("release new 2.0 --to canary");
  await openWaiting("Release retry 2.0");
  await sees("#gates tbody tr", "rehearsal", "not run");
  await tool("--as deputy mission confirm m2 --yes");
  await sees("#gates", "passed", "small and tested", "not required", "not claimed");
  await openWaiting("Promote to");
  await sees("main", "Promote retry 2.0 to canary", "not run: windows", "retry.tar", "Install the earlier archive");
  assert(await page.isEnabled("#approve"));
  await inspect("promotion");
  await approve(shownIntent());
  await released;
  await follow(".byline a");
  await sees("#gates", "in canary");
  await use("#gates .log summary");
  await sees("#gates", "src/retry.py");
  await inspect("release");
}

async function markWrong(intent: string) {
  await page.goto(`${origin}/intents/${intent}`);
  await use("#mark summary");
  await inspect("mark");
  await use("#cause", " ");
  await sees("#problem", "reason");
  await follow("#cause", `The plan forgets the data${HOSTILE}`);
  await sees(".concerns", "Marked as wrong by approver", "forgets the data");
  assert.equal(await page.locator("#mark").count(), 0);
  await follow("nav a[href='/autonomy']");
  await sees("#stops", "covers subject agent");
  await sees("[data-subject=agent]", "not proven", "A2");
  await sees("[data-subject=reviewer]", "Errors\n1");
  await follow("[data-subject=agent] a");
  await sees("table", "marked as wrong");
}

async function sharedPage() {
  await page.goto(`${shared}/autonomy`);
  await sees("[data-subject=agent]", "not proven");
  await page.goto(`${shared}/queue`);
  await sees("#live", "No landing request is open.");
  await page.goto(shared);
  await sees("main", "Nothing waits for persons.", "Recently ended");
  assert.equal(await page.locator("button").count(), 0);
  await inspect("shared");
  await page.context().setOffline(true);
  await sees("#strip", "Unknown", "What you see is old");
}

try {
  await rules();
  await mission();
  const landing = await decisions();
  await endedMission();
  await stop(landing);
  await queue();
  await lists();
  await evidenceRule();
  const counted = await firstCase();
  await release();
  await blocks();
  await markWrong(counted);
  await sharedPage();
  assertNoFaults();
} catch (error) {
  console.error(readFileSync("../console.log", "utf8"), error);
  process.exitCode = 1;
} finally {
  await browser.close();
  ended.abort();
}
