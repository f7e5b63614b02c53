// A person with a phone: `CERTIFICATE ACT URL [TEXT]...`. The virtual passkey stays in the home folder.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { X509Certificate, createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { chromium } from "playwright-core";

const WIDTH = 390;
const [certificate, act, url, ...texts] = process.argv.slice(2);
const passkey = `${process.env.HOME}/phone.json`;

// The browser trusts exactly this key. It offers no passkeys on a page with a certificate error.
const key = new X509Certificate(readFileSync(certificate)).publicKey.export({ type: "spki", format: "der" });
const pin = `--ignore-certificate-errors-spki-list=${createHash("sha256").update(key).digest("base64")}`;
const executablePath = execSync("command -v chromium || command -v chromium-browser").toString().trim();
const browser = await chromium.launch({ executablePath, args: ["--disable-quic", "--disable-gpu", pin] });
const page = await browser.newPage({ viewport: { width: WIDTH, height: 844 }, isMobile: true, hasTouch: true });
page.setDefaultTimeout(120_000);
const devices = await page.context().newCDPSession(page);
await devices.send("WebAuthn.enable");
const device = await devices.send("WebAuthn.addVirtualAuthenticator", {
  options: {
    protocol: "ctap2",
    transport: "internal",
    hasResidentKey: true,
    hasUserVerification: true,
    isUserVerified: true,
  },
});

// Waits for an element, on a page that fits the screen.
async function sees(selector: string, hasText: string | RegExp = /./) {
  const shown = page.locator(selector, { hasText }).or(page.locator("#problem:not(:empty)"));
  const first = shown.filter({ visible: true }).first();
  assert.notEqual(await first.getAttribute("id"), "problem");
  // The element can be there before the style sheet is.
  await page.waitForLoadState();
  assert.equal(await page.evaluate("document.documentElement.scrollWidth"), WIDTH, "the page scrolls sideways");
}

async function logIn() {
  await devices.send("WebAuthn.addCredential", { ...device, credential: JSON.parse(readFileSync(passkey, "utf8")) });
  assert.equal((await page.goto(url))?.status(), 401);
  await sees("#login");
  await page.tap("#login");
  await sees("#strip");
}

const acts: Record<string, () => Promise<void>> = {
  // Prints the code.
  async join() {
    await page.goto(url);
    await sees("h1", "Invitation for");
    await page.tap("#enrol");
    await sees("#code");
    console.log(await page.textContent("#code"));
  },
  // The page must show all texts.
  async approve() {
    await logIn();
    for (const field of await page.locator("#heard-code").all()) {
      await field.fill((await field.getAttribute("data-code")) ?? "");
    }
    for (const text of texts) await sees("body", text);
    await page.tap("#approve");
    await sees("#outcome", "approved");
  },
  // The text is the reason.
  async stop() {
    await logIn();
    await page.tap("#red > summary");
    await page.fill("#red-reason", texts[0]);
    await page.tap("#raise-red");
    await sees("#stop-outcome", "stops everything");
  },
  async reset() {
    await logIn();
    await page.fill("#cause", texts[0]);
    await page.tap("#propose");
    await sees("main", "another person must approve");
  },
};

try {
  await acts[act]();
} catch (error) {
  console.error(await page.innerText("body"));
  throw error;
} finally {
  const [credential] = (await devices.send("WebAuthn.getCredentials", device)).credentials;
  if (credential) writeFileSync(passkey, JSON.stringify(credential));
  await browser.close();
}
