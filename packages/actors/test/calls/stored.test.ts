// What moved buffers, shared memory and cancellation mean for the things that store their messages.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import {
  type ActorRef,
  defineActor,
  type Entities,
  type ProtocolOf,
  transfer,
  Walrus,
  withTestKit,
} from '#actors/index.js'
import { until } from '../../../core/test/support/waiting.js'
import { expectRefusal, readValues } from '../log/fixture.js'
import { newName, suiteLog } from '../suite-log.js'
import { codeOf } from '../system/fixture.js'
import { bytesOf } from '../workers/actor-calls.js'
import album from '../workers/journal-album.js'
import { PATIENT } from './worlds.js'

type AlbumModule = typeof import('../workers/journal-album.js')
type Album = ActorRef<ProtocolOf<AlbumModule>>

const ALBUM = new URL('../workers/journal-album.js', import.meta.url)

const log = suiteLog()

/** Two openers of one shared log. The first is its owner. */
const sharers: Walrus[] = []
const directory = mkdtempSync(join(tmpdir(), 'walrus-log-'))
beforeAll(async () => {
  const options = { shared: true, durability: 'os', writerThreadsMax: 1 } as const
  while (sharers.length < 2) sharers.push(await Walrus.open(directory, options))
})
afterAll(async () => {
  for (const walrus of sharers.reverse()) await walrus.close()
  rmSync(directory, { recursive: true })
})

const LOGS: Record<string, (story: (walrus: Walrus) => Promise<void>) => Promise<void>> = {
  'a plain log': (story) => story(log()),
  'the test kit': (story) => withTestKit(({ walrus }) => story(walrus), { onEvent() {} }),
}

const sharedValues = () => [
  new SharedArrayBuffer(4),
  transfer(new Int32Array(new SharedArrayBuffer(4))),
  transfer(new Uint8Array(new SharedArrayBuffer(4))),
  transfer(Buffer.from(new SharedArrayBuffer(4))),
]

const contentOf = (images: unknown[]) => images.map((image) => [...(image as Uint8Array)])

type WithEntities = (story: (albums: Entities<ProtocolOf<AlbumModule>>) => Promise<void>) => Promise<void>

const open = (walrus: Walrus, topic = newName()) => walrus.entities(album, { topic, partitions: 1 })

/** Opens entities at the first use, and keeps them for the later tests. */
function once(opening: () => ReturnType<typeof open>): WithEntities {
  let opened: ReturnType<typeof open> | undefined
  return async (story) => {
    opened ??= opening()
    await story(await opened)
  }
}

const ENTITIES: Record<string, WithEntities> = {
  'a plain log': once(() => open(log())),
  'another thread of a plain log': once(() => log().entities<AlbumModule>(ALBUM, { topic: newName(), partitions: 1 })),
  "a shared log's owner": once(() => open(sharers[0])),
  'another opener of a shared log': once(() => open(sharers[1])),
  'the test kit': (story) => LOGS['the test kit'](async (walrus) => story(await open(walrus))),
}

describe.each(Object.keys(ENTITIES))('an entity in %s', (name) => {
  const withEntity = (story: (entity: ReturnType<Awaited<ReturnType<typeof open>>['get']>) => Promise<void>) =>
    ENTITIES[name]((albums) => story(albums.get(newName())))

  test('gets a copy of a marked buffer', () =>
    withEntity(async ({ ask }) => {
      const image = bytesOf(7, 2)
      await ask.with(PATIENT).add(image)
      expect(contentOf([image, ...(await ask.images())]).join(' ')).toBe('7,7 7,7')
    }))

  test('answers with a copy of a marked buffer, so its state stays intact', () =>
    withEntity(async ({ ask }) => {
      await ask.with(PATIENT).add(Uint8Array.of(7, 7))
      expect(contentOf([await ask.first(), ...(await ask.images())]).join(' ')).toBe('7,7 7,7')
    }))

  test('cannot be sent shared memory', () =>
    withEntity(async ({ ask, tell }) => {
      const message = expect.stringContaining('shared memory')
      for (const memory of [...sharedValues(), new Uint8Array(new SharedArrayBuffer(4))]) {
        await expectRefusal(() => ask.add({ memory }), 'INVALID_ARGUMENT', { message })
        await expectRefusal(() => tell.add({ memory }), 'INVALID_ARGUMENT', { message })
      }
      expect(await ask.with(PATIENT).images()).toEqual([])
    }))

  test('cannot answer with shared memory', () =>
    withEntity(({ ask }) => expectRefusal(ask.with(PATIENT).sharedMemory(), 'ACTOR_FAILED')))

  test('refuses the option cancel', () =>
    withEntity(({ ask }) =>
      expectRefusal(() => ask.with({ cancel: true } as never), 'INVALID_ARGUMENT', { field: 'cancel' }),
    ))
})

describe.each(Object.keys(LOGS))('in %s', (name) => {
  test('a msgpack topic refuses shared memory, and copies a marked buffer or an unmarked view', () =>
    LOGS[name](async (walrus) => {
      const topic = await walrus.topic<{ image: unknown }>(newName(), { codec: 'msgpack' })
      const producer = topic.producer()
      for (const image of sharedValues()) {
        const refusal = { field: 'value.image', message: expect.stringContaining('shared memory') }
        await expectRefusal(() => producer.append({ image }), 'INVALID_ARGUMENT', refusal)
      }
      const images = [bytesOf(1, 2), new Uint8Array(new SharedArrayBuffer(2)).fill(2)]
      for (const image of images) await producer.append({ image })
      const stored = (await readValues(topic)).map(({ image }) => image)
      expect([...contentOf(stored), ...contentOf(images)].join(' ')).toBe('1,1 2,2 1,1 2,2')
    }))

  test('a journal refuses shared memory, and keeps its earlier events', () =>
    LOGS[name](async (walrus) => {
      const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
      onTestFinished(() => warnings.mockRestore())
      const system = await walrus.actors()
      for (const memory of sharedValues()) {
        const actor = system.spawn(album, { name: newName(), supervision: { pauseMs: 0 } })
        await actor.ask.add('first')
        const cause = { code: 'INVALID_ARGUMENT', message: expect.stringContaining('shared memory') }
        await expect(actor.ask.add(memory)).rejects.toMatchObject({ code: 'ACTOR_FAILED', cause })
        expect(await actor.ask.images()).toEqual(['first'])
        await system.stop(actor)
      }
    }))

  test('a journaled actor goes on after a cancelled async command, and keeps the events that it had persisted', () =>
    LOGS[name](async (walrus) => {
      const system = await walrus.actors()
      const options = { name: newName(), supervision: { onFailure: 'stop' } } as const
      const actor = system.spawn(album, options)
      const controller = new AbortController()
      const gate = system.spawn(defineActor(() => ({ arrive: () => controller.abort('enough') })))
      const cancellable = actor.ask.with({ ...PATIENT, signal: controller.signal, cancel: true })
      expect(await codeOf(cancellable.addAndAwaitAbort('cancelled', gate))).toBe('enough')
      await actor.ask.add('later')
      await actor.ask.add('last')
      expect(await actor.ask.images()).toEqual(['cancelled', 'later', 'last'])
      await system.stop(actor)
      expect(await system.spawn(album, options).ask.images()).toEqual(['cancelled', 'later', 'last'])
    }))
})

test('a journaled actor goes on after a cancelled command that computes, and discards its events', async () => {
  const walrus = log()
  const options = { name: newName(), bulkhead: 'albums', supervision: { onFailure: 'stop' } } as const
  const actor: Album = await walrus.spawn<AlbumModule>(ALBUM, options)
  const first = actor.ask.with(PATIENT).add('first')
  const controller = new AbortController()
  const begun = transfer(new Int32Array(new SharedArrayBuffer(4)))
  const cancellable = actor.ask.with({ ...PATIENT, signal: controller.signal, cancel: true })
  const outcome = codeOf(cancellable.addAndCompute('cancelled', begun))
  const later = actor.ask.with(PATIENT).add('later')
  await until(() => Atomics.load(begun, 0) === 1)
  controller.abort('enough')
  expect(await outcome).toBe('enough')
  await Promise.all([first, later])
  expect(await actor.ask.images()).toEqual(['first', 'later'])
  await walrus.stop(actor)
  expect(await (await walrus.spawn<AlbumModule>(ALBUM, options)).ask.images()).toEqual(['first', 'later'])
})
