// A person at a browser. `URL` creates two passkeys, and `URL INTENT` approves with the first one.
// The virtual passkeys stay in the home folder.

import { execSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { chromium } from "playwright-core";

const [start, intent] = process.argv.slice(2);
const executablePath = execSync("command -v chromium || command -v chromium-browser").toString().trim();
const browser = await chromium.launch({ executablePath, args: ["--disable-quic"] });
const cookies = `${process.env.HOME}/cookies.json`;
const page = await browser.newPage(intent ? { storageState: cookies } : {});
page.setDefaultTimeout(120_000);
const devices = await page.context().newCDPSession(page);
await devices.send("WebAuthn.enable");
await page.goto(start);

for (const device of intent ? ["laptop"] : ["laptop", "phone"]) {
  const file = `${process.env.HOME}/${device}.json`;
  const id = await devices.send("WebAuthn.addVirtualAuthenticator", {
    options: {
      protocol: "ctap2",
      transport: "usb",
      hasResidentKey: true,
      hasUserVerification: true,
      isUserVerified: true,
    },
  });
  if (intent) {
    await devices.send("WebAuthn.addCredential", { ...id, credential: JSON.parse(readFileSync(file, "utf8")) });
    await page.goto(new URL(`/intents/${intent}`, start).href);
    for (const field of await page.locator("#heard-code").all()) {
      await field.fill((await field.getAttribute("data-code")) ?? "");
    }
    await page.click("#approve", { timeout: Number(process.env.BUTTON_TIMEOUT_MS ?? 120_000) });
    const answer = await page.waitForSelector('#outcome:has-text("approved"), #problem:not(:empty)');
    if ((await answer.getAttribute("id")) === "problem") {
      console.error(await answer.textContent());
      process.exitCode = 1;
    }
  } else {
    await page.fill("#device", device);
    await page.click("#enrol");
    await page.waitForSelector(`#passkeys li:has-text("${device}")`);
  }
  writeFileSync(file, JSON.stringify((await devices.send("WebAuthn.getCredentials", id)).credentials[0]));
  await devices.send("WebAuthn.removeVirtualAuthenticator", id);
}
await page.context().storageState({ path: cookies });
await browser.close();
