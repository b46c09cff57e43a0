// Uses a log while all threads of libuv's pool wait for a writer of a named pipe.

import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import path from 'node:path'
import { Walrus } from '#actors/index.js'

const { directory } = JSON.parse(process.argv[2])
const walrus = await Walrus.open(path.join(directory, 'log'))
const pipe = path.join(directory, 'pipe')
execFileSync('mkfifo', [pipe])
for (let thread = 0; thread < Number(process.env['UV_THREADPOOL_SIZE'] ?? 4); thread++) fs.open(pipe, 'r', () => {})

const topic = await walrus.topic('orders', { codec: 'json', partitions: 2 })
await walrus.transaction((tx) => tx.append(topic, 1))
const values = []
for await (const { value } of topic.consumer('billing', { follow: false })) values.push(value)

fs.openSync(pipe, 'w')
await walrus.close()
process.send?.(values, () => process.disconnect?.())
