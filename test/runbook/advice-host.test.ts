// The commands that a host's errors and warnings advise.

import { execSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import type { TopicOptions } from 'walrus-log'
import { listenConsole } from 'walrus-log'
import { ZERO_UUID } from '#kafka/wire/table.js'
import { commandFile } from '../../packages/command/test/support/walrus-command.js'
import { PartitionClient } from '../../packages/kafka/test/embedded/fixture.js'
import { listening } from '../support/bundled.js'
import { advice } from './advice.js'
import { createShop, PLACE, TRIPS } from './shop.js'

test.each<[string, number, (output: string) => string]>([
  ['read trips', 1, (output) => advice('core/segment/segment-reader.ts', 'verify', output)],
  ['backup copy', 1, (output) => advice('core/backup/backup-partition.ts', 'verify', output)],
  ['cluster adopt', 1, (output) => advice('cluster/node/membership/adoption.ts', 'verify', output)],
])('after walrus %s has met a damaged batch, its advice repairs the log', async (command, code, adviceIn) => {
  const shop = createShop()
  await shop.writeTrips()
  shop.damage('trips', TRIPS[0])
  await shop.repair(adviceIn(await shop.run(`walrus ${command} ${PLACE}`, code)))
  await shop.expectTrips(TRIPS.slice(1))
  await shop.run(`walrus backup copy ${PLACE}`)
})

test('the advice for damaged settings repairs them', async () => {
  const shop = createShop()
  await shop.writeTrips()
  const file = path.join(shop.cwd, 'logs/shop/trips/topic.json')
  fs.writeFileSync(file, fs.readFileSync(file, 'utf8').replace('utf8', 'utf9'))
  await shop.repair(advice('core/log/topics/topic-store.ts', 'verify', await shop.run(`walrus read trips ${PLACE}`, 1)))
  await shop.expectTrips(TRIPS)
})

test.each<[TopicOptions, (warnings: string) => string]>([
  [{ compression: 'lz4' }, (warnings) => advice('core/segment/compress-segment.ts', 'verify', warnings)],
  [{ cleanup: 'compact' }, (warnings) => advice('core/compaction/compact-segment.ts', 'verify', warnings)],
])('when %o meets a damaged batch, its advice repairs the log', async (settings, adviceIn) => {
  const shop = createShop()
  await shop.writeTrips()
  shop.damage('trips', TRIPS[0])
  const log = await shop.open()
  await (await log.topic('trips')).alter(settings)
  const verify = adviceIn(await shop.warned('walrus verify'))
  await log.close()
  await shop.repair(verify)
  await shop.expectTrips(TRIPS.slice(1))
})

test('dump points to the check of a write-ahead log', async () => {
  const shop = createShop()
  await shop.writeTrips()
  fs.mkdirSync(path.join(shop.cwd, 'logs/shop/.wal'), { recursive: true })
  fs.writeFileSync(path.join(shop.cwd, 'logs/shop/.wal/file'), '')
  const verify = advice('command/files/dump.ts', 'verify', await shop.run('walrus dump logs/shop/.wal/file', 2))
  expect(await shop.run(verify)).toContain('intact  trips')
})

test('a topic that exists is altered as advised', async () => {
  const shop = createShop()
  await shop.writeTrips()
  const refusal = await shop.run(`walrus topic create trips --partitions 2 ${PLACE}`, 2)
  const alter = advice('console/operations/topics.ts', 'topic alter', refusal)
  expect(await shop.run(advice('command/admin/topic.ts', 'topic alter', await shop.run(alter, 2)))).toContain(
    '--partitions',
  )
  await shop.run(`${alter} --partitions 2`)
  expect((await (await shop.open()).topic('trips')).config.partitions).toBe(2)
})

test('the advised commands list dead letters', async () => {
  const shop = createShop()
  await shop.writeTrips()
  const log = await shop.open()
  const consumer = (await log.topic('trips')).consumer('billing', { follow: false })
  await consumer.each(() => Promise.reject(new Error('no fare')), { retryMs: [], deadLetters: 'trips.dead' })
  await log.close()
  const groups = await shop.run(`walrus group list ${PLACE}`)
  const refusal = await shop.run(`walrus redrive trips.dead --error other ${PLACE}`, 1)
  expect(await shop.run(advice('command/admin/group-text.ts', 'dead-letters', groups))).toContain('no fare')
  expect(await shop.run(advice('command/on-call/dead-letters.ts', 'dead-letters', refusal))).toContain('no fare')
})

test("the advised commands list a queue's failed jobs, and delete a queue that Kafka may not", async () => {
  const shop = createShop()
  const log = await shop.open({ writers: 'threads', writerThreadsMax: 1 })
  const mails = await log.queue('mails')
  mails.work(() => Promise.reject(new Error('no server')), { retryMs: [] })
  await mails.add('hello')
  const jobs = advice('actors/log/queue/queue-worker.ts', 'queue jobs', await shop.warned('walrus queue'))
  await expect.poll(() => mails.counts()).toMatchObject({ failed: 1 })
  const { client } = new PartitionClient(await listening(log), 'mails')
  const topics = [{ name: 'mails', topicId: ZERO_UUID }]
  const [{ errorMessage }] = (await client.send('DeleteTopics', { topics })).responses
  await log.close()

  // The library does not know how its users name the log.
  expect(await shop.run(`${jobs} ${PLACE}`)).toContain('no server')
  const list = advice('command/output/numbers.ts', 'queue list', await shop.run(`walrus topics ${PLACE}`))
  expect(await shop.run(list)).toContain('mails')
  await shop.run(`${advice('kafka/failures.ts', 'topic delete', errorMessage)} ${PLACE}`)
  expect(await shop.run(list)).not.toContain('mails')
})

test("the advised command lists the recurring jobs that a queue's export has left out", async () => {
  const shop = createShop()
  const log = await shop.open()
  await (await log.queue('mails')).add('digest', { id: 'weekly', cron: '0 8 * * 1' })
  await log.close()
  const notes = await shop.run(`walrus read mails --format ndjson ${PLACE}`)
  expect(await shop.run(advice('command/records/export-jobs.ts', 'scheduled list', notes))).toContain('weekly')
})

test('a queue that lacks a segment runs its other jobs after the advised repair', async () => {
  const shop = createShop()
  const first = await shop.open()
  await first.queue('mails')
  await (await first.topic('mails')).alter({ segmentEntries: 1 })
  await first.close()
  const log = await shop.open()
  const mails = await log.queue('mails')
  for (const id of ['early', 'lost', 'late', 'last']) await mails.add(`the ${id} letter`, { id })
  await log.close()
  const folder = path.join(shop.cwd, 'logs/shop/mails/0')
  const segments = fs.readdirSync(folder).filter((name) => name.endsWith('.log'))
  const lost = segments.find((name) => fs.readFileSync(path.join(folder, name)).includes('the lost letter'))!
  expect(fs.readFileSync(path.join(folder, lost), 'latin1').match(/the \w+ letter/g)).toEqual(['the lost letter'])
  fs.rmSync(path.join(folder, lost))
  await shop.repair(`walrus verify ${PLACE}`)

  const repaired = await (await shop.open()).queue('mails')
  repaired.work(() => 'sent')
  for (const id of ['early', 'late', 'last']) expect(await repaired.result(id)).toBe('sent')
  const verify = advice('actors/log/queue/service/queue-store.ts', 'verify', await shop.warned('walrus verify'))
  expect(await shop.run(`${verify} ${PLACE}`)).toMatch(/gap +mails\/0/)
})

test('a job whose record or result is damaged is added again after the advised repair', async () => {
  const shop = createShop()
  const first = await shop.open()
  const mails = await first.queue<string, string>('mails')
  // A reader refuses damage in the last segment at once.
  await (await first.topic('mails')).alter({ segmentEntries: 1 })
  const worker = mails.work(() => 'the receipt')
  await mails.add('hello', { id: 'sent' })
  await mails.result('sent')
  await worker.close()
  await mails.add('the letter', { id: 'lost' })
  await mails.add('hello', { id: 'healthy' })
  await first.close()
  const log = await shop.open({ recovery: 'skip' })
  const reopened = await log.queue<string, string>('mails')
  // The service has indexed the jobs, but reads their values only when it needs them.
  await reopened.counts()
  shop.damage('mails', 'the receipt')
  shop.damage('mails', 'the letter')
  reopened.work(() => 'sent')
  const errorOf = (id: string) => reopened.result(id).catch(String)
  const verify = advice('actors/log/queue/job-run.ts', 'verify', await errorOf('lost'))
  expect(advice('actors/log/queue/job-queue.ts', 'verify', await errorOf('sent'))).toBe(verify)
  await reopened.result('healthy')
  const consoleServer = await listenConsole(log)
  const shown = await shop.run(`walrus queue get mails sent ${PLACE}`)
  expect(advice('command/on-call/queue-text.ts', 'verify', shown)).toBe(`${verify} ${PLACE}`)
  await consoleServer.close()
  await log.close()
  await shop.run(`walrus queue list ${PLACE}`)
  expect(advice('actors/log/host/read-only/read-only-queues.ts', 'verify', await shop.warned('left out'))).toBe(verify)

  await shop.repair(`${verify} ${PLACE}`)
  const repaired = await (await shop.open()).queue('mails')
  repaired.work(() => 'sent')
  await repaired.add('the letter', { id: 'again' })
  expect([await repaired.result('again'), await repaired.result('healthy')]).toEqual(['sent', 'sent'])
})

test.each([
  ['trips.ndjson', 'Trips of May\n{"to":"LAX"}\n', '--format json', '{"to":"LAX"}'],
  ['trips.json', 'ada\t{"to":"LAX"}\nbob\t{"to":"SFO"}\n', '', '{"to":"SFO"}'],
  ['trips.csv', 'id,name\n1,Tea\r2,Cake\r3,Pie\n', '', '"Pie"'],
])('the advised pipeline ingests %s into the same log', { tags: 'linux' }, async (name, content, flags, last) => {
  const shop = createShop()
  fs.writeFileSync(path.join(shop.cwd, name), content)
  const refusal = await shop.run(`walrus ingest ${name} ${PLACE} ${flags}`.trim(), 2)
  const [, converter] = [...refusal.matchAll(/((?:sed|cut) .*?) \| walrus/g)].at(-1)!
  const piped = advice('ingest/detect/pipe-command.ts', 'ingest', refusal.slice(refusal.indexOf(converter)))
  const [ingest] = /(?<=^walrus ).*?--topic trips/.exec(piped)!
  execSync(`${converter} | '${process.execPath}' '${commandFile}' ${ingest}`, { cwd: shop.cwd, stdio: 'pipe' })
  expect(await shop.run(`walrus read trips --values ${PLACE}`)).toContain(last)
})

test('the advised export can be ingested', async () => {
  const shop = createShop()
  await shop.writeTrips()
  const file = path.join(shop.cwd, 'trips.ndjson')
  const ingest = 'walrus ingest trips.ndjson --format export --partitions 1 --dir other'
  fs.writeFileSync(file, '{"to":"LAX"}\n')
  const [read] = /walrus read --format/.exec(advice('ingest/detect/export.ts', 'read', await shop.run(ingest, 2)))!
  fs.writeFileSync(file, await shop.run(`${read} ndjson trips ${PLACE}`))
  await shop.run(ingest)
  expect(await shop.run('walrus read trips --values --dir other')).toBe(`${TRIPS.join('\n')}\n`)
})
