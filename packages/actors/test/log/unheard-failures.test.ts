import fs from 'node:fs'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { ActorSystem, type OpenOptions } from '#actors/index.js'
import { actorUrl, type EndsModule } from '../system/fixture.js'
import { Faults } from './faults.js'
import { expectRefusal, openLog, temporaryDirectory } from './fixture.js'

function failureWarnings(): string[] {
  const messages: string[] = []
  const onWarning = ({ code, message }: Error & { code?: string }): void => {
    if (code === 'WALRUS_FAILURE') messages.push(message)
  }
  process.on('warning', onWarning)
  onTestFinished(() => void process.off('warning', onWarning))
  return messages
}

async function failOneSync(directory: string, options: OpenOptions): Promise<void> {
  const faults = new Faults()
  const walrus = await openLog(directory, { fileSystem: Faults.fileSystem, durability: 'disk', ...options })
  const producer = (await walrus.topic('orders', { codec: 'utf8' })).producer()
  await producer.append('first')
  faults.inject({ action: 'EIO', at: 1, kinds: ['sync'] })
  await expectRefusal(producer.append('second'), 'SEGMENT_POISONED')
  await walrus.close()
}

test('a log failure causes a warning only if there is no onEvent handler', async () => {
  const warnings = failureWarnings()
  await failOneSync(temporaryDirectory(), { onEvent() {} })
  const directory = temporaryDirectory()
  await failOneSync(directory, {})
  await expect
    .poll(() => warnings)
    .toEqual([
      `log ${directory}, topic 'orders', partition 0: a sync has failed, and the unacknowledged records were rejected: EIO`,
    ])
})

test('failures to write watermarks or statistics are reported, and appends continue', async () => {
  const directory = temporaryDirectory()
  const failures = new Set<string>()
  const onEvent: OpenOptions['onEvent'] = (event) => {
    if (event.type === 'task-failed') failures.add(`${event.task}: ${event.error.message.split(':')[0]}`)
  }
  const walrus = await openLog(directory, { durability: 'disk', onEvent })
  fs.rmSync(path.join(directory, 'default', 'watermarks'))
  for (const name of ['watermarks', 'stats.json.tmp']) fs.mkdirSync(path.join(directory, 'default', name))
  expect(await (await walrus.topic('t')).producer().append(Uint8Array.of(1))).toMatchObject({ offset: 0 })
  await expect
    .poll(() => [...failures].sort())
    .toEqual(['publishing statistics: EISDIR', 'publishing watermarks for other processes: EISDIR'])
})

test('a thread crash causes a warning, and so does an actor failure that is not reported through an ask', async () => {
  const warnings = failureWarnings()
  await using system = await ActorSystem.start()
  const ref = await system.spawn<EndsModule>(actorUrl('ends'), { name: 'ends', placement: 'pinned', args: undefined })
  await expect(ref.ask.rejectIt()).rejects.toMatchObject({ cause: { message: 'rejected on purpose' } })
  ref.tell.throwIt()
  await expect.poll(() => warnings).toEqual(['actor /ends has failed: thrown on purpose'])
  ref.tell.uncaught()
  await expect.poll(() => warnings.at(-1)).toMatch(/^actor thread .* has ended unexpectedly: uncaught on purpose$/)
})
