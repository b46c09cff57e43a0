import type { Entities, EntitiesOptions, Walrus } from 'walrus-log'
import type { Customer } from './customer.actor.js'

export const TOPIC = 'customers'
export const IN_FLIGHT = 1_000
/** A long timeout, so that a busy machine slows the run down without failing it. */
export const PATIENT = { timeoutMs: 600_000 }

export const keyOf = (number: number): string => `customer-${number}`

export function openCustomers(
  walrus: Walrus,
  options: Partial<EntitiesOptions<undefined>>,
  reminds = false,
): Promise<Entities<Customer>> {
  const url = new URL(reminds ? './reminded-customer.actor.js' : './customer.actor.js', import.meta.url)
  return walrus.entities<typeof import('./customer.actor.js')>(url, { topic: TOPIC, ...options })
}

/** Makes `count` calls, `IN_FLIGHT` at a time. Resolves to calls per second. */
export async function callsPerSecond(count: number, call: (index: number) => Promise<unknown>): Promise<number> {
  let next = 0
  const callOn = async (): Promise<void> => {
    while (next < count) await call(next++)
  }
  const startMs = performance.now()
  await Promise.all(Array.from({ length: IN_FLIGHT }, callOn))
  return count / ((performance.now() - startMs) / 1000)
}
