import { Session } from 'node:inspector/promises'
import { setTimeout as sleep } from 'node:timers/promises'

const READ_ID = "process.getBuiltinModule('node:fs').readlinkSync('/proc/thread-self').split('/')[2]"
/** A thread that ends meanwhile never answers. */
const ANSWER_MS_MAX = 5000
const POLL_MS = 5

/**
 * The name of each worker thread, by its id in /proc. Node 20 does not pass these names on to the system, so each thread is asked for its id through
 * the inspector, which also reaches threads that are blocked in `Atomics.wait`.
 */
export async function threadNames(): Promise<Map<string, string>> {
  const names = new Map<string, string>()
  const asked = new Map<string, string>()
  const session = new Session()
  session.connect()
  session.on('NodeWorker.attachedToWorker', ({ params: { sessionId, workerInfo } }) => {
    asked.set(sessionId, workerInfo.title)
    const message = JSON.stringify({ id: 1, method: 'Runtime.evaluate', params: { expression: READ_ID } })
    void session.post('NodeWorker.sendMessageToWorker', { sessionId, message })
  })
  session.on('NodeWorker.receivedMessageFromWorker', ({ params: { sessionId, message } }) => {
    names.set(JSON.parse(message).result.result.value, asked.get(sessionId)!)
  })
  await session.post('NodeWorker.enable', { waitForDebuggerOnStart: false })
  const endMs = performance.now() + ANSWER_MS_MAX
  do await sleep(POLL_MS)
  while (names.size < asked.size && performance.now() < endMs)
  session.disconnect()
  return names
}
