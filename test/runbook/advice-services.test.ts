// The commands that a host advises for damage in a queue, a hidden topic or a batch's records.

import fs from 'node:fs'
import path from 'node:path'
import { INDEXED_JOBS_MAX } from '@walrus-log/actors/internal/log/queue/protocol/messages.js'
import { expect, onTestFinished, test, vi } from 'vitest'
import { type Topic, Walrus } from 'walrus-log'
import { valuesOf } from '../../packages/cluster/test/support/numbers.js'
import { Output } from '../../packages/command/dist/output/output.js'
import { PartitionClient } from '../../packages/kafka/test/embedded/fixture.js'
import { listening } from '../support/bundled.js'
import { advice } from './advice.js'
import { Bucket } from './bucket.js'
import { malformFirstBatch } from './malformed.js'
import { createShop, PLACE, TRIPS } from './shop.js'

type Shop = ReturnType<typeof createShop>

const SCHEDULED = '__walrus_scheduled'
const DAY_MS = 86_400_000

const segmentOf = ({ cwd }: Shop, topic: string, base: number): string =>
  path.join(cwd, 'logs/shop', topic, '0', `${String(base).padStart(20, '0')}.log`)

/** The library's messages do not always know where the log is. */
const withPlace = (command: string): string => (command.includes('--dir') ? command : `${command} ${PLACE}`)

test.each<[string, (shop: Shop, mails: Topic<string>) => Promise<string>]>([
  [
    'is run',
    async (_, mails) =>
      advice('actors/log/schedule/request-plan.ts', 'verify', await mails.runScheduled('lost').catch(String)),
  ],
  [
    'falls due',
    async (shop, mails) => {
      const { now } = Date
      const spy = vi.spyOn(Date, 'now').mockImplementation(() => now() + 2 * DAY_MS)
      onTestFinished(() => spy.mockRestore())
      // A request wakes the scheduler.
      await mails.cancelScheduled('unknown')
      const warnings = await shop.warned('cannot read the records')
      spy.mockRestore()
      return advice('actors/log/schedule/delivery.ts', 'verify', warnings)
    },
  ],
])('after a damaged scheduled record %s, the advised repair keeps the others', async (_, adviceOf) => {
  const shop = createShop()
  const log = await shop.open()
  const mails = await log.topic<string>('mails', { codec: 'utf8' })
  await mails.schedule('the letter', { id: 'lost', afterMs: DAY_MS })
  await mails.schedule('the parcel', { id: 'healthy', afterMs: 3 * DAY_MS })
  shop.damage(SCHEDULED, 'the letter')
  const verify = await adviceOf(shop, mails)
  await log.close()
  await shop.repair(withPlace(verify))

  const repaired = await (await shop.open()).topic<string>('mails')
  await repaired.runScheduled('healthy')
  await expect.poll(() => valuesOf(repaired)).toEqual(['the parcel'])
})

test('records are scheduled again after the advised repair of a missing segment', async () => {
  const shop = createShop()
  const log = await shop.open()
  const mails = await log.topic<string>('mails', { codec: 'utf8' })
  await mails.schedule('the letter', { id: 'lost', afterMs: DAY_MS })
  fs.rmSync(segmentOf(shop, SCHEDULED, 0))
  const refused = mails.schedule('refused', { at: 0 }).catch(() => {})
  const verify = advice('actors/log/host/services/host-services.ts', 'verify', await shop.warned('lacks the segment'))
  await log.close().catch(() => {})
  await refused
  await shop.repair(verify)

  const repaired = await (await shop.open()).topic<string>('mails')
  await repaired.schedule('the parcel', { at: 0 })
  await expect.poll(() => valuesOf(repaired)).toEqual(['the parcel'])
})

test('a topic whose oldest segment is missing is read again after the advised repair', async () => {
  const shop = createShop()
  await shop.writeTrips()
  const log = await shop.open()
  const trips = await log.topic<string>('trips')
  fs.rmSync(segmentOf(shop, 'trips', 0))
  const verify = advice('actors/log/pool/segment-readers.ts', 'verify', await valuesOf(trips).catch(String))
  await log.close()
  await shop.repair(verify)
  await shop.expectTrips(TRIPS.slice(1))
})

test('the advised command shows where groups continue after their commits were lost', async () => {
  const shop = createShop()
  await shop.writeTrips()
  const first = await shop.open()
  for (const group of ['billing', 'reports'])
    await (await first.topic('trips')).consumer(group, { follow: false }).each(() => {})
  await first.close()
  shop.damage('__cursors', 'billing')
  await shop.repair(`walrus verify ${PLACE}`)

  const log = await shop.open()
  await (await log.topic('trips')).consumer('billing', { follow: false }).each(() => {})
  const list = advice('actors/log/groups/coordinator/cursor-log.ts', 'group list', await shop.warned('group list'))
  await log.close()
  expect(await shop.run(withPlace(list))).toMatch(/billing.*reports/s)
})

test("a queue's export that has met damage is complete after the advised repair", async () => {
  const shop = createShop()
  const log = await shop.open()
  const mails = await log.queue('mails')
  await (await log.topic('mails')).alter({ segmentEntries: 1 })
  for (const input of ['the letter', 'the parcel']) await mails.add(input)
  await log.close()
  // The header is printed after the jobs were indexed, and before their records are read.
  const spy = vi.spyOn(Output.prototype, 'write').mockImplementationOnce(async () => shop.damage('mails', 'the letter'))
  onTestFinished(() => spy.mockRestore())
  const exportJobs = `walrus read mails --format csv ${PLACE}`
  const refusal = await shop.run(exportJobs, 1)
  expect(refusal).toContain('the export lacks 1 of the jobs')
  await shop.repair(advice('command/records/export-jobs.ts', 'verify', refusal))
  expect(await shop.run(exportJobs)).toContain('the parcel')
})

test('a queue that is too large for an export is kept by the advised backup', {
  tags: 'deep',
  timeout: 600_000,
}, async () => {
  const shop = createShop()
  const log = await shop.open()
  const producer = (await log.queue('mails')).topic.producer()
  for (let job = 0; job <= INDEXED_JOBS_MAX; job++) while (!producer.send(job)) await producer.ready()
  await producer.close()
  await log.close()
  const refusal = await shop.run(`walrus read mails --format csv ${PLACE}`, 1)
  await shop.run(advice('command/records/export-jobs.ts', 'backup', refusal, { TARGET: 'copy' }))
  await using copy = await Walrus.open(path.join(shop.cwd, 'copy'), { namespace: 'shop', writers: 'inline' })
  expect((await copy.topic('mails')).offsets()[0].next).toBeGreaterThan(INDEXED_JOBS_MAX)
})

test("the check that Kafka's listener advises for a malformed batch leads to a trim", async () => {
  const shop = createShop()
  await shop.writeTrips()
  malformFirstBatch(segmentOf(shop, 'trips', 0))
  const log = await shop.open({ writers: 'threads', writerThreadsMax: 1 })
  const errors: unknown[] = []
  const kafka = await listening(log, { onEvent: (event) => void ('error' in event && errors.push(event.error)) })
  await new PartitionClient(kafka, 'trips').fetch(0)
  await expect.poll(() => errors.join()).toContain('malformed records')
  await log.close()
  const verify = withPlace(advice('kafka/records/refusal.ts', 'verify', errors.join('\n')))
  expect(await shop.run(verify, 1)).toContain('trim the topic past the batch')
  await shop.run(`walrus trim trips --before 1 ${PLACE}`)
  await shop.expectTrips(TRIPS.slice(1))
})

test('the advised check names the missing file that stops the uploads to a store', async () => {
  const shop = createShop()
  const bucket = await new Bucket().listen(onTestFinished)
  for (const [name, value] of Object.entries(bucket.env)) vi.stubEnv(name, value)
  onTestFinished(() => void vi.unstubAllEnvs())
  const options = {
    store: { url: 's3://bucket/shop', everyMs: 600_000 },
    writers: 'threads',
    writerThreadsMax: 1,
  } as const
  const log = await Walrus.open(path.join(shop.cwd, 'logs'), { namespace: 'shop', ...options })
  const trips = await log.topic<string>('trips', { codec: 'utf8', segmentEntries: 1 })
  for (const trip of TRIPS) await trips.append(trip)
  const [file, aside] = [segmentOf(shop, 'trips', 2), path.join(shop.cwd, 'aside')]
  fs.renameSync(file, aside)
  const refusal = await log.close().catch(String)
  expect(refusal).toContain('no consistent cut')
  expect(await shop.run(advice('store/mirror/cutter.ts', 'verify', refusal), 1)).toMatch(/damage .*trips.0.*missing/)
  fs.renameSync(aside, file)
  await (await shop.open(options)).close()
  fs.rmSync(path.join(shop.cwd, 'logs'), { recursive: true })
  const restored = await shop.open(options)
  expect(await valuesOf(await restored.topic('trips'))).toEqual(TRIPS)
})
