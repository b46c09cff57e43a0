import { Walrus } from '@walrus-log/actors'
import { expect, onTestFinished, test } from 'vitest'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

/** Opens a log with three records in each of two partitions. The group `billing` has handled them all. */
async function handledLog() {
  const dir = temporaryDirectory()
  const log = await Walrus.open(dir, { writers: 'inline' })
  onTestFinished(() => log.close())
  const topic = await log.topic('trips', { partitions: 2, codec: 'json' })
  for (const partition of [0, 1]) await topic.producer({ partition }).appendBatch([0, 1, 2])
  await using consumer = topic.consumer('billing', { follow: false })
  for await (const _record of consumer);
  const run = (...words: string[]) => walrus(['group', ...words, '--dir', dir])
  const json = async (...words: string[]) => JSON.parse((await run(...words, '--json')).stdout)
  return { dir, log, run, json }
}

test('walrus group lists and describes groups, and previews changes, while another process writes to the log', async () => {
  const { dir, run, json } = await handledLog()
  const described = { topic: 'trips', group: 'billing', lag: 0, partitions: [{ cursor: 3 }, { cursor: 3 }] }
  expect(await json('list')).toMatchObject({ dir, groups: [described] })
  expect((await run('list', 'trips')).stdout).toMatch(/trips +│ billing +│ +0 /)
  expect(await json('describe', 'trips', 'billing')).toMatchObject({ dir, ...described })
  const { stdout } = await run('reset', 'trips', 'billing', '--to', '1=2', '--dry-run')
  expect(stdout).toMatch(
    /^Would reset group billing of topic trips\n.*1 │ +3 │ +2 │ +1 │.*would get 1 record again, and skip 0, unless it is a sink .*\nNothing was changed/s,
  )
  expect(await json('reset', 'trips', 'billing', '--to', '2020-01-01T01:00+01:00', '--dry-run')).toMatchObject({
    date: '2020-01-01T00:00:00.000Z',
  })
  expect(await json('delete', 'trips', 'billing', '--dry-run')).toMatchObject({ dryRun: true, ...described })
})

test('walrus group describe names the topics that a stage writes, while the log is open and after it is closed', async () => {
  const { log, run, json } = await handledLog()
  const [trips, fares, audit] = await Promise.all(['trips', 'fares', 'audit'].map((name) => log.topic(name)))
  await trips.consumer('stage', { follow: false }).transform((_record, tx) => {
    for (const topic of [fares, audit]) tx.append(topic, null, { key: 'key' })
  })
  const outputs = ['audit', 'fares']
  expect(await json('describe', 'trips', 'stage')).toMatchObject({ outputs })
  await log.close()
  expect((await run('describe', 'trips', 'stage')).stdout).toMatch(/^Group stage .*\nWrites to audit, fares\n/)
  expect((await run('describe', 'trips', 'billing')).stdout).not.toContain('Writes to')
  const { groups } = await json('list')
  expect(groups.map(({ group, outputs }: Record<string, unknown>) => [group, outputs])).toEqual([
    ['billing', undefined],
    ['stage', outputs],
  ])
})

test('walrus group resets and deletes a group, and rejects invalid arguments', async () => {
  const { log, run, json } = await handledLog()
  await log.close()
  expect(await json('reset', 'trips', 'billing', '--to', 'start', '--partition', '1')).toMatchObject({
    dryRun: false,
    partitions: [{ partition: 1, from: 3, to: 0, lag: 3 }],
  })
  for (const to of ['0=1,0=2', '0=', 'yesterday'])
    expect((await run('reset', 'trips', 'billing', '--to', to)).code).toBe(2)
  expect((await run('reset', 'trips', 'billing', '--to', '4')).stderr).toMatch(/^OFFSET_OUT_OF_RANGE/)
  expect((await run('delete', 'trips', 'billing')).stdout).toBe(
    'Deleted group billing of topic trips, with a lag of 3\n',
  )
  expect(await run('delete', 'trips', 'billing')).toMatchObject({
    code: 2,
    stderr: expect.stringMatching(/^UNKNOWN_GROUP/),
  })
  expect(await run('list', 'fares')).toMatchObject({ code: 2, stderr: expect.stringMatching(/^UNKNOWN_TOPIC/) })
  expect((await run('list')).stdout).toMatch(/^There are no groups in /)
})

test('walrus group list counts the dead letters of each group, also if one has over a thousand different errors', async () => {
  const { log, json } = await handledLog()
  await (await log.topic('trips')).consumer('mail', { follow: false }).each(() => {})
  const dead = await log.topic('trips.dead', { codec: 'json' })
  const appends = Array.from({ length: 1700 }, (_, offset) => {
    const error = String(offset).replace(/\d/g, (digit) => 'ghijklmnop'[Number(digit)])
    const group = offset < 1500 ? 'billing' : 'mail'
    const cause = { topic: 'trips', group, partition: 0, offset, timestamp: 0, attempts: 1, error }
    return dead.append(1, { headers: { 'walrus-dead-letter': cause } })
  })
  await Promise.all(appends)
  await log.close()
  expect((await json('list')).groups).toMatchObject([
    { group: 'billing', pendingDeadLetters: [{ topic: 'trips.dead', count: 1500 }] },
    { group: 'mail', pendingDeadLetters: [{ topic: 'trips.dead', count: 200 }] },
  ])
})

test('a lag above zero is marked as an upper bound', async () => {
  const { dir, log, run } = await handledLog()
  const note = 'Lag is an upper bound'
  expect((await run('list')).stdout).not.toContain(note)
  await (await log.topic<number>('trips')).append(3)
  await log.close()
  for (const command of ['stats', 'group list', 'group describe trips billing'])
    expect((await walrus([...command.split(' '), '--dir', dir])).stdout).toContain(note)
})
