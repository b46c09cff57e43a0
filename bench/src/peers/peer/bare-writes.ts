import type { Peer } from '../peer.js'
import { nodeDriver } from './node-driver.js'

export const BARE_WRITES = 'bare-writes'
const CANNOT = 'it keeps no records, and is there to show what the disk and the system take'
const NO_BOUND = 'it appends, and who syncs each record is faster where the blocks of the file are there before'

/** Not a real peer, but an approximate upper bound for any log: see `mostOf` in `page/goals.ts`. */
export const bareWrites: Peer = {
  name: BARE_WRITES,
  title: 'Bare writes',
  about:
    'No log, but what the disk and the system take: the same bytes, made once, are written to a plain file a producer again and again.',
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
