import { Walrus } from 'walrus-log'

const bufferBytes = Number(process.env.BUFFER_BYTES ?? 256 * 2 ** 20)
export const walrus = await Walrus.open(`${process.env.DATA_DIR ?? './data'}/log`, { shared: true })
export const visits = await walrus.topic('visits', { codec: 'json', partitions: 8, bufferBytes })
export const rows = await walrus.topic('rows', { codec: 'json', bufferBytes })
