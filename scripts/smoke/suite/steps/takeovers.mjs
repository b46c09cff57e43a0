// Three processes load a shared log, and its owner is killed twice. No call fails, and nothing is lost, doubled or reordered.

import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { Walrus } from 'walrus-log'
import { Program, programFile, range, until, valuesOf, walrus } from '../harness.mjs'
import { tally } from '../programs/tally.mjs'

const KINDS = ['record', 'job', 'ask']

/** @type {Map<string, Program>} */
const openers = new Map()
for (const name of ['a', 'b', 'c']) {
  const opener = new Program([programFile('busy-opener'), name])
  openers.set(name, opener)
  await makesProgress(opener)
}

let alive = [...openers.values()]
for (let [owner] = alive; alive.length > 1;) {
  await owner.kill()
  alive = alive.filter((opener) => opener !== owner)
  owner = await until('another process is the owner', () => alive.find(({ output }) => output.includes('owner')))
  for (const opener of alive) await makesProgress(opener)
}
writeFileSync('stop', '')
await alive[0].succeeds()

// Not shared, so what is checked comes from the files alone.
const log = await Walrus.open('./data')
const records = await valuesOf(await log.topic('records', { codec: 'json' }))
const jobs = await log.queue('jobs')
const tallies = await log.entities(tally, { topic: 'tallies' })
let jobCount = 0
for (const [name, opener] of openers) {
  const own = /** @type {[string, number][]} */ (records).filter(([from]) => from === name)
  expectEachOnce(
    opener,
    'record',
    own.map(([, n]) => n),
  )
  expectEachOnce(opener, 'ask', await tallies.get(name).ask.list())
  const results = await resultsOf(name)
  expectEachOnce(opener, 'job', results)
  jobCount += results.length
}
const { done, waiting, running, failed } = await jobs.counts()
assert.deepEqual({ done, waiting, running, failed }, { done: jobCount, waiting: 0, running: 0, failed: 0 })
await log.close()
await walrus('verify')

/** The results of an opener's jobs, up to the first that does not exist. @param {string} name */
async function resultsOf(name) {
  const results = []
  for (let job = await jobs.get(`${name}:0`); job !== undefined; job = await jobs.get(`${name}:${results.length}`))
    results.push(job.result)
  return results
}

/** Waits for ten more acknowledgements of each kind. @param {Program} opener */
async function makesProgress(opener) {
  for (const kind of KINDS) await opener.prints(new RegExp(`^${kind} ${acknowledged(opener, kind) + 9}$`))
}

/** @param {Program} opener @param {string} kind */
function acknowledged(opener, kind) {
  return opener.output.filter((line) => line.startsWith(`${kind} `)).length
}

/** A killed process may have stored more than it has printed. @param {Program} opener @param {string} kind @param {unknown[]} stored */
function expectEachOnce(opener, kind, stored) {
  const count = acknowledged(opener, kind)
  const expected = range(alive.includes(opener) ? count : Math.max(count, stored.length))
  assert.deepEqual({ opener: opener.name, kind, stored }, { opener: opener.name, kind, stored: expected })
}
