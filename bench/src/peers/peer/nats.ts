import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Peer } from '../peer.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Durability } from '../workload.js'
import { ONE_TOPIC } from './one-topic.js'

export const VERSION = '2.15.2'
/** For `none`, the interval is longer than any run. The default is two minutes. */
const SYNC_INTERVAL: Record<Durability, string> = { none: '24h', each: 'always', second: '1s' }
const FILE_STORE_BYTES = 2 ** 40
/** The maximum depth when every record is synced. Without a limit, the timed wait for the last acknowledgements could take minutes. */
const SYNCED_DEPTH_MAX = 1000

export const nats: Peer = {
  name: 'nats',
  title: 'NATS JetStream',
  about:
    'One file stream with one replica, and one connection, per producer. The official Go client publishes asynchronously. JetStream syncs each record separately. Batch publishing is not used, because that client does not support it yet.',
  async setUp(tools) {
    const folder = await prepareNats(tools)
    return {
      version: VERSION,
      cannot: { loop: 'this benchmark uses its Go client', topics: ONE_TOPIC },
      unable: ({ durability, depth }) =>
        durability === 'each' && depth > SYNCED_DEPTH_MAX
          ? 'it syncs each record separately, so more records in flight would only wait longer'
          : undefined,
      settings: ({ durability, depth }) =>
        `sync_interval: ${SYNC_INTERVAL[durability]}, ${depth === 1 ? 'one' : depth} in flight`,
      driver: { file: join(folder, 'bin/walrus-bench-peer-nats'), arguments: [] },
      server: ({ durability }, directory, port) => {
        const configuration = join(directory, 'nats.conf')
        return {
          command: { file: join(folder, 'bin/nats-server'), arguments: ['-c', configuration] },
          async before() {
            const lines = [
              'host: 127.0.0.1',
              `port: ${port}`,
              'jetstream {',
              `  store_dir: "${directory}"`,
              `  max_file_store: ${FILE_STORE_BYTES}`,
              `  sync_interval: ${SYNC_INTERVAL[durability]}`,
              '}',
            ]
            writeFileSync(configuration, `${lines.join('\n')}\n`)
          },
        }
      },
    }
  },
}

export function prepareNats(tools: SetUpTools): Promise<string> {
  return tools.prepared('nats', async (cwd) => {
    const environment = { GOFLAGS: '-mod=readonly' }
    await tools.run('go', ['build', '-o', 'bin/', '.', 'github.com/nats-io/nats-server/v2'], { cwd, environment })
  })
}
