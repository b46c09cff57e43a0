// Retention, compression, compaction and deletion remove or replace files while another process follows their topics.

import assert from 'node:assert/strict'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { Walrus } from 'walrus-log'
import { Program, programFile, range, until, valuesOf, walrus } from './harness.mjs'

const KEYS = 10
const ROUNDS = 60
const PADDING = 'x'.repeat(500)
const SETTINGS = /** @type {const} */ ({
  trimmed: { retention: { bytes: 65_536 } },
  compressed: { compression: 'zstd' },
  compacted: { cleanup: 'compact' },
})

/** @typedef {{ shared?: boolean, readOnly?: boolean }} Options */

/** @param {Options} writerOptions @param {Options} readerOptions */
export async function maintainBesideReader(writerOptions, readerOptions) {
  /** @type {unknown[]} */
  const failures = []
  const log = await Walrus.open('./data', {
    ...writerOptions,
    onEvent: (event) => void (event.type.endsWith('failed') && failures.push(event)),
  })
  const names = Object.keys(SETTINGS)
  const topics = await Promise.all(
    Object.entries(SETTINGS).map(([name, settings]) =>
      log.topic(name, { codec: 'json', segmentBytes: 16_384, ...settings }),
    ),
  )
  const reader = new Program([programFile('follower'), JSON.stringify(readerOptions), ...names])
  await reader.prints(/^following$/)

  for (const round of range(ROUNDS))
    await Promise.all(
      topics.flatMap((topic) =>
        range(KEYS).map((key) => topic.append([round * KEYS + key, PADDING], { key: `${key}` })),
      ),
    )
  const all = range(ROUNDS * KEYS)
  for (const name of names) {
    await reader.prints(new RegExp(`^${name} ${all.length - 1}$`))
    await until(`${name} has shrunk to half`, () => {
      assert.deepEqual(failures, [])
      return bytesOf(name) < (all.length * PADDING.length) / 2
    })
  }

  const [trimmed, compressed, compacted] = await Promise.all(
    topics.map(async (topic) => {
      // Retention may still be at work, and would fail a read that it overtakes.
      const values = await valuesOf(topic, topic.name === 'trimmed' ? { from: all.length - KEYS } : {})
      return values.map((value) => /** @type {[number]} */ (value)[0])
    }),
  )
  assert.deepEqual(trimmed, all.slice(-KEYS))
  assert.deepEqual(compacted.slice(-KEYS), all.slice(-KEYS))
  assert.deepEqual(compressed, all)
  assert.deepEqual(
    reader.output.filter((line) => line.startsWith('compressed')),
    all.map((n) => `compressed ${n}`),
  )

  await log.deleteTopic('compressed')
  await reader.kill()
  await log.close()
  assert.deepEqual(failures, [])
  await walrus('verify')
}

/** @param {string} topic */
function bytesOf(topic) {
  const folder = join('data/default', topic, '0')
  const segments = readdirSync(folder).filter((name) => name.endsWith('.log'))
  return segments.reduce((sum, name) => sum + (statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0), 0)
}
