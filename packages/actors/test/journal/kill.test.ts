import { once } from 'node:events'
import { expect, test } from 'vitest'
import type { ActorRef, Walrus } from '#actors/index.js'
import { timesOf } from '../../../core/test/support/stride.js'
import { openLog, randomOf, readAll, startProcess, temporaryDirectory, workerUrl } from '../log/fixture.js'

const KILLS = Number(process.env['WALRUS_KILLS'] ?? timesOf(2, 10))

interface Counted {
  numbers: number
  sum: number
  last: number
}

interface Counting {
  add(): Counted
  look(): Counted
}

type Answer = Counted & { actor: string; error?: string; code?: string }

/** Together, the two tests run each kind of journaled actor in both placements. */
const PLACEMENTS = { os: ['pinned', 'shared'], disk: ['shared', 'pinned'] } as const

test.each(['os', 'disk'] as const)(
  'after repeated kill -9 (%s), every acknowledged event is stored once and in order',
  async (durability) => {
    const random = randomOf(`journal kill ${durability}`)
    const directory = temporaryDirectory()
    const actors = ['account', 'account-trimmed'].map((actor, index) => {
      return { actor, module: `journal-${actor}.js`, placement: PLACEMENTS[durability][index] }
    })
    /** The highest acknowledged number of each actor. */
    const acknowledged = new Map(actors.map(({ actor }) => [actor, -1]))
    let answers = 0
    for (let run = 0; run < KILLS; run++) {
      const child = startProcess('journal-process', { directory, durability, actors })
      const killAfter = 1 + Math.floor(random() ** 2 * 2_000)
      let received = 0
      child.on('message', (message) => {
        const { actor, numbers, sum, last, error, code } = message as Answer
        received++
        if (error === undefined) {
          expect({ numbers, sum }).toEqual(countedUpTo(last))
          acknowledged.set(actor, Math.max(acknowledged.get(actor)!, last))
          answers++
        } else expect(code, error).toBe('ACTOR_FAILED')
        if (received >= killAfter) child.kill('SIGKILL')
      })
      await once(child, 'close')
      expect(child.signalCode).toBe('SIGKILL')
      const walrus = await openLog(directory, { recovery: 'strict' })
      await Promise.all(
        actors.map(({ actor, module }) => expectStored(walrus, actor, module, acknowledged.get(actor)!)),
      )
      await walrus.close()
    }
    expect(answers).toBeGreaterThan(KILLS)
  },
)

const countedUpTo = (last: number) => ({ numbers: last + 1, sum: ((last + 1) * (last + 1) - (last + 1)) / 2 })

async function expectStored(walrus: Walrus, actor: string, module: string, last: number): Promise<void> {
  // A process that was killed early may not have created the topic yet.
  if (!(await walrus.topics()).some(({ name }) => name === `journal.${actor}`)) {
    expect(last).toBe(-1)
    return
  }
  const topic = await walrus.topic<number>(`journal.${actor}`)
  const events = (await readAll(topic)).filter(({ headers }) => headers === null).map(({ value }) => value)
  const first = events[0] ?? 0
  if (!actor.includes('trimmed')) expect(first).toBe(0)
  expect(events).toEqual(events.map((_event, index) => first + index))
  expect(first + events.length - 1).toBeGreaterThanOrEqual(last)
  const options = { name: actor, placement: 'shared' } as const
  const ref = (await walrus.spawn(new URL(module, workerUrl('')), options)) as unknown as ActorRef<Counting>
  const state = await ref.ask.look()
  expect(state).toEqual({ ...countedUpTo(state.last), last: first + events.length - 1 })
}
