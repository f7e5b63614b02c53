// Node loads this into each process of a check. Jest and Vitest have no variable for a report, so they get arguments.
const folder = process.env.REDLATCH_REPORTS;
const tool = (process.argv[1] || "").replace(/^.*\/|\.[cm]?js$/g, "");
const file = `${folder}/${tool}-${process.pid}.json`;
const added = new Map([
  ["jest", ["--json", `--outputFile=${file}`]],
  ["vitest", ["--reporter=default", "--reporter=json", `--outputFile.json=${file}`]],
]).get(tool);
if (folder && added && !process.argv.some((it) => /^--(outputFile|json|listTests|showConfig)/.test(it))) {
  const end = process.argv.indexOf("--");
  process.argv.splice(end < 0 ? process.argv.length : end, 0, ...added);
  // A test may start the same tool, and may expect it to fail.
  delete process.env.REDLATCH_REPORTS;
}
