import { Walrus } from '@walrus-log/actors'
import { threadData, threadPort } from '@walrus-log/actors/internal/runtime/threads/start-thread.js'
import { answerCall, type CallMessage, internStrings } from '@walrus-log/core'
import type { Service, ServiceCalls, ServiceData, StartService } from './service.js'

/** The worker's side of `Thread`. */
export function serve<Request, Reply, Options>(start: StartService<Request, Reply, Options>): void {
  const port = threadPort()
  const { handle, topic, options } = threadData<ServiceData<Options>>()
  let walrus: Walrus | undefined
  let service: Service<Request, Reply> | undefined
  /** Buffers that are transferred with the current answer. */
  let transfer: ArrayBuffer[] = []
  let hasFailed = false
  const methods: { [Name in keyof ServiceCalls<Request, Reply>]: (request: Request) => Promise<unknown> } = {
    async start() {
      walrus = await Walrus.attach(handle)
      const started = await start(await walrus.topic(topic), options)
      service = started.service
      return started.reply
    },
    async handle(request) {
      const answer = await service!.handle(request)
      transfer = answer.transfer ?? []
      return answer.reply
    },
    async interrupt() {
      service?.interrupt?.()
    },
    async end() {
      // Ignore errors while closing. If the service failed earlier, that error has already been reported and takes precedence.
      await service?.close().catch(() => {})
      await walrus?.close().catch(() => {})
      port.close()
    },
  }
  let queue = Promise.resolve()
  port.on('message', (message: CallMessage) => {
    const call = internStrings(message)
    if (call[2] === 'interrupt') return answerCall(methods, call, (answer) => port.postMessage(answer))
    queue = queue.then(
      () =>
        new Promise((resolve) => {
          if (hasFailed && call[2] !== 'end') return resolve()
          answerCall(methods, call, (answer) => {
            hasFailed ||= answer[0] === 'failure'
            port.postMessage(answer, transfer.splice(0))
            resolve()
          })
        }),
    )
  })
}
