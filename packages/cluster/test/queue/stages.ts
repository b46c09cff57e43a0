// The four kinds of log on virtual time, with processes that a test can kill and stop.

import { type Walrus, withTestKit } from '@walrus-log/actors'
import { setTimeout } from '@walrus-log/actors/internal/runtime/timers.js'
import { expect } from 'vitest'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedProcess, withProcesses } from '../applications/simulated-process.js'
import { OneHost } from '../shared/one-host.js'
import type { Thread } from '../shared/simulation/thread.js'
import { quietCluster } from '../world/quiet-cluster.js'
import { addressOf, CLIENT_PORT } from '../world/world.js'
// These are imported on first use. Load them now, so that the imports do not wait for the real disk.
import '@walrus-log/actors/internal/log/host/services/host-queues.js'
import '@walrus-log/actors/internal/log/queue/job-queue.js'
import '@walrus-log/actors/internal/log/schedule/scheduler.js'

const WAIT_MS_MAX = 60_000
export const PAUSE_MS = 50

export interface Process {
  /** Calls `use` in the main thread, and lets time pass until it has finished. */
  run<Result>(use: (walrus: Walrus) => Result | Promise<Result>): Promise<Result>
  /** For the code that runs in the process. */
  pause(): Promise<void>
  sleep(ms: number): Promise<void>
  kill(): Promise<void> | void
}

export interface Stage<Started = Process> {
  start(): Promise<Started>
  pass(ms: number): Promise<unknown>
  /** With `timeoutMs`, a plain log would start a real thread. */
  readonly hasTimeouts: boolean
  /** Takes all free space, until the returned function is called. The test kit has no disk. */
  fillDisk?(): () => void
}

export interface Stoppable extends Process {
  /** Stops the whole process, or only its event loop, until the returned function is called. */
  stop(what: 'process' | 'event loop'): () => void
}

/** A log with several processes. */
export interface SharedStage extends Stage<Stoppable> {
  /** The process that runs the queue's service. In a shared log, that is the first one. */
  serviceOf(queue: string): Promise<{ kill(): void; stop(): () => void }>
}

export type Play<Kind> = (check: (stage: Kind) => Promise<void>) => Promise<void>

const sleep = (ms: number): Promise<void> => new Promise((resolve) => void setTimeout(resolve, ms))
const pause = (): Promise<void> => sleep(PAUSE_MS)

function fill(disks: { bytesFree: number }[]): () => void {
  for (const disk of disks) disk.bytesFree = 0
  return () => {
    for (const disk of disks) disk.bytesFree = Number.POSITIVE_INFINITY
  }
}

export const inKit: Play<Stage> = (check) =>
  withTestKit((kit) =>
    check({
      start: async () => ({
        run: async (use) => kit.until(Promise.resolve(use(kit.walrus)), WAIT_MS_MAX),
        pause: () => kit.sleep(PAUSE_MS),
        sleep: kit.sleep,
        kill: kit.crash,
      }),
      hasTimeouts: true,
      pass: kit.advance,
    }),
  )

async function onOneHost(check: (host: OneHost) => Promise<void>): Promise<void> {
  const host = new OneHost(randomOf(1))
  await check(host).finally(() => host.release())
}

async function finished<Result>(host: OneHost, work: Promise<Result>): Promise<Result> {
  let isOver = false
  void Promise.allSettled([work]).then(() => {
    isOver = true
  })
  expect(await host.pass(WAIT_MS_MAX, () => isOver), 'the call has ended').toBe(true)
  return work
}

const runner =
  (host: OneHost, thread: Thread, walrus: Walrus): Process['run'] =>
  (use) =>
    finished(
      host,
      new Promise<void>(thread.post).then(() => use(walrus)),
    )

export const onPlainLog: Play<Stage> = (check) =>
  onOneHost((host) =>
    check({
      async start() {
        const { thread, opened } = host.openElsewhere('plain', {})
        return { run: runner(host, thread, await finished(host, opened)), pause, sleep, kill: thread.end }
      },
      hasTimeouts: false,
      fillDisk: () => fill([...host.elsewhere.values()]),
      pass: (ms) => host.pass(ms),
    }),
  )

export const onSharedLog: Play<SharedStage> = (check) =>
  onOneHost((host) =>
    check({
      start: () =>
        finished(
          host,
          new Promise<Stoppable>((resolve) =>
            host.start(async (walrus, sharer) =>
              resolve({
                run: runner(host, sharer.main, walrus),
                pause,
                sleep,
                kill: () => host.kill(sharer),
                stop: (what) => host.suspend(what === 'process' ? [sharer.main, sharer.forwarder] : [sharer.main]),
              }),
            ),
          ),
        ),
      pass: (ms) => host.pass(ms),
      hasTimeouts: true,
      fillDisk: () => fill([host.disk]),
      async serviceOf() {
        const owner = host.owner!
        return { kill: () => host.kill(owner), stop: () => host.suspend([owner.main, owner.forwarder]) }
      },
    }),
  )

export const onCluster: Play<SharedStage> = (check) =>
  withProcesses(async () => {
    const { world, holderOf } = await quietCluster(3)
    const seeds = world.nodes.map(({ host }) => ({ host: addressOf(host), port: CLIENT_PORT }))
    await check({
      async start() {
        const process = new SimulatedProcess({ world, seeds, timeoutMs: 30_000, wakeMs: () => 0.1 })
        return {
          run: (use) =>
            world.settled(
              'the call',
              process.run(async (walrus) => use(walrus)),
            ),
          pause,
          sleep,
          kill: () => process.kill(),
          stop: (what) => process.stall(what === 'event loop'),
        }
      },
      pass: (ms) => world.pass(ms),
      hasTimeouts: true,
      fillDisk: () => fill(world.nodes.map(({ disk }) => disk)),
      async serviceOf(queue) {
        const leader = await holderOf(queue)
        return {
          kill: () => world.kill(leader, false),
          stop() {
            world.pause(leader)
            return () => world.unpause(leader)
          },
        }
      },
    })
  })
