// Opens the gateway's page, subscribes to a topic, and checks that a new message appears.
const assert = require("node:assert");
const { execSync } = require("node:child_process");
const { chromium } = require("playwright-core");

const [gateway] = process.argv.slice(2);
const token = "a+b/c=";

function post(path, body) {
  const headers = { authorization: `Bearer ${token}` };
  return fetch(`http://${gateway}/api/v1/${path}`, { method: "POST", headers, body: JSON.stringify(body) });
}

async function main() {
  await post("topics", { name: "chat" });
  const executablePath = execSync("command -v chromium", { encoding: "utf8" }).trim();
  const browser = await chromium.launch({ executablePath });
  const page = await browser.newPage();
  page.on("pageerror", error => assert.fail(error));
  await page.goto(`http://${gateway}`);
  await page.getByLabel("Topic").fill("chat");
  await page.getByLabel("Token").fill(token);
  await page.getByRole("button", { name: "Subscribe" }).click();
  await page.getByText("Subscribed to chat").waitFor();
  await post("messages", { topic: "chat", key: "ann", value: "<b>hello</b>" });
  const message = page.getByRole("row").filter({ hasText: "<b>hello</b>" });
  await message.getByText("ann").waitFor();
  await browser.close();
}

main();
