// Observes Jest and Vitest. `wrapper.sh` lets Node load this file into the tool's main process.
//
// The observer takes the results from the tool's memory, and writes them in the form of Jest's `--json`. It adds no
// option and no reporter, because either would replace the project's own.
const fs = require("fs");
const path = require("path");
const { pathToFileURL } = require("url");
const { isMainThread } = require("worker_threads");

const own = __dirname;

function write(testResults) {
  const file = `${own}/reports/node-${process.pid}-${process.hrtime.bigint()}.json`;
  fs.writeFileSync(file, JSON.stringify({ testResults }));
}

// A test may start a test tool, and may expect it to fail. So tests get the original PATH, and the observers of other
// languages find this process in `running`.
function hideFromTests() {
  if (process.env.PATH) process.env.PATH = process.env.PATH.replace(`${own}/bin:`, "");
  const mark = `${own}/running/${process.pid}`;
  fs.writeFileSync(mark, "");
  process.on("exit", () => fs.rmSync(mark, { force: true }));
}

// Jest's command line gets the results from `runCLI`.
function observeJest() {
  const modules = require("module").prototype;
  const original = modules.require;
  modules.require = function (name) {
    const exported = original.apply(this, arguments);
    if (name !== "@jest/core" || !exported.runCLI) return exported;
    modules.require = original;
    const runCLI = async (...parameters) => {
      const ended = await exported.runCLI(...parameters);
      write(ended.results.testResults.map(jestFile));
      return ended;
    };
    return Object.create(exported, { runCLI: { value: runCLI } });
  };
}

function jestFile(file) {
  const kept = ({ fullName, status, failing, invocations }) => ({ fullName, status, failing, invocations });
  const cases = file.testResults.map(kept);
  return { name: file.testFilePath, status: file.testExecError ? "failed" : "", assertionResults: cases };
}

// Vitest passes each event for its reporters through the method `report` of its main object.
async function observeVitest(script) {
  const dist = path.join(path.dirname(fs.realpathSync(script)), "dist");
  const load = async (file) => Object.values(await import(pathToFileURL(path.join(dist, file))));
  const chunks = fs.existsSync(`${dist}/chunks`) ? fs.readdirSync(`${dist}/chunks`) : [];
  for (const chunk of chunks.filter((it) => /^cli-api\..*js$/.test(it))) {
    const main = (await load(`chunks/${chunk}`)).find((it) => it?.name === "Vitest");
    if (main) return listen(main.prototype);
  }
  // Before version 3, only the reporters get to see the main object.
  for (const { prototype } of (await load("reporters.js")).filter((it) => it?.prototype?.onInit)) {
    const original = prototype.onInit;
    prototype.onInit = function (main) {
      listen(main);
      return original.apply(this, arguments);
    };
  }
}

let isListening = false;

function listen(main) {
  if (isListening) return;
  isListening = true;
  const original = main.report;
  let files;
  main.report = function (event) {
    if (event === "onTestRunEnd" || event === "onFinished") {
      files = this.state.getFiles().map(vitestFile);
      // The project's own JUnit XML has the same tests.
      const copies = this.reporters.map((it) => it.reportFile).filter(Boolean);
      fs.appendFileSync(`${own}/copies`, copies.map((it) => `${it}\n`).join(""));
    }
    return original.apply(this, arguments);
  };
  process.on("exit", () => files && write(files));
}

function vitestCases(task, titles) {
  const names = [...titles, task.name].filter(Boolean);
  if (task.tasks) return task.tasks.flatMap((it) => vitestCases(it, names));
  const status = { pass: "passed", fail: "failed" }[task.result?.state] ?? "skipped";
  return [{ fullName: names.join(" "), status, failing: task.fails, invocations: 1 + (task.result?.retryCount ?? 0) }];
}

function vitestFile(file) {
  const status = file.result?.state === "fail" ? "failed" : "";
  return { name: file.filepath, status, assertionResults: file.tasks.flatMap((it) => vitestCases(it, [])) };
}

// Processes and threads that the tool starts would inherit the option.
const option = process.execArgv.indexOf(__filename);
if (option > 0) process.execArgv.splice(option - 1, 2);

const tool = isMainThread ? path.basename(process.argv[1] ?? "").replace(/\.[cm]?js$/, "") : "";
if (tool === "jest") {
  hideFromTests();
  observeJest();
} else if (tool === "vitest") {
  hideFromTests();
  // An unknown version runs without a report.
  observeVitest(process.argv[1]).catch(() => {});
} else if (/^(yarn|corepack)/.test(tool)) {
  // Yarn starts scripts with the Node that runs Yarn, whatever PATH says.
  process.execPath = `${own}/bin/node`;
}
