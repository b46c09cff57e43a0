import { loadavg } from 'node:os'
import { join } from 'node:path'
import { UsageError } from '../arguments.js'
import { makeRunDirectory, removeTree } from '../disk.js'
import { measureStarts, WALRUS_PROGRAM } from '../process-start.js'
import { parseArguments } from './arguments.js'
import { describeMachine } from './machine.js'
import { startSection } from './page/page.js'
import { writeText } from './page/write-page.js'
import { installNodePackages } from './peer/node-packages.js'
import type { StartResults } from './results.js'
import { readResults } from './resume.js'
import { SetUpTools } from './set-up/tools.js'

const HELP = `Usage: npm run bench peers -- start [options]

Times new processes from launch to their first durable write, with the log, better-sqlite3 and lmdb.

  --rounds N   rounds (21)
  --dir PATH   measure on this directory's file system
  --out DIR    replace this section of benchmarks.md and benchmarks.json there (docs/internals, for the repository's own page)`

const OPTIONS = /^--(rounds|dir|out|help)(=|$)/

/** Each program creates a database and makes one record durable. */
function programsOf(packages: string): Record<string, string> {
  const load = `const require = process.getBuiltinModule('node:module').createRequire(${JSON.stringify(join(packages, 'package.json'))})`
  return {
    'Walrus for Node': WALRUS_PROGRAM,
    'better-sqlite3': `${load}
const database = new (require('better-sqlite3'))(process.argv[2] + '/records.sqlite')
database.pragma('journal_mode = WAL')
database.pragma('synchronous = FULL')
database.exec('CREATE TABLE records (id INTEGER PRIMARY KEY, value TEXT NOT NULL)')
database.prepare('INSERT INTO records (value) VALUES (?)').run(JSON.stringify({ id: 1 }))`,
    lmdb: `${load}
const database = require('lmdb').open({ path: process.argv[2] + '/records.mdb', encoding: 'json' })
await database.put(0, { id: 1 })
await database.flushed`,
  }
}

/** Implements `npm run bench peers -- start`. Resolves to the text to print. */
export async function compareStarts(words: readonly string[], progress: (line: string) => void): Promise<string> {
  const other = words.find((word) => word.startsWith('--') && !OPTIONS.test(word))
  if (other !== undefined) throw new UsageError(`start does not accept ${other}; see start --help`)
  const { help, rounds, dir, out } = parseArguments(['--rounds', '21', ...words], { peers: [], workloads: [] })
  if (help) return HELP
  const others = out === undefined ? undefined : readResults(join(out, 'benchmarks.json'))
  const programs = programsOf(await installNodePackages(new SetUpTools(progress)))
  const directory = makeRunDirectory(dir)
  process.on('exit', () => removeTree(directory))
  for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1))
  const start: StartResults = {
    machine: describeMachine(directory),
    load: loadavg()[0],
    programs: await measureStarts(programs, directory, rounds),
  }
  if (others !== undefined) writeText(out!, { ...others, start })
  return startSection(start)
}
