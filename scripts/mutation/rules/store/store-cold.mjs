// Mutation rules for stubs and cold reads.

import { foundIn } from '../world-rule.mjs'

const inStubs = foundIn('@store/simulation/stubs', 'stubs: ')
const inReads = foundIn('@store/cold/cold-reads', 'stubs: ')

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const STORE_COLD_RULES = [
  inStubs('exactly matches the stored file', 'a file is replaced only after all of it is committed', [
    'log/retention/offload',
    '«bytes === extentsBytes(settled.extents)»',
    'true',
  ]),
  inStubs('topics and the cursor', 'compacted topics stay local', [
    'log/maintenance/offloading',
    "«cleanup === 'compact'»",
    'false',
  ]),
  inStubs('compressed and committed', 'a segment is compressed before it is offloaded', [
    'log/maintenance/offloading',
    '«base < compressedTo»',
    'true',
  ]),
  inReads('an unresponsive store', 'cold reads use a separate pool', [
    'log/pool/reader-pool',
    '«isCold ? this.#coldPool() : this.#pool»',
    'this.#pool',
  ]),
  inReads('an unresponsive store', "an actor's thread never waits for the store", [
    'log/read/file-sources',
    '«fs.local ?? fs»',
    'fs',
  ]),
]
