import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { InstalledPeer, Peer } from '../peer.js'
import { SetUpError, type SetUpTools } from '../set-up/tools.js'
import type { Durability } from '../workload.js'
import { nodeDriver } from './node-driver.js'

const CANNOT = {
  tail: 'its readers are not told of new records',
  topics: 'not measured: its driver here has a file or a database for each topic',
}

/** The npm packages that a Node application might use instead of Walrus. Each runs one thread per producer. */
export const nodePackages: readonly Peer[] = [
  nodePackage({
    name: 'sonic-boom',
    about:
      'A plain file a producer, without boundaries or checksums; bytes gathered to 64 KiB, or to all in flight where each is synced.',
    settings: { none: 'fsync: false', each: 'fsync: true', second: 'fsync: false, fdatasync each second' },
  }),
  {
    name: 'write-stream',
    title: 'fs.WriteStream',
    about: 'A plain file a producer, without boundaries or checksums.',
    async setUp() {
      return {
        version: process.version,
        cannot: CANNOT,
        settings: settingsOf({
          none: 'drained',
          each: 'cork, write, fdatasync',
          second: 'drained, fdatasync each second',
        }),
        driver: nodeDriver('write-stream'),
      }
    },
  },
  nodePackage({
    name: 'better-sqlite3',
    about:
      'A database a producer, since writers of one wait for each other; write-ahead log, a transaction for all in flight.',
    settings: {
      none: 'journal_mode = WAL, synchronous = OFF',
      each: 'journal_mode = WAL, synchronous = FULL',
      second: 'journal_mode = WAL, synchronous = OFF, fdatasync each second',
    },
  }),
  nodePackage({
    name: 'lmdb',
    about: 'An environment a producer, since writers of one wait for each other; put, and one wait for all in flight.',
    settings: { none: 'noSync', each: 'flushed', second: 'noSync, fdatasync each second' },
  }),
  nodePackage({
    name: 'classic-level',
    about: 'A database a producer; one batch for all in flight; no compression, write buffer of 64 MiB.',
    settings: { none: 'sync: false', each: 'sync: true', second: 'sync: true once a second' },
  }),
  nodePackage({
    name: 'hypercore',
    about: 'A core a producer; one append for all in flight. It also hashes and signs what it holds.',
    settings: { none: 'its own', each: 'its own', second: 'its own' },
    cannot: {
      ...CANNOT,
      tail: 'a core is read in the thread that writes it; elsewhere it is followed over a network',
      readers: 'not measured: one thread at a time may open a core',
    },
    unable: (durability) => (durability === 'none' ? undefined : 'it has no way to sync what is appended'),
  }),
]

interface NodePackage {
  name: string
  about: string
  settings: Record<Durability, string>
  unable?(durability: Durability): string | undefined
  cannot?: InstalledPeer['cannot']
}

function nodePackage({ name, about, settings, unable, cannot }: NodePackage): Peer {
  return {
    name,
    title: name,
    about,
    async setUp(tools): Promise<InstalledPeer> {
      const packages = await installNodePackages(tools)
      const { version } = JSON.parse(readFileSync(join(packages, 'node_modules', name, 'package.json'), 'utf8'))
      return {
        version,
        packages,
        cannot: cannot ?? CANNOT,
        settings: settingsOf(settings),
        unable: ({ durability }) => unable?.(durability),
        driver: nodeDriver(name),
      }
    },
  }
}

function settingsOf(settings: Record<Durability, string>): InstalledPeer['settings'] {
  return ({ durability, depth }) => `${settings[durability]}, ${depth === 1 ? 'one' : depth} in flight`
}

/** All packages are installed together, so a failure applies to all of them. */
let installing: Promise<string> | undefined

export function installNodePackages(tools: SetUpTools): Promise<string> {
  installing ??= tools.prepared('npm', async (folder) => {
    const major = Number(process.versions.node.split('.')[0])
    if (major < 20) throw new SetUpError(`Node ${process.version} is too old for the peer packages`)
    await tools.run('npm', ['ci', '--no-audit', '--no-fund'], { cwd: folder })
  })
  return installing
}
