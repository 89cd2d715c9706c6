// Opens the stored link of each release with the page's own module, and runs its scenario.
//
//   node stored.mjs TRIAL

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync, readdirSync } from 'node:fs'

const [trial] = process.argv.slice(2)
const source = readFileSync(new URL('../page/link.js', import.meta.url), 'utf8')
const { questionOf, viewpointOf } = await import(`data:text/javascript,${encodeURIComponent(source)}`)

const releases = new URL('../../tests/stored/releases/', import.meta.url)
const samples = readdirSync(releases).map((name) => new URL(`${name}/playground-link.json`, releases)).filter(existsSync)
assert.notEqual(samples.length, 0, 'no release has a link')

for (const sample of samples) {
  const { link, verdict, viewpoint, ...released } = JSON.parse(readFileSync(sample, 'utf8'))
  const question = await questionOf(link)
  assert.deepEqual(question, { ...released, is_from_link: true })
  assert.deepEqual(viewpointOf(link), { time: undefined, partition: undefined, view: undefined, ...viewpoint })

  const answer = JSON.parse(execFileSync(trial, ['playground-run'], { input: JSON.stringify(question), maxBuffer: 1 << 28 }))
  assert.equal(answer.error, undefined)
  assert.match(answer.scenario, /^defaults = "short"$/m)
  assert.deepEqual([answer.seed, answer.challenge, answer.verdict], [released.seed, released.challenge, verdict])
}
