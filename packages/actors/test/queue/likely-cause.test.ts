// A job that returns just when a block of unknown cause ends. Other jobs may outlast any wait for them, so that must not repeat for ever.

import { expect, test } from 'vitest'
import { SUSPECT_CRASHES } from '#actors/log/common/queue.js'
import { JobRun, type RunHost } from '#actors/log/queue/job-run.js'
import { CODECS } from '#actors/log/values/codec.js'

const TIMEOUT_MS = 60_000

test.for([
  ['a job becomes a suspect', SUSPECT_CRASHES - 1, ['release', 'suspect']],
  ['a suspect loses an attempt', SUSPECT_CRASHES, ['retry', undefined]],
] as const)('after a block that it has probably caused, %s', async ([, crashes, expected]) => {
  const outcomes: unknown[] = []
  const host = {
    codec: CODECS.msgpack,
    options: { timeoutMs: TIMEOUT_MS, pauseMs: () => 0 },
    handle() {},
    watch: { begin: () => performance.now(), look() {}, end: () => 2 * TIMEOUT_MS, maybeWarn() {} },
    knowsBlocks: true,
    isCausedByShutdown: () => false,
    onOutcome: ((_run, kind, _delayMs, _note, blame) => void outcomes.push([kind, blame])) as RunHost['onOutcome'],
  }
  await new JobRun(host as unknown as RunHost, [0, 0, crashes, ['id', 0, null, null], 0], 1).call()
  expect(outcomes).toEqual([expected])
})
