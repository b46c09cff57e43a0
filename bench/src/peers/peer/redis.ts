import { createConnection } from 'node:net'
import { join } from 'node:path'
import type { Command, ServerPlan } from '../peer.js'
import { condaPrefix, installCondaPackage } from '../set-up/conda.js'
import type { SetUpTools } from '../set-up/tools.js'

/** A server that syncs each write before it replies. */
export async function syncedRedis(tools: SetUpTools, directory: string, port: number): Promise<ServerPlan> {
  const folder = await tools.prepared('redis', (made) => installCondaPackage(tools, made))
  return { command: serverCommand(folder, directory, port), isReady: answersPing }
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

function serverCommand(folder: string, directory: string, port: number): Command {
  const options = {
    bind: '127.0.0.1',
    port: String(port),
    dir: directory,
    save: '',
    appendonly: 'yes',
    appendfsync: 'always',
    // Prevent an AOF rewrite in the middle of a run.
    'auto-aof-rewrite-percentage': '0',
    daemonize: 'no',
  }
  return {
    file: join(condaPrefix(folder), 'bin/redis-server'),
    arguments: Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]),
  }
}
