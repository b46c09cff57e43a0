// What the benchmarks that compare builds have in common.

import { once } from 'node:events'
import { launchNode, launchWalrus } from '../../test/support/launch-node.js'

/**
 * Starts three nodes, which are killed when this process exits. Resolves to their client ports.
 *
 * @param {string} command the path of a build's `walrus` command
 * @param {string} directory
 */
export async function startNodes(command, directory) {
  /** @type {import('../../test/support/launch-node.js').NodePorts[]} */
  const ports = []
  const options = { commandFile: command }
  for (const id of [1, 2, 3]) {
    const { child, ready } = launchNode({ id, dataDir: directory, joinPort: ports[0]?.raftPort }, [], options)
    process.prependListener('exit', () => child.kill('SIGKILL'))
    ports.push(await ready)
  }
  await once(launchWalrus(['cluster', 'wait', '--cluster', `127.0.0.1:${ports[0].clientPort}`], options), 'exit')
  return ports.map(({ clientPort }) => clientPort)
}

/** Operations per millisecond. @param {() => Promise<number>} run resolves to the number of operations performed */
export async function rateOf(run) {
  const startMs = performance.now()
  return (await run()) / (performance.now() - startMs)
}

/**
 * Each client makes sequential calls.
 *
 * @param {number} clients
 * @param {(client: number, calls: number) => Promise<unknown>} call
 */
export const awaited =
  (clients, call, ms = 1000) =>
  async () => {
    const endMs = performance.now() + ms
    let calls = 0
    const run = async (/** @type {number} */ client) => {
      for (; performance.now() < endMs; calls++) await call(client, calls)
    }
    await Promise.all(Array.from({ length: clients }, (_, client) => run(client)))
    return calls
  }
