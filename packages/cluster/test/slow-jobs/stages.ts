// Where the story of slow jobs runs: on a simulated shared log, or on a simulated cluster.

import type { Walrus } from '@walrus-log/actors'
import { ServedLog } from '@walrus-log/actors/internal/log/raw/served-log.js'
import { sleep } from '@walrus-log/actors/internal/runtime/timers.js'
import { vi } from 'vitest'
import { randomOf } from '../../../core/test/support/random.js'
import { SimulatedProcess, withProcesses } from '../applications/simulated-process.js'
import { OneHost, TIMEOUT_MS } from '../shared/one-host.js'
import { addressOf, CLIENT_PORT, World } from '../world/world.js'

export interface StageProcess {
  /** Runs the action in the process's main thread. */
  enter(action: () => void): void
  kill(): void
  freeze(ms: number): void
  isOwner(): boolean
}

export interface Stage {
  nowMs(): number
  random(): number
  start(run: (walrus: Walrus) => Promise<void>, onError: (error: unknown) => void): StageProcess
  /** Freezes the nodes of a cluster, or the owner of a shared log. */
  freezeCoordinator(ms: number): void
  /** Makes the next owner of a shared log take this long to read the cursors. */
  delayNextCoordinator?(ms: number): void
  pass(ms: number, isOver: () => boolean): Promise<unknown>
}

type Tell = (stage: Stage) => Promise<void>

export async function onSharedLog(seed: number, tell: Tell): Promise<void> {
  const random = randomOf(seed)
  const host = new OneHost(random)
  const warnings = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const { coordinatorParts } = ServedLog.prototype
  try {
    await tell({
      nowMs: host.clock.nowMs,
      random,
      start(run, onError) {
        host.start(run).catch(onError)
        const sharer = host.sharers.at(-1)!
        return {
          enter: sharer.main.post,
          kill: () => host.kill(sharer),
          freeze: (ms) => host.freeze([sharer.main, sharer.forwarder], ms),
          isOwner: () => host.owner === sharer,
        }
      },
      freezeCoordinator: (ms) => host.freeze([host.owner!.main, host.owner!.forwarder], ms),
      delayNextCoordinator(ms) {
        ServedLog.prototype.coordinatorParts = async function () {
          ServedLog.prototype.coordinatorParts = coordinatorParts
          await sleep(ms)
          return this.coordinatorParts()
        }
      },
      pass: (ms, isOver) => host.pass(ms, isOver),
    })
  } finally {
    ServedLog.prototype.coordinatorParts = coordinatorParts
    await host.release()
    await new Promise(setImmediate)
    warnings.mockRestore()
  }
}

export const onCluster = (seed: number, size: number, tell: Tell): Promise<void> =>
  withProcesses(async () => {
    const world = new World(seed)
    const { clock, random } = world
    await world.grow(size)
    const seeds = world.nodes.map(({ host }) => ({ host: addressOf(host), port: CLIENT_PORT }))
    await tell({
      nowMs: clock.nowMs,
      random,
      start(run, onError) {
        const client = new SimulatedProcess({ world, seeds, timeoutMs: TIMEOUT_MS, wakeMs: () => random() / 4 })
        client.run(run).catch(onError)
        return {
          enter: (action) => void client.run(async () => action()),
          kill: () => client.kill(),
          freeze: (ms) => void clock.after(ms, client.stall()),
          isOwner: () => false,
        }
      },
      freezeCoordinator(ms) {
        for (const node of world.nodes) {
          world.pause(node)
          clock.after(ms, () => world.unpause(node))
        }
      },
      pass: (ms, isOver) => world.pass(ms, isOver),
    })
  })
