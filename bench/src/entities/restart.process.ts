import { setTimeout as pause } from 'node:timers/promises'
import { Walrus } from 'walrus-log'
import { callsPerSecond, keyOf, openCustomers, PATIENT } from './customers.js'

/** Input to this process, which measures the cost of opening the customer entities, then waits to be killed. Run it with `--expose-gc`. */
export interface RestartRequest {
  directory: string
  keys: number
  /** Payments to make after opening. They are spread over all keys, so that there are events after the checkpoint when the process is killed. */
  payments: number
  /** Whether to close the log after the payments. */
  closes: boolean
  /** Whether each payment sets a reminder. */
  reminds?: boolean
}

export interface Restart {
  /** The time from `Walrus.open` until customers in all partitions have replied. */
  seconds: number
  /** The CPU time that all threads used during `seconds`. */
  cpuSeconds: number
  /** The process's RSS afterwards. */
  residentBytes: number
  /** The lowest balance returned. */
  cents: number
}

/** How many keys are asked. It is enough to reach every partition. */
const ASKED = 64
/** A prime, so that stepping by it visits every key. */
const STRIDE = 7_919

const { directory, keys, payments, closes, reminds } = JSON.parse(process.argv[2]) as RestartRequest
const startMs = performance.now()
const cpuBefore = process.cpuUsage()
const walrus = await Walrus.open(directory)
const customers = await openCustomers(walrus, {}, reminds)
const askOf = (index: number) => customers.get(keyOf((index * STRIDE) % keys)).ask.with(PATIENT)
const balances = await Promise.all(Array.from({ length: ASKED }, (_, index) => askOf(index).balance()))
const seconds = (performance.now() - startMs) / 1000
const { user, system } = process.cpuUsage(cpuBefore)
globalThis.gc!()
await pause(200)
const residentBytes = process.memoryUsage.rss()
await callsPerSecond(payments, (index) => askOf(index).pay(1))
if (closes) await walrus.close()
process.send!({
  seconds,
  cpuSeconds: (user + system) / 1e6,
  residentBytes,
  cents: Math.min(...balances),
} satisfies Restart)
process.once('disconnect', () => process.exit(1))
