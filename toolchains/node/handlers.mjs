// Runs a job and a stage from their modules.

import { parseArgs } from 'node:util'
import { Walrus } from 'walrus-log'

const { shared, isolation } = parseArgs({
  options: { shared: { type: 'boolean' }, isolation: { type: 'string' } },
}).values
await using walrus = await Walrus.open('./data', { shared })

const queue = await walrus.queue('dates', { codec: 'msgpack' })
const worker = queue.work(new URL('./date-job.mjs', import.meta.url), { isolation })
const { id } = await queue.add({ at: new Date(7) })
const result = await Promise.race([queue.result(id), worker.closed])

const input = await walrus.topic('input', { codec: 'json' })
const output = await walrus.topic('output', { codec: 'json' })
await input.append(1)
await input.consumer('stage', { follow: false }).transform(new URL('./stage.mjs', import.meta.url), { isolation })
for await (const batch of output.read()) for (const { value } of batch) console.log(`${result}, staged ${value}`)
