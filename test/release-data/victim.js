// A process that writes until it is killed. Its arguments are a directory and the options of `Walrus.open`, as JSON.
// It runs the step that each message names, and replies with the result.

import { Kafka, logLevel } from 'kafkajs'
import { defineJournaledActor, listenKafka, Walrus } from 'walrus-log'
import { range, until } from './common.js'
import { KEPT, writeQueues } from './queues.js'
import { writeService } from './service.js'

/** @type {import('walrus-log').JournaledOptions<{ add(item: string): Promise<void> }, string[], string, undefined>} */
const LIST = {
  initial: [],
  apply: (items, item) => [...items, item],
  commands: (_context, { persist }) => ({ add: (item) => persist(item) }),
}

const opening = Walrus.open(process.argv[2], JSON.parse(process.argv[3]))

/** @param {Walrus} walrus @param {string} name */
const topicOf = (walrus, name) => walrus.topic(name, { codec: 'json', partitions: 4 })

/** The first two are for released/services.test.ts, and the others for released/shared-data.test.ts. */
const STEPS = {
  service: writeService,

  /** @param {Walrus} walrus */
  async kafka(walrus) {
    await (await walrus.topic('clicks', { codec: 'json' })).appendBatch(range(40))
    const listener = await listenKafka(walrus, { port: 0 })
    const admin = new Kafka({ brokers: [listener.address], logLevel: logLevel.NOTHING }).admin()
    await admin.connect()
    await admin.setOffsets({ groupId: 'shop/web', topic: 'clicks', partitions: [{ partition: 0, offset: '7' }] })
    await admin.disconnect()
    await listener.close()
  },

  /** @param {Walrus} walrus */
  async stage(walrus) {
    const [mails, sent] = [await topicOf(walrus, 'mails'), await topicOf(walrus, 'sent')]
    void mails.consumer('sender').transform(({ value, key }, tx) => tx.append(sent, value, { key }))
  },

  /** @param {Walrus} walrus @param {string} round */
  async round(walrus, round) {
    const mails = await topicOf(walrus, 'mails')
    const lists = await walrus.entities(defineJournaledActor(LIST), { topic: 'lists', partitions: 4 })
    for (const key of range(16).map((number) => `key-${number}`)) {
      await mails.append(`${round} ${key}`, { key })
      await lists.get(key).tell.add(`${round} told`)
      await lists.get(key).ask.add(`${round} asked`)
    }
  },

  /** @param {Walrus} walrus */
  async letters(walrus) {
    const [mails, dead] = [await topicOf(walrus, 'mails'), await topicOf(walrus, 'mails.dead')]
    await mails.schedule('digest', { id: 'paused', everyMs: 60_000 })
    await mails.pauseScheduled('paused')
    await mails.consumer('picky', { follow: false }).each(
      ({ value }) => {
        if (value === 'a key-0' || value === 'a key-1') throw new Error('refused')
      },
      { deadLetters: dead.name },
    )
    for await (const batch of dead.read())
      for (const { keyText, partition, offset } of batch)
        if (keyText === 'key-0') await dead.redrive({ partition, offset, value: 'edited' })
  },

  /** @param {Walrus} walrus */
  async compacted(walrus) {
    const latest = await walrus.topic('latest', { codec: 'json', cleanup: 'compact', segmentEntries: 10 })
    for (const number of range(400)) await latest.append(number, { key: `k${number % 3}` })
    // Only merging leaves so few of the 40 segments.
    await until(async () => (await latest.stats()).partitions[0].segments < 20)
  },

  /** @param {Walrus} walrus */
  queues: (walrus) => writeQueues(walrus, { isRunning: true, hasRevisions: true, hasCountsAndPlaces: true }),

  /** Returns once a hook, a job and a stage's call hang. @param {Walrus} walrus */
  async hang(walrus) {
    const videos = await walrus.queue('videos', KEPT)
    await videos.addAll(['failed', 'hangs'].map((id) => ({ id, input: id })))
    /** @type {Set<string>} */
    const hanging = new Set()
    const hang = (/** @type {string} */ what) => new Promise(() => hanging.add(what))
    const onFailed = () => hang('hook')
    videos.work((input) => (input === 'hangs' ? hang('job') : Promise.reject(new Error('no codec'))), { onFailed })

    const [frames, calls] = await Promise.all(
      ['frames', 'frames.calls'].map((name) => walrus.topic(name, { codec: 'json' })),
    )
    const called = calls.read({ from: (await calls.append('started')).offset + 1, follow: true })
    await frames.append('frame')
    const module = new URL('./hanging-stage.js', import.meta.url)
    void frames.consumer('encoder').each(module, { threads: 1, order: 'partition', deadLetters: 'frames.dead' })
    for await (const _ of called) break
    await until(() => hanging.size === 2)
  },

  /** @param {Walrus} walrus */
  async suspect(walrus) {
    const videos = await walrus.queue('videos')
    await until(async () => (await videos.get('hangs'))?.isSuspect === true)
  },
}

process.on('message', async (/** @type {[keyof typeof STEPS, string]} */ [step, argument]) => {
  process.send?.({ result: await STEPS[step](await opening, argument) })
})
process.on('disconnect', () => process.exit(1))
