import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { InstalledPeer, Peer } from '../peer.js'
import { SetUpError, type SetUpTools } from '../set-up/tools.js'
import type { Durability } from '../workload.js'
import { nodeDriver } from './node-driver.js'

const CANNOT = {
  tail: 'its readers are not notified of new records',
  topics: 'not measured: its driver uses a separate file or database per topic',
}

const PLAIN_CANNOT = { steady: 'a plain file has no retention', topics: CANNOT.topics }
const FOLLOWER = 'A following reader is woken through shared memory after each burst is written.'

/** The npm packages that a Node application might use instead of Walrus. Each runs one thread per producer. */
export const nodePackages: readonly Peer[] = [
  nodePackage({
    name: 'sonic-boom',
    about: `One plain file per producer, without record boundaries or checksums. It buffers 64 KiB per write, or all in-flight records if each write is synced. ${FOLLOWER} In that case it writes on the calling thread.`,
    cannot: PLAIN_CANNOT,
    settings: { none: 'fsync: false', each: 'fsync: true', second: 'fsync: false, fdatasync each second' },
  }),
  {
    name: 'write-stream',
    title: 'fs.WriteStream',
    about: `One plain file per producer, without record boundaries or checksums. ${FOLLOWER}`,
    async setUp() {
      return {
        version: process.version,
        cannot: PLAIN_CANNOT,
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
      'One database per producer, because writers to the same database block each other. WAL mode, with one transaction for all in-flight records.',
    settings: {
      none: 'journal_mode = WAL, synchronous = OFF',
      each: 'journal_mode = WAL, synchronous = FULL',
      second: 'journal_mode = WAL, synchronous = OFF, fdatasync each second',
    },
  }),
  nodePackage({
    name: 'lmdb',
    about:
      'One environment per producer, because writers to the same environment block each other. It calls `put` for each record, and waits once for all in-flight records.',
    settings: { none: 'noSync', each: 'flushed', second: 'noSync, fdatasync each second' },
  }),
  nodePackage({
    name: 'classic-level',
    about: 'One database per producer; one batch for all in-flight records; no compression, write buffer of 64 MiB.',
    settings: { none: 'sync: false', each: 'sync: true', second: 'sync: true once a second' },
  }),
  nodePackage({
    name: 'hypercore',
    about: 'One hypercore per producer, and one append for all in-flight records. It also hashes and signs its data.',
    settings: { none: 'its own', each: 'its own', second: 'its own' },
    cannot: {
      ...CANNOT,
      tail: 'a hypercore can be read only in the thread that writes it, or over a network',
      readers: 'not measured: only one thread at a time can open a hypercore',
    },
    unable: (durability) => (durability === 'none' ? undefined : 'it cannot sync its appends'),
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
