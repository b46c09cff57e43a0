// Entities on a simulated shared log. The owner, the runner and the sender are three processes.

import { defineJournaledActor, type EntitiesOptions, type OpenOptions, type Walrus } from '@walrus-log/actors'
import type { RelayReply, RelayRequest } from '@walrus-log/actors/internal/log/forward/protocol/relay.js'
import { sleep } from '@walrus-log/actors/internal/runtime/timers.js'
import { expect, onTestFinished, vi } from 'vitest'
import { Relays } from '#cluster/relay/relays.js'
import { scene } from './two-processes.js'

interface Counter {
  /** Answers with the new count. */
  add(label: string, padding?: Uint8Array): number
  addAfter(ms: number): number
  count(): number
  /** Answers with the number of its runs in this scene. */
  countRuns(): number
  /** Like `add`, with an answer of this size. */
  addAndPad(bytes: number): Uint8Array
}

let runs = 0

const counter = defineJournaledActor<Counter, number, string>({
  initial: 0,
  apply: (count) => count + 1,
  commands: (_context, { state, persist }) => ({
    add: (label) => persist(label, (count) => count),
    async addAfter(ms) {
      await sleep(ms)
      return persist('late', (count) => count)
    },
    count: () => state(),
    countRuns: () => ++runs,
    addAndPad: (bytes) => persist('padded', () => new Uint8Array(bytes)),
  }),
})

export const openCounters = (walrus: Walrus, options: Partial<EntitiesOptions> = {}) =>
  walrus.entities(counter, { topic: 'counters', partitions: 1, ...options })

export type Mail = 'the message' | "the message's delivery" | 'the answer' | "the answer's delivery"

/** A call that is lost fails after this long. */
const LOST_CALL_MS = 5000

/** Returns `lose`, which loses the next request or reply that carries this mail. Its result says whether that has happened. */
function lossyRelays(): (mail: Mail) => () => boolean {
  const { call } = Relays.prototype
  const lost = (): Promise<RelayReply> => sleep(LOST_CALL_MS).then(() => null)
  let wanted: Mail | undefined
  const loses = (what: Mail): boolean => {
    if (what !== wanted) return false
    wanted = undefined
    return true
  }
  const spy = vi.spyOn(Relays.prototype, 'call').mockImplementation(function (this: Relays, partition, given) {
    const [op, , , posted] = given as RelayRequest
    const isShard = op === 'serve'
    if (posted?.length && loses(isShard ? 'the answer' : 'the message')) return lost()
    const reply = call.call(this, partition, given)
    const delivery = isShard ? "the message's delivery" : "the answer's delivery"
    return reply?.then((received) => (received?.[1].length && loses(delivery) ? lost() : received)) ?? null
  })
  onTestFinished(() => spy.mockRestore())
  return (mail) => {
    wanted = mail
    return () => wanted === undefined
  }
}

interface RelaySceneOptions {
  isDirect?: boolean
  options?: OpenOptions
  durability?: 'store'
}

export async function relayScene({ durability, ...given }: RelaySceneOptions = {}) {
  runs = 0
  const parts = await scene(given)
  const { host, start } = parts
  const lose = lossyRelays()
  /** Starts a process with the counter `a`. */
  async function startWith(threads: number, hasRelay = true) {
    const process = await start({ hasRelay })
    const counters = await process.run(() => openCounters(process.walrus, { threads, durability }))
    return { ...process, counters, a: counters.get('a') }
  }
  const runner = await startWith(1)
  const counters = await parts.run(() => openCounters(parts.walrus, { threads: 0, durability }))
  const recordsOf = (topic: string) =>
    parts.run(async () => {
      const records = []
      for await (const batch of (await parts.walrus.topic(topic)).read())
        for (const { value, headers } of batch) records.push({ value, headers })
      return records
    })
  /** The number of records in each topic, once each lost call has failed. */
  async function lengths() {
    await host.pass(LOST_CALL_MS)
    const length = async (suffix: string) => (await recordsOf(`counters${suffix}`)).length
    return {
      events: await length(''),
      inbox: await length('.inbox'),
      answers: await length('.answers'),
    }
  }
  const a = counters.get('a')
  return {
    ...parts,
    runner,
    counters,
    a,
    startWith,
    lose,
    recordsOf,
    lengths,
    labels: async () => (await recordsOf('counters')).map(({ value }) => value),
    /** Expects that the sender has returned to the relay. */
    async expectRelayed(): Promise<void> {
      const before = await lengths()
      await parts.run(() => a.ask.count())
      expect(await lengths()).toEqual({ ...before, answers: before.answers + 1 })
    },
  }
}
