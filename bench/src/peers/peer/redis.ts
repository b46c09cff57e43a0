import { createConnection } from 'node:net'
import { join } from 'node:path'
import type { Command, Peer, ServerPlan } from '../peer.js'
import { debianLibraries, debianRoot, debianVersion, unpackDebianPackages } from '../set-up/debian.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Durability } from '../workload.js'
import { nodeDriver } from './node-driver.js'
import { installNodePackages } from './node-packages.js'

const APPEND_FSYNC: Record<Durability, string> = { none: 'no', each: 'always', second: 'everysec' }

export const redis: Peer = {
  name: 'redis',
  title: 'Redis Streams',
  about:
    'One stream and one connection per producer. XADD commands are encoded in advance and pipelined, so the client costs almost nothing. Redis also keeps all data in memory. With `everysec`, it keeps replying for up to two seconds while a sync blocks its writes.',
  async setUp(tools) {
    const folder = await installRedis(tools)
    return {
      version: debianVersion(folder, 'redis-server'),
      cannot: { steady: 'its file grows until it is completely rewritten from memory' },
      packages: await installNodePackages(tools),
      settings: ({ durability, depth }) =>
        `appendonly yes, appendfsync ${APPEND_FSYNC[durability]}, ${depth === 1 ? 'one' : depth} in flight`,
      driver: nodeDriver('redis'),
      server: ({ durability }, directory, port) => ({
        command: serverCommand(folder, directory, port, APPEND_FSYNC[durability]),
        isReady: answersPing,
      }),
    }
  },
}

const installRedis = (tools: SetUpTools): Promise<string> =>
  tools.prepared('redis', (made) => unpackDebianPackages(tools, made))

/** A server that syncs each write before it replies. */
export async function syncedRedis(tools: SetUpTools, directory: string, port: number): Promise<ServerPlan> {
  return { command: serverCommand(await installRedis(tools), directory, port, APPEND_FSYNC.each), isReady: answersPing }
}

/** While Redis loads its data, it accepts connections but refuses commands. */
function answersPing(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createConnection(port, '127.0.0.1', () => socket.write('PING\r\n'))
    const answer = (isReady: boolean): void => {
      socket.destroy()
      resolve(isReady)
    }
    socket.on('data', (reply) => answer(reply.toString().startsWith('+PONG')))
    socket.on('error', () => answer(false))
    socket.on('close', () => resolve(false))
  })
}

function serverCommand(folder: string, directory: string, port: number, appendFsync: string): Command {
  const options = {
    bind: '127.0.0.1',
    port: String(port),
    dir: directory,
    save: '',
    appendonly: 'yes',
    appendfsync: appendFsync,
    // Prevent an AOF rewrite in the middle of a run.
    'auto-aof-rewrite-percentage': '0',
    daemonize: 'no',
  }
  return {
    file: join(debianRoot(folder), 'usr/bin/redis-server'),
    arguments: Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]),
    environment: { LD_LIBRARY_PATH: debianLibraries(folder) },
  }
}
