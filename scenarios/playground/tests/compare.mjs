// Runs scenarios of the catalog natively and as WebAssembly. It fails if a verdict differs, and prints fingerprints and CPU times.
//
//   node compare.mjs TRIAL FOLDER-OF-THE-STATIC-PLAYGROUND

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readFileSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { gunzipSync } from 'node:zlib'

const COUNT = 20
const [trial, folder] = process.argv.slice(2)
const module = await WebAssembly.compile(gunzipSync(readFileSync(join(folder, 'cluster.bin'))))
assert.deepEqual(WebAssembly.Module.imports(module), [], 'the cluster can reach nothing outside')

// The page's own worker runs in this thread.
await import(`data:text/javascript,globalThis.onmessage=null;${encodeURIComponent(readFileSync(join(folder, 'worker.js'), 'utf8'))}`)

// Other threads optimize the code meanwhile, as in a browser. Linux counts this one alone, in nanoseconds.
const threadTime = () => parseInt(readFileSync('/proc/thread-self/schedstat', 'utf8')) / 1e6

async function asWebAssembly(request) {
  const began = threadTime()
  const answer = await new Promise((resolve) => {
    globalThis.postMessage = resolve
    globalThis.onmessage({ data: { module, request } })
  })
  return { ...answer, ms: threadTime() - began }
}

function natively(input) {
  const script = 'TIMEFORMAT="%U %S"; time "$0" playground-run'
  const { stdout, stderr } = spawnSync('bash', ['-c', script, trial], { input, encoding: 'utf8', maxBuffer: 1 << 28 })
  const [user, system] = stderr.trim().split(/\s/).slice(-2).map(Number)
  return { ...JSON.parse(stdout), ms: 1000 * (user + system) }
}

// At even distances through the catalog, so that each family has some.
const catalog = new URL('../../catalog/', import.meta.url).pathname
const all = readdirSync(catalog, { recursive: true })
  .filter((path) => path.endsWith('.toml') && !/^(regressions|release)\//.test(path))
  .sort()
  .map((path) => [path, readFileSync(join(catalog, path), 'utf8')])
  .filter(([, text]) => !/^tags.*"slow"/m.test(text))
const sample = Array.from({ length: COUNT }, (_, index) => all[Math.floor((index * all.length) / COUNT)])
const leaderCrash = all.find(([path]) => path.endsWith('/leader-crash.toml'))

const rows = []
for (const [name, scenario] of [['the opening, at the first load'], ...sample, leaderCrash, ['the opening']]) {
  const request = JSON.stringify({ scenario })
  const [native, wasm] = [natively(request), await asWebAssembly(request)]
  assert.equal(native.error ?? wasm.error, undefined, name)
  assert.equal(wasm.verdict, native.verdict, name)

  const fingerprint = native.fingerprint === wasm.fingerprint ? 'same' : 'other'
  const ratio = (wasm.ms / native.ms).toFixed(1)
  rows.push({ name, verdict: wasm.verdict, fingerprint, 'native ms': Math.round(native.ms), 'wasm ms': Math.round(wasm.ms), ratio })
}
console.table(rows)
