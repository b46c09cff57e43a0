// Writes the queues that released/stored-queues.ts describes.

import { CENTURY_MS, FAR_AT, range, until } from './common.js'

/** @typedef {import('walrus-log').Walrus} Walrus */

export const KEPT = { keepMs: CENTURY_MS, keepFailedMs: CENTURY_MS }

/** @param {Walrus} walrus */
async function writeReports(walrus) {
  const reports = await walrus.queue('reports', { concurrencyPerTenant: 1, ...KEPT })
  const worker = reports.work((input) => {
    if (input === 'bad') throw new Error('no template')
    return { pages: 3 }
  })
  await reports.add('good', { id: 'done' })
  await reports.add('bad', { id: 'retrying', retryMs: [CENTURY_MS] })
  await reports.add('bad', { id: 'failed' })
  await Promise.allSettled([reports.result('done'), reports.result('failed')])
  await worker.close()
  await reports.pause()
  await reports.add('far', { id: 'delayed', at: FAR_AT })
  await reports.add('unwanted', { id: 'cancelled' })
  await reports.cancel('cancelled')
  await reports.add('low', { id: 'low', tenant: 'acme' })
  await reports.add('high', { id: 'high', tenant: 'acme', priority: 2 })
  const headers = { 'walrus-queue': { tenant: 'acme', priority: 1 } }
  await walrus.transaction((tx) => tx.append(reports.topic, 'middle', { key: 'middle', headers }))
}

/** @param {Walrus} walrus @param {boolean} isRunning */
async function writePings(walrus, isRunning) {
  const pings = await walrus.queue('pings', { keepMs: 0 })
  await pings.add('old', { id: 'old', at: FAR_AT })
  pings.work((input) => (input === 'hangs' ? new Promise(() => {}) : undefined), { parallel: 100 })
  for (const thousands of range(30))
    await pings.addAll(range(1000).map((input) => ({ input, id: `${1000 * thousands + input}` })))
  await until(async () => {
    const { waiting, running } = await pings.counts()
    return waiting + running === 0
  })
  if (!isRunning) return
  await pings.add('hangs', { id: 'hangs' })
  await until(async () => (await pings.counts()).running === 1)
}

/** @param {Walrus} walrus */
async function writeImports(walrus) {
  const imports = await walrus.queue('imports', { keepFailedMax: 10, ...KEPT })
  let isReported = false
  const worker = imports.work(
    async (_input, { save }) => {
      await save({ page: 7 })
      throw new Error('no page 8')
    },
    { onFailed: () => (isReported = true) },
  )
  await imports.add('long', { id: 'saved' })
  await until(() => isReported)
  await worker.close()
  await imports.add('first', { id: 'replaced', at: FAR_AT })
  await imports.add('second', { id: 'replaced', at: FAR_AT + 1, replace: true })
  await imports.add('unwanted', { id: 'removed' })
  await imports.remove('removed')
  await imports.add('yearly', { id: 'rare', cron: '0 0 1 1 *', overlap: 'skip' })
}

/** @param {Walrus} walrus */
async function writeFeeds(walrus) {
  const feeds = await walrus.queue('feeds')
  await feeds.addAll(['replaced', 'other'].map((id) => ({ id, input: id })))
  await feeds.add('replacement', { id: 'replaced', replace: true })
}

/**
 * @param {Walrus} walrus
 * @param {import('../released/stored-queues.js').StoredQueues} stored which of the optional parts to write
 */
export async function writeQueues(walrus, stored) {
  await writeReports(walrus)
  await writePings(walrus, stored.isRunning)
  if (stored.hasRevisions) await writeImports(walrus)
  if (stored.hasCountsAndPlaces) await writeFeeds(walrus)
  return stored
}
