import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { DatabaseSync } from 'node:sqlite'
import { promisify } from 'node:util'
import { expect, onTestFinished } from 'vitest'
import { Walrus } from 'walrus-log'
import { reservePort } from '../../packages/cluster/test/support/ports.js'

/** Runs a copy of the semantic-search example. */
export class Indexer {
  readonly #cwd: string
  readonly #env: NodeJS.ProcessEnv

  constructor(copy: string) {
    this.#cwd = copy
    this.#env = { ...process.env, DATA_DIR: join(copy, 'test-data') }
  }

  /** Resolves once the service listens. */
  async start(...flags: string[]) {
    const port = await reservePort()
    const env = { ...this.#env, PORT: String(port) }
    const child = spawn(process.execPath, ['main.js', ...flags], { cwd: this.#cwd, env })
    const closed = once(child, 'close')
    const stop = (signal: NodeJS.Signals) => {
      child.kill(signal)
      return closed
    }
    onTestFinished(async () => void (await stop('SIGKILL')))
    const output = { lines: [] as string[], stderr: '' }
    child.stderr.on('data', (chunk) => (output.stderr += chunk))
    for await (const line of createInterface(child.stdout)) {
      output.lines.push(line)
      if (line.startsWith('listening')) break
    }
    child.stdout.resume()
    expect(output.lines.at(-1), output.stderr).toBe(`listening on port ${port}`)

    const request = (path: string, init?: RequestInit) => fetch(`http://127.0.0.1:${port}${path}`, init)
    async function write(id: string, init: RequestInit): Promise<number> {
      const response = await request(`/docs/${id}`, init)
      expect(response.status).toBe(202)
      return ((await response.json()) as { version: number }).version
    }
    return {
      output,
      request,
      stop,
      put: (id: string, doc: object) => write(id, { method: 'PUT', body: JSON.stringify(doc) }),
      delete: (id: string) => write(id, { method: 'DELETE' }),
      /** Resolves to the failed documents. */
      indexed: async () => ((await (await request('/indexed')).json()) as { failed: Failure[] }).failed,
    }
  }

  /** The ids that `search.js` prints, best first. */
  async search(query: string): Promise<string[]> {
    const options = { cwd: this.#cwd, env: this.#env }
    const { stdout } = await promisify(execFile)(process.execPath, ['search.js', query], options)
    return Array.from(stdout.matchAll(/^\S+ (.+)$/gm), ([, id]) => id)
  }

  /** The number of documents that wait for the model. The service must have stopped. */
  async backlog(): Promise<number> {
    await using walrus = await Walrus.open(join(this.#env['DATA_DIR']!, 'log'))
    return (await (await walrus.topic('docs')).describeGroup('embed')).lag
  }

  /** The vectors in the index, by id. */
  vectors(): Record<string, number[]> {
    using db = new DatabaseSync(join(this.#env['DATA_DIR']!, 'index.db'), { timeout: 5000 })
    const rows = db.prepare('SELECT id, vector FROM docs WHERE vector NOTNULL').all()
    return Object.fromEntries(rows.map(({ id, vector }) => [id, [...new Float32Array((vector as Uint8Array).buffer)]]))
  }
}

interface Failure {
  id: string
  error: string
}
