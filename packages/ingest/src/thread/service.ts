import type { Topic, WalrusHandle } from '@walrus-log/actors'

/** A handler's reply. The buffers in `transfer` are transferred instead of copied. */
export interface Answer<Reply> {
  reply: Reply
  transfer?: ArrayBuffer[]
}

export interface Service<Request, Reply> {
  handle(request: Request): Promise<Answer<Reply>>
  /** Asks the service to end its waits. It is called at once, even during a request. */
  interrupt?(): void
  close(): Promise<void>
}

/** A running service and its startup reply. */
export interface StartedService<Request, Reply> {
  service: Service<Request, Reply>
  reply: Reply
}

export type StartService<Request, Reply, Options> = (
  topic: Topic,
  options: Options,
) => Promise<StartedService<Request, Reply>>

/** The calls that a service's thread handles, one at a time except for `interrupt`. */
export interface ServiceCalls<Request, Reply> {
  start(): Reply
  handle(request: Request): Reply
  interrupt(): void
  end(): void
}

export interface ServiceData<Options> {
  handle: WalrusHandle
  topic: string
  options: Options
}

/** Runs a service that handles requests one at a time, in order. After a failure, no further requests are handled. */
export interface ServiceRunner<Request, Reply> {
  readonly pendingCount: number
  started(): Promise<Reply>
  call(request: Request, transfer?: ArrayBuffer[]): Promise<Reply>
  interrupt(): void
  /** Finishes the pending requests, then stops the service. */
  end(): Promise<void>
  terminate(): Promise<void>
}
