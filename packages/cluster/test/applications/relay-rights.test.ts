import { defineJournaledActor, type Walrus } from '@walrus-log/actors'
import {
  encodeRelayedBatch,
  type RelayedMessage,
} from '@walrus-log/actors/internal/log/forward/protocol/relayed-messages.js'
import { pack } from '@walrus-log/actors/internal/log/values/msgpack.js'
import { expect, test } from 'vitest'
import { entityRights } from '#cluster/security/rights.js'
import { endOf, forbidden, type Scene, story } from './denials-scene.js'

const UNAUTHENTICATED = { code: 'UNAUTHENTICATED', message: expect.stringContaining('revoked') }

/** Runs counters with the secret, and connects a sender whose token has these rights. `addLater` waits for `release`. */
async function begin(scene: Scene, right: 'ask' | 'askOnly') {
  const { world } = scene
  let release!: () => void
  const released = new Promise<void>((resolve) => {
    release = resolve
  })
  const counter = defineJournaledActor<
    { add(): number; addLater(): number; total(): number },
    number,
    number,
    undefined
  >({
    initial: 0,
    apply: (total, more) => total + more,
    commands: (_, { persist, state }) => ({
      add: () => persist(1, (total) => total),
      addLater: () => released.then(() => persist(1, (total) => total)),
      total: () => state(),
    }),
  })
  const open = (walrus: Walrus, threads?: 0) => walrus.entities(counter, { topic: 'k', partitions: 1, threads })
  const host = scene.client()
  const hosted = await host((walrus) => open(walrus))
  const run = await scene.application('app', entityRights({ [right]: ['k'] }))
  const entities = await run((walrus) => open(walrus, 0))
  expect(await run(() => entities.get('a').ask.add())).toBe(1)
  const node = world.at(world.nodes[0])
  /** The ends of the events, the inbox and the answers. */
  async function ends(): Promise<number[]> {
    const { topics } = await world.settled('the status', node.status())
    return ['k', 'k.inbox', 'k.answers'].map((topic) => topics.find(({ name }) => name === topic)!.partitions[0].next!)
  }
  return { run, entities, host, hosted, node, ends, release }
}

for (const right of ['ask', 'askOnly'] as const) {
  test(
    `with a token for ${right}, no message goes through the inbox`,
    story(1, async (scene) => {
      const { run, entities, ends } = await begin(scene, right)
      await scene.world.pass(100)
      const [events, inbox, answers] = await ends()
      expect(await run(() => entities.get('a').ask.total())).toBe(1)
      expect(await run(() => entities.get('a').ask.add())).toBe(2)
      await scene.world.pass(3000)
      expect(await ends()).toEqual([events + 1, inbox, answers + 2])
    }),
  )
}

test(
  'a deletion is forbidden to an --ask-only token on the relay, and fails none of the calls around it',
  story(1, async (scene) => {
    const { run, entities, ends, release } = await begin(scene, 'askOnly')
    const [earlier] = await run(async () => [entities.get('b').ask.addLater()])
    await scene.world.pass(10)
    expect((await ends())[1]).toBe(0)
    const { ask } = entities.get('a')
    const together = run(() => Promise.all([ask.add(), endOf(entities.delete('a')), ask.add()]))
    expect(await scene.atOnce(together)).toMatchObject([2, forbidden('--ask k'), 3])
    release()
    expect(await run(() => earlier)).toBe(1)

    // The sender returns to the relay.
    await scene.world.pass(3000)
    const [events, inbox, answers] = await ends()
    expect(await run(() => ask.total())).toBe(3)
    expect(await run(() => endOf(entities.delete('a')))).toMatchObject(forbidden('--ask k'))
    expect(await ends()).toEqual([events, inbox, answers + 1])
  }),
)

test(
  'a revocation ends a session with the relay: an open ask has an unknown outcome, and later ones do nothing',
  story(1, async (scene) => {
    const { run, entities, host, hosted, release } = await begin(scene, 'askOnly')
    const [open] = await run(async () => [endOf(entities.get('b').ask.addLater())])
    await scene.world.pass(10)
    await scene.revoke('app')
    expect(await scene.atOnce(run(() => open))).toMatchObject({ code: 'UNKNOWN_OUTCOME', cause: UNAUTHENTICATED })
    release()
    for (const method of ['total', 'add'] as const)
      expect(await scene.atOnce(run(() => endOf(entities.get('a').ask[method]())))).toMatchObject(UNAUTHENTICATED)
    expect(await host(() => Promise.all(['a', 'b'].map((key) => hosted.get(key).ask.total())))).toEqual([1, 1])
  }),
)

test(
  'an ask just after a revocation is refused, although its sender was using the relay',
  story(1, async (scene) => {
    const { run, entities } = await begin(scene, 'ask')
    await scene.revoke('app')
    await scene.world.pass(100)
    expect(await scene.atOnce(run(() => endOf(entities.get('a').ask.add())))).toMatchObject(UNAUTHENTICATED)
  }),
)

const packed = (value: unknown): Uint8Array => new Uint8Array(pack(value, 'value'))

test(
  'a malformed batch fails neither the shard nor another sender',
  story(1, async (scene) => {
    const { world } = scene
    const { run, entities, node } = await begin(scene, 'ask')
    const partition = `${(await world.settled('the topic', node.whereIs('k.answers'))).id}/0`
    let session = 0
    const batchWith = (change: Partial<RelayedMessage>): Uint8Array => {
      const valid = { key: Buffer.from('b'), value: packed(['add', [], undefined]), headers: undefined }
      const call = ++session
      return encodeRelayedBatch({
        sender: call,
        messages: [{ call, after: undefined, ...valid, ...change }],
      })
    }
    const marks = [null, 5, {}, [], ['s', 'text'], ['s', -1, {}, [], 'x'], [{}, 1], 'x'.repeat(100_000)]
    const values = [null, 5, {}, [], [5, []], ['add', 5], ...marks.map((mark) => ['add', [], mark])]
    const builtIn = ['delete', 'run-reminder', 'probe', 'calendar'].flatMap((name) =>
      [[], [null], [{}, 5]].map((args) => [`walrus:${name}`, args, undefined]),
    )
    const headers = [null, 5, { traceparent: 5, tracestate: {}, waiter: [] }, { isNested: {}, epoch: 'x' }]
    const batches = [
      new Uint8Array(),
      new Uint8Array(40).fill(0xff),
      batchWith({}).subarray(0, -1),
      ...[new Uint8Array(), Uint8Array.of(0xc1)].flatMap((bytes) =>
        ['key', 'value', 'headers'].map((part) => batchWith({ [part]: bytes })),
      ),
      batchWith({ key: new Uint8Array(100_000).fill(97) }),
      ...[...values, ...builtIn].map((value) => batchWith({ value: packed(value) })),
      ...headers.map((value) => batchWith({ headers: packed(value) })),
    ]
    const epochs = new Set<number | undefined>()
    const join = async () =>
      epochs.add((await world.settled('it joins', node.relay(partition, ['join', ++session])))?.[2])
    await join()
    for (const [at, batch] of batches.entries()) {
      await world.settled('it is answered', node.relay(partition, ['send', session, 1, batch]))
      expect(await run(() => entities.get('a').ask.add()), `batch ${at}`).toBe(at + 2)
      await join()
      expect(epochs.size, `batch ${at}`).toBe(1)
    }
    expect(epochs).not.toContain(undefined)
  }),
)
