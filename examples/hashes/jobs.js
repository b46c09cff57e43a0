import { Walrus } from 'walrus-log'

export const walrus = await Walrus.open(process.env.WALRUS_DATA_DIR ?? './data', { shared: true })

/** @type {import('walrus-log').JobQueue<{ length: number, prefix: string }, string>} */
export const chains = await walrus.queue('chains')
