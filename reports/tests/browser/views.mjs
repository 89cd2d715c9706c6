// Checks what each lesson shows at its key moment, and on which view reports open. The argument is the folder of .ci/run.

import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { launchBrowser } from './chrome.mjs';

// The text in each picture of a page. Where a picture has the lesson's result, the first group must equal it.
const SHOWN = {
  'lessons/1': [/is down, but still the leader.*session: \d\.\d s left/, /leads orders-0/],
  'lessons/2': [/\d\d records above the high watermark/, /^\d records? above/],
  'lessons/3': [/^(\d+) records of .*!!!/, /^1 record of [^!]*never acknowledged[^!]*$/],
  'lessons/4': [/eligible/, /behind/],
  'lessons/5': [/^(\d+) records of .*!!!/, /^No truncation removes/],
  'lessons/6': [/^(\d+) records of .*000001111/, /^No truncation removes/],
  'lessons/7': [/1 of 3 voters up.*ran out/, /2 of 3 votes/],
  'lessons/8': [/8 of 12 partitions without a consumer.*member-3 to give up 4.*member-3 · slow.*member-4 · joining/, /4 of 4 members|[1-3] of 12/],
  'lessons/9': [/^(\d+) duplicates/, /^[^×]*$/],
  'lessons/10': [/is at \d+last stable offset \d+\?/, /last stable offset.*is at/],
  'lessons/11': [/has \d\d records/, /has removed 0/],
  'lessons/12': [/not in sync/, /no replica/],
  'lessons/13': [/no replica.*object store/, /not in sync/],
  'lessons/14': [/(\d) of 4 members/, /[2-4] members with records/],
  'page-passed/report': [/is down, but still the leader/],
  'page-failed/report': [/^\d\d records of .*for good.*!!!/],
  'page-replaced/report': [/^(?!.*no replica).*leader/],
  'page-racks/report': [/^30 of 90 partitions without a working leader.*rack a.*controller-1/],
};

// Tabs and signs for what the run lacks.
const ABSENT = {
  'lessons/8': /available|archived|Keys|Racks/,
  'lessons/13': /Groups|lossy link|refused/,
  'page-failed/report': /Groups|Keys|Racks|missing in this log/,
};

async function check(page, name, patterns) {
  const errors = [];
  page.on('pageerror', (error) => errors.push(error.message));
  await page.setViewport({ width: 1366, height: 768 });
  await page.goto(pathToFileURL(resolve(process.argv[2], `${name}.html`)).href);
  await page.waitForSelector('.caption b');
  if (await page.$('#key')) {
    await page.click('details.right summary');
    await (await page.waitForSelector('#key', { visible: true })).press('Enter');
  }
  const texts = (selector) => page.$$eval(selector, (all) => all.map((one) => one.textContent));
  const [pictures, results] = [await texts('.stage > :not(.caption, [hidden])'), await texts('.side .controls b')];
  patterns.forEach((pattern, index) => {
    assert.match(pictures[index], pattern);
    const [, figure] = pattern.exec(pictures[index]);
    if (figure) assert.equal(Number(figure), parseInt(results[index]));
  });
  const offered = (await texts('.views button, .legend')).join();
  if (ABSENT[name]) assert.doesNotMatch(offered, ABSENT[name]);
  const paragraphs = await page.$$eval('.conclusion p', (all) => all.map((one) => getComputedStyle(one).display));
  assert.ok(paragraphs.every((display) => display === 'block'), 'paragraphs stay apart');
  const bottom = await page.$eval('.conclusion, #stage .legend', (last) => last.getBoundingClientRect().bottom);
  assert.ok(bottom <= 768, `it ends at ${bottom} px`);
  await page.setViewport({ width: 390, height: 800 });
  if (await page.$('#stage')) {
    const edges = await page.$$eval('#bar, #stage', (all) => all.map((part) => part.getBoundingClientRect().toJSON()));
    assert.ok(edges[1].top - edges[0].bottom < 40, 'on a phone, the picture follows its controls');
  }
  for (const button of await page.$$('.views button')) {
    await button.press('Enter');
    await page.evaluate('new Promise(requestAnimationFrame)');
    assert.ok(
      await page.$$eval('html, .subject', (all) => all.every((one) => one.scrollWidth <= one.clientWidth)),
      'cut off',
    );
  }
  assert.deepEqual(errors, []);
}

/** @param {import('puppeteer-core').Page} page @param {string} name */
async function checkLayout(page, name) {
  await page.goto(pathToFileURL(resolve(process.argv[2], name, 'report.html')).href);
  await page.waitForSelector('.caption b');
  assert.doesNotMatch(await page.$eval('header', (header) => header.textContent), /`/);
  assert.ok(await page.$('#lanes:has(canvas) ~ #why'), 'the lanes are above the waits');
  const sizes = await page.$$eval('.reason, .reason + .cause, .cause + .fix', (all) =>
    all.map((line) => getComputedStyle(line).fontSize),
  );
  assert.deepEqual(sizes, Array(3).fill(sizes[0]), 'the cause and the fix follow the verdict in its size');
  if (name !== 'page-failed') return;

  const fault = await page.evaluate("explorer.run.faults.find(({ kind }) => kind === 'power-loss')");
  const delay = (await page.evaluate('explorer.time')) - fault.from;
  assert.ok(delay >= 0 && delay <= 1000, 'the page opens at the power loss');
  const [label, cell] = await page.$$eval('.ruler .first, .tile.first.bad', (all) =>
    all.map((tile) => [tile.title || `offset ${tile.textContent}`, Math.round(tile.getBoundingClientRect().left)]),
  );
  assert.deepEqual(label, cell, 'the offset is above its cell');
}

async function checkSystem(page, file) {
  await page.goto(`${pathToFileURL(file).href}#t=3.500s`);
  await page.waitForSelector('.caption b');
  const services = await page.evaluate('explorer.run.services');
  const [db, load] = ['db', 'load'].map((name) => services.find((service) => service.name === name));
  assert.deepEqual([db.peers, load.peers], [[], ['db']]);
  assert.equal(Math.round((db.down[1].to - db.down[1].from) / 1e6), 2, 'the lane has the time without a process');

  await page.waitForSelector('#output .now');
  const [shown, marked] = await page.$eval('input[type=search][aria-label="Filter the output"]', (filter) => {
    filter.value = 'load row';
    filter.oninput();
    const list = filter.parentElement.nextElementSibling;
    return [list.querySelectorAll('li:not([hidden])').length, list.querySelector('.now').textContent];
  });
  assert.equal(shown, 6);
  assert.match(marked, /row 3/);
}

const browser = await launchBrowser();
for (const [name, patterns] of Object.entries(SHOWN)) {
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  await check(page, name, patterns).catch((error) => {
    console.log(`FAIL ${name}: ${error.message}`);
    process.exitCode = 1;
  });
  await page.close();
}
for (const name of ['page-passed', 'page-failed']) await checkLayout(await browser.newPage(), name);
// A machine that cannot run guests has no such page.
const system = resolve(process.argv[2], 'page-system/report.html');
if (existsSync(system)) await checkSystem(await browser.newPage(), system);
else console.log('SKIP the page of a system');
await browser.close();
