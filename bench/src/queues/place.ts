import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { installNodePackages } from '../peers/peer/node-packages.js'
import { syncedRedis } from '../peers/peer/redis.js'
import { THIS_BUILD } from '../peers/peer/walrus-node.js'
import { type Child, freePort, startServer } from '../peers/run/child.js'
import { SetUpTools } from '../peers/set-up/tools.js'
import type { Settings } from '../settings.js'
import type { EngineName } from './engines.js'
import type { JobEngineName } from './job-engines.js'
import { syncedPostgres } from './postgres.js'
import type { QueuePlace } from './queue.js'

/** Installs an engine's packages, creates the directory `name`, and starts the engine's server if it has one. The caller kills the server. */
export async function preparePlace(
  settings: Pick<Settings, 'directory' | 'progress'>,
  engine: EngineName | JobEngineName,
  name: string,
): Promise<{ place: QueuePlace; server?: Child }> {
  const tools = new SetUpTools(settings.progress)
  const place = { directory: join(settings.directory, name), port: await freePort(), packages: '' }
  mkdirSync(place.directory)
  if (engine.startsWith('walrus')) return { place: { ...place, packages: THIS_BUILD } }
  if (engine.startsWith('better-sqlite3')) return { place: { ...place, packages: await installNodePackages(tools) } }
  place.packages = await tools.prepared('queues', async (cwd) => {
    await tools.run('npm', ['ci', '--no-audit', '--no-fund'], { cwd })
  })
  const { directory, port } = place
  const plan = await (engine.startsWith('bullmq')
    ? syncedRedis(tools, directory, port)
    : syncedPostgres(directory, port))
  return { place, server: await startServer(name, plan, directory, port) }
}
