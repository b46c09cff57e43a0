import { expect, onTestFinished, test, vi } from 'vitest'
import { until } from '../../../core/test/support/waiting.js'
import { type Fault, Faults } from '../log/faults.js'
import { openLog, temporaryDirectory } from '../log/fixture.js'

const faults = new Faults()
const IDS = ['a', 'b', 'c', 'd', 'e', 'f']

test.for<[string, Fault]>([
  ['a full disk', { action: 'ENOSPC', at: 2, times: 4, kinds: ['write'] }],
  ['a failed sync', { action: 'EIO', at: 2, kinds: ['sync'] }],
  ['the death of the writer before a write', { action: 'exit 1', at: 2, kinds: ['write'] }],
  ['the death of the writer after a write', { action: 'exit 1', at: 2, kinds: ['write'], when: 'after' }],
])('each job runs once despite %s', async ([, fault]) => {
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warnings.mockRestore())
  const options = { durability: 'disk', writerThreadsMax: 1, fileSystem: Faults.fileSystem } as const
  const queue = await (await openLog(temporaryDirectory(), options)).queue('jobs')
  await queue.addAll(IDS.map((id) => ({ id, input: id })))
  faults.inject(fault)
  const started: unknown[] = []
  queue.work((input) => void started.push(input), { parallel: 2 })
  await until(async () => (await queue.counts().catch(() => undefined))?.done === IDS.length)
  expect(faults.fired).toBeGreaterThan(0)
  expect(started.sort()).toEqual(IDS)
})
