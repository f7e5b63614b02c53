// A person at a browser, who has only a keyboard. Checks what every page must satisfy.

import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import axe from "axe-core";
import { chromium } from "playwright-core";

export const [start, shared, token] = process.argv.slice(2);
export const origin = new URL(start).origin;
const pictures = process.env.PICTURES;
/** Ends every text that an agent or a person writes. */
export const HOSTILE = pictures ? "" : ` "><img src=x>\u202e`;
const SIZES = { "-phone": { width: 390, height: 800 }, "": { width: 1280, height: 800 } };

const executablePath = execSync("command -v chromium || command -v chromium-browser || command -v google-chrome")
  .toString()
  .trim();
export const browser = await chromium.launch({ executablePath, args: ["--disable-quic"] });
export const page = await browser.newPage({
  viewport: SIZES[""],
  locale: "en-GB",
  timezoneId: "Asia/Kolkata",
  // curl has checked the certificate.
  ignoreHTTPSErrors: true,
  httpCredentials: { username: "reader", password: token, origin: shared },
});
page.setDefaultTimeout(120_000);
const errors: string[] = [];
page.on("pageerror", (it) => errors.push(it.message));
page.on("console", (it) => it.text().includes("Content Security Policy") && errors.push(it.text()));

/** Waits until the element visibly has all these texts. */
export async function sees(selector: string, ...texts: string[]) {
  const has = ([selector, ...texts]: string[]) =>
    texts.every((it) => document.querySelector<HTMLElement>(selector)?.innerText.includes(it));
  await page.waitForFunction(has, [selector, ...texts], { polling: 100 }).catch(async () => {
    assert.fail(`${selector} lacks one of ${texts}:\n${await page.innerText("body")}`);
  });
}

/** Presses Tab until the element has the focus. */
export async function reach(selector: string) {
  const element = page.locator(selector).first();
  for (let presses = 0; !(await element.evaluate((it) => it === document.activeElement)); presses++) {
    assert(presses < 400, `no Tab leads to ${selector}`);
    await page.keyboard.press("Tab");
  }
}

/** Goes to the element, types the text, and presses Enter. */
export async function use(selector: string, text = "") {
  await reach(selector);
  await page.keyboard.type(text);
  await page.keyboard.press("Enter");
}

/** Like `use`, and waits for the next page. */
export async function follow(selector: string, text = "") {
  await Promise.all([page.waitForEvent("load"), use(selector, text)]);
}

/** The words in tables that continue on a second line. Runs in the browser. */
function brokenWords(): string[] {
  const nodes = [...document.querySelectorAll(".list :not(.visually-hidden)")].flatMap((it) => [...it.childNodes]);
  const broken = [];
  for (const text of nodes.filter((it) => it instanceof Text)) {
    for (const word of text.data.matchAll(/(?<=^|\s)[a-z]{2,20}(?=[.,:;]?(\s|$))/gi)) {
      const range = new Range();
      range.setStart(text, word.index);
      range.setEnd(text, word.index + word[0].length);
      if ([...range.getClientRects()].filter((it) => it.width > 0).length > 1) {
        broken.push(word[0]);
      }
    }
  }
  return broken;
}

/** Checks the present page in both sizes and colours. */
export async function inspect(name: string) {
  console.log(`console: the page ${name}`);
  await sees("#strip", "mode ", "read ");
  assert.equal(await page.locator("img").count(), 0, `${name}: a text has become markup`);
  assert(!(await page.textContent("html"))?.includes("\u202e"), `${name}: a text can reorder others`);
  await page.evaluate(axe.source);
  for (const [size, viewport] of Object.entries(SIZES)) {
    await page.setViewportSize(viewport);
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      await page.evaluate("scrollTo(0, 0)");
      if (pictures) {
        await page.screenshot({ path: `${pictures}/${name}${size}-${colorScheme}.png` });
      }
      const { violations } = await page.evaluate<axe.AxeResults>(
        "axe.run({ preload: false, resultTypes: ['violations'] })",
      );
      const serious = violations.filter((it) => it.impact === "serious" || it.impact === "critical");
      errors.push(...serious.map((it) => `${name}${size}, ${colorScheme}: ${it.id}: ${it.nodes[0].html}`));
    }
    if (await page.evaluate("document.documentElement.scrollWidth > innerWidth")) {
      errors.push(`${name}${size} scrolls sideways`);
    }
  }
  errors.push(...(await page.evaluate(brokenWords)).map((it) => `${name}: a table breaks the word ${it}`));
  if (pictures) {
    await page.screenshot({ path: `${pictures}/${name}-whole.png`, fullPage: true });
  }
}

export function assertNoFaults() {
  assert.deepEqual(errors, []);
}
