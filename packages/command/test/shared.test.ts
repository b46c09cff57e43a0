import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { openShared } from '../../cluster/test/shared/sharers.js'
import { temporaryDirectory } from '../../cluster/test/support/temporary.js'
import { walrus } from './support/walrus-command.js'

test('commands join a shared log', async () => {
  const dir = temporaryDirectory()
  const application = await openShared(dir)
  const run = async (line: string, input?: string): Promise<string> => {
    const { stdout, stderr, code } = await walrus([...line.split(' '), '--dir', dir], input)
    expect(code, stderr).toBe(0)
    return stdout
  }
  await run('topic create jobs --codec json --partitions 1')
  const jobs = await application.topic('jobs')
  const file = path.join(temporaryDirectory(), 'jobs.jsonl')
  fs.writeFileSync(file, '{"n":0}\n{"n":1}\n')
  await run(`ingest ${file}`)
  await run('ingest - --topic jobs', '{"n":2}\n')
  await using consumer = jobs.consumer('mail', { checkpoint: 'manual' })
  await consumer.read(1)
  expect(JSON.parse(await run('group describe jobs mail --json')).members).toHaveLength(1)
  expect((await run('read jobs --group audit')).trim().split('\n')).toHaveLength(3)
  await run('trim jobs --before 2')
  expect((await jobs.stats()).partitions).toMatchObject([{ first: 2, next: 3 }])
  await run('verify')
  await run('topic delete jobs')
  expect(await application.topics()).toEqual([])
})
