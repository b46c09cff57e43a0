// The rules of stubs and cold reads.

import { foundIn } from '../world-rule.mjs'

const inStubs = foundIn('@store/simulation/stubs', 'stubs: ')
const inReads = foundIn('@store/cold/cold-reads', 'stubs: ')

/** @type {import('../world-rule.mjs').WorldRule[]} */
export const STORE_COLD_RULES = [
  inStubs('only the very file', 'a file is replaced only after a commit has all of it', [
    'log/retention/offload',
    '«bytes === extentsBytes(settled.extents)»',
    'true',
  ]),
  inStubs('stay local', 'compacted topics stay local', [
    'log/maintenance/offloading',
    "«cleanup === 'compact'»",
    'false',
  ]),
  inStubs('waits for its commit', 'a segment is compressed before it leaves the disk', [
    'log/maintenance/offloading',
    '«base < compressedTo»',
    'true',
  ]),
  inStubs('the reserve makes room', 'a full disk gives up its reserve', [
    'log/retention/offload',
    '«removeIfThere(fs, path.join(logDirectory, RESERVE_FILE))»',
    'undefined',
  ]),
  inReads('a silent store', 'cold reads have a pool of their own', [
    'log/pool/reader-pool',
    '«isCold ? this.#coldPool() : this.#pool»',
    'this.#pool',
  ]),
  inReads('a silent store', "an actor's thread never waits for the store", [
    'log/read/file-sources',
    '«fs.local ?? fs»',
    'fs',
  ]),
]
