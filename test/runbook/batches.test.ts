import path from 'node:path'
import { expect, test } from 'vitest'
import type { BatchContext, BatchOptions, LogRecord, WalrusError } from 'walrus-log'
import { temporaryDirectory } from '../../packages/cluster/test/support/temporary.js'
import { walrusIn } from '../../packages/command/test/support/walrus-command.js'
import { openShared } from '../support/bundled.js'
import { section } from './pages.js'

const passage = section('runbook.md', 'A batch keeps failing')

test.for(['with', 'without'])(`${passage.title}: a sink %s positions skips only the bad record`, async (kind) => {
  const cwd = temporaryDirectory()
  const topic = await (await openShared(path.join(cwd, 'data'))).topic<string>('rows', { codec: 'utf8', partitions: 2 })
  for (const [partition, value] of [
    [0, 'a'],
    [1, 'b'],
    [1, 'poison'],
    [1, 'c'],
    [0, 'd'],
  ] as const)
    await topic.producer({ partition }).append(value)
  const rows: string[] = []
  const stored = new Map<number, string>()
  const store = (records: LogRecord<string>[], context: BatchContext): void => {
    if (records.some(({ value }) => value === 'poison')) throw new Error('a constraint is violated')
    for (const { value } of records) rows.push(value)
    if (kind === 'with') for (const [partition, position] of context.positions) stored.set(partition, position)
  }
  const sink = (options: BatchOptions): Promise<WalrusError | undefined> =>
    topic
      .consumer('sink', { follow: false })
      .eachBatch(store, { ...options, ...(kind === 'with' && { positions: () => stored.values() }) })
      .catch((error) => error)
  expect((await sink({ retryMs: [1] }))?.message).toContain(
    'offsets 0 to 1 of partition 0, offsets 0 to 2 of partition 1',
  )

  const { partition, offset, resumeAt } = (await sink({ recordsMax: 1, retryMs: [] }))!
  const values = { TOPIC: 'rows', GROUP: 'sink', P: partition, OFFSET: offset, NEXT: offset! + 1 }
  async function run(line: string): Promise<string> {
    const words = line.split(' ').map((word) => String(values[word as keyof typeof values] ?? word))
    const { code, stdout, stderr } = await walrusIn(cwd, {}, words.slice(1))
    expect(code, stderr).toBe(0)
    return stdout
  }
  expect(await run(passage.command('walrus read'))).toContain('poison')
  if (kind === 'with') stored.set(partition!, resumeAt!)
  else await run(passage.command('walrus group reset'))
  expect([await sink({}), rows.sort()]).toEqual([undefined, ['a', 'b', 'c', 'd']])
})
