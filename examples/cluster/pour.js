// A client that appends its flights in order, and retries on another node after a failure.
import { setTimeout as sleep } from 'node:timers/promises'
import { Client } from './client.js'

/** Maximum number of requests in flight. */
const WINDOW = 200

/**
 * @param {import('./nodes.js').Nodes} nodes
 * @param {number} turn the client's number, so that each client starts at a different node
 * @param {string[]} entries
 * @param {(node: number) => void} onAcknowledged
 */
export async function pour(nodes, turn, entries, onAcknowledged) {
  let acknowledged = 0
  while (acknowledged < entries.length) {
    const ids = [...nodes.running.keys()]
    const id = ids[turn++ % ids.length]
    const client = await Client.connect(nodes.running.get(id)?.clientPort ?? 0).catch(() => undefined)
    let isAnswered = client !== undefined
    while (isAnswered && acknowledged < entries.length) {
      const window = entries.slice(acknowledged, acknowledged + WINDOW)
      for (const answer of window.map((entry) => client?.ask(`PUT flights ${entry}`))) {
        isAnswered &&= (await answer) === 'OK'
        if (!isAnswered) break
        acknowledged++
        onAcknowledged(id)
      }
    }
    // Unacknowledged entries may or may not be stored. They are resent, so they can appear twice.
    client?.close()
    await sleep(20)
  }
}
