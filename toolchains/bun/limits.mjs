// Operations that Bun cannot support are rejected, and the log stays usable.

import assert from 'node:assert/strict'
import { existsSync, readdirSync, readlinkSync } from 'node:fs'
import { Walrus } from 'walrus-log'

const print = ({ code, offset }) => console.log(String(code ?? offset))

const walrus = await Walrus.open('./small', { laneBytesMax: 2 ** 21 })
const producer = (await walrus.topic('large')).producer()
for (const bytes of [2 ** 22, 1]) await producer.append(new Uint8Array(bytes)).then(print, print)
for await (const batch of (await walrus.topic('large')).read()) assert.equal(batch.count, 1)
await walrus.close()
// Bun does not close the files of a thread that ends, so the log does.
const isSegment = (name) =>
  existsSync(`/proc/self/fd/${name}`) && readlinkSync(`/proc/self/fd/${name}`).endsWith('.log')
assert.deepEqual(readdirSync('/proc/self/fd').filter(isSegment), [])

const store = {
  url: 's3://bucket/log',
  endpoint: 'http://127.0.0.1:1',
  credentials: { accessKeyId: 'a', secretAccessKey: 'b' },
}
await Walrus.open('./stored', { store }).catch(print)
await assert.rejects(Walrus.open('./stored', { store, shared: true }), /Bun cannot read from an object store/)
