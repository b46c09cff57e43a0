import { once } from 'node:events'
import { expect, test } from 'vitest'
import { timesOf } from '../../../core/test/support/stride.js'
import { openLog, randomOf, readAll, startProcess, temporaryDirectory } from '../log/fixture.js'
import { openCustomers, PATIENT } from './fixture.js'

const KILLS = Number(process.env['WALRUS_KILLS'] ?? timesOf(2, 40))
const KEYS = 300
/** Small limits, so that passivation, checkpoints and compaction happen constantly. */
const options = {
  topic: 'customers',
  partitions: 2,
  threads: 1,
  awakeMax: 20,
  replayMax: 300,
  segmentBytes: 16_384,
  idsMax: 10_000,
}

interface Sent {
  key: string
  id: string | undefined
}
type Report = { sent: Sent[] } | { answered: Sent & { count: number } }

test('after repeated kill -9, each acknowledged event is stored once, and a message with an id is handled once', async () => {
  const random = randomOf('entities kill')
  const directory = temporaryDirectory()
  const acknowledged = new Map<string, number>()
  const idsOf = new Map<string, number>()
  for (let run = 0; run < KILLS; run++) {
    const durability = run % 2 === 0 ? 'os' : 'disk'
    const child = startProcess('entities-process', {
      directory,
      durability,
      options: { ...options, durability },
      keys: KEYS,
      run,
    })
    const killAfter = 1_500 + Math.floor(random() * 1_000)
    const sent: Sent[] = []
    const answers = new Map<string | undefined, number>()
    let received = 0
    child.on('message', (report: Report) => {
      if ('sent' in report) sent.push(...report.sent)
      else {
        const { key, id, count } = report.answered
        acknowledged.set(key, Math.max(acknowledged.get(key) ?? 0, count))
        answers.set(id, count)
        if (++received >= killAfter) child.kill('SIGKILL')
      }
    })
    await once(child, 'close')
    expect(child.signalCode).toBe('SIGKILL')

    const walrus = await openLog(directory, { recovery: 'strict' })
    const customers = await openCustomers(walrus, options)
    const again = await Promise.all(
      sent.map(({ key, id }) =>
        customers
          .get(key)
          .ask.with({ ...PATIENT, id })
          .pay(1),
      ),
    )
    expect(again).toEqual(sent.map(({ id }, index) => answers.get(id) ?? again[index]))
    for (const { key } of sent) idsOf.set(key, (idsOf.get(key) ?? 0) + 1)
    const counts = new Map<string, number>()
    for (const { key, value } of await readAll(await walrus.topic<{ n: number }>('customers'))) {
      expect(value.n).toBe(counts.get(key!) ?? 0)
      counts.set(key!, value.n + 1)
    }
    const states = await Promise.all([...counts.keys()].map((key) => customers.get(key).ask.with(PATIENT).look()))
    expect(states).toEqual([...counts].map(([key, count]) => ({ count, cents: idsOf.get(key) ?? 0 })))
    expect([...acknowledged].filter(([key, count]) => count > (counts.get(key) ?? 0))).toEqual([])
    if (run === KILLS - 1) {
      const stored = await readAll(await walrus.topic('customers.states'), { partition: 0 })
      expect(stored.length, 'states were compacted').toBeLessThan(stored.at(-1)!.offset)
    }
    await walrus.close()
  }
})
