// Starts PostgreSQL in a temporary directory. It listens only on a Unix socket there.

import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'

const SERVER_MISSING =
  "PostgreSQL is missing, and the tests of the manual's sinks need it. Install it with " +
  "'micromamba create -y -p DIR -c conda-forge postgresql=18.6', then set WALRUS_POSTGRES=DIR/bin/postgres or put postgres on the PATH"
/** PostgreSQL refuses to run as root, so root runs it as `nobody`. */
const USER = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : undefined
const PORT = 5432

function findServer(): string {
  const folders = (process.env['PATH'] ?? '').split(path.delimiter).filter(Boolean)
  const given = process.env['WALRUS_POSTGRES']
  const found = (given ? [given] : folders.map((folder) => path.join(folder, 'postgres'))).find(fs.existsSync)
  if (found === undefined) throw new Error(SERVER_MISSING)
  return fs.realpathSync(found)
}

export class Postgres {
  readonly #program = findServer()
  readonly #directory = fs.mkdtempSync(path.join(os.tmpdir(), 'walrus-postgres-'))
  readonly #options = { ...USER, cwd: this.#directory, env: {} }
  readonly #kill = () => void this.#child?.kill('SIGQUIT')
  #child: ChildProcess | undefined

  readonly url = `postgres://walrus@${encodeURIComponent(this.#directory)}:${PORT}/postgres`

  async create(): Promise<void> {
    if (USER !== undefined) fs.chownSync(this.#directory, USER.uid, USER.gid)
    const initdb = path.join(path.dirname(this.#program), 'initdb')
    const args = ['--pgdata=data', '--username=walrus', '--auth=trust', '--no-locale', '--encoding=UTF8', '--no-sync']
    await promisify(execFile)(initdb, args, this.#options).catch((cause) => {
      if (cause.code !== 'EACCES' || USER === undefined) throw cause
      throw new Error(`the user nobody may not run ${initdb}; install PostgreSQL outside root's home`, { cause })
    })
  }

  /** Resolves once the server accepts connections. Does nothing if it is running. */
  async start(): Promise<void> {
    if (this.#child !== undefined) return
    // The tests end processes but not the system, so nothing is lost without syncs.
    const args = ['-D', 'data', '-h', '', '-k', this.#directory, '-p', String(PORT), '-c', 'fsync=off']
    const child = spawn(this.#program, args, { ...this.#options, stdio: ['ignore', 'ignore', 'pipe'] })
    this.#child = child
    process.once('exit', this.#kill)
    let log = ''
    await new Promise((resolve, reject) => {
      child.stderr.on('data', (chunk) => {
        log += chunk
        if (log.includes('ready to accept connections')) resolve(undefined)
      })
      child.once('error', reject).once('close', () => reject(new Error(`${this.#program} failed to start: ${log}`)))
    })
  }

  /** Stops the server as a crash would: its connections break, and its next start recovers. */
  async crash(): Promise<void> {
    const child = this.#child
    this.#child = undefined
    process.off('exit', this.#kill)
    if (child?.kill('SIGQUIT')) await once(child, 'exit')
  }

  async remove(): Promise<void> {
    await this.crash()
    fs.rmSync(this.#directory, { recursive: true, force: true })
  }
}
