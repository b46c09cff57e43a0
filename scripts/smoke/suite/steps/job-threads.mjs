// A job runs on a thread, and its retry gets the state that it has saved.

import assert from 'node:assert/strict'
import { pathToFileURL } from 'node:url'
import { Walrus } from 'walrus-log'
import { programFile } from '../harness.mjs'

const log = await Walrus.open('./data')
const sums = await log.queue('sums')
const worker = sums.work(pathToFileURL(programFile('sum')), { retryMs: [0] })
const { id } = await sums.add(21)
assert.equal(await Promise.race([sums.result(id), worker.closed]), 42)
await log.close()
