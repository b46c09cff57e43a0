import { fork } from 'node:child_process'
import { once } from 'node:events'
import { describe, expect, onTestFinished, test } from 'vitest'
import { IS_MEASURING, measured } from '../../../core/test/support/measured.js'

/** `WALRUS_TEST_SPAWNS=10000 npx vitest run <file>` sets the number of actors to spawn and stop. */
const SPAWNS = Number(process.env['WALRUS_TEST_SPAWNS'] ?? 2_000)

/** The CPU time allowed during 3,000 ms of idling. It covers Node's own work, and a few checks for blocked threads. */
const CPU_MS_MAX = 60

/** Runs one scenario of `system-process.js` until the process exits by itself. */
async function run<Report>(part: string, count = 0): Promise<{ report: Report; code: number | null }> {
  const argument = JSON.stringify({ part, count, cpuMsMax: CPU_MS_MAX })
  const child = fork(new URL('../workers/system-process.js', import.meta.url), [argument], {
    execArgv: ['--expose-gc'],
    stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  let report: Report | undefined
  child.on('message', (message) => {
    report = message as Report
  })
  const [code] = (await once(child, 'close')) as [number | null]
  return { report: report as Report, code }
}

describe('a process with actors', () => {
  test('exits when nothing is pending', async () => {
    expect(await run('idle')).toEqual({ report: { total: 1 }, code: 0 })
  })

  test('stays alive until an ask is answered', async () => {
    expect(await run('asks')).toEqual({ report: { answer: 1 }, code: 0 })
  })

  test('stays alive while a sender waits for mailbox space in the same thread', async () => {
    expect(await run('waits')).toEqual({ report: { waits: 1 }, code: 0 })
  })

  test('stays alive while ref() is in effect', async () => {
    expect(await run('held')).toEqual({ report: { released: true }, code: 0 })
  })

  test('retains nothing from a closed system except the listener that refuses threads that attach too late', async () => {
    expect(await run('closed')).toEqual({ report: { resources: [], listeners: 1 }, code: 0 })
  })

  // This timing test is optional, because idle.test.ts already checks that idle actors take no turns.
  if (IS_MEASURING)
    test('uses almost no CPU time for 1,000 idle actors', async () => {
      const { report } = await run<{ actors: number; cpuMs: number }>('quiet', 1_000)
      expect(report.actors).toBe(1_001)
      measured('processor ms in 3 idle seconds', report.cpuMs, CPU_MS_MAX)
    })

  test('leaks no memory, descriptors or threads after thousands of spawns and stops', async () => {
    type Held = Record<'heap' | 'rss' | 'descriptors' | 'threads', number>
    const { report, code } = await run<{ before: Held; after: Held; heapBefore: number; heapAfter: number }>(
      'leaks',
      SPAWNS,
    )
    expect(code).toBe(0)
    const { before, after, heapBefore, heapAfter } = report
    expect(after.descriptors).toBeLessThanOrEqual(before.descriptors)
    expect(after.threads).toBeLessThanOrEqual(before.threads)
    // A leaked actor would cost several hundred bytes.
    measured('heap bytes left by each spawn', (after.heap - before.heap) / SPAWNS, 200)
    measured('heap bytes left in its thread', (heapAfter - heapBefore) / SPAWNS, 200)
  })
})
