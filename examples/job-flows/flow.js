import { NonRetryableError } from 'walrus-log'

const CHECK_MS = 1000

/** @param {import('walrus-log').Walrus} walrus @param {typeof import('./steps.js')} steps */
export async function startFlow(walrus, { probe, encode, publish }) {
  // A failed parent needs its done children when it is retried, so they are kept for two weeks.
  /** @returns {Promise<import('walrus-log').JobQueue<any, any>>} */
  const open = (/** @type {string} */ name) => walrus.queue(name, { keepMs: 14 * 86_400_000 })
  const [uploads, videos, parts, releases] = await Promise.all(['uploads', 'videos', 'parts', 'releases'].map(open))
  const options = { parallel: 10, retryMs: [1000, 60_000] }

  // A chain. If this job runs again, the id keeps it from adding a second video.
  const chain = uploads.work(async (upload, { id }) => {
    await videos.add(await probe(upload), { id })
  }, options)

  // Fan-out and fan-in. Between its checks, the parent is postponed, and holds no slot.
  const parent = videos.work(async ({ file, partCount }, { id, saved, save, postpone }) => {
    const ids = Array.from({ length: partCount }, (_, part) => `${id}/${part}`)
    if (saved === undefined) {
      await parts.addAll(ids.map((id, part) => ({ id, input: { file, part } })))
      await save('added')
    }
    const children = await Promise.all(ids.map((id) => parts.get(id)))
    for (const [part, child] of children.entries()) {
      const state = child?.state ?? 'gone'
      if (['failed', 'cancelled', 'gone'].includes(state))
        throw new NonRetryableError(`part ${part}: ${child?.error ?? state}`)
    }
    if (children.some((child) => child?.state !== 'done')) return postpone(CHECK_MS)
    await releases.add({ file, parts: children.map((child) => child?.result) }, { id })
  }, options)

  return [chain, parent, parts.work(encode, options), releases.work(publish, options)]
}
