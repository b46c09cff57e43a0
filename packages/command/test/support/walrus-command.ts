import type { ChildProcess, ChildProcessWithoutNullStreams } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { Writable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { onTestFinished } from 'vitest'
import type { IngestSummary } from '#cluster/index.js'
import { runCommandLine } from '#command/command-line.js'
import { Output } from '#command/output/output.js'
import { COMMAND_FILE, launchWalrus } from '../../../../test/support/launch-node.js'
import type { AtEnd } from '../../../cluster/test/support/temporary.js'
import { storedValues } from '../../../core/test/support/stored-values.js'
import { waiting } from '../../../core/test/support/waiting.js'

export const commandFile = COMMAND_FILE

const launcherFile = fileURLToPath(new URL('./launcher.mjs', import.meta.url))

/** Windows has no process groups. There, the children of a Node process end with it, unless they are detached. */
const hasGroups = process.platform !== 'win32'

export interface CommandResult {
  code: number | null
  stdout: string
  stderr: string
}

export interface RunningCommand {
  child: ChildProcess
  /** The output so far. */
  output: { stdout: string; stderr: string }
  /** Resolves once standard error contains the text. Rejects if the command exits first. */
  waitForStderr(text: string | RegExp): Promise<void>
  ended: Promise<CommandResult>
}

export interface StartOptions {
  env?: NodeJS.ProcessEnv
  cwd?: string
  /** The entry point of a different build. */
  commandFile?: string | undefined
  /** The number of nested launcher processes around the command. Each forwards signals to its child. */
  launchersCount?: number
  atEnd?: AtEnd
}

/** Starts the command in its own process group, which is killed when the test ends. */
export function startWalrus(commandArguments: string[], options: StartOptions = {}): RunningCommand {
  const { launchersCount = 0, cwd, atEnd = onTestFinished } = options
  const env = { ...process.env, WALRUS_DATA_DIR: undefined, DEBUG: undefined, ...options.env }
  const child = launchWalrus(commandArguments, {
    commandFile: options.commandFile,
    nodeArguments: Array.from({ length: launchersCount }, () => launcherFile),
    env,
    cwd,
    stdio: 'pipe',
    detached: hasGroups,
  }) as ChildProcessWithoutNullStreams
  const output = { stdout: '', stderr: '' }
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output.stdout += text
  })
  child.stderr.setEncoding('utf8').on('data', (text: string) => {
    output.stderr += text
  })
  // Ignore write errors: a command that exits early does not read its input, and its exit code shows the failure.
  child.stdin.on('error', () => {})
  const ended = once(child, 'close').then(([code]) => ({ code: code as number | null, ...output }))
  // Wait for the command to exit, or it might create a file in a directory that is being removed.
  atEnd(async () => {
    try {
      if (hasGroups) process.kill(-child.pid!, 'SIGKILL')
      else child.kill('SIGKILL')
    } catch {
      // The command has already exited.
    }
    await ended
  })
  return {
    child,
    output,
    ended,
    async waitForStderr(text) {
      const has = () => (typeof text === 'string' ? output.stderr.includes(text) : text.test(output.stderr))
      while (!has()) {
        const next = Promise.race([once(child.stderr, 'data').then(() => false), ended.then(() => true)])
        const isEnd = await waiting(`process ${child.pid} prints ${text}`, next)
        if (isEnd && !has()) throw new Error(`the command ended without ${text}: ${output.stderr}`)
      }
    },
  }
}

/** Runs the command to completion in a child process. */
export async function walrusProcess(commandArguments: string[], input?: string | Uint8Array): Promise<CommandResult> {
  const { child, ended } = startWalrus(commandArguments)
  child.stdin!.end(input)
  return waiting(`process ${child.pid} has ended`, ended)
}

/** Runs the command to completion. Unless it needs standard input, it runs in this process, which is five times faster. */
export function walrus(commandArguments: string[], input?: string | Uint8Array): Promise<CommandResult> {
  return input === undefined ? runHere(commandArguments) : walrusProcess(commandArguments, input)
}

let lastCommand: Promise<unknown> = Promise.resolve()

/**
 * Runs the command in this process, with another working directory and further environment variables. The whole process has them
 * meanwhile, so these commands run one at a time.
 */
export function walrusIn(cwd: string, env: NodeJS.ProcessEnv, commandArguments: string[]): Promise<CommandResult> {
  const result = lastCommand.then(async () => {
    const own = { WALRUS_DATA_DIR: undefined, DEBUG: undefined, ...env }
    const [cwdBefore, envBefore] = [process.cwd(), { ...process.env }]
    process.chdir(cwd)
    setVariables(Object.keys(own), own)
    try {
      return await runHere(commandArguments, process.env)
    } finally {
      process.chdir(cwdBefore)
      setVariables(Object.keys(own), envBefore)
    }
  })
  lastCommand = result.catch(() => {})
  return result
}

function setVariables(names: string[], values: NodeJS.ProcessEnv): void {
  for (const name of names) {
    if (values[name] === undefined) delete process.env[name]
    else process.env[name] = values[name]
  }
}

async function runHere(commandArguments: string[], env: NodeJS.ProcessEnv = {}): Promise<CommandResult> {
  const [stdout, stderr] = [new TextStream(), new TextStream()]
  const running = runCommandLine([process.execPath, commandFile, ...commandArguments], {
    stdout: new Output(stdout as unknown as NodeJS.WriteStream, {}),
    stderr: new Output(stderr as unknown as NodeJS.WriteStream, {}),
    env,
    interruptible: () => new AbortController().signal,
  })
  const code = await waiting(`walrus ${commandArguments.join(' ')} has ended`, running)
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
