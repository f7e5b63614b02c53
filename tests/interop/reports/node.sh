# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # ../reports.sh shares its variables, and the checks expand their own.
# The test tools of JavaScript.

# node_project TOOLS SCRIPT: begins a project with the packages of that folder, and with this script `test`.
node_project() {
    begin
    mkdir node_modules
    ln -s "$tools/$1"/node_modules/{.bin,*} node_modules
    printf '{"name": "a", "version": "1.0.0", "license": "MIT", "scripts": {"test": "%s"}}\n' "$2" >package.json
    variables=(npm_config_update_notifier=false)
}

node_project node 'NODE_OPTIONS=--experimental-vm-modules jest'
cat >a.test.js <<'END'
const { execFileSync } = require("child_process");
jest.retryTimes(1);
let tries = 0;
describe("sum", () => test("plain", () => void execFileSync("saw", [`plain ${process.argv.slice(2)} ${process.execArgv}`])));
test("flaky", () => expect(++tries).toBe(2));
test.failing("expected", () => expect(1).toBe(2));
END
echo 'module.exports = class { onRunComplete() { require("fs").writeFileSync("of-reporter", "") } }' >reporter.js
echo "module.exports = { reporters: ['default', './reporter.js'], transform: {}, cacheDirectory: '$work/jest' }" >jest.config.js
usual='skipped expected, passed flaky, passed sum plain, retried flaky'
same 0 'npm test && test -e of-reporter' "$usual"
same 0 'node_modules/.bin/yarn --offline test --json --outputFile=own.json && test -s own.json' "$usual"
groups=1 same 0 'export NODE_OPTIONS="${NODE_OPTIONS:---no-warnings}"; node node_modules/jest/bin/jest.js -t "plain|flaky"' \
    'skipped expected in a.test.js, passed flaky in a.test.js, passed sum plain in a.test.js, retried flaky in a.test.js'
same 0 'env a-b=1 node -e "child_process.execFileSync(\"bash\", [\"-c\", \"printenv a-b >seen\"])"' ''

for folder in node old; do
    node_project "$folder" 'vitest run'
    cat >a.test.mjs <<'END'
import { execFileSync } from "node:child_process";
import { describe, expect, test } from "vitest";
let tries = 0;
describe("sum", () => test("plain", () => void execFileSync("saw", ["plain"])));
test("flaky", { retry: 1 }, () => expect(++tries).toBe(2));
test.fails("expected", () => expect(1).toBe(2));
END
    echo 'export default { test: { reporters: ["junit"], outputFile: "junit.xml", cache: false } }' >vitest.config.mjs
    same 0 'npm test && grep -q "<testsuite" junit.xml' "$usual"
done
echo 'require("child_process").execFileSync(process.argv0, ["node_modules/vitest/vitest.mjs", "run"])' >launcher.js
same 0 'node launcher.js' "$usual"
# A reporter of the project fails the run.
echo 'export default { test: { reporters: ["dot", { onFinished() { process.exitCode = 3 } }], cache: false } }' >vitest.config.mjs
same 3 node_modules/.bin/vitest "$usual"

node_project node mocha
echo 'it("plain", () => void require("child_process").execFileSync("saw", ["plain"])); it("later")' >test.js
same 0 'npm test' 'skipped later, passed plain'

echo 'require("node:test")("outer", (it) => it.test("inner", () => void require("child_process").execFileSync("saw", ["inner"])))' >test.js
same 0 'node --test test.js' 'passed outer, passed inner'
same 0 'node --test --test-reporter=tap test.js' 'passed inner'

echo 'test("plain", () => void require("child_process").execFileSync("saw", ["plain"]))' >a.test.js
same 0 "$(find "$tools"/node/node_modules/@oven -name bun -type f | sort | head -n 1) test a.test.js" 'passed plain'
