import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { type OpenOptions, Walrus, type WalrusEvent } from '@walrus-log/actors'
import { onTestFinished } from 'vitest'

/** Opens the log in this process. Several opens behave like several processes, except that they cannot be killed. */
export async function openShared(
  directory: string,
  options: OpenOptions = {},
  entry: Pick<typeof Walrus, 'open'> = Walrus,
) {
  const events: WalrusEvent[] = []
  const onEvent = (event: WalrusEvent) => void events.push(event)
  const walrus = await entry.open(directory, { shared: true, isGuest: true, writerThreadsMax: 1, onEvent, ...options })
  onTestFinished(() => walrus.close().catch(() => {}))
  return Object.assign(walrus, { events })
}

export async function startSharer(directory: string, options: OpenOptions = {}): Promise<ChildProcess> {
  const child = fork(new URL('./sharer.js', import.meta.url), [directory, JSON.stringify(options)], { execArgv: [] })
  onTestFinished(() => kill(child))
  await Promise.race([once(child, 'message'), once(child, 'exit').then(() => Promise.reject(new Error('it exited')))])
  return child
}

export async function kill(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return
  child.kill('SIGKILL')
  await once(child, 'exit')
}
