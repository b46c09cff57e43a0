import type { TopicBufferStats } from './stats.js'

const gauge = (name: string, help: string, field: 'bytes' | 'fill') => ({
  name,
  help,
  of: (stats: TopicBufferStats) => ({ value: stats[field], labels: { topic: stats.topic } }),
})

/** An application and a cluster's group coordinator report the same metrics. */
export const BUFFER_METRICS = [
  gauge('walrus_buffer_bytes', 'Bytes that a topic with bufferBytes has not freed', 'bytes'),
  gauge('walrus_buffer_fill_ratio', "Fraction of its share that a buffer's fullest partition uses", 'fill'),
]
