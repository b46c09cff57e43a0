import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Peer } from '../peer.js'
import { debianLibraries, debianRoot, debianVersion, unpackDebianPackages } from '../set-up/debian.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Durability } from '../workload.js'
import { ONE_TOPIC } from './one-topic.js'

const OWN_BENCHMARK_DRIVER = fileURLToPath(new URL('../node-driver/db-bench.js', import.meta.url))

const SYNC: Record<Durability, string> = {
  none: 'WriteOptions::sync = false',
  each: 'WriteOptions::sync = true',
  second: 'sync = false, FlushWAL(true) each second',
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
  {
    name: 'rocksdb-bench',
    title: 'RocksDB, db_bench',
    about:
      "RocksDB's own benchmark (`fillseq` and `readseq`) with default settings, from the Debian package. That build reports that assertions are enabled, which slows it down. All threads write the same keys, and the same number of threads then read them all. It counts the records that it reads, but does not verify their content.",
    async setUp(tools) {
      const folder = await prepare(tools)
      const program = join(debianRoot(folder), 'usr/bin/db_bench')
      return {
        version: debianVersion(folder, 'rocksdb-tools'),
        cannot: {
          tail: 'its readers are not notified of new records',
          loop: 'it does not run in Node',
          kill: 'it generates its own load, and cannot report when it is ready',
          readers: 'it uses the same number of threads for reading and writing',
          topics: ONE_TOPIC,
        },
        unable: ({ durability }) => (durability === 'second' ? 'it syncs either every record or none' : undefined),
        settings: ({ durability }) => `--sync=${durability === 'each' ? 1 : 0}, one in flight`,
        driver: ({ payload }) => ({
          file: process.execPath,
          arguments: [OWN_BENCHMARK_DRIVER, program, String(payload.least), String(payload.most)],
          environment: { LD_LIBRARY_PATH: debianLibraries(folder) },
        }),
      }
    },
  },
]

function prepare(tools: SetUpTools): Promise<string> {
  return tools.prepared('rocksdb', async (made) => {
    await unpackDebianPackages(tools, made)
    const include = join(debianRoot(made), 'usr/include')
    const driver = ['-std=c++20', '-O2', `-I${include}`, 'driver.cc', '-o', 'driver']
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
        cannot: { tail: 'its readers are not notified of new records', loop: 'it does not run in Node' },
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
