import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Command } from '../peer.js'
import type { Assignment, DriverMessage, DriverOrder } from '../protocol.js'
import { Child } from './child.js'

/** How long a driver may stay silent, in addition to its warm-up and write time. It is longer than the slowest replay. */
const SILENCE_SECONDS_MAX = 300

type Message<Event extends DriverMessage['event']> = Extract<DriverMessage, { event: Event }>

/** The harness's side of `protocol.ts`. */
export class Driver {
  readonly child: Child
  readonly #lines: AsyncIterator<string>
  readonly #failed: Promise<never>
  readonly #silenceSecondsMax: number

  constructor(name: string, driver: Command, assignment: Assignment) {
    this.#silenceSecondsMax = SILENCE_SECONDS_MAX + assignment.seconds + 2 * assignment.warmUpSeconds
    const path = join(assignment.directory, '..', 'assignment.json')
    writeFileSync(path, JSON.stringify(assignment))
    const command = { ...driver, arguments: [...driver.arguments, path] }
    this.child = new Child(`the driver of ${name}`, command, assignment.directory)
    this.#lines = createInterface({ input: this.child.process.stdout! })[Symbol.asyncIterator]()
    this.#failed = this.child.failure()
    this.#failed.catch(() => {})
  }

  order(order: DriverOrder): void {
    this.child.process.stdin!.write(`${order}\n`)
  }

  /** Waits for `event`. Rejects after a timeout, so that a hung run fails without blocking the other runs. */
  receive<Event extends DriverMessage['event']>(event: Event): Promise<Message<Event>> {
    return this.#inTime(this.#receive(event), `send '${event}'`)
  }

  async #receive<Event extends DriverMessage['event']>(event: Event): Promise<Message<Event>> {
    for (;;) {
      const { value, done } = await Promise.race([this.#lines.next(), this.#failed])
      // The output ended because the process exited, so report why.
      if (done) return await this.#failed
      // Skip output from libraries.
      if (!value.startsWith('{') || !value.includes('"event":')) continue
      const message = JSON.parse(value) as DriverMessage
      if (message.event !== event) throw new Error(`${this.child.name} sent '${message.event}' instead of '${event}'`)
      return message as Message<Event>
    }
  }

  async end(): Promise<void> {
    this.order('end')
    await this.#inTime(this.child.ended(), 'end')
  }

  async #inTime<Result>(result: Promise<Result>, what: string): Promise<Result> {
    const seconds = this.#silenceSecondsMax
    const limit = new AbortController()
    const tooLong = sleep(seconds * 1000, undefined, { signal: limit.signal }).then(() => {
      throw new Error(`${this.child.name} did not ${what} within ${seconds} s`)
    })
    // Ignore the rejection from aborting the timer once the race has settled.
    tooLong.catch(() => {})
    // Ignore a rejection after the timeout.
    result.catch(() => {})
    try {
      return await Promise.race([result, tooLong])
    } finally {
      limit.abort()
    }
  }
}
