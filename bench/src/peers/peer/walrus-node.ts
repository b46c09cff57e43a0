import { readFileSync } from 'node:fs'
import { isInline } from '../inline.js'
import type { Peer } from '../peer.js'
import type { Workload } from '../workload.js'
import { nodeDriver } from './node-driver.js'

const PACKAGE = new URL('../../../../packages/actors/package.json', import.meta.url)
const DURABILITY = { none: "'os'", each: "'disk'", second: '{ everyMs: 1000 }' }

function inFlight({ durability, depth }: Workload): string {
  if (depth === 1) return 'one in flight'
  return durability === 'each' ? `${depth} in flight` : 'as many in flight as a lane of 1 MiB holds'
}

export const walrusNode: Peer = {
  name: 'walrus-node',
  title: 'Walrus for Node',
  about:
    'Each producer is a worker thread that attaches to the log. It uses `send` and `readySync`, `appendBatch` if records are synced, or `appendSync` if it waits for each ack. In that last case, and with a single paced producer, the producing thread opens and writes the log itself. With 10,000 topics, the lanes get 1 GiB of address space.',
  async setUp() {
    const { version } = JSON.parse(readFileSync(PACKAGE, 'utf8'))
    return {
      version,
      settings: (workload) =>
        [
          `durability ${DURABILITY[workload.durability]}`,
          ...(isInline(workload, workload.producers) ? ["writers 'inline'"] : []),
          inFlight(workload),
        ].join(', '),
      driver: nodeDriver('walrus'),
    }
  },
}
