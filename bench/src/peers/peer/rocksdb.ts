import { join } from 'node:path'
import type { Peer } from '../peer.js'
import { debianLibraries, debianRoot, debianVersion, unpackDebianPackages } from '../set-up/debian.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Durability } from '../workload.js'

const SYNC: Record<Durability, string> = {
  none: 'WriteOptions::sync = false',
  each: 'WriteOptions::sync = true',
}

export const rocksdb: readonly Peer[] = [
  rocksdbPeer(
    'put',
    'rocksdb',
    'RocksDB, Put',
    'One database with default options, one `Put` per record and one thread per producer, as in the original Walrus benchmark.',
  ),
  rocksdbPeer(
    'batch',
    'rocksdb-log',
    'RocksDB, WriteBatch',
    'One database, configured to be as much like a log as possible: one `WriteBatch` for all in-flight records, one sync shared by the batches of all producers, vector memtables of 256 MiB, no compression, no compaction. The memtables are flushed before the records are read back.',
  ),
]

function prepare(tools: SetUpTools): Promise<string> {
  return tools.prepared('rocksdb', async (made) => {
    await unpackDebianPackages(tools, made)
    const include = join(debianRoot(made), 'usr/include')
    const driver = ['-std=c++23', '-O2', `-I${include}`, 'driver.cc', '-o', 'driver']
    const library = [`-L${debianLibraries(made)}`, '-Wl,--allow-shlib-undefined', '-l:librocksdb.so.7.8', '-lpthread']
    await tools.run('g++', [...driver, ...library], { cwd: made })
  })
}

function rocksdbPeer(call: 'put' | 'batch', name: string, title: string, about: string): Peer {
  return {
    name,
    title,
    about,
    async setUp(tools) {
      const folder = await prepare(tools)
      return {
        version: debianVersion(folder, 'librocksdb7.8'),
        settings: ({ durability, depth }) =>
          `${SYNC[durability]}, ${call === 'batch' ? `batches of ${depth}` : 'one in flight'}`,
        driver: {
          file: join(folder, 'driver'),
          arguments: [call],
          environment: { LD_LIBRARY_PATH: debianLibraries(folder) },
        },
      }
    },
  }
}
