import { Walrus } from 'walrus-log'

export const walrus = await Walrus.open(process.env.WALRUS_DATA_DIR, { shared: true })
export const orders = await walrus.topic('orders', { codec: 'json', partitions: 4 })
export const receipts = await walrus.topic('receipts', { codec: 'json' })
