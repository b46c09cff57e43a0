// What the steps share: programs in other processes, waits for conditions, and the installed package's files.

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

const POLL_MS = 50
const PACKAGE = new URL('../node_modules/walrus-log/', import.meta.url)

/** @type {Set<Program>} */
const running = new Set()
/** @type {Set<string>} */
const waits = new Set()

/** @param {string} path */
export const readPackageFile = (path) => readFileSync(new URL(path, PACKAGE), 'utf8')

/** The file that `npx walrus` runs. */
export const commandFile = () => fileURLToPath(new URL(JSON.parse(readPackageFile('package.json')).bin.walrus, PACKAGE))

/** @param {string} name */
export const programFile = (name) => fileURLToPath(new URL(`programs/${name}.mjs`, import.meta.url))

/** A JavaScript file that runs in its own process, on the same runtime as the step. */
export class Program {
  /** Both streams, in the order of arrival. @type {string[]} */
  lines = []
  /** Standard output alone. @type {string[]} */
  output = []
  #child

  /** @param {string[]} words @param {{ env?: Record<string, string>, onLine?: (line: string) => void }} [options] */
  constructor(words, { env, onLine } = {}) {
    this.name = words.join(' ')
    // Bun would fetch a missing package.
    const flags = process.versions['bun'] ? ['--no-install'] : []
    this.#child = spawn(process.execPath, [...flags, ...words], {
      env: { ...process.env, ...env },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    for (const input of [this.#child.stdout, this.#child.stderr])
      createInterface({ input }).on('line', (line) => {
        this.lines.push(line)
        if (input === this.#child.stdout) this.output.push(line)
        onLine?.(line)
      })
    running.add(this)
    /** Resolves to the exit code. @type {Promise<number | null>} */
    this.ended = new Promise((resolve) => this.#child.on('close', resolve)).finally(() => running.delete(this))
  }

  /** Waits for a line that matches, from line number `from` on. @param {RegExp} pattern */
  prints(pattern, from = 0) {
    return until(`'${this.name}' prints ${pattern}`, () => {
      for (const line of this.lines.slice(from)) if (pattern.test(line)) return pattern.exec(line)
      assert.ok(running.has(this), `ended without printing ${pattern}: ${this.describe()}`)
      return null
    })
  }

  /** Resolves to the lines of standard output. */
  async succeeds() {
    assert.equal(await this.ended, 0, `failed: ${this.describe()}`)
    return this.output
  }

  kill() {
    this.#child.kill('SIGKILL')
    return this.ended
  }

  /** Presses Ctrl-C, which must end the program cleanly. On Windows only a console can do that, so the program is killed. */
  async interrupt() {
    if (process.platform === 'win32') return void (await this.kill())
    this.#child.kill('SIGINT')
    await this.succeeds()
  }

  describe() {
    return [this.name, ...this.lines.slice(-20)].join('\n  | ')
  }
}

/** Runs the command, which must succeed. @param {string[]} words */
export const walrus = (...words) => new Program([commandFile(), ...words]).succeeds()

/**
 * Resolves to the first truthy result of `check`. The step's time limit applies.
 *
 * @template T
 * @param {string} condition printed if the step fails meanwhile
 * @param {() => T | Promise<T>} check
 * @returns {Promise<NonNullable<T>>}
 */
export async function until(condition, check) {
  waits.add(condition)
  for (; ; await setTimeout(POLL_MS)) {
    const result = await check()
    if (!result) continue
    waits.delete(condition)
    return result
  }
}

/** @template T @param {import('walrus-log').Topic<T>} topic @param {import('walrus-log').ReadOptions} [options] */
export async function valuesOf(topic, options) {
  const values = []
  for await (const batch of topic.read(options)) for (const { value } of batch) values.push(value)
  return values
}

/** @param {number} length */
export const range = (length) => Array.from({ length }, (_, n) => n)

export function describeWaits() {
  const conditions = [...waits].map((condition) => `waiting until ${condition}`)
  return [...conditions, ...[...running].map((program) => `running: ${program.describe()}`)].join('\n')
}

export function killPrograms() {
  for (const program of running) void program.kill()
}
