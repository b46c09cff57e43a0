// A child process that runs named steps for its parent, one at a time.

import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'

type Steps = Record<string, (...args: never[]) => Promise<unknown>>

export interface StepProcess<Known extends Steps> {
  id: number
  run<Name extends keyof Known>(name: Name, ...args: Parameters<Known[Name]>): Promise<Awaited<ReturnType<Known[Name]>>>
  kill(): Promise<void>
}

/** These are killed when the parent exits, because a paused process would not notice that. */
const running = new Set<ChildProcess>()
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL')
})

/** Resolves once `file`, in this folder, has called `answerSteps`. */
export async function startSteps<Known extends Steps>(
  file: string,
  words: string[],
  environment?: Record<string, string>,
): Promise<StepProcess<Known>> {
  const child = fork(new URL(file, import.meta.url), words, { execArgv: [], env: { ...process.env, ...environment } })
  const exited = once(child, 'exit')
  running.add(child)
  child.on('exit', () => running.delete(child))
  const answer = async () => {
    const message = await Promise.race([once(child, 'message'), exited.then(() => undefined)])
    if (message === undefined) throw new Error(`the process of ${file} has exited`)
    return message[0].value
  }
  await answer()
  return {
    id: child.pid!,
    run(...step) {
      child.send(step)
      return answer()
    },
    async kill() {
      child.kill('SIGKILL')
      await exited
    },
  }
}

export function answerSteps(steps: Steps): void {
  process.on('disconnect', () => process.exit())
  process.on('message', async ([name, ...args]: [string, ...never[]]) => {
    process.send!({ value: await steps[name](...args) })
  })
  process.send!({})
}
