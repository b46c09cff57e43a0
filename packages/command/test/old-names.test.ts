// The names that 0.9.0 still accepted or returned beside the present ones.

import fs from 'node:fs'
import path from 'node:path'
import { defineActor, defineJournaledActor, Walrus, withTestKit } from '@walrus-log/actors'
import { findKey } from '@walrus-log/console'
import { operationOf } from '@walrus-log/console/internal/operations/table.js'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus as command } from './support/walrus-command.js'

const OLD_KEY = /"(copies|createdMs|dueMs|firstMs|lastMs|timeMs)":|"deadLetters":\{/

const actor = defineActor(() => ({ onRecords() {} }))
const entity = defineJournaledActor<{ onRecords(): void }, number, number>({
  initial: 0,
  apply: (state) => state,
  commands: () => ({ onRecords() {} }),
})

async function expectOldOptionsRefused(log: Walrus): Promise<void> {
  const topic = await log.topic('t')
  const consumer = topic.consumer('g')
  const ref = await log.spawn(actor)
  const entities = await log.entities(entity, { topic: 'e', partitions: 1 })
  const stored = await log.storedEntities('e')
  const subscribe = (old: object) => log.subscribe(topic, ref, { group: 's', ...old })
  const subscribeEntities = (old: object) => log.subscribe(topic, entities, { group: 's', ...old })
  const reads = [(old: object) => consumer.read(old), (old: object) => consumer.peek(old)]
  const cases: [old: string, present: string, ...calls: ((old: object) => unknown)[]][] = [
    ['copies', 'replicas', (old) => log.topic('u', old), (old) => topic.alter(old)],
    ['copies', 'replicas', (old) => log.entities(entity, { topic: 'u', ...old })],
    ['timeout', 'timeoutMs', (old) => ref.ask.with(old), (old) => entities.get('a').ask.with(old)],
    ['timeout', 'timeoutMs', (old) => entities.delete('a', old), (old) => stored.delete('a', old)],
    ['timeout', 'timeoutMs', (old) => stored.runReminder('a', 'ring', old)],
    ['max', 'limit', ...reads],
    ['maxBytes', 'bytesMax', ...reads],
    ['max', 'recordsMax', (old) => topic.consumer('h').transform(() => {}, old)],
    ['batch', 'recordsMax', subscribe],
    ['inFlight', 'inFlightMax', subscribe, subscribeEntities],
    ['commitEvery', 'checkpoint', subscribe, subscribeEntities],
    ['bytes', 'bytesMax', (mailbox) => log.spawn(actor, { mailbox })],
  ]
  for (const [old, present, ...calls] of cases) {
    const message = expect.stringMatching(`no option (mailbox.)?${old}; the options are .*${present}`)
    for (const call of calls)
      await expect(Promise.try(call, { [old]: 1 }), `${call}`).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
        message,
      })
  }
  expect((await log.topics()).map(({ name }) => name)).not.toContain('u')
  expect(topic).not.toHaveProperty('unschedule')
}

test('old options are refused in a test kit', () => withTestKit(({ walrus }) => expectOldOptionsRefused(walrus)))

test.each([false, true])('old options are refused in a log with shared: %s', async (shared) => {
  const dir = temporaryDirectory()
  await expect(Walrus.open(dir, { shared, recovery: 'tail' as never })).rejects.toThrow(
    '"truncate" or "skip"; got "tail"',
  )
  await using log = await Walrus.open(dir, { shared })
  await expectOldOptionsRefused(log)
})

test.each([
  ['topic create t --copies 1', "unknown option '--copies'"],
  ['topic alter t --copies 1', "unknown option '--copies'"],
  ['serve --port 0', "unknown option '--port'"],
  ['verify --repair cut', 'truncate, skip'],
])('walrus %s is refused', async (words, message) => {
  const dir = temporaryDirectory()
  const { code, stderr } = await command([...words.split(' '), '--dir', dir])
  expect([code, stderr, fs.readdirSync(dir)]).toEqual([2, expect.stringContaining(message), []])
})

test('results have no old key, while files keep theirs', async () => {
  const dir = temporaryDirectory()
  await using log = await Walrus.open(dir)
  const topic = await log.topic('t', { codec: 'utf8', replicas: 2 })
  const scheduled = await topic.schedule('v', { id: 'a', key: 'k', everyMs: 86_400_000, at: Date.now() })
  const consumer = topic.consumer('g')
  const running = consumer.each(() => Promise.reject(new Error('no')), { retryMs: [], deadLetters: 'failed' })
  await expect.poll(() => consumer.stats().deadLetters, { timeout: 20_000 }).toBe(1)
  await consumer.close()
  await running
  await expect.poll(() => log.publishedStats(), { timeout: 20_000 }).toHaveProperty('at')
  const letters = await (await log.topic('failed')).deadLetters()
  const results = [topic.config, await log.topics(), scheduled, await topic.scheduled(), letters.errors]
  const views = [await log.publishedStats(), await log.inspect(), await findKey(log, 'k')]
  expect(JSON.stringify([results, views])).not.toMatch(OLD_KEY)
  for (const words of ['topic describe t', 'scheduled list t', 'dead-letters failed', 'find k']) {
    const { code, stdout } = await command([...words.split(' '), '--dir', dir, '--json'])
    expect([code, stdout], words).toEqual([0, expect.not.stringMatching(OLD_KEY)])
  }
  const read = (file: string) => JSON.parse(fs.readFileSync(path.join(log.directory, file), 'utf8'))
  const { createdMs, copies } = read('t/topic.json')
  expect([copies, read('stats.json').timeMs]).toEqual([2, expect.any(Number)])
  expect(JSON.parse(JSON.stringify(topic.config))).toMatchObject({ replicas: 2, createdAt: createdMs })
})

test("an application still takes and returns the keys of 0.9.0's command", async () => {
  await using walrus = await Walrus.open(temporaryDirectory())
  const call = { walrus, signal: new AbortController().signal, progress() {} }
  for (const [copies, name] of [
    [2, 'createTopic'],
    [1, 'alterTopic'],
  ] as const) {
    const result = await operationOf(name).run(call, { topic: 't', settings: { copies } })
    expect(result).toMatchObject({ config: { copies, createdMs: expect.any(Number) } })
  }
})
