import { readFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import type { Assignment, DriverMessage, DriverOrder } from '../protocol.js'

/** The driver's side of `protocol.ts`. Runs on the main thread. */
export class Conversation {
  readonly engineName: string
  readonly assignment: Assignment
  readonly #orders = createInterface({ input: process.stdin })[Symbol.asyncIterator]()

  constructor(engineName: string, assignmentPath: string) {
    this.engineName = engineName
    this.assignment = JSON.parse(readFileSync(assignmentPath, 'utf8'))
  }

  send(message: DriverMessage): void {
    process.stdout.write(`${JSON.stringify(message)}\n`)
  }

  async ordered(order: DriverOrder): Promise<void> {
    const { value } = await this.#orders.next()
    if (value !== order) throw new Error(`the driver received '${value}' instead of '${order}'`)
  }
}
