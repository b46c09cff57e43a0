// Uses a plain log, and fails if anything fails.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import fs from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { Walrus } from 'walrus-log'
import { countTrimmed, maintain } from './maintenance.mjs'

const dir = process.argv[2]
/** @type {import('walrus-log').OpenOptions} */
const options = { writerThreadsMax: 1, onEvent: (event) => assert.ok(!('error' in event), event.type) }
const log = await Walrus.open(dir, options)
const stats = `${log.directory}/stats.json`
const statsReader = fs.openSync(stats, 'a')
await maintain(log)

while (!fs.existsSync(`${stats}.tmp`)) await setTimeout(20)
fs.closeSync(statsReader)
while (fs.statSync(stats).size === 0) await setTimeout(20)

await (await log.topic('elsewhere', { codec: 'utf8' })).append('x')
const follower = new Worker(new URL('./follower.mjs', import.meta.url), { workerData: log.handle() })
await once(follower, 'message')
await log.deleteTopic('elsewhere')
await follower.terminate()

await assert.rejects(Walrus.open(dir), { code: 'LOCKED', pid: process.pid })
await log.close()

const reopened = await Walrus.open(dir, options)
assert.equal(await countTrimmed(reopened), 50)
await reopened.close()
