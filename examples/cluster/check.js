// Reads the topic directly from one node's files, without contacting the cluster.
import { Walrus } from 'walrus-log'

/**
 * Resolves to the flight numbers once the node's files contain `count` records.
 *
 * @param {string} dataDir
 * @param {number} node
 * @param {number} count
 */
export async function flightsAt(dataDir, node, count) {
  const log = await Walrus.open(dataDir, { namespace: `node-${node}`, readOnly: true })
  try {
    /** @type {number[]} */
    const numbers = []
    for await (const batch of (await log.topic('flights')).read({ follow: true })) {
      for (const { bytes } of batch) numbers.push(JSON.parse(Buffer.from(bytes ?? '').toString()).number)
      if (numbers.length >= count) break
    }
    return numbers
  } finally {
    await log.close()
  }
}
