import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Command } from '../../../../scripts/tools/kafka-clients.mjs'
import type { AtEnd } from '../../../cluster/test/support/temporary.js'

export interface Running {
  child: ChildProcessWithoutNullStreams
  output: { stdout: string; stderr: string }
  /** Resolves to the exit code. */
  ended: Promise<number | null>
}

export function start({ file, args, env }: Command, atEnd: AtEnd, cwd?: string): Running {
  const child = spawn(file, args, { cwd, env: { ...process.env, ...env } })
  const output = { stdout: '', stderr: '' }
  for (const name of ['stdout', 'stderr'] as const)
    child[name].setEncoding('utf8').on('data', (text) => (output[name] += text))
  // Ignore write errors: an early exit is reported through the exit code.
  child.stdin.on('error', () => {})
  const ended = once(child, 'close').then(([code]) => code as number | null)
  atEnd(async () => {
    child.kill('SIGKILL')
    await ended
  })
  return { child, output, ended }
}

/** Rejects unless the program exits with 0. */
export async function run(command: Command, atEnd: AtEnd, input = ''): Promise<Running['output']> {
  const { child, output, ended } = start(command, atEnd)
  child.stdin.end(input)
  const code = await ended
  if (code !== 0) throw new Error(`${command.file} ended with ${code}:\n${output.stderr.slice(-4000)}`)
  return output
}

/**
 * A proxy for the methods of a child process written in another language. Each input line is a call, `{ callId, method, ...arguments }`.
 * Each output line is `{ callId, result }` or `{ callId, error }`. Calls may overlap.
 */
export function methodsOf<Methods extends object>({ child, output, ended }: Running): Methods {
  const waiting = new Map<number, (reply: { result?: unknown; error?: string }) => void>()
  let calls = 0
  createInterface({ input: child.stdout }).on('line', (line) => {
    const { callId, ...reply } = JSON.parse(line)
    waiting.get(callId)?.(reply)
    waiting.delete(callId)
  })
  const end = ended.then((code) => ({ result: undefined, error: `ended with ${code}:\n${output.stderr.slice(-4000)}` }))
  async function call(method: string, args: object): Promise<unknown> {
    const callId = ++calls
    const reply = new Promise<{ result?: unknown; error?: string }>((resolve) => waiting.set(callId, resolve))
    child.stdin.write(`${JSON.stringify({ callId, method, ...args })}\n`)
    const { result, error } = await Promise.race([reply, end])
    if (error !== undefined) throw new Error(`${method}: ${error}`)
    return result
  }
  return new Proxy({} as Methods, {
    get: (_, method: string) => (method === 'then' ? undefined : (args: object) => call(method, args)),
  })
}
