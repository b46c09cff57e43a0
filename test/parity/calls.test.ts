import { once } from 'node:events'
import { beforeEach, describe, expect, test, vi } from 'vitest'
import { type CallOptions, type DeliveryContext, defineActor } from 'walrus-log'
import { numbers } from '../../packages/cluster/test/support/numbers.js'
import { CALLS, type Scene, setScene } from './calls.js'
import { commonPlaces, compare, type Observations, ownPlaces, type See } from './places.js'

// Makes every call of `CALLS` in each situation, on a plain log, in a shared log's owner, in another opener and in the test kit.

const places = commonPlaces()

const NOT_IN_KIT = { 'Walrus.scan': 'rejects INVALID_ARGUMENT', 'Walrus.backup': 'rejects INVALID_ARGUMENT' }
/** The kit acts as if it had an object store. */
const KIT = { ...NOT_IN_KIT, 'Walrus.stored': 'done' }

async function callInTurn(scene: Scene, see: See, options: unknown = {}): Promise<void> {
  for (const [name, call] of Object.entries(CALLS)) await see(name, () => call(scene, options as CallOptions))
}

const namesWith = (seen: Observations, outcome: RegExp): string[] =>
  Object.keys(seen).filter((name) => outcome.test(String(seen[name])))
const TAKE_OPTIONS = Object.keys(CALLS).filter((name) => CALLS[name].length > 1)

// Subscriptions to deleted topics warn.
beforeEach(() => {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  return () => spy.mockRestore()
})

describe('every call has the same outcome everywhere', () => {
  test('with valid arguments', async () => {
    const seen = await compare(places(), async ({ walrus }, see) => callInTurn(await setScene(walrus, 'valid'), see), {
      kit: { ...KIT, searchTopic: 'failed' },
    })
    expect(seen['Topic.read']).toEqual(numbers(0, 13))
    // These need a worker thread, a `producerId` or an object store.
    expect(namesWith(seen, /^(throws|rejects)/)).toEqual([
      'Producer.readySync',
      'Producer.appendSync',
      'Producer.lastSequence',
      'Producer.lastSequences',
      'Walrus.stored',
    ])
  })

  test.for([
    // A search and a subscription end in an orderly way. `stored` first notices that there is no store.
    ['an aborted signal', AbortSignal.abort(), 'AbortError', ['searchTopic', 'Walrus.subscribe', 'Walrus.stored']],
    ['an invalid signal', 'invalid', 'INVALID_ARGUMENT signal', ['Walrus.stored']],
  ] as const)('with %s', async ([, signal, error, exceptions]) => {
    const seen = await compare(
      places(),
      async ({ walrus }, see) => callInTurn(await setScene(walrus, `signal-${typeof signal}`), see, { signal }),
      { kit: { ...KIT, 'Walrus.stored': `rejects ${error}` } },
    )
    const refused = namesWith(seen, new RegExp(error))
    expect(TAKE_OPTIONS.filter((name) => !refused.includes(name))).toEqual(exceptions)
  })

  async function afterDeletion(by: 'walrus' | 'peer', isRecreated: boolean): Promise<void> {
    const seen = await compare(
      places(),
      async (place, see) => {
        const scene = await setScene(place.walrus, `deleted-${by}-${isRecreated}`)
        for (const { name } of [scene.topic, scene.dead, scene.queue.topic]) {
          await place[by].deleteTopic(name)
          if (isRecreated) await (await place[by].topic(name, { codec: 'json' })).appendBatch(numbers(20, 30))
        }
        await callInTurn(scene, see)
      },
      { kit: KIT },
    )
    expect(namesWith(seen, /UNKNOWN_TOPIC/)).toEqual(
      expect.arrayContaining(['Walrus.transaction', 'Topic.append', 'Topic.read', 'Consumer.read', 'Topic.schedule']),
    )
  }

  test('after another process has deleted the topic and created it again', () => afterDeletion('peer', true))
  test('after another process has deleted the topic', { tags: 'deep' }, () => afterDeletion('peer', false))
  test('after the topic was deleted and created again', { tags: 'deep' }, () => afterDeletion('walrus', true))
  test('after the topic was deleted', { tags: 'deep' }, () => afterDeletion('walrus', false))

  test('while the log closes, and afterwards', async () => {
    const seen = await compare(
      ownPlaces(),
      async ({ walrus }, see) => {
        const scene = await setScene(walrus, 'closed')
        const worker = scene.dead.consumer('interrupted')
        await new Promise((started) => {
          const handle = async (_record: unknown, { signal }: DeliveryContext) => {
            started(undefined)
            await once(signal, 'abort')
            await see('an append of an aborted handler', () => scene.topic.append(4))
            throw signal.reason
          }
          void see('a running each', () => worker.each(handle, { parallel: 1 }))
        })
        let closing!: Promise<void>
        // The log stays in the middle of closing until this actor has stopped.
        const finishStop = await new Promise<() => void>((resolve, reject) => {
          const slow = defineActor(() => ({ onStop: () => new Promise<void>(resolve) }))
          walrus.spawn(slow).then(() => {
            closing = walrus.close({ deadlineMs: 3_000_000 })
          }, reject)
        })
        await callInTurn(scene, (name, call) => see(`${name} while closing`, call))
        finishStop()
        await see('Walrus.close', () => closing)
        await see('failed calls', () => worker.stats().failed)
        await callInTurn(scene, see)
        await see('Walrus.close again', () => walrus.close())
      },
      { kit: { 'Walrus.scan': NOT_IN_KIT['Walrus.scan'], 'Walrus.scan while closing': NOT_IN_KIT['Walrus.scan'] } },
    )
    expect(seen).toMatchObject({
      'an append of an aborted handler': { offset: 4 },
      'failed calls': 0,
      'Walrus.close': 'done',
      'Topic.append': 'rejects CLOSED',
    })
  })
})
