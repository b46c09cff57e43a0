import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { Writable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { onTestFinished } from 'vitest'
import type { IngestSummary } from '#cluster/index.js'
import { runCommandLine } from '#command/command-line.js'
import { Output } from '#command/output/output.js'
import type { AtEnd } from '../../../cluster/test/support/temporary.js'
import { storedValues } from '../../../core/test/support/stored-values.js'

export const commandFile = fileURLToPath(new URL('../../dist/main.js', import.meta.url))

const launcherFile = fileURLToPath(new URL('./launcher.mjs', import.meta.url))

export interface CommandResult {
  code: number | null
  stdout: string
  stderr: string
}

export interface RunningCommand {
  child: ChildProcess
  /** What has been written so far. */
  output: { stdout: string; stderr: string }
  /** Resolves when standard error has the text; rejects when the command ends without it. */
  told(text: string | RegExp): Promise<void>
  ended: Promise<CommandResult>
}

export interface StartOptions {
  env?: NodeJS.ProcessEnv
  cwd?: string
  /** Of another build. */
  commandFile?: string | undefined
  /** So many processes, each of which starts the next one and passes its signals on, stand before the command. */
  launchersCount?: number
  atEnd?: AtEnd
}

/** Starts the command in a process group of its own. What it leaves running dies with the test. */
export function startWalrus(commandArguments: string[], options: StartOptions = {}): RunningCommand {
  const { launchersCount = 0, cwd, atEnd = onTestFinished } = options
  const env = { ...process.env, WALRUS_DATA_DIR: undefined, DEBUG: undefined, ...options.env }
  const files = [...Array.from({ length: launchersCount }, () => launcherFile), options.commandFile ?? commandFile]
  const child = spawn(process.execPath, [...files, ...commandArguments], { env, cwd, stdio: 'pipe', detached: true })
  const output = { stdout: '', stderr: '' }
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output.stdout += text
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    output.stderr += text
  })
  // A command that ends early leaves its input unread; that shows in its exit code.
  child.stdin.on('error', () => {})
  const ended = once(child, 'close').then(([code]) => ({ code: code as number | null, ...output }))
  // Until it is gone, it may make a file in a directory that is just being removed.
  atEnd(async () => {
    try {
      process.kill(-child.pid!, 'SIGKILL')
    } catch {
      // It has ended.
    }
    await ended
  })
  return {
    child,
    output,
    ended,
    async told(text) {
      const has = () => (typeof text === 'string' ? output.stderr.includes(text) : text.test(output.stderr))
      while (!has()) {
        const isEnd = await Promise.race([once(child.stderr, 'data').then(() => false), ended.then(() => true)])
        if (isEnd && !has()) throw new Error(`the command ended without ${text}: ${output.stderr}`)
      }
    },
  }
}

/** Runs the command to its end, in a process of its own. */
export async function walrusProcess(commandArguments: string[], input?: string | Uint8Array): Promise<CommandResult> {
  const { child, ended } = startWalrus(commandArguments)
  child.stdin!.end(input)
  return ended
}

/** Runs the command to its end: in this process, which takes a fifth of the time, unless it needs a standard input. */
export function walrus(commandArguments: string[], input?: string | Uint8Array): Promise<CommandResult> {
  return input === undefined ? runHere(commandArguments) : walrusProcess(commandArguments, input)
}

async function runHere(commandArguments: string[]): Promise<CommandResult> {
  const [stdout, stderr] = [new TextStream(), new TextStream()]
  const code = await runCommandLine([process.execPath, commandFile, ...commandArguments], {
    stdout: new Output(stdout as unknown as NodeJS.WriteStream, {}),
    stderr: new Output(stderr as unknown as NodeJS.WriteStream, {}),
    env: {},
    interruptible: () => new AbortController().signal,
  })
  return { code, stdout: stdout.text, stderr: stderr.text }
}

class TextStream extends Writable {
  text = ''

  constructor() {
    super({ decodeStrings: false })
  }

  override _write(text: string, _encoding: string, done: () => void): void {
    this.text += text
    done()
  }
}

/** Runs an ingest with `--json`, and checks that standard output holds nothing else. */
export async function walrusIngest(
  commandArguments: string[],
  input?: string | Uint8Array,
): Promise<CommandResult & { summary: IngestSummary }> {
  const result = await walrus(['ingest', ...commandArguments, '--json'], input)
  if (!/^\{.*\}\n$/.test(result.stdout)) throw new Error(`no JSON on standard output: ${JSON.stringify(result)}`)
  return { ...result, summary: JSON.parse(result.stdout) }
}

/** The values of a topic of the default namespace. */
export const valuesOf = async (dir: string, topic: string): Promise<string[]> =>
  storedValues(path.join(dir, 'default'), topic)
