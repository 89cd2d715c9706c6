// Finds and starts Chrome or Chromium for all browser tests.
import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import puppeteer from 'puppeteer-core'

// The first of these programs that is on PATH.
export function findProgram(...names) {
  const folders = process.env.PATH.split(delimiter)
  return names.flatMap((name) => folders.map((folder) => join(folder, name))).find(existsSync)
}

// Ubuntu's AppArmor allows the sandbox of Chrome, but not that of the Chromium on GitHub's runners.
const CHROME = findProgram('google-chrome', 'chromium', 'chromium-browser')

export function launchBrowser(options = {}) {
  // As root, Chromium starts only without its sandbox.
  return puppeteer.launch({ executablePath: CHROME, args: process.getuid?.() === 0 ? ['--no-sandbox'] : [], ...options })
}
