// Moves money between accounts in a process that is killed repeatedly.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

/** @typedef {import('./teller.js').Transfer} Transfer */

const KILLS = 3
const TRANSFERS = 600
const AT_ONCE = 16
const OPENING_CENTS = 100_000
const NAMES = ['alice', 'bob', 'carol']

// Pass a directory to keep the log after the run.
const { positionals } = parseArgs({ allowPositionals: true })
const [directory = join(tmpdir(), `walrus-bank-account-${process.pid}`)] = positionals
const teller = fileURLToPath(new URL('./teller.js', import.meta.url))

/** @type {Transfer[]} */
const transfers = NAMES.map((to) => ({ id: `opening-${to}`, from: null, to, cents: OPENING_CENTS }))
for (let number = 0; number < TRANSFERS; number++) {
  const from = NAMES[number % 3]
  const to = NAMES[(number + 1 + (number % 2)) % 3]
  transfers.push({ id: `transfer-${number}`, from, to, cents: 1 + ((number * 7919) % 5_000) })
}

/** Outcomes by id. @type {Map<string, string>} */
const outcomes = new Map()
let sentAgain = 0
let kills = 0

/** Runs a teller and returns the balances once all transfers are done. If `killAfter` replies arrive first, the teller is killed early. */
async function run(/** @type {number} */ killAfter) {
  const child = fork(teller, [directory], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
  const exited = once(child, 'exit')
  await once(child, 'message')
  // An unanswered transfer may be complete, half done or not started, so all of them are resent.
  const left = transfers.filter(({ id }) => !outcomes.has(id))
  const isOpened = () => NAMES.every((name) => outcomes.has(`opening-${name}`))
  const inFlight = new Set()
  let done = 0
  const send = () => {
    // Replies can still arrive after the kill.
    while (!child.killed && inFlight.size < AT_ONCE && left.length > 0 && (left[0].from === null || isOpened())) {
      const transfer = left.shift()
      if (transfer === undefined) return
      inFlight.add(transfer.id)
      child.send(transfer)
    }
  }
  /** @type {Promise<[string, number][] | undefined>} */
  const balances = new Promise((resolve) => {
    child.on('message', (/** @type {any} */ message) => {
      if (message.balances !== undefined) {
        resolve(message.balances)
        return
      }
      outcomes.set(message.done, message.outcome)
      inFlight.delete(message.done)
      done++
      // Replies sent before the kill are recorded, but the dead teller gets no more transfers.
      if (done > killAfter) return
      if (done === killAfter) {
        sentAgain += inFlight.size
        child.kill('SIGKILL')
        kills++
        resolve(undefined)
      } else if (left.length === 0 && inFlight.size === 0) child.send('balances')
      else send()
    })
  })
  send()
  const result = await balances
  child.kill('SIGKILL')
  await exited
  return result
}

try {
  for (let kill = 0; kill < KILLS; kill++) {
    await run(Math.floor((transfers.length / (KILLS + 1)) * (0.7 + Math.random() / 2)))
    console.log(`kill -9 after ${outcomes.size} transfers were answered`)
  }
  const balances = await run(Number.POSITIVE_INFINITY)
  if (balances === undefined) throw new Error('the last teller was killed')

  // Computes the expected balances in memory. The order of the transfers does not affect the sums.
  const expected = new Map(NAMES.map((name) => [name, 0]))
  for (const { id, from, to, cents } of transfers) {
    if (outcomes.get(id) !== 'done') continue
    if (from !== null) expected.set(from, (expected.get(from) ?? 0) - cents)
    expected.set(to, (expected.get(to) ?? 0) + cents)
  }
  for (const [name, cents] of balances) {
    const wanted = expected.get(name)
    console.log(`  ${name.padEnd(6)} ${(cents / 100).toFixed(2).padStart(10)}`)
    if (cents !== wanted) throw new Error(`${name} has ${cents}, ${wanted} was answered`)
  }
  const done = [...outcomes.values()].filter((outcome) => outcome === 'done').length - NAMES.length
  console.log(`${done} transfers, ${kills} kills, ${sentAgain} sent again: every cent is there, once`)
} finally {
  if (positionals.length === 0) await rm(directory, { recursive: true, force: true })
}
