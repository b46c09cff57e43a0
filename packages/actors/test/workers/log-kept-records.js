import { isMainThread, parentPort, workerData } from 'node:worker_threads'
import { Walrus } from '#actors/index.js'

/**
 * Keeps all records of a topic whose values begin with their offset, and reads their values only after the last batch.
 * @param {import('#actors/index.js').Topic<string>} topic
 */
export async function keepRecords(topic) {
  const kept = []
  const copied = []
  for await (const batch of topic.read()) {
    copied.push(...batch.copy())
    kept.push(...batch)
  }
  const told = { own: 0, others: 0, overwritten: 0 }
  for (const record of kept) {
    try {
      told[Number.parseInt(record.value, 10) === record.offset ? 'own' : 'others']++
    } catch (error) {
      if (/** @type {{ code?: string }} */ (error).code !== 'RECORD_OVERWRITTEN') throw error
      told.overwritten++
    }
  }
  return { told, copied: copied.map(({ value }) => Number.parseInt(value, 10)) }
}

if (!isMainThread && workerData?.handle !== undefined) {
  const walrus = await Walrus.attach(workerData.handle)
  parentPort?.postMessage(await keepRecords(await walrus.topic(workerData.topic)))
  await walrus.close()
}
