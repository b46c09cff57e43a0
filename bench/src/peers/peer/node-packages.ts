import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { InstalledPeer, Peer } from '../peer.js'
import type { SetUpTools } from '../set-up/tools.js'
import type { Durability } from '../workload.js'
import { nodeDriver } from './node-driver.js'

/** What a Node application might use instead of Walrus. Each runs one thread per producer. */
export const nodePackages: readonly Peer[] = [
  {
    name: 'write-stream',
    title: 'fs.WriteStream',
    about: 'One plain file per producer, without record boundaries or checksums.',
    async setUp() {
      return {
        version: process.version,
        settings: settingsOf({ none: 'drained', each: 'cork, write, fdatasync' }),
        driver: nodeDriver('write-stream'),
      }
    },
  },
  {
    name: 'better-sqlite3',
    title: 'better-sqlite3',
    about:
      'One database per producer, because writers to the same database block each other. WAL mode, with one transaction for all in-flight records.',
    async setUp(tools) {
      const packages = await installNodePackages(tools)
      const { version } = JSON.parse(readFileSync(join(packages, 'node_modules/better-sqlite3/package.json'), 'utf8'))
      return {
        version,
        packages,
        settings: settingsOf({
          none: 'journal_mode = WAL, synchronous = OFF',
          each: 'journal_mode = WAL, synchronous = FULL',
        }),
        driver: nodeDriver('better-sqlite3'),
      }
    },
  },
]

function settingsOf(settings: Record<Durability, string>): InstalledPeer['settings'] {
  return ({ durability, depth }) => `${settings[durability]}, ${depth === 1 ? 'one' : depth} in flight`
}

/** All packages are installed together, so a failure applies to all of them. */
let installing: Promise<string> | undefined

export function installNodePackages(tools: SetUpTools): Promise<string> {
  installing ??= tools.prepared('npm', async (folder) => {
    await tools.run('npm', ['ci', '--no-audit', '--no-fund'], { cwd: folder })
  })
  return installing
}
