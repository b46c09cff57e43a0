// The loads that change, clean up and back up topics.

import assert from 'node:assert'
import fs from 'node:fs'
import { Walrus } from 'walrus-log'
import { Promises } from '../promises.js'
import { anyOf, below, oneIn } from '../random.js'
import { appendSome, audit, openTopic, readAll } from '../records.js'
import { verify } from '../verify.js'

/** @import { Load } from './load.js' */

const RETAINED_RECORDS = 150
const KEYS = 40

/** Creates, alters and deletes two topics. @type {Load} */
export async function admin({ walrus, promises, forever }) {
  const names = ['a', 'b']
  const find = async (/** @type {string} */ name) => (await walrus.topics()).find((topic) => topic.name === name)
  /** @param {{ partitions: number, retention?: { ms?: number | undefined } } | undefined} config */
  const settingOf = (config) => (config === undefined ? null : `${config.partitions} ${config.retention?.ms}`)

  /** @param {string} name */
  async function step(name) {
    const config = await find(name)
    if (config !== undefined && oneIn(3)) {
      await promises.change(name, null, () => walrus.deleteTopic(name))
      return promises.mark('hot')
    }
    const next = { partitions: (config?.partitions ?? 1) + below(2), retention: { ms: 1e9 + below(1e9) } }
    await promises.change(name, settingOf(next), async () =>
      config === undefined ? openTopic(walrus, name, next) : (await walrus.topic(name)).alter(next),
    )
    promises.mark('hot')
    if (!oneIn(3)) await appendSome(promises, await walrus.topic(name), name, { partition: next.partitions - 1 })
  }

  return {
    run: () => forever(() => step(anyOf(names))),
    async check() {
      for (const name of names) {
        const config = await find(name)
        promises.requireSetting(name, settingOf(config))
        if (config !== undefined) await audit(promises, await walrus.topic(name))
      }
    },
  }
}

/** A compressed topic that is trimmed by its retention and by hand. @type {Load} */
export async function retention({ walrus, promises, forever }) {
  const topic = await openTopic(walrus, 'retention', { retention: { records: RETAINED_RECORDS }, compression: 'zstd' })
  async function trim() {
    const before = topic.offsets()[0].next - 100
    if (before <= 0) return
    promises.mark('trimming', 0, before)
    await topic.trim({ before })
    promises.mark('trimmed', 0, before)
    promises.mark('hot')
  }
  return {
    run: () => forever(() => (oneIn(80) ? trim() : appendSome(promises, topic, 'r'))),
    async check() {
      const [{ first, next }] = (await audit(promises, topic, { mayBeTrimmed: true })).partitions
      const [least, most] = [
        promises.highest('trimmed', 0),
        Math.max(promises.highest('trimming', 0), next - RETAINED_RECORDS),
      ]
      assert(least <= first && first <= most, `retention begins at ${first}, outside ${least} to ${most}`)
    },
  }
}

/** A compacted and compressed topic, with tombstones. @type {Load} */
export async function compaction({ walrus, promises, forever }) {
  const options = { cleanup: 'compact', deleteGraceMs: 200, compression: 'lz4', segmentEntries: 8 }
  const topic = await openTopic(walrus, 'compaction', options)
  function step() {
    const key = `key${below(1 + below(KEYS))}`
    const value = oneIn(5) ? null : promises.nextValue(key)
    return promises.change(key, value?.id ?? null, () => topic.append(value, { key }))
  }
  return {
    run: () => forever(step),
    async check() {
      const latest = new Map((await readAll(topic)).map(({ key, id }) => [key, id]))
      for (let index = 0; index < KEYS; index++)
        promises.requireSetting(`key${index}`, latest.get(`key${index}`) || null)
    },
  }
}

/** Backs up the load `retention` to a second disk, which loses power too. @type {Load} */
export async function backup({ walrus, promises, job, forever }) {
  const [copy, restored] = [`${job.root}/mount1/copy`, `${job.root}/mount1/restored`]
  async function step() {
    const { id } = promises.nextValue('b')
    promises.mark('backing up', id)
    await walrus.backup(copy)
    promises.mark('backed up', id)
    promises.mark('hot')
  }

  /** The backup must have what was promised before the last finished run began. @param {unknown} id */
  async function checkRestored(id) {
    fs.cpSync(copy, restored, { recursive: true })
    const began = promises.marks.findIndex((mark) => mark[1] === id)
    const log = await Walrus.open(restored)
    await audit(new Promises(promises.marks.slice(0, began)), await log.topic('retention'), { mayBeTrimmed: true })
    await log.close()
    await verify(restored)
  }

  return {
    run: () => forever(step, 50),
    async check() {
      const last = promises.marks.findLast(([kind]) => kind === 'backed up')
      if (last !== undefined) await checkRestored(last[1])
      await walrus.backup(copy)
    },
  }
}
