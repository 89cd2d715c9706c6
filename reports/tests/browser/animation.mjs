// Records a failover in the playground as the animation of the README. See .ci/page.sh.
//
//   node animation.mjs TRIAL FILE.gif

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import gifenc from 'gifenc'
import { PNG } from 'pngjs'
import { launchBrowser } from './chrome.mjs'
import { Student, servePlayground } from './student.mjs'

const [trial, file] = process.argv.slice(2).map((path) => resolve(path))
const [WIDTH, HEIGHT, HEADER] = [1000, 680, 50]
const [FIRST_SECOND, CRASH_SECOND, LAST_SECOND] = [3.1, 5, 10.6]
const FRAME_MS = 80
const MOST_BYTES = 1_000_000
const UNCHANGED = 255

async function recordFrames(student) {
  await student.goesTo(CRASH_SECOND)
  await student.presses('broker-1', 'Crash')
  await student.goesTo(FIRST_SECOND)
  await student.page.mouse.move(0, 0)
  await student.page.evaluate(() => document.activeElement.blur())

  const frames = []
  // The page's own clock decides how far each frame advances, so the machine's speed does not matter.
  const advance = (seconds) => {
    const { playback } = window.playground
    playback.seek(playback.advance(playback.time, seconds))
    document.getElementById('play').textContent = 'Pause'
    return playback.time / 1e6
  }
  while ((await student.page.evaluate(advance, FRAME_MS / 1000)) < LAST_SECOND) {
    const png = await student.page.screenshot({
      clip: { x: 0, y: HEADER, width: WIDTH, height: HEIGHT - HEADER },
      captureBeyondViewport: false,
      optimizeForSpeed: true,
    })
    frames.push(PNG.sync.read(Buffer.from(png)).data)
  }
  return frames
}

// Pixels that equal those of the previous frame are transparent, which compresses well.
function encode(frames) {
  const sample = Buffer.concat(frames.filter((_, index) => index % 25 === 0))
  const palette = gifenc.quantize(new Uint8Array(sample), 128)
  const gif = gifenc.GIFEncoder()
  let previous = null
  for (const frame of frames) {
    const colors = gifenc.applyPalette(new Uint8Array(frame), palette)
    const changed = colors.map((color, pixel) => (color === previous?.[pixel] ? UNCHANGED : color))
    const options = previous
      ? { transparent: true, transparentIndex: UNCHANGED }
      : { palette: [...palette, ...Array(256 - palette.length).fill([0, 0, 0])] }
    gif.writeFrame(changed, WIDTH, HEIGHT - HEADER, { ...options, delay: FRAME_MS, dispose: 1 })
    previous = colors
  }
  gif.finish()
  return gif.bytes()
}

const [{ server, address }, browser] = [await servePlayground(trial), await launchBrowser()]
try {
  const bytes = encode(
    await recordFrames(await Student.at(browser, address.href, { width: WIDTH, height: HEIGHT }, 'no-preference')),
  )
  assert.ok(bytes.length < MOST_BYTES, `the animation has ${bytes.length} bytes`)
  writeFileSync(file, bytes)
  console.log(`${file}: ${bytes.length} bytes`)
} finally {
  await browser.close()
  server.kill()
}
