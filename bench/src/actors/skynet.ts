import { ActorSystem, defineActor } from 'walrus-log'
import type { SkynetArgs, Sum } from './skynet.actor.js'

const TREE = new URL('./skynet.actor.js', import.meta.url)

export const SKYNET_LEAVES = 1_000_000

/** Seconds to build and sum the tree. */
export interface SkynetTimes {
  'one-thread': number
  'shared-threads': number
  /** The time for the same tree built from async functions on one thread, without addresses, mailboxes or supervision. */
  functions: number
}

export async function skynetTimes({ leaves, threads }: { leaves: number; threads: number }): Promise<SkynetTimes> {
  return {
    'one-thread': await treeOfActors(leaves, 1),
    'shared-threads': await treeOfActors(leaves, threads),
    functions: await secondsOf(leaves, () => sumOf(0, leaves)),
  }
}

async function treeOfActors(leaves: number, threads: number): Promise<number> {
  await using system = await ActorSystem.start({ sharedThreadsMax: threads })
  const grow = (size: number): Promise<number> =>
    new Promise((resolve, reject) => {
      const top = defineActor<Sum>(({ stop }) => ({
        done(sum) {
          resolve(sum)
          stop()
        },
      }))
      const args: SkynetArgs = { first: 0, size, to: system.spawn(top), isSpread: threads > 1 }
      system.spawn<typeof import('./skynet.actor.js')>(TREE, { placement: 'shared', args }).catch(reject)
    })
  system.ref()
  // Start the threads and load the code.
  await grow(10)
  const seconds = await secondsOf(leaves, () => grow(leaves))
  system.unref()
  return seconds
}

async function secondsOf(leaves: number, grow: () => Promise<number>): Promise<number> {
  const from = performance.now()
  const sum = await grow()
  const seconds = (performance.now() - from) / 1000
  if (sum !== (leaves * (leaves - 1)) / 2) throw new Error(`the leaves have the wrong sum: ${sum}`)
  return seconds
}

async function sumOf(first: number, size: number): Promise<number> {
  if (size === 1) return first
  const part = size / 10
  const sums = await Promise.all(Array.from({ length: 10 }, (_, branch) => sumOf(first + branch * part, part)))
  return sums.reduce((sum, value) => sum + value, 0)
}
