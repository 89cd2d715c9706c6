// A student who uses the playground in headless Chromium, with a pointer or with the keyboard alone.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

export const DESKTOP = { width: 1366, height: 768 }
export const PHONE = { width: 390, height: 844, isMobile: true, hasTouch: true }

// Starts `trial learn --play`, and returns its process and its address.
export async function servePlayground(trial, ...lesson) {
  const server = spawn(trial, ['learn', ...lesson, '--play'], { stdio: ['ignore', 'pipe', 'inherit'] })
  const [line] = await once(createInterface(server.stdout), 'line')
  return { server, address: new URL(line.split(' ').at(-1)) }
}

export class Student {
  static problems = []

  // With reduced motion, the clock stands still until the student moves it, so nothing depends on the machine's speed.
  static async at(browser, address, viewport = DESKTOP, motion = 'reduce') {
    const page = await browser.newPage()
    const { origin } = new URL(address)
    page.setDefaultTimeout(180_000)
    page.on('pageerror', (error) => Student.problems.push(error.message))
    page.on('console', (line) => Student.problems.push(line.text()))
    page.on(
      'request',
      (sent) =>
        /^(data|blob):/.test(sent.url()) || sent.url().startsWith(`${origin}/`) || Student.problems.push(sent.url()),
    )
    const student = Object.assign(new this(), { page, motion })
    await page.setViewport(viewport)
    await student.prefers('light')
    await page.goto(address)
    return student.waits()
  }

  prefers(scheme) {
    return this.page.emulateMediaFeatures([
      { name: 'prefers-color-scheme', value: scheme },
      { name: 'prefers-reduced-motion', value: this.motion },
    ])
  }

  async waits() {
    await this.page.evaluate(() => window.playground.queue)
    return this
  }

  async follows(fragment) {
    await this.page.evaluate(
      (hash) =>
        new Promise((done) => {
          addEventListener('hashchange', () => done(), { once: true })
          location.hash = hash
        }),
      fragment,
    )
    await this.waits()
  }

  // The visible text of an element.
  reads(selector) {
    return this.page.$eval(selector, (part) => (part.checkVisibility() ? (part.innerText ?? part.textContent) : ''))
  }

  describesPicture() {
    return this.page.$eval('#stage svg', (picture) => picture.ariaLabel)
  }

  async finds(name) {
    const found = await this.page.evaluateHandle((name) => {
      const controls = [
        ...(document.querySelector('dialog[open]') ?? document).querySelectorAll(
          'button, summary, a, [tabindex], select, input',
        ),
      ]
      return controls.find(
        (control) => control.checkVisibility() && (control.ariaLabel ?? control.textContent).startsWith(name),
      )
    }, name)
    assert.ok(found.asElement(), `the page has no control named ${name}`)
    return found
  }

  async presses(...names) {
    for (const name of names) {
      await this.activates(await this.finds(name))
      await this.waits()
    }
  }

  activates(control) {
    return this.page.viewport().hasTouch ? control.tap() : control.click()
  }

  async chooses(name, value) {
    assert.deepEqual(await (await this.finds(name)).select(value), [value])
  }

  async sets(name, value) {
    await this.activates(await this.page.$(`input[name="${name}"][value="${value}"]:enabled`))
    await this.waits()
  }

  async goesTo(seconds) {
    await this.page.$eval(
      '[aria-label=Time]',
      (slider, value) => Object.assign(slider, { value }).dispatchEvent(new Event('input')),
      seconds,
    )
  }

  async shoots(name) {
    for (const scheme of process.env.SCREENSHOTS ? ['dark', 'light'] : []) {
      await this.prefers(scheme)
      await this.page.screenshot({
        path: join(process.env.SCREENSHOTS, `${name}-${this.page.viewport().width}-${scheme}.png`),
      })
    }
  }
}

export class KeyboardStudent extends Student {
  // Presses Tab or Shift+Tab, whichever leads towards the control.
  async tabsTo(control) {
    for (let presses = 0; presses < 100; presses++) {
      const place = await control.evaluate((target) => document.activeElement.compareDocumentPosition(target))
      if (place === 0) return
      const isBackwards = place & 2
      if (isBackwards) await this.page.keyboard.down('Shift')
      await this.page.keyboard.press('Tab')
      if (isBackwards) await this.page.keyboard.up('Shift')
    }
    assert.fail(`Tab does not reach ${await control.evaluate((target) => target.outerHTML)}`)
  }

  async activates(control) {
    await this.tabsTo(control)
    await this.page.keyboard.press('Enter')
  }

  async sets(name, value) {
    const group = `input[name="${name}"]`
    await this.tabsTo(await this.page.$(`${group}:checked`))
    const [from, to] = await this.page.$$eval(
      group,
      (all, value) => [all.findIndex((one) => one.checked), all.findIndex((one) => one.value === value)],
      value,
    )
    for (let presses = 0; presses < Math.abs(to - from); presses++) {
      await this.page.keyboard.press(to > from ? 'ArrowRight' : 'ArrowLeft')
      await this.waits()
    }
  }

  async goesTo(seconds) {
    const slider = await this.finds('Time')
    await this.tabsTo(slider)
    for (let missing; Math.abs((missing = seconds - (await slider.evaluate(({ value }) => Number(value))))) > 0.05;) {
      await this.page.keyboard.press(missing > 2.5 ? 'PageUp' : missing > 0 ? 'ArrowRight' : 'ArrowLeft')
    }
  }
}
