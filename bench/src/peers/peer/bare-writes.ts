import type { Peer } from '../peer.js'
import { nodeDriver } from './node-driver.js'

export const BARE_WRITES = 'bare-writes'
const CANNOT = 'it stores no records, and only shows what the disk and the operating system can sustain'
const NO_BOUND =
  'it grows its file, so it is not an upper bound here: syncing each record is faster if the blocks are preallocated'

/** Not a real peer, but an approximate upper bound for any log: see `mostOf` in `page/goals.ts`. */
export const bareWrites: Peer = {
  name: BARE_WRITES,
  title: 'Bare writes',
  about:
    'A baseline for what the disk and the operating system can sustain. Each producer repeatedly writes the same prepared bytes to its own plain file.',
  async setUp() {
    return {
      version: process.version,
      cannot: { tail: CANNOT, loop: CANNOT, kill: CANNOT, readers: CANNOT, topics: CANNOT },
      unable: ({ depth }) => (depth === 1 ? NO_BOUND : undefined),
      settings: ({ durability }) =>
        `writes of up to 1 MiB${{ none: '', each: ', fdatasync', second: ', fdatasync each second' }[durability]}`,
      driver: nodeDriver(BARE_WRITES),
    }
  },
}
