// The loads of the features that keep their state in the log.

import assert from 'node:assert'
import { setTimeout as sleep } from 'node:timers/promises'
import { below, oneIn } from '../random.js'
import { appendSome, audit, markShown, openTopic, readAll, times } from '../records.js'

/** @import { Load } from './load.js' */

const NEVER_MS = 1e9
const ENTITIES = 20

/** One group handles jobs and has dead letters. Another commits by hand. @type {Load} */
export async function groups({ walrus, promises, job, forever }) {
  const topic = await openTopic(walrus, 'jobs', { partitions: 2 })
  const dead = await openTopic(walrus, 'jobs.dead')
  const work = (/** @type {boolean} */ follow) =>
    topic.consumer('each', { follow }).each(
      ({ value: { id } }) => {
        if (id.endsWith('7')) throw new Error('this job always fails')
        promises.mark('handled', 0, id)
      },
      { deadLetters: 'jobs.dead', retryMs: [1] },
    )

  function commitByHand() {
    const consumer = topic.consumer('manual', { checkpoint: 'manual' })
    return forever(async () => {
      const records = await consumer.read({ limit: 3, wait: true })
      for (const { partition, offset } of records) promises.mark('read', partition, offset + 1)
      await consumer.commit()
      // With several processes, the partition may have moved to another before the commit.
      if (job.scenario.processes !== undefined) return
      for (const { partition, offset } of records) promises.mark('committed', partition, offset + 1)
    })
  }

  return {
    run: () => Promise.all([forever(() => appendSome(promises, topic, 'j'), 10), work(true), commitByHand()]),
    async check() {
      const { ids, groups } = await audit(promises, topic)
      const cursors = groups.find(({ group }) => group === 'manual')?.partitions ?? []
      for (const partition of [0, 1]) {
        const cursor = cursors.find((each) => each.partition === partition)?.cursor ?? 0
        const [least, most] = [promises.highest('committed', partition), promises.highest('read', partition)]
        assert(least <= cursor && cursor <= most, `the cursor is ${cursor}, with ${least} committed and ${most} read`)
      }
      await work(false)
      const done = new Set([...promises.marked('handled', 0).flat(), ...(await readAll(dead)).map(({ id }) => id)])
      for (const id of ids) assert(done.delete(id), `job ${id} was not handled, and is not a dead letter`)
      assert(done.size === 0, `the jobs ${[...done]} were delivered, but are gone`)
    },
  }
}

/** Transactions append to `left` and `right`, and a stage copies `left` to `output`. @type {Load} */
export async function transactions({ walrus, promises, forever }) {
  const names = ['left', 'right', 'output']
  const [left, right, output] = await Promise.all(names.map((name) => openTopic(walrus, name, { partitions: 2 })))
  const transform = (/** @type {boolean} */ follow) =>
    left.consumer('stage', { follow }).transform(({ value }, transaction) => transaction.append(output, value))

  /** @param {string} writer */
  async function step(writer) {
    const value = promises.nextValue(writer)
    await walrus.transaction((transaction) => {
      for (const topic of [left, right]) transaction.append(topic, value, { partition: below(2) })
    })
    promises.mark('transaction', 0, value.id)
  }

  return {
    run: () =>
      Promise.all([
        times(2, (writer) => forever(() => step(`t${writer}`), 10)),
        transform(true),
        ...[right, output].map((topic) => markShown(promises, topic, { follow: true })),
      ]),
    async check() {
      // A new transaction waits for those that the cut has interrupted.
      await step('t')
      await transform(false)
      const found = []
      for (const topic of [left, right, output])
        found.push((await audit(promises, topic, { isOrdered: topic !== output })).ids)
      const all = [...promises.marked('transaction', 0).flat(), ...found.flatMap((ids) => [...ids])]
      for (const [index, ids] of found.entries())
        for (const id of all) assert(ids.has(String(id)), `${names[index]} lacks its part of transaction ${id}`)
    },
  }
}

/** Schedules records, most of them for the next moments, and cancels some. @type {Load} */
export async function schedules({ walrus, promises, forever }) {
  const topic = await openTopic(walrus, 'due')
  async function step() {
    const value = promises.nextValue('d')
    const { id } = value
    await promises.change(id, 'kept', () => topic.schedule(value, { id, afterMs: oneIn(8) ? NEVER_MS : below(200) }))
    if (!oneIn(4)) return
    promises.mark('trying', id, null)
    promises.mark('set', id, (await topic.cancelScheduled(id)) ? null : 'kept')
  }

  async function pendingForGood() {
    for (; ; await sleep(50)) {
      const { records } = await topic.scheduled({ limit: 1000 })
      if (records.every(({ dueAt }) => dueAt > Date.now() + NEVER_MS / 2)) return records
    }
  }

  return {
    run: () => Promise.all([forever(step), markShown(promises, topic, { follow: true })]),
    async check() {
      const pending = await pendingForGood()
      const { ids } = await audit(promises, topic, { isOrdered: false })
      for (const { id } of pending) {
        assert(!ids.has(id), `${id} is both appended and pending`)
        ids.add(id)
      }
      for (const [kind, id, to] of promises.marks)
        if (kind === 'trying' && to === 'kept') promises.requireSetting(String(id), ids.has(String(id)) ? 'kept' : null)
    },
  }
}

/** Entities with frequent snapshots and trims. @type {Load} */
export async function entities({ walrus, promises, job, forever }) {
  const options = {
    topic: 'lists',
    partitions: 2,
    threads: 1,
    segmentBytes: 4096,
    keepBytes: 8192,
    replayMax: 20,
    idleMs: 100,
  }
  /** @type {import('walrus-log').Entities<import('./list.actor.js').List>} */
  const lists = await walrus.entities(new URL('list.actor.js', import.meta.url), options)
  async function step() {
    const [key, { id }] = [`e${below(1 + below(ENTITIES))}`, promises.nextValue('e')]
    try {
      promises.mark('answer', key, await lists.get(key).ask.add(id), id)
    } catch (error) {
      // An ask may fail while the entity's process is replaced.
      if (job.scenario.kills === undefined) throw error
    }
  }

  /** @param {string} key */
  async function checkEntity(key) {
    const ids = await lists.get(key).ask.list()
    assert(new Set(ids).size === ids.length, `entity ${key} has applied a message twice`)
    for (const [index, id] of promises.marked('answer', key))
      assert(
        ids[Number(index)] === id,
        `entity ${key} has ${ids[Number(index)]} at ${index}, but had answered for ${id}`,
      )
  }

  return {
    run: () => times(3, () => forever(step)),
    check: () => times(ENTITIES, (index) => checkEntity(`e${index}`)),
  }
}
