// Replaces the example's log with Redis streams. An entry is a record, and a stream is a partition.
import { Redis } from 'ioredis'

/** About as many visits as the example's buffers hold. */
export const ENTRIES_MAX = 1_500_000
export const STREAMS = Array.from({ length: 8 }, (_, partition) => `visits:${partition}`)

export const connect = () => new Redis(Number(process.env.REDIS_PORT), '127.0.0.1', { enableAutoPipelining: true })
export const redis = connect()

// One command for each request, which is stored completely or not at all.
redis.defineCommand('appendBatch', {
  numberOfKeys: 1,
  lua: `
    if redis.call('XLEN', KEYS[1]) >= ${ENTRIES_MAX / STREAMS.length} then return 0 end
    for _, value in ipairs(ARGV) do redis.call('XADD', KEYS[1], '*', 'v', value) end
    return 1`,
})

let requests = 0

export const visits = {
  async appendBatch(values) {
    const texts = values.map((value) => JSON.stringify(value))
    const isStored = await redis.appendBatch(STREAMS[requests++ % STREAMS.length], texts)
    if (!isStored) throw Object.assign(new Error('the stream is full'), { code: 'TOPIC_FULL' })
  },
}
