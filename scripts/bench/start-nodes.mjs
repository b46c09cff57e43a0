// Starts a cluster of three real nodes, for benchmarks and budgets.

import { once } from 'node:events'
import { launchNode, launchWalrus } from '../../test/support/launch-node.js'

/**
 * Resolves to the nodes' addresses, separated by commas.
 *
 * @param {string} commandFile a build's `walrus` command
 * @param {string} dataDir
 * @param {(child: import('node:child_process').ChildProcess) => void} onStart the caller must end each process
 */
export async function startNodes(commandFile, dataDir, onStart) {
  /** @type {import('../../test/support/launch-node.js').NodePorts[]} */
  const ports = []
  for (const id of [1, 2, 3]) {
    const { child, ready } = launchNode({ id, dataDir, joinPort: ports[0]?.raftPort }, [], { commandFile })
    onStart(child)
    ports.push(await ready)
  }
  const addresses = ports.map(({ clientPort }) => `127.0.0.1:${clientPort}`)
  await once(launchWalrus(['cluster', 'wait', '--cluster', addresses[0]], { commandFile, stdio: 'ignore' }), 'exit')
  return addresses.join()
}
