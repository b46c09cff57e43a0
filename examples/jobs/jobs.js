import { Walrus } from 'walrus-log'

export const walrus = await Walrus.open(process.env.WALRUS_DATA_DIR ?? './data', { shared: true })

/** @type {import('walrus-log').JobQueue<{ pages: number }, string>} */
export const reports = await walrus.queue('reports', { concurrencyPerTenant: 2 })
