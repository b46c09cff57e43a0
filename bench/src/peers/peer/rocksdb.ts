import { join } from 'node:path'
import type { Peer } from '../peer.js'
import { condaPrefix, condaVersion, installCondaPackage } from '../set-up/conda.js'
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
    await installCondaPackage(tools, made)
    const [headers, libraries] = ['include', 'lib'].map((name) => join(condaPrefix(made), name))
    const driver = ['-std=c++23', '-O2', `-I${headers}`, 'driver.cc', '-o', 'driver']
    const library = [`-L${libraries}`, `-Wl,-rpath,${libraries}`, '-lrocksdb', '-lpthread']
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
        version: condaVersion(folder),
        settings: ({ durability, depth }) =>
          `${SYNC[durability]}, ${call === 'batch' ? `batches of ${depth}` : 'one in flight'}`,
        driver: { file: join(folder, 'driver'), arguments: [call] },
      }
    },
  }
}
