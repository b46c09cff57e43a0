// Runs before each test file, and skips its tests of other tiers.
//
// Files share processes, so a global that one file fails to restore would break a later file, depending on the
// order. The check below fails the offending file instead.

import { afterAll, beforeEach } from 'vitest'
import { tierOfTest, tiersRun } from './test-tiers.mjs'
import { watchFile } from './vitest-hangs.mjs'

beforeEach(({ task: { file, tags = [] }, skip }) =>
  skip(!tiersRun(file.name, process.env).includes(tierOfTest(file.name, tags)), 'in another tier'),
)

watchFile()

/** The globals that tests and simulations replace. @type {Record<string, [owner: object, keys: string[]]>} */
const REPLACED = {
  globalThis: [globalThis, ['Date', 'performance', 'setTimeout', 'setInterval', 'setImmediate', 'fetch']],
  process: [process, ['emitWarning', 'nextTick', 'exit', 'kill']],
  Atomics: [Atomics, ['waitAsync', 'notify']],
  Date: [Date, ['now']],
  Math: [Math, ['random']],
}

const originals = Object.entries(REPLACED).flatMap(([name, [owner, keys]]) =>
  keys.map((key) => ({ name: `${name}.${key}`, owner, key, value: Reflect.get(owner, key) })),
)

afterAll(() => {
  const replaced = originals.filter(({ owner, key, value }) => Reflect.get(owner, key) !== value)
  for (const { owner, key, value } of replaced) Reflect.set(owner, key, value)
  if (replaced.length > 0) throw new Error(`this file did not restore ${replaced.map(({ name }) => name).join(', ')}`)
})
