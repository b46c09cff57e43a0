interface OpenRequest<Value, About> {
  about: About | undefined
  resolve(value: Value): void
  reject(error: unknown): void
}

/** Tracks in-flight requests to another thread, process or host, and matches responses to them by id. */
export class OpenRequests<Value, About = void> {
  readonly #open = new Map<number, OpenRequest<Value, About>>()
  #last: number

  /** Ids start after `last`. Pass a random value if responses to a predecessor's requests may still arrive. */
  constructor(last = 0) {
    this.#last = last
  }

  get count(): number {
    return this.#open.size
  }

  /** Calls `send` with a new request id. The value that `send` returns is kept with the request until the response arrives. */
  ask(send: (id: number) => About): Promise<Value> {
    return new Promise((resolve, reject) => {
      const id = ++this.#last
      const request: OpenRequest<Value, About> = { about: undefined, resolve, reject }
      this.#open.set(id, request)
      try {
        request.about = send(id)
      } catch (error) {
        this.reject(id, error)
      }
    })
  }

  /** Does nothing if the request is already settled. */
  resolve(id: number, value: Value): void {
    this.#take(id)?.resolve(value)
  }

  reject(id: number, error: unknown): void {
    this.#take(id)?.reject(error)
  }

  /** Rejects the requests that match `isGone`. Call it when their receiver has disappeared. */
  rejectAll(error: unknown, isGone: (about: About) => boolean = () => true): void {
    for (const [id, about] of this.entries()) if (isGone(about)) this.reject(id, error)
  }

  /** The requests in flight. */
  entries(): [id: number, about: About][] {
    return Array.from(this.#open, ([id, { about }]) => [id, about as About])
  }

  #take(id: number): OpenRequest<Value, About> | undefined {
    const request = this.#open.get(id)
    this.#open.delete(id)
    return request
  }
}
