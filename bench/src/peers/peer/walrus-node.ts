import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { InstalledPeer, Peer } from '../peer.js'
import type { Workload } from '../workload.js'
import { nodeDriver } from './node-driver.js'

export const THIS_BUILD = fileURLToPath(new URL('../../../../', import.meta.url))
const DURABILITY = { none: "'os'", each: "'disk'" }

function inFlight({ durability, depth }: Workload): string {
  if (depth === 1) return 'one in flight'
  return durability === 'each' ? `${depth} in flight` : 'as many in flight as a lane of 1 MiB holds'
}

/** The names of the log's two peers. */
export const CURRENT = { default: 'walrus-node', inline: 'walrus-node-inline' }

const ABOUT =
  'Default settings, except for the durability that a workload asks for. Each producer is a worker thread that attaches to the log. It uses `send` and `readySync`, `appendBatch` if records are synced, or `await append` if it waits for each ack.'
const ABOUT_INLINE =
  "With `writers: 'inline'`, the producing thread opens and writes the log itself. It uses `appendSync` if it waits for each ack."
const INLINE_ONLY = 'measured only with a single producer that waits for each ack'

export const versionOf = (root: string): string => JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).version

const installed = (engine: string, ...options: string[]): InstalledPeer => ({
  version: versionOf(THIS_BUILD),
  packages: THIS_BUILD,
  settings: (workload) => [`durability ${DURABILITY[workload.durability]}`, ...options, inFlight(workload)].join(', '),
  driver: nodeDriver(engine),
})

export const walrusNode: readonly Peer[] = [
  { name: CURRENT.default, title: 'Walrus for Node', about: ABOUT, setUp: async () => installed('walrus') },
  {
    name: CURRENT.inline,
    title: 'Walrus for Node, inline writers',
    about: ABOUT_INLINE,
    setUp: async () => ({
      ...installed('walrus-inline', "writers 'inline'"),
      unable: ({ depth }) => (depth === 1 ? undefined : INLINE_ONLY),
    }),
  },
]
